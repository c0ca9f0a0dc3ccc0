/* The round of the controller's leader for growth: it begins, ends and cancels steps. */
#ifndef RGKV_CTRL_GROWTH_ROUND_H
#define RGKV_CTRL_GROWTH_ROUND_H

#include "ctrl/growth/growth.h"

/* What this leader has observed of the steps. Times are those of its own clock. */
struct growth_watch {
    const struct growth_state *stored; /* Borrowed from the controller's state machine. NULL: not known yet. */
    uint64_t next_round_us;
    struct slot_watch {
        uint64_t ran_us;           /* When a step last ran in the slot. */
        uint64_t stalled_since_us; /* 0: the running step is not stalled. */
        unsigned failures;         /* The number of steps in a row that were cancelled because they failed. */
    } slots[SLOT_COUNT];
};

struct plan_round;
void growth_round(struct plan_round *r);

#endif
