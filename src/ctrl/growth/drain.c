/* Placing the copies is a bin-packing problem, and a greedy step can lead into a dead end. So the planner plays one
 * tactic (tactic.h) after the other on a copy of the layout, and follows the first tactic that drains everything.
 *
 * No plan is stored, so a reboot or an election loses nothing. A tactic depends only on the layout. So a successful
 * tactic still succeeds after its first step, and the next round follows the same tactic or an earlier one. Hence the
 * drains end if one tactic succeeds at the start, and no size changes. */
#include "base/array.h"
#include "base/capacity.h"
#include "base/disk_marks.h"
#include "ctrl/growth/drain.h"
#include "ctrl/growth/tactic.h"

/* Small shards are easy to place, so the random tactics move only the largest shards. To bound the time, the number of
 * random tactics is RANDOM_WORK / (shards × disks). */
#define RANDOM_SHARDS_PER_DISK 4u
#define RANDOM_WORK 24576u
#define RANDOM_TACTICS_MAX 512u

struct plan {
    unsigned tactic;
    unsigned steps; /* Up to the last step that drains. */
    struct growth_step first;
    bool is_complete;
};

/* ---- plans ---- */

/* A group with more members than copies loses its draining member without a step. */
static bool needs_successor(const struct layout *l, const struct layout_group *g)
{
    return layout_draining_disk(l, g) != LAYOUT_NO_DISK && (!l->copies || g->n <= l->copies);
}

static bool is_drained(const struct layout *l)
{
    ARRAY_FOR_EACH(const struct layout_group, g, l->groups, l->n_groups)
        if (tactic_can_drain(l, g) && needs_successor(l, g))
            return false;
    return true;
}

static void apply(struct layout *l, const struct growth_step *step)
{
    layout_apply(l, step);
    layout_group(l, step->gid)->takes_shards = true; /* Assume that no dead member blocks the group any more. */
}

/* Returns a copy of `l` that lists only the shards that the tactic may move. The caller releases the copy. */
static struct layout copy_for(const struct layout *l, unsigned tactic)
{
    struct layout part = *l;
    if (tactic >= TACTIC_FIRST_RANDOM)
        part.n_shards = MIN(l->n_shards, RANDOM_SHARDS_PER_DISK * l->n_disks);
    struct layout copy = layout_copy(&part);
    copy.n_shards = 0;
    ARRAY_FOR_EACH(const struct layout_shard, s, part.shards, part.n_shards)
        if (!s->is_empty)
            copy.shards[copy.n_shards++] = *s;
    return copy;
}

/* A random tactic can run in a circle, so the steps that make room in a row are limited. */
static struct plan play(const struct layout *l, unsigned tactic)
{
    struct layout trial = copy_for(l, tactic);
    const unsigned in_a_row_max = trial.n_disks + trial.n_shards;
    struct plan p = {tactic};
    for (unsigned steps = 1; steps <= p.steps + in_a_row_max; steps++) {
        bool drains;
        struct growth_step step = tactic_step(&trial, tactic, &drains);
        if (!step.kind)
            break;
        apply(&trial, &step);
        p.first = steps == 1 ? step : p.first;
        p.steps = drains ? steps : p.steps;
    }
    p.first.kind = p.steps ? p.first.kind : STEP_NONE;
    p.is_complete = is_drained(&trial);
    layout_release(&trial);
    return p;
}

/* False if the data would not fit even if it could be cut anywhere. */
static bool sum_fits(const struct layout *l)
{
    uint64_t *of_machine = mem_zalloc(l->n_disks * sizeof(*of_machine)), bytes = 0;
    ARRAY_FOR_EACH(const struct layout_disk, d, l->disks, l->n_disks)
        of_machine[d->machine] += layout_disk_drains(d) ? 0 : MAX(d->limit_bytes, d->used_bytes);
    ARRAY_FOR_EACH(const struct layout_group, g, l->groups, l->n_groups)
        bytes += g->n >= l->copies ? g->bytes : 0;
    bool fits = !l->copies || bytes <= capacity_bytes(of_machine, l->n_disks, l->copies);
    mem_free(of_machine);
    return fits;
}

static bool largest_shard_fits(const struct layout *l)
{
    unsigned disks = 0;
    if (!l->n_shards)
        return true;
    ARRAY_FOR_EACH(const struct layout_disk, d, l->disks, l->n_disks)
        disks += !layout_disk_drains(d) && MAX(d->limit_bytes, d->used_bytes) >= l->shards[0].bytes;
    return disks >= MIN(l->copies, l->groups[l->shards[0].group].n);
}

/* If no tactic succeeds, tactic 0 restores the copies that fit. */
static struct plan find_plan(const struct layout *l)
{
    const struct plan greedy = play(l, 0);
    if (greedy.is_complete || !sum_fits(l) || !largest_shard_fits(l))
        return greedy;
    const unsigned shards = MIN(layout_count_used_shards(l), RANDOM_SHARDS_PER_DISK * l->n_disks);
    const unsigned tactics = TACTIC_FIRST_RANDOM + MIN(RANDOM_WORK / (1 + shards * l->n_disks), RANDOM_TACTICS_MAX);
    for (unsigned tactic = 1; tactic < tactics; tactic++) {
        struct plan p = play(l, tactic);
        if (p.is_complete)
            return p;
    }
    return greedy;
}

/* ---- the next step ---- */

static uint64_t cut_to_free(uint64_t bytes, const struct layout_disk *d, uint64_t free_bytes)
{
    return MIN(bytes, d->used_bytes + MIN(free_bytes, bytes));
}

/* Returns a step that can begin in `now`. If the drains can end in `soon`, they still can after that step. */
static struct growth_step next_step(const struct layout *now, struct layout *soon)
{
    const struct plan p = find_plan(soon);
    if (!p.first.kind || tactic_step_fits(now, &p.first))
        return p.first;
    const struct growth_step other = find_plan(now).first;
    if (!other.kind || !p.is_complete)
        return other;
    apply(soon, &other);
    return find_plan(soon).is_complete ? other : (struct growth_step){0};
}

/* The plan is made for the layout in which no group is busy, and deleted data has freed its space. Otherwise the
 * remains of each step would change the plan. */
struct growth_step planner_drain(const struct layout *l)
{
    bool drains = false;
    ARRAY_FOR_EACH(const struct layout_group, g, l->groups, l->n_groups)
        drains |= tactic_can_drain(l, g);
    if (!drains)
        return (struct growth_step){0};
    struct layout now = layout_copy(l), soon = layout_copy(l);
    ARRAY_FOR_EACH(struct layout_disk, d, now.disks, now.n_disks) {
        d->limit_bytes = cut_to_free(d->limit_bytes, d, d->free_bytes);
        d->size_bytes = cut_to_free(d->size_bytes, d, d->writable_bytes);
    }
    ARRAY_FOR_EACH(struct layout_group, g, soon.groups, soon.n_groups)
        g->is_busy = false;
    const struct growth_step step = next_step(&now, &soon);
    layout_release(&now);
    layout_release(&soon);
    return step;
}

/* ---- forecasts ---- */

struct drain_work planner_apply_drains(struct layout *l)
{
    const struct plan p = find_plan(l);
    struct layout trial = copy_for(l, p.tactic);
    struct drain_work work = {0};
    for (unsigned i = 0; i < p.steps; i++) {
        bool drains;
        const struct growth_step step = tactic_step(&trial, p.tactic, &drains);
        const uint64_t bytes = layout_step_bytes(l, &step);
        work.steps += bytes > 0;
        work.bytes += bytes;
        apply(&trial, &step);
        apply(l, &step);
    }
    layout_release(&trial);
    return work;
}

/* Places the member on the disk that lacks the least room, and returns the lacking room; or UINT64_MAX. */
static uint64_t force_member(struct layout *l, const struct layout_group *g, unsigned replaced)
{
    struct layout_disk *best = NULL;
    uint64_t least = UINT64_MAX;
    for (unsigned disk = 0; disk < l->n_disks; disk++) {
        uint64_t missing = layout_shortfall(&l->disks[disk], disk_copy_bytes(g->bytes));
        if (missing >= least || !tactic_may_join(l, g, disk, replaced))
            continue;
        best = &l->disks[disk];
        least = missing;
    }
    if (!best)
        return UINT64_MAX;
    best->limit_bytes += least;
    layout_apply(l, &(struct growth_step){STEP_REPLACE, .gid = g->gid, .nodes = {l->disks[replaced].node, best->node}});
    return least;
}

uint64_t planner_try_drains(struct layout *l)
{
    uint64_t sum = 0;
    planner_apply_drains(l);
    ARRAY_FOR_EACH(const struct layout_group, g, l->groups, l->n_groups)
        while (needs_successor(l, g)) {
            uint64_t missing = force_member(l, g, layout_draining_disk(l, g));
            if (missing == UINT64_MAX)
                return missing;
            sum += missing;
        }
    return sum;
}
