/* What the controller's leader observes of each machine over time, and its round of planning for machines. */
#ifndef RGKV_CTRL_MACHINES_WATCH_H
#define RGKV_CTRL_MACHINES_WATCH_H

#include "ctrl/machines/roles.h"

struct machine_watch {
    uint64_t node;
    uint64_t silent_us;  /* How long the node has been silent. The count starts from machine_record.silent_s. */
    uint32_t recorded_s; /* machine_record.silent_s at the last sample. */
    uint64_t stalled_us; /* How long the node has been unable to copy the data that it should. */
    uint64_t stalled_at_us;
    bool was_absent;          /* At the last sample, the node had been silent for STALLED_US. */
    uint64_t probed_since_us; /* 0: it is not probed. */
    uint64_t replied_us;
};

struct machine_watches {
    const struct machines *stored; /* Borrowed from the controller's state machine. NULL: not known yet. */
    struct machine_watch *all;     /* Sorted by node. It is empty while there is neither a policy nor a departure. */
    unsigned n;
    uint64_t sampled_us, probed_us;
};

struct plan_round;
void machines_plan(struct plan_round *r);
void machines_watch_borrow(struct ctrl_plan *p, const struct ctrl *c); /* The stored state of machines and growth. */

/* A node reports over its own connection, so only a probe shows whether its port is open. If probes are due, this
 * returns the watches, and the caller probes those with probed_since_us. Else it returns NULL. */
const struct machine_watches *machines_probes_due(struct ctrl_plan *p, uint64_t now_us);
void machines_probe_replied(struct ctrl_plan *p, uint64_t node, uint64_t now_us);

#endif
