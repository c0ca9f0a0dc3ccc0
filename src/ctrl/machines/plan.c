/* One round for machines. It proposes at most one decision, because each is planned for the present view. */
#include "base/array.h"
#include "base/mutant.h"
#include "ctrl/growth/outlook.h"
#include "ctrl/machines/internal.h"
#include "ctrl/machines/record.h"

#define RECORDS_PER_SILENCE 60u /* A change of the leader loses at most one such part. */

static const struct ctrl_command no_step;

/* ---- records ---- */

static bool silence_is_due(const struct fleet *f, uint32_t recorded_s, uint32_t silent_s)
{
    uint32_t heal_s = f->stored->policy.heal_s;
    return silent_s < recorded_s ||
           (recorded_s < heal_s && silent_s >= recorded_s + MAX(heal_s / RECORDS_PER_SILENCE, 1));
}

static void update_record(struct plan_round *r, const struct fleet *f, const struct machine_watch *w)
{
    const struct machine_record *m = machines_record(f->stored, w->node);
    struct ctrl_command k = fleet_step(f, MACHINES_RECORD, w->node);
    k.machines.silent_s = (uint32_t)(w->silent_us / US_PER_S);
    if (m && k.machines.silent_s < m->silent_s) /* Only a 0 tells the next leader that the count has restarted. */
        k.machines.silent_s = 0;
    bool has_policy = f->stored->policy.copies || f->stored->policy.heal_s;
    bool due = m ? strcmp(m->addr, k.addr) != 0 || silence_is_due(f, m->silent_s, k.machines.silent_s)
                 : has_policy && (fleet_report(f, w->node) || fleet_seats(f, w->node).all);
    if (due && machines_can_store(f->stored, w->node))
        plan_ask(r, &k);
}

/* ---- decisions ---- */

/* With growth, a machine without a fit successor drains. That begins even if only a part of its copies finds room. */
static struct ctrl_command assign(const struct fleet *f, uint64_t node, struct candidate c)
{
    struct ctrl_command k = fleet_step(f, MACHINES_ASSIGN, node);
    if (c.fitness < FIT_SOON && f->growth->mode != GROWTH_OFF)
        return drain_can_begin(growth_forecast_drain(f, node).verdict) ? k : no_step;
    k.machines.successor = c.node;
    return c.fitness == FIT_NOW ? k : no_step;
}

/* A successor on the same node is a repair in place, which must not keep the machine from being replaced. The same
 * holds for a successor that a step of growth has added (P137). */
static bool is_replaced_by_hand(const struct fleet *f, uint64_t node)
{
    for (struct seat s = {0}; fleet_next_seat(f, node, &s);) {
        const struct ctrl_member *next = ctrl_member_successor(s.group.members, s.group.n, s.member->id);
        if (next && next->node != node && !growth_step_of_joiner(f->growth, f->view, next->id))
            return true;
    }
    return false;
}

static struct ctrl_command begin_healing(const struct fleet *f, uint64_t node)
{
    bool overdue = fleet_is_overdue(f, node);
    uint64_t reinstalled = f->stored->policy.copies || f->stored->policy.heal_s ? fleet_reinstalled_as(f, node) : 0;
    if ((!overdue && !reinstalled) || !fleet_needs_healing(f, node) || !fleet_has_majorities(f, node) ||
        fleet_predecessor(f, node) || is_replaced_by_hand(f, node))
        return no_step;
    struct candidate c = fleet_best_successor(f, node);
    return overdue || c.node == reinstalled ? assign(f, node, c) : no_step;
}

/* A new leader has seen only a part of the stall, but the successor's silence is logged. */
static uint64_t successor_stalled_us(const struct fleet *f, uint64_t successor)
{
    return MAX(fleet_watch(f, successor).stalled_us, plan_silent_us(f->plan, successor, f->now_us));
}

/* True if the successor is only absent, and no copy is missing meanwhile (P137). */
static bool can_await_successor(const struct fleet *f, const struct machine_record *m)
{
    for (struct seat s = {0}; fleet_next_seat(f, m->successor, &s);)
        ARRAY_FOR_EACH(const struct ctrl_member, other, s.group.members, s.group.n)
            if (other->state == CTRL_MEMBER_IN && (other->unsound || fleet_is_overdue(f, other->node)))
                return false;
    return m->phase == MACHINE_LEAVING && !fleet_report(f, m->successor) && fleet_seats(f, m->successor).data &&
           !fleet_reinstalled_as(f, m->successor) && successor_stalled_us(f, m->successor) < ABSENCE_US_MAX;
}

static bool successor_has_failed(const struct fleet *f, const struct machine_record *m)
{
    uint64_t heal_us = f->stored->policy.heal_s * US_PER_S, stalled_us = successor_stalled_us(f, m->successor);
    if (stalled_us < STALLED_US)
        return false;
    if (m->successor_named)
        return heal_us && stalled_us >= heal_us;
    return (heal_us && stalled_us >= heal_us) || stalled_us >= SUCCESSOR_TIMEOUT_US ||
           fleet_reinstalled_as(f, m->successor);
}

static struct ctrl_command follow_departure(const struct fleet *f, const struct machine_record *m)
{
    bool failed = successor_has_failed(f, m);
    bool is_needed = failed || m->drains || fleet_seats_of_steps(f, m->node);
    bool revocable = m->phase == MACHINE_HEALING || (m->phase == MACHINE_REPLACED && is_needed);
    if (revocable && !fleet_needs_healing(f, m->node) && !MUTANT(healing_not_cancelled))
        return fleet_step(f, MACHINES_CANCEL, m->node);
    if (!failed)
        return no_step;
    struct candidate c = fleet_best_successor(f, m->node);
    bool has_other_spare = !m->successor_named && c.fitness >= FIT_SOON;
    return has_other_spare || !can_await_successor(f, m) ? assign(f, m->node, c) : no_step;
}

static struct ctrl_command machine_step(const struct fleet *f, const struct machine_record *m)
{
    if (fleet_has_own_seats(f, m->node) && m->phase != MACHINE_REMOVED)
        return machine_departs(m) ? follow_departure(f, m) : begin_healing(f, m->node);
    if (machine_departs(m))
        return fleet_step(f, MACHINES_FINISH, m->node);
    if (m->phase == MACHINE_ACTIVE && fleet_is_superseded(f, m->node))
        return fleet_step(f, MACHINES_FORGET, m->node);
    return no_step;
}

/* The controller is the last group, so that it follows the choices of the others. */
static struct ctrl_command next_step(const struct fleet *f)
{
    struct ctrl_command k = no_step;
    struct ctrl_group g;
    bool knows_silences = ctrl_plan_settled_in(f->plan, f->now_us) && !ctrl_recovery_runs(f->view);
    for (unsigned i = 0; knows_silences && !k.op && i < f->stored->n_records; i++)
        k = machine_step(f, &f->stored->records[i]);
    for (unsigned i = f->view->n_groups + 1; !k.op && i-- > 0;)
        if (ctrl_view_group_at(f->view, i, &g))
            k = fleet_group_step(f, &g);
    return k;
}

void machines_plan(struct plan_round *r)
{
    struct fleet f = fleet_of(r->v, r->p, r->now_us);
    if (!machines_watch_sample(r->p, &f))
        return;
    struct ctrl_command k = next_step(&f);
    if (k.op)
        plan_ask(r, &k);
    for (unsigned i = 0; !k.op && i < r->p->machines.n; i++)
        update_record(r, &f, &r->p->machines.all[i]);
}
