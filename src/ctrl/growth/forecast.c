#include "base/array.h"
#include "ctrl/growth/forecast.h"
#include "ctrl/growth/planner.h"

#define WORK_MAX 1000000u /* In pairs of a shard and a destination that the planner compares. */

static void count_step(struct layout *l, const struct growth_step *step, struct steps_forecast *sum)
{
    uint64_t bytes = layout_step_bytes(l, step);
    sum->steps += bytes > 0;
    sum->bytes += bytes;
    layout_apply(l, step);
}

static void count_balancing(struct layout *l, struct steps_forecast *sum)
{
    const uint64_t shards = layout_count_used_shards(l);
    for (uint64_t work = 0; work < WORK_MAX; work += l->n_shards + (shards + 1) * (l->n_groups + l->n_disks)) {
        struct growth_step step = planner_new_machine(l);
        if (!step.kind)
            step = planner_balance(l);
        if (!step.kind)
            return;
        count_step(l, &step, sum);
    }
    sum->is_partial = true;
}

struct steps_forecast forecast_steps(const struct layout *l, bool balances)
{
    struct layout trial = layout_copy(l);
    const struct drain_work drains = planner_apply_drains(&trial);
    struct steps_forecast sum = {drains.steps, drains.steps, drains.bytes, drains.bytes};
    ARRAY_FOR_EACH(const struct layout_disk, d, trial.disks, trial.n_disks)
        balances &= d->use != USE_DEAD || !d->n_groups; /* P101 */
    if (balances)
        count_balancing(&trial, &sum);
    layout_release(&trial);
    return sum;
}
