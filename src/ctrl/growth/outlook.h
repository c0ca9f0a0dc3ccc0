/* What growth does and could do, for the status and for commands. All functions are pure. */
#ifndef RGKV_CTRL_GROWTH_OUTLOOK_H
#define RGKV_CTRL_GROWTH_OUTLOOK_H

#include "base/progress.h"
#include "ctrl/growth/planner.h"
#include "ctrl/machines/roles.h"

/* Whether all copies of a machine would find room on the other machines. */
struct drain_forecast {
    enum drain_verdict {
        DRAIN_UNKNOWN, /* A group has no leader, or has not reported its sizes yet. */
        DRAIN_FITS,
        DRAIN_LACKS_ROOM,    /* The other machines lack `missing_bytes`. */
        DRAIN_LACKS_MACHINE, /* Some group has a member on every other usable machine already. */
    } verdict;
    uint64_t missing_bytes;
};

static inline bool drain_can_begin(enum drain_verdict v) { return v == DRAIN_FITS || v == DRAIN_LACKS_ROOM; }

/* The forecast includes the machines that drain already. */
struct drain_forecast growth_forecast_drain(const struct fleet *f, uint64_t node);

/* Sizes are bytes of data, of which each takes `copies` bytes on the disks. Spares and departing machines do
 * not count. */
struct growth_outlook {
    bool is_known; /* False while reports are missing. The other fields are then 0. */
    unsigned machines;
    uint64_t capacity_bytes, stored_bytes;
    uint64_t group_bytes_max; /* The most that one group, and so one directory, can hold. */
    uint32_t largest_shard;
    uint64_t largest_shard_bytes;
    uint64_t largest_node;            /* The node with the largest disk. */
    struct drain_forecast after_loss; /* Of `largest_node`. */
    struct blockage blockage;         /* {0} while a step runs. */
};

/* It also works while growth is off, and then says what `grow on` would give. */
struct growth_outlook growth_outlook(const struct fleet *f);

/* Sets *ret_bytes to the capacity that `node` adds. If the node adds none, returns the reason, as a phrase like "it is
 * kept as a spare". Otherwise returns NULL. */
const char *growth_added_bytes(const struct fleet *f, const struct layout *l, uint64_t node, uint64_t *ret_bytes);

struct progress growth_step_progress(const struct fleet *f, const struct growth_step *s); /* {0}: not known. */
/* Appends a sentence about the step, and a phrase like "to even out the disks". */
void growth_describe(const struct fleet *f, const struct growth_step *s, struct buf *what, struct buf *reason);
/* Describes the most urgent running step, and returns it; or NULL. The progress has no bytes if it is not known. */
const struct growth_step *growth_describe_step(const struct fleet *f, struct buf *what, struct buf *reason,
                                               struct progress *ret_progress);

/* True if no step runs. While growth is on, no step must be due either, and there must be no growth_obstacle(). */
bool growth_is_settled(const struct fleet *f);

#endif
