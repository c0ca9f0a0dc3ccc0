/* Plays the planner forward, to tell how much growth has yet to copy. */
#ifndef RGKV_CTRL_GROWTH_FORECAST_H
#define RGKV_CTRL_GROWTH_FORECAST_H

#include "ctrl/growth/layout.h"

/* Steps that copy data. The bytes of a group or a shard count once for each step, however many members receive them. */
struct steps_forecast {
    unsigned steps, drain_steps; /* `steps` and `bytes` include the drains, which come first. */
    uint64_t bytes, drain_bytes;
    bool is_partial; /* The forecast has stopped at its limit of work, so the figures are lower bounds. */
};

/* Returns the steps that will follow the running step, if no size changes. `l` comes from growth_build_final_layout().
 * Without `balances`, only drains count. The function is pure. It can take some tens of milliseconds in a large
 * cluster, so do not call it in every round. */
struct steps_forecast forecast_steps(const struct layout *l, bool balances);

#endif
