/* What a running step waits for. The status shows the cause, and verdict.h decides how long the step may wait. */
#ifndef RGKV_CTRL_GROWTH_WAIT_H
#define RGKV_CTRL_GROWTH_WAIT_H

#include "ctrl/growth/growth.h"
#include "ctrl/machines/roles.h"

enum wait_cause {
    WAIT_NONE,
    WAIT_MACHINE, /* `node` is missing. */
    WAIT_LEADER,  /* Group `gid` has no leader. */
    WAIT_ROOM,    /* `node` lacks room. */
    WAIT_SICK,    /* The member on `node` stores nothing, or its copy is faulty. */
    WAIT_WRITERS, /* The new member on `node` does not gain on the programs that write to group `gid`. */
    WAIT_STALLED, /* The copy to group `gid` does not advance, and no report says why. */
    WAIT_CAUSE_LAST = WAIT_STALLED
};

struct step_wait {
    enum wait_cause cause;
    uint64_t gid, node; /* `node` is 0 unless the cause names a node. */
};

struct step_wait step_wait_of(const struct fleet *f, const struct growth_step *s);
/* True for a replacement, and for a step with a move whose abort would delete copied rows. */
bool step_has_progress(const struct fleet *f, const struct growth_step *s);

const char *wait_cause_word(enum wait_cause cause); /* For programs, like "machine". */
/* Appends a clause like "10.0.0.4:7400 is missing". Appends nothing for WAIT_NONE. */
void step_wait_print(const struct fleet *f, struct step_wait w, struct buf *out);

#endif
