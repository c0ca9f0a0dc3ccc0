/* What the controller's leader remembers about repairs. It is a part of the plan, so a new leader starts without it. */
#ifndef RGKV_CTRL_REPAIR_MEMORY_H
#define RGKV_CTRL_REPAIR_MEMORY_H

#include "ctrl/repair/damages.h"
#include "ctrl/repair/mends.h"

/* The back-off between the audits of one damage. A later damage on the same machine begins without a back-off. */
struct repair_backoff {
    uint64_t member;
    enum damage_cause cause;
    unsigned audits;
    uint64_t retry_us; /* Earliest start of the next audit. */
    bool proved_whole; /* The last audit found the damaged member whole. */
    bool differed;     /* The last audit failed because members differ. */
    bool has_passed;   /* The last audit has checked all shards, … */
    uint64_t wall_s;   /* … for the damage of this time. */
};

struct plan_repairs {
    const struct damages *damages; /* Borrowed from the controller's state machine. NULL: not known. */
    uint64_t wall_s;               /* The leader's clock, in seconds since 1970. */
    struct repair_backoff *backoffs;
    unsigned n_backoffs;
    const struct mends *mends; /* Borrowed like `damages`. */
};

#endif
