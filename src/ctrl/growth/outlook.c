#include "base/array.h"
#include "ctrl/growth/outlook.h"
#include "ctrl/growth/input.h"
#include "ctrl/machines/internal.h"

/* ---- forecasts ---- */

/* Modifies `l`. */
static struct drain_forecast forecast(struct layout *l, uint64_t node)
{
    struct layout_disk *drained = layout_disk(l, node);
    if (drained && !layout_disk_drains(drained))
        drained->use = USE_LEAVING;
    ARRAY_FOR_EACH(const struct layout_group, g, l->groups, l->n_groups)
        if (drained && !g->is_measured && layout_group_has_disk(g, (unsigned)(drained - l->disks)))
            return (struct drain_forecast){DRAIN_UNKNOWN};
    uint64_t missing = planner_try_drains(l);
    if (missing == UINT64_MAX)
        return (struct drain_forecast){DRAIN_LACKS_MACHINE};
    return (struct drain_forecast){missing ? DRAIN_LACKS_ROOM : DRAIN_FITS, missing};
}

struct drain_forecast growth_forecast_drain(const struct fleet *f, uint64_t node)
{
    struct layout l;
    growth_build_final_layout(f, &l);
    struct drain_forecast result = forecast(&l, node);
    layout_release(&l);
    return result;
}

/* True if `d` is the largest disk with USE_ALL on its machine. Of equal disks, the first counts. */
static bool stands_for_machine(const struct layout *l, const struct layout_disk *d)
{
    ARRAY_FOR_EACH(const struct layout_disk, other, l->disks, l->n_disks)
        if (other->machine == d->machine && other->use == USE_ALL &&
            (other->size_bytes > d->size_bytes || (other->size_bytes == d->size_bytes && other < d)))
            return false;
    return d->use == USE_ALL;
}

static void count_machines(const struct layout *l, struct growth_outlook *o)
{
    uint64_t *sizes = mem_alloc(l->n_disks * sizeof(*sizes)); /* The largest first. */
    ARRAY_FOR_EACH(const struct layout_disk, d, l->disks, l->n_disks) {
        if (!stands_for_machine(l, d))
            continue;
        unsigned at = o->machines++;
        for (; at > 0 && sizes[at - 1] < d->size_bytes; at--)
            sizes[at] = sizes[at - 1];
        sizes[at] = d->size_bytes;
        if (at == 0)
            o->largest_node = d->node;
    }
    o->group_bytes_max = o->machines ? sizes[MIN(o->machines, l->copies) - 1] : 0;
    o->capacity_bytes = o->machines < l->copies ? o->group_bytes_max : layout_capacity_bytes(l, 0);
    mem_free(sizes);
}

struct growth_outlook growth_outlook(const struct fleet *f)
{
    struct growth_outlook o = {.is_known = f->stored->policy.copies && ctrl_plan_settled_in(f->plan, f->now_us)};
    struct layout l;
    growth_build_layout(f, &l);
    ARRAY_FOR_EACH(const struct layout_group, g, l.groups, l.n_groups) {
        o.is_known &= g->is_measured;
        o.stored_bytes += g->bytes - LAYOUT_GROUP_BYTES;
    }
    ARRAY_FOR_EACH(const struct layout_disk, d, l.disks, l.n_disks)
        o.is_known &= d->use != USE_ALL || plan_node(f->plan, d->node);
    if (o.is_known) {
        count_machines(&l, &o);
        o.largest_shard = l.n_shards ? l.shards[0].number : 0;
        o.largest_shard_bytes = l.n_shards ? l.shards[0].bytes : 0;
        if (!f->growth->running[SLOT_DATA].kind)
            o.blockage = planner_blockage(&l);
        o.after_loss = growth_forecast_drain(f, o.largest_node);
    }
    layout_release(&l);
    return o.is_known ? o : (struct growth_outlook){0};
}

static bool has_data(const struct layout *l, const struct layout_disk *d)
{
    ARRAY_FOR_EACH(const struct layout_group, g, l->groups, l->n_groups)
        if (g->bytes > LAYOUT_GROUP_BYTES && layout_group_has_disk(g, (unsigned)(d - l->disks)))
            return true;
    return false;
}

const char *growth_added_bytes(const struct fleet *f, const struct layout *l, uint64_t node, uint64_t *ret_bytes)
{
    const struct layout_disk *d = layout_disk(l, node);
    uint64_t without = layout_capacity_bytes(l, node);
    *ret_bytes = 0;
    if (fleet_phase(f, node) != MACHINE_ACTIVE)
        return "it is leaving or removed";
    if (!d)
        return "it is silent";
    if (d->use != USE_ALL)
        return d->use == USE_SPARE ? "it is kept as a spare" : "it runs only the controller";
    if (!l->copies)
        return "copies is off";
    if (!d->n_groups && f->growth->mode != GROWTH_ON)
        return "balancing is paused";
    if (!d->n_groups && !d->limit_bytes)
        return "its disk is nearly full";
    if (!without)
        return "each machine holds a full copy until there are more machines than copies";
    if (!has_data(l, d) && !f->growth->running[SLOT_DATA].kind && planner_blockage(l).node)
        return "the other disks are too full to give up a directory: see rgkvfs status";
    *ret_bytes = layout_capacity_bytes(l, 0) - without;
    return *ret_bytes ? NULL : "the other machines have no room for the further copies";
}

/* ---- steps ---- */

static void print_shards(const struct growth_step *s, struct buf *what)
{
    if (s->n_shards == 1)
        buf_printf(what, "shard %u moves", s->shards[0]);
    else
        buf_printf(what, "%u shards move", s->n_shards);
    buf_printf(what, " to %sgroup %lu", s->kind == STEP_FOUND ? "the new " : "", s->gid);
}

struct progress growth_step_progress(const struct fleet *f, const struct growth_step *s)
{
    const struct ctrl_group *g = ctrl_view_group(f->view, s->gid);
    const struct ctrl_member *m =
        g && s->kind == STEP_REPLACE ? ctrl_member_on_node(g->members, g->n, s->nodes[1]) : NULL;
    struct progress p = {0};
    if (m) {
        struct plan_leader leader = plan_leader(f->plan, g, f->now_us);
        plan_progress_of_member(&leader, m->id, &p);
    } else if (s->n_shards == 1 && f->growth->running[SLOT_ASIDE].kind) { /* Both steps may move shards. */
        plan_progress_of_shard(f->plan, f->view, s->shards[0], &p);
    } else if (s->n_shards) {
        plan_progress_of_moves(f->plan, &p);
    }
    return p;
}

void growth_describe(const struct fleet *f, const struct growth_step *s, struct buf *what, struct buf *reason)
{
    static const char *const reasons[] = {
        [REASON_DRAIN] = "to take over the copies of a dead or leaving machine",
        [REASON_NEW_MACHINE] = "to use a machine that is in no group",
        [REASON_BALANCE] = "to even out the disks",
        [REASON_EMPTY_SHARDS] = "to put new directories where there is room",
        [REASON_FEWER_GROUPS] = "to reduce the number of groups",
    };
    static_assert(ARRAY_LEN(reasons) == REASON_LAST + 1, "each reason has a phrase");
    const struct ctrl_member *old = growth_step_replaced(f->view, s);
    if (s->kind == STEP_REPLACE)
        buf_printf(what, "%s replaces %s in group %lu", fleet_addr(f, s->nodes[1]),
                   fleet_addr(f, old ? old->node : s->nodes[0]), s->gid);
    else if (s->n_shards)
        print_shards(s, what);
    else
        buf_printf(what, "group %lu %s", s->gid, s->kind == STEP_FOUND ? "is founded" : "retires");
    buf_printf(reason, "%s", reasons[old && fleet_departs(f, old->node) ? REASON_DRAIN : s->reason]);
}

const struct growth_step *growth_describe_step(const struct fleet *f, struct buf *what, struct buf *reason,
                                               struct progress *ret_progress)
{
    const struct growth_step *s =
        &f->growth->running[f->growth->running[SLOT_DATA].kind ? SLOT_DATA : SLOT_EMPTY_SHARDS];
    if (!s->kind)
        return NULL;
    growth_describe(f, s, what, reason);
    *ret_progress = growth_step_progress(f, s);
    return s;
}

/* The reports may not show the result of the last step yet. */
bool growth_is_settled(const struct fleet *f)
{
    struct layout l;
    for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
        if (f->growth->running[slot].kind || f->now_us < f->plan->growth.slots[slot].ran_us + GROWTH_REST_US)
            return false;
    if (f->growth->mode != GROWTH_ON || growth_obstacle(f))
        return f->growth->mode != GROWTH_ON;
    growth_build_layout(f, &l);
    bool is_settled = !growth_awaits_node(f, &l) && !planner_drain(&l).kind && !planner_new_machine(&l).kind &&
                      !planner_balance(&l).kind && !planner_empty_shards(&l).kind;
    layout_release(&l);
    return is_settled;
}
