/* Whether a running step goes on (P137). A step may have copied for days, so a fault only makes the step wait. */
#ifndef RGKV_CTRL_GROWTH_VERDICT_H
#define RGKV_CTRL_GROWTH_VERDICT_H

#include "ctrl/growth/growth.h"

struct fleet;
struct layout;

enum step_verdict {
    STEP_GOES_ON,
    STEP_IS_COMPLETE,
    STEP_HAS_FAILED, /* The step cannot end, or programs need its room. */
    STEP_GIVES_WAY,  /* To a command, a recovery or healing; or to balancing, if its new machine is dead. */
};

/* The timers of one step, by the clock of the controller's leader. {0} is valid. */
struct step_timers {
    struct growth_step step;      /* The timers restart when the slot has another step. */
    uint64_t timeout_us;          /* How long the present wait may last. 0: the step does not wait. */
    uint64_t waits_since_us;      /* When `timeout_us` last changed. */
    uint64_t in_the_way_since_us; /* 0: no other work waits for the step. */
    bool is_stuck;                /* The step has waited so long that healing no longer relies on it. */
};

/* Judges the step that runs in `slot`, and updates its timers. `l` comes from growth_build_layout(). */
enum step_verdict step_judge(const struct fleet *f, const struct layout *l, enum step_slot slot, struct step_timers *t);
/* Returns the step of a drain that may begin beside the step in SLOT_DATA, which has the timers `t`; or STEP_NONE. */
struct growth_step step_drain_beside(const struct fleet *f, const struct layout *l, const struct step_timers *t);

#endif
