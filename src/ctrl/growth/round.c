/* A round proposes at most one command, because each is planned for the present view. */
#include "base/array.h"
#include "base/disk_marks.h"
#include "ctrl/growth/planner.h"
#include "ctrl/growth/input.h"
#include "ctrl/machines/internal.h"
#include "ctrl/plan/plan_room.h"

#define ROUND_GAP_US 250000u
#define IDLE_ROUND_GAP_US US_PER_S
#define DOUBLINGS_MAX 8u /* Each failed step doubles the delay before the next step, at most this many times. */
#define DRAIN_DOUBLINGS_MAX 4u
#define CLEAN_UP_US (10 * US_PER_S) /* The next step waits at most so long for the deletion of the old copies. */

static const struct growth_step no_step;

static void propose(struct plan_round *r, const struct fleet *f, enum growth_action action, const struct growth_step *s)
{
    struct ctrl_command k = {.op = CTRL_GROWTH_STEP, .growth = {action, f->view->version, *s}};
    k.shares_machine = s->kind == STEP_REPLACE && fleet_share_machine(f, s->nodes[0], s->nodes[1]);
    plan_ask(r, &k);
}

/* ---- a running step ---- */

static bool is_complete(const struct fleet *f, const struct growth_step *s, const struct ctrl_group *g)
{
    if (s->kind == STEP_REPLACE) {
        const struct ctrl_member *successor = ctrl_member_on_node(g->members, g->n, s->nodes[1]);
        return !successor || successor->state != CTRL_MEMBER_JOINING;
    }
    for (unsigned i = 0; i < s->n_shards; i++) {
        const struct ctrl_shard *shard = &f->view->shards[s->shards[i]];
        if (shard->wanted == s->gid && (shard->holder != s->gid || !shard->active))
            return false;
    }
    return s->kind != STEP_FOUND || plan_leader(f->plan, g, f->now_us).replica;
}

/* True if a receiving disk is below the reserve for steps, for example because programs have written since the step was
 * planned. The step is then cancelled. */
static bool fills_a_disk(const struct fleet *f, const struct growth_step *s, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        const struct plan_node *n = fleet_report(f, m->node);
        bool receives = s->kind == STEP_REPLACE ? m->node == s->nodes[1] : s->n_shards > 0;
        if (n && n->report.disk_total && receives &&
            n->report.disk_free < disk_mark_bytes(n->report.disk_total, growth_step_mark(f, s, m->node)))
            return true;
    }
    return false;
}

static bool moves_are_stalled(const struct fleet *f, const struct growth_step *s, const struct ctrl_group *g)
{
    for (unsigned i = 0; i < s->n_shards; i++) {
        const struct ctrl_shard *shard = &f->view->shards[s->shards[i]];
        const struct ctrl_group *holder = ctrl_view_group(f->view, shard->holder);
        if (!holder || holder == g || shard->target)
            continue;
        if (f->plan->tracks[s->shards[i]].aborts.count || !plan_leader(f->plan, holder, f->now_us).replica ||
            plan_move_shortfall(f->plan, f->view, s->shards[i], f->now_us).bytes)
            return true;
    }
    return !growth_group_is_whole(f, g);
}

/* Returns how long the step may stall before it is cancelled, or 0 if it is not stalled. A move gets a short timeout,
 * because a fault restarts its copy anyway. A new member resumes its copy, so its timeout allows for a reboot. */
static uint64_t stall_timeout_us(const struct fleet *f, const struct growth_step *s, const struct ctrl_group *g)
{
    uint64_t heal_us = f->stored->policy.heal_s * US_PER_S;
    if (s->kind != STEP_REPLACE && moves_are_stalled(f, s, g))
        return STALLED_US;
    bool is_stalled =
        s->kind == STEP_REPLACE && (fleet_watch(f, s->nodes[1]).stalled_us || !fleet_report(f, s->nodes[1]) ||
                                    !plan_leader(f->plan, g, f->now_us).replica);
    if (!is_stalled && (s->reason == REASON_DRAIN || !growth_obstacle(f)))
        return 0;
    return heal_us ? MAX(STALLED_US, MIN(heal_us, SUCCESSOR_TIMEOUT_US)) : SUCCESSOR_TIMEOUT_US;
}

/* True if a balancing step of `g` must be cancelled: a member departs, a recovery runs, or a drain has a step ready. A
 * drain that waits for room does not cancel the step, because balancing may make that room. */
static bool must_give_way(const struct fleet *f, const struct layout *l, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (fleet_departs(f, m->node))
            return true;
    return ctrl_recovery_runs(f->view) || planner_drain(l).kind;
}

static void follow(struct plan_round *r, const struct fleet *f, const struct layout *l, enum step_slot slot)
{
    const struct growth_step *s = &f->growth->running[slot];
    const struct ctrl_group *g = ctrl_view_group(f->view, s->gid);
    struct slot_watch *w = &r->p->growth.slots[slot];
    w->ran_us = f->now_us;
    if (!g || is_complete(f, s, g)) {
        w->failures = 0;
        propose(r, f, GROWTH_END, s);
        return;
    }
    uint64_t timeout_us = stall_timeout_us(f, s, g);
    if (!timeout_us || !w->stalled_since_us)
        w->stalled_since_us = timeout_us ? f->now_us : 0;
    bool has_failed = fills_a_disk(f, s, g) || (timeout_us && f->now_us >= w->stalled_since_us + timeout_us);
    if (has_failed || (s->reason != REASON_DRAIN && must_give_way(f, l, g)))
        propose(r, f, GROWTH_CANCEL, s);
    w->failures += has_failed && r->n;
}

/* ---- the next step ---- */

static bool has_rested(const struct fleet *f, enum step_slot slot, unsigned doublings_max)
{
    const struct slot_watch *w = &f->plan->growth.slots[slot];
    return f->now_us >= w->ran_us + ((uint64_t)GROWTH_REST_US << MIN(w->failures, doublings_max));
}

/* A node cannot join a group while it has an old replica of that group, so such nodes get nothing. Returns false if
 * there is no such node. */
static bool exclude_deleting_nodes(const struct fleet *f, struct layout *l)
{
    bool found = false;
    ARRAY_FOR_EACH(const struct ctrl_tombstone, t, f->view->tombstones, f->view->n_tombstones) {
        struct layout_disk *d = layout_disk(l, t->node);
        if (!d || !d->is_healthy)
            continue;
        d->is_healthy = false;
        found = true;
    }
    return found;
}

static struct growth_step next_balancing_step(const struct fleet *f, const struct layout *l)
{
    const struct growth_step *running = f->growth->running;
    bool may_deal = !running[SLOT_EMPTY_SHARDS].kind && has_rested(f, SLOT_EMPTY_SHARDS, DOUBLINGS_MAX);
    struct growth_step s = planner_new_machine(l);
    if (s.kind && may_deal)
        return s;
    if (s.kind && !f->plan->growth.slots[SLOT_EMPTY_SHARDS].failures) /* Data steps wait for the new group. */
        return no_step;
    s = !running[SLOT_DATA].kind && has_rested(f, SLOT_DATA, DOUBLINGS_MAX) ? planner_balance(l) : no_step;
    return !s.kind && may_deal ? planner_empty_shards(l) : s;
}

static struct growth_step next_step(const struct fleet *f, struct layout *l)
{
    bool cleans_up = exclude_deleting_nodes(f, l) && f->now_us < f->plan->growth.slots[SLOT_DATA].ran_us + CLEAN_UP_US;
    if (cleans_up || ctrl_recovery_runs(f->view) || growth_awaits_node(f, l))
        return no_step;
    struct growth_step drain = planner_drain(l);
    if (drain.kind)
        return !f->growth->running[SLOT_DATA].kind && has_rested(f, SLOT_DATA, DRAIN_DOUBLINGS_MAX) ? drain : no_step;
    return f->growth->mode == GROWTH_ON && !growth_obstacle(f) ? next_balancing_step(f, l) : no_step;
}

static bool has_work(const struct fleet *f)
{
    ARRAY_FOR_EACH(const struct machine_record, m, f->stored->records, f->stored->n_records)
        if (m->drains)
            return true;
    return f->growth->mode == GROWTH_ON || f->growth->running[SLOT_DATA].kind ||
           f->growth->running[SLOT_EMPTY_SHARDS].kind;
}

void growth_round(struct plan_round *r)
{
    const struct fleet f = fleet_of(r->v, r->p, r->now_us);
    struct growth_watch *w = &r->p->growth;
    struct layout l;
    if (r->n || r->now_us < w->next_round_us || !has_work(&f) || !ctrl_plan_settled_in(r->p, r->now_us))
        return;
    growth_build_layout(&f, &l);
    for (unsigned slot = 0; !r->n && slot < SLOT_COUNT; slot++)
        if (f.growth->running[slot].kind)
            follow(r, &f, &l, slot);
        else
            w->slots[slot].stalled_since_us = 0;
    struct growth_step s = r->n ? no_step : next_step(&f, &l);
    if (s.kind)
        propose(r, &f, GROWTH_BEGIN, &s);
    bool is_idle =
        !r->n && r->now_us > MAX(w->slots[SLOT_DATA].ran_us, w->slots[SLOT_EMPTY_SHARDS].ran_us) + CLEAN_UP_US;
    w->next_round_us = r->now_us + (is_idle ? IDLE_ROUND_GAP_US : ROUND_GAP_US);
    layout_release(&l);
}
