/* Plans the drains to their end (P136). The steps and the forecasts, such as "can heal", come from the same plan.
 * All functions are pure. */
#ifndef RGKV_CTRL_GROWTH_DRAIN_H
#define RGKV_CTRL_GROWTH_DRAIN_H

#include "ctrl/growth/layout.h"

/* The next step, or STEP_NONE: no disk drains, no further copy fits, or the step waits for a busy group or for the
 * space of deleted data. */
struct growth_step planner_drain(const struct layout *l);

struct drain_work {
    unsigned steps; /* Those that copy data. */
    uint64_t bytes; /* The sum of layout_step_bytes(). */
};

/* Applies all steps of the drains to `l`. It ignores the disks' free bytes. */
struct drain_work planner_apply_drains(struct layout *l);

/* Returns the room that is missing for the copies that are left after all steps of the drains. That is UINT64_MAX if
 * some group has no machine to go to. `l` is then fit only for layout_release(). */
uint64_t planner_try_drains(struct layout *l);

#endif
