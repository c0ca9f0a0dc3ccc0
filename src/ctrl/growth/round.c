/* A round proposes at most one command, because each is planned for the present view. */
#include "base/array.h"
#include "ctrl/growth/planner.h"
#include "ctrl/growth/input.h"
#include "ctrl/machines/internal.h"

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

static void follow(struct plan_round *r, const struct fleet *f, const struct layout *l, enum step_slot slot)
{
    struct slot_watch *w = &r->p->growth.slots[slot];
    enum step_verdict verdict = step_judge(f, l, slot, &w->timers);
    w->ran_us = f->now_us;
    if (verdict == STEP_GOES_ON)
        return;
    propose(r, f, verdict == STEP_IS_COMPLETE ? GROWTH_END : GROWTH_CANCEL, &f->growth->running[slot]);
    w->failures = verdict == STEP_IS_COMPLETE ? 0 : w->failures + (verdict == STEP_HAS_FAILED && r->n);
}

/* ---- the next step ---- */

/* When the slot's last step ended. While a step runs in SLOT_DATA, returns when the last drain beside that step ended,
 * which is when SLOT_ASIDE was last in use. */
static uint64_t ended_us(const struct fleet *f, enum step_slot slot)
{
    return f->plan->growth.slots[slot == SLOT_DATA && f->growth->running[slot].kind ? SLOT_ASIDE : slot].ran_us;
}

static bool has_rested(const struct fleet *f, enum step_slot slot, unsigned doublings_max)
{
    unsigned doublings = MIN(f->plan->growth.slots[slot].failures, doublings_max);
    return f->now_us >= ended_us(f, slot) + ((uint64_t)GROWTH_REST_US << doublings);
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

/* growth_obstacle() ignores the new member of the running step. */
static bool may_balance(const struct fleet *f)
{
    const struct growth_step *running = &f->growth->running[SLOT_DATA];
    const struct ctrl_member *joiner = growth_step_joiner(f->view, running);
    if ((running->kind && running->reason == REASON_DRAIN) || (joiner && !fleet_report(f, joiner->node)))
        return false;
    return f->growth->mode == GROWTH_ON && !growth_obstacle(f);
}

static struct growth_step next_step(const struct fleet *f, struct layout *l)
{
    bool cleans_up = exclude_deleting_nodes(f, l) && f->now_us < ended_us(f, SLOT_DATA) + CLEAN_UP_US;
    if (cleans_up || ctrl_recovery_runs(f->view) || growth_awaits_node(f, l))
        return no_step;
    const struct step_timers *timers = &f->plan->growth.slots[SLOT_DATA].timers;
    struct growth_step drain = f->growth->running[SLOT_DATA].kind ? step_drain_beside(f, l, timers) : planner_drain(l);
    if (drain.kind)
        return has_rested(f, SLOT_DATA, DRAIN_DOUBLINGS_MAX) ? drain : no_step;
    return may_balance(f) ? next_balancing_step(f, l) : no_step;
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
    if (!has_work(&f)) {
        w->job = (struct job_watch){0};
        return;
    }
    if (r->n || r->now_us < w->next_round_us || !ctrl_plan_settled_in(r->p, r->now_us))
        return;
    growth_build_layout(&f, &l);
    job_follow(&w->job, &f);
    for (unsigned slot = SLOT_COUNT; !r->n && slot-- > 0;) /* If room is short, SLOT_ASIDE yields before a drain. */
        if (f.growth->running[slot].kind)
            follow(r, &f, &l, slot);
        else
            w->slots[slot].timers = (struct step_timers){0};
    struct growth_step s = r->n ? no_step : next_step(&f, &l);
    if (s.kind)
        propose(r, &f, GROWTH_BEGIN, &s);
    bool is_idle =
        !r->n && r->now_us > MAX(w->slots[SLOT_DATA].ran_us, w->slots[SLOT_EMPTY_SHARDS].ran_us) + CLEAN_UP_US;
    w->next_round_us = r->now_us + (is_idle ? IDLE_ROUND_GAP_US : ROUND_GAP_US);
    layout_release(&l);
}
