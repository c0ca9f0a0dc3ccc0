/* The round of the controller's leader for growth: it begins, ends and cancels steps. */
#ifndef RGKV_CTRL_GROWTH_ROUND_H
#define RGKV_CTRL_GROWTH_ROUND_H

#include "ctrl/growth/job.h"
#include "ctrl/growth/verdict.h"

/* What this leader has observed of the steps. Times are those of its own clock. */
struct growth_watch {
    const struct growth_state *stored; /* Borrowed from the controller's state machine. NULL: not known yet. */
    uint64_t next_round_us;
    struct slot_watch {
        uint64_t ran_us;   /* When a step last ran in the slot. */
        unsigned failures; /* The number of steps in a row that were cancelled because they failed. */
        struct step_timers timers;
    } slots[SLOT_COUNT];
    struct job_watch job;
};

struct plan_round;
void growth_round(struct plan_round *r);

#endif
