#include "ctrl/growth/verdict.h"

#include "base/array.h"
#include "base/disk_marks.h"
#include "base/mutant.h"
#include "ctrl/growth/drain.h"
#include "ctrl/growth/input.h"
#include "ctrl/growth/planner.h"
#include "ctrl/growth/wait.h"
#include "ctrl/machines/internal.h"
#include "ctrl/plan/plan_room.h"

static bool is_complete(const struct fleet *f, const struct growth_step *s, const struct ctrl_group *g)
{
    if (s->kind == STEP_REPLACE)
        return !growth_step_joiner(f->view, s);
    for (unsigned i = 0; i < s->n_shards; i++) {
        const struct ctrl_shard *shard = &f->view->shards[s->shards[i]];
        if (shard->wanted == s->gid && (shard->holder != s->gid || !shard->active))
            return false;
    }
    return s->kind != STEP_FOUND || plan_leader(f->plan, g, f->now_us).replica;
}

/* ---- steps that fail ---- */

/* True if a receiving disk is below the reserve for steps, for example because programs have written since the step was
 * planned. Logs and deleted data give their space back, so they count as free until the disk refuses writes. */
static bool fills_a_disk(const struct fleet *f, const struct growth_step *s, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        const struct plan_node *n = fleet_report(f, m->node);
        bool receives = s->kind == STEP_REPLACE ? m->node == s->nodes[1] : s->n_shards > 0;
        if (!n || !n->report.disk_total || !receives)
            continue;
        uint64_t bytes = MAX(n->report.disk_free, plan_metric(n, CTRL_METRIC_DISK_FREE_SOON));
        ARRAY_FOR_EACH(const struct ctrl_report_replica, r, n->report.replicas, n->report.n_replicas)
            bytes += r->disk_bytes;
        uint64_t mark_bytes = disk_mark_bytes(n->report.disk_total, growth_step_mark(f, s, m->node));
        if ((plan_node_signs(n).full ? n->report.disk_free : bytes) < mark_bytes)
            return true;
    }
    return false;
}

static uint64_t stuck_after_us(const struct fleet *f)
{
    uint64_t heal_us = f->stored->policy.heal_s * US_PER_S;
    return heal_us ? MAX(STALLED_US, MIN(heal_us, SUCCESSOR_TIMEOUT_US)) : SUCCESSOR_TIMEOUT_US;
}

/* A new member that runs but cannot copy is given up like a spare. A move outlives such a member of its destination,
 * because the other members keep the copied rows. */
static uint64_t timeout_us(const struct fleet *f, const struct growth_step *s, struct step_wait w)
{
    if (w.cause == WAIT_NONE || w.cause == WAIT_WRITERS)
        return 0;
    if (s->kind != STEP_REPLACE)
        return step_has_progress(f, s) ? ABSENCE_US_MAX : STALLED_US;
    if (fleet_reinstalled_as(f, s->nodes[1]))
        return STALLED_US;
    return w.cause == WAIT_MACHINE || w.cause == WAIT_LEADER ? ABSENCE_US_MAX : stuck_after_us(f);
}

/* Returns how long the step has waited. A machine's silence is logged, so that wait outlasts an election. */
static uint64_t time_wait(const struct fleet *f, const struct growth_step *s, struct step_timers *t)
{
    struct step_wait w = step_wait_of(f, s);
    uint64_t timeout = timeout_us(f, s, w);
    if (!timeout || timeout != t->timeout_us)
        t->waits_since_us = f->now_us;
    t->timeout_us = timeout;
    uint64_t silent_us = w.cause == WAIT_MACHINE ? plan_silent_us(f->plan, w.node, f->now_us) : 0;
    return MAX(f->now_us - t->waits_since_us, silent_us);
}

/* ---- the drains with and without the step ---- */

static unsigned group_index(const struct fleet *f, uint64_t gid)
{
    return (unsigned)(ctrl_view_group(f->view, gid) - f->view->groups);
}

/* False if the shard has no holder, or is no longer on its way to the step's group. */
static bool find_moving_shard(const struct fleet *f, const struct growth_step *s, unsigned i,
                              struct layout_shard *ret_shard)
{
    const struct ctrl_shard *shard = &f->view->shards[s->shards[i]];
    const struct ctrl_group *holder = ctrl_view_group(f->view, shard->holder);
    if (!holder || shard->holder == s->gid || shard->wanted != s->gid)
        return false;
    const struct plan_leader leader = plan_leader(f->plan, holder, f->now_us);
    uint64_t bytes = MIN(plan_shard_table_bytes(&leader, s->shards[i]), REPORTED_BYTES_MAX);
    *ret_shard = (struct layout_shard){s->shards[i], group_index(f, holder->gid), bytes, !bytes};
    return true;
}

/* A new member of the destination needs room for the moving shards, too. */
static void reserve_room(const struct fleet *f, const struct growth_step *s, struct layout *l)
{
    struct layout_shard shard;
    for (unsigned i = 0; i < s->n_shards; i++)
        if (find_moving_shard(f, s, i, &shard))
            layout_add_bytes(l, group_index(f, s->gid), (int64_t)shard.bytes);
}

static void undo(const struct fleet *f, const struct growth_step *s, struct layout *l)
{
    const struct ctrl_member *old = growth_step_replaced(f->view, s);
    struct layout_group *g = &l->groups[group_index(f, s->gid)];
    struct layout_shard shard;
    if (old && layout_disk(l, old->node)) {
        g->is_busy = false;
        layout_apply(l, &(struct growth_step){STEP_REPLACE, .gid = s->gid, .nodes = {s->nodes[1], old->node}});
    }
    for (unsigned i = 0; i < s->n_shards; i++) {
        if (!find_moving_shard(f, s, i, &shard))
            continue;
        g->n_shards--;
        l->groups[shard.group].n_shards--;
        layout_add_bytes(l, shard.group, -(int64_t)shard.bytes);
        layout_add_shard(l, shard);
    }
    layout_sort_shards(l);
}

enum drain_case {
    BESIDE_NOW,
    BESIDE_LATER, /* Once deleted data has freed its space. */
    INSTEAD,      /* Likewise, and the running step is cancelled. */
};

/* A leaving machine still has its copies, so only a dead machine is more urgent than a running drain. */
static struct growth_step next_drain(const struct fleet *f, const struct layout *l, const struct growth_step *s,
                                     enum drain_case when)
{
    struct layout trial = layout_copy(l);
    struct growth_step drain = {0};
    bool some_disk_drains = false;
    ARRAY_FOR_EACH(struct layout_disk, d, trial.disks, trial.n_disks) {
        if (d->use == USE_LEAVING && s->reason == REASON_DRAIN)
            d->use = USE_NONE;
        if (when != BESIDE_NOW)
            d->free_bytes = d->writable_bytes = UINT64_MAX;
        some_disk_drains |= layout_disk_drains(d);
    }
    if (some_disk_drains) {
        (when == INSTEAD ? undo : reserve_room)(f, s, &trial);
        drain = planner_drain(&trial);
    }
    layout_release(&trial);
    return drain;
}

static bool can_step_aside(const struct fleet *f)
{
    return !f->growth->running[SLOT_ASIDE].kind && !MUTANT(drain_cancels_step);
}

struct growth_step step_drain_beside(const struct fleet *f, const struct layout *l, const struct step_timers *t)
{
    const struct growth_step *s = &f->growth->running[SLOT_DATA];
    if (!can_step_aside(f) || !ctrl_view_group(f->view, s->gid) || (s->reason == REASON_DRAIN && !t->is_stuck))
        return (struct growth_step){0};
    return next_drain(f, l, s, BESIDE_NOW);
}

/* ---- steps in the way of healing ---- */

static bool has_departing_member(const struct fleet *f, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (fleet_departs(f, m->node))
            return true;
    return false;
}

/* True if the step does the work of a drain, whatever it was planned for. */
static bool heals(const struct fleet *f, const struct growth_step *s, const struct ctrl_group *g)
{
    const struct ctrl_member *old = growth_step_replaced(f->view, s);
    struct layout_shard shard;
    if (s->reason == REASON_DRAIN || (old && fleet_departs(f, old->node)))
        return true;
    for (unsigned i = 0; i < s->n_shards; i++)
        if (find_moving_shard(f, s, i, &shard) && has_departing_member(f, &f->view->groups[shard.group]))
            return !has_departing_member(f, g);
    return false;
}

/* True if a spare or a repair must give the member a successor. */
static bool needs_successor(const struct fleet *f, const struct ctrl_group *g, const struct ctrl_member *m)
{
    const struct machine_record *record = machines_record(f->stored, m->node);
    return (machine_departs(record) && !record->drains) || plan_is_old(fleet_report(f, m->node), g, m->id) ||
           plan_member_ailment(f->plan, g, m->id, f->now_us) == AILMENT_DAMAGED;
}

/* A group changes one member at a time. */
static bool blocks_member(const struct fleet *f, const struct step_timers *t, const struct ctrl_group *g)
{
    const struct ctrl_member *old = growth_step_replaced(f->view, &t->step);
    if (!old)
        return false;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (m->state == CTRL_MEMBER_IN && (m != old || t->is_stuck) && needs_successor(f, g, m))
            return true;
    return false;
}

/* A drain that would lack room anyway does not count, because balancing may make that room. */
static bool blocks_drain(const struct fleet *f, const struct layout *l, enum step_slot slot)
{
    const struct growth_step *s = &f->growth->running[slot];
    if (slot != SLOT_DATA && f->growth->running[SLOT_DATA].kind)
        return false;
    if ((slot != SLOT_DATA || can_step_aside(f)) && next_drain(f, l, s, BESIDE_LATER).kind)
        return false;
    return next_drain(f, l, s, INSTEAD).kind;
}

/* ---- steps in the way of balancing ---- */

/* True if the step's new machine has been unreachable for the healing time, or, with healing off, the step is stuck. */
static bool new_machine_is_dead(const struct fleet *f, const struct step_timers *t)
{
    const struct ctrl_member *joiner = growth_step_joiner(f->view, &t->step);
    if (!joiner || fleet_report(f, joiner->node))
        return false;
    return f->stored->policy.heal_s ? fleet_is_overdue(f, joiner->node) : t->is_stuck;
}

/* True if the step waits for a dead machine, and balancing could use the living machines without it. No balancing
 * begins beside such a step. With nothing else to do, the step keeps its progress for the machine's return. */
static bool blocks_balancing(const struct fleet *f, const struct layout *l, const struct step_timers *t)
{
    if (t->step.reason == REASON_DRAIN || f->growth->mode != GROWTH_ON || !new_machine_is_dead(f, t) ||
        growth_obstacle(f) || MUTANT(dead_joiner_blocks))
        return false;
    struct layout trial = layout_copy(l);
    undo(f, &t->step, &trial);
    struct growth_step next = planner_new_machine(&trial);
    if (!next.kind)
        next = planner_balance(&trial);
    layout_release(&trial);
    return next.kind && next.reason != REASON_FEWER_GROUPS; /* Merging groups makes no room. */
}

/* ---- the verdict ---- */

/* True if a recovery runs, or a command removes a machine of the group. The removal of the replaced member's machine
 * does not count, because that command drops the successor by itself. */
static bool is_overruled(const struct fleet *f, const struct growth_step *s, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (fleet_phase(f, m->node) == MACHINE_LEAVING && (s->kind != STEP_REPLACE || m->node != s->nodes[0]))
            return true;
    return ctrl_recovery_runs(f->view);
}

/* Reports are incomplete after each restart, so a step must be in the way for STALLED_US before it gives way. */
enum step_verdict step_judge(const struct fleet *f, const struct layout *l, enum step_slot slot, struct step_timers *t)
{
    const struct growth_step *s = &f->growth->running[slot];
    const struct ctrl_group *g = ctrl_view_group(f->view, s->gid);
    if (!growth_step_eq(s, &t->step))
        *t = (struct step_timers){*s};
    if (!g || is_complete(f, s, g))
        return STEP_IS_COMPLETE;
    uint64_t waited_us = time_wait(f, s, t);
    t->is_stuck = waited_us >= stuck_after_us(f);
    if (fills_a_disk(f, s, g) || (t->timeout_us && waited_us >= t->timeout_us))
        return STEP_HAS_FAILED;
    if (s->reason != REASON_DRAIN && is_overruled(f, s, g))
        return STEP_GIVES_WAY;
    bool is_in_the_way = (t->is_stuck || !heals(f, s, g)) && (blocks_member(f, t, g) || blocks_drain(f, l, slot));
    is_in_the_way |= blocks_balancing(f, l, t);
    if (!is_in_the_way || !t->in_the_way_since_us)
        t->in_the_way_since_us = is_in_the_way ? f->now_us : 0;
    return is_in_the_way && f->now_us >= t->in_the_way_since_us + STALLED_US ? STEP_GIVES_WAY : STEP_GOES_ON;
}
