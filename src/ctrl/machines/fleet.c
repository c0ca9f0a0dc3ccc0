#include "base/array.h"
#include "base/mutant.h"
#include "ctrl/machines/internal.h"
#include "ctrl/plan/plan_health.h"
#include "ctrl/plan/plan_machines.h"

#define CAUGHT_UP_BYTES (2 * INFLIGHT_BYTES_MAX) /* A follower of a busy group always lacks less than this. */

struct fleet fleet_of(const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us)
{
    static const struct machines none;
    static const struct growth_state off;
    return (struct fleet){v, p, p->machines.stored ? p->machines.stored : &none,
                          p->growth.stored ? p->growth.stored : &off, now_us};
}

static void take_if_next(uint64_t node, uint64_t after, uint64_t *next)
{
    if (node > after && (!*next || node < *next))
        *next = node;
}

uint64_t fleet_next(const struct fleet *f, uint64_t after_node)
{
    uint64_t next = 0;
    for (unsigned i = 0; i < f->plan->n_nodes; i++)
        take_if_next(f->plan->nodes[i].report.node, after_node, &next);
    for (unsigned i = 0; i < f->stored->n_records; i++)
        take_if_next(f->stored->records[i].node, after_node, &next);
    for (unsigned i = 0; i < f->view->n_controllers; i++)
        take_if_next(f->view->controllers[i].node, after_node, &next);
    ARRAY_FOR_EACH(const struct ctrl_group, g, f->view->groups, f->view->n_groups)
        for (unsigned i = 0; i < g->n; i++)
            take_if_next(g->members[i].node, after_node, &next);
    return next;
}

/* `at` counts as in ctrl_view_group_at(). */
static const struct ctrl_member *member_on(const struct ctrl_view *v, unsigned at, uint64_t node)
{
    if (!node)
        return NULL;
    return at ? ctrl_member_on_node(v->groups[at - 1].members, v->groups[at - 1].n, node)
              : ctrl_member_on_node(v->controllers, v->n_controllers, node);
}

const struct plan_node *fleet_report(const struct fleet *f, uint64_t node)
{
    return plan_node_fresh(f->plan, node, f->now_us);
}

const char *fleet_addr(const struct fleet *f, uint64_t node)
{
    const struct plan_node *n = plan_node(f->plan, node);
    const struct machine_record *record = machines_record(f->stored, node);
    if (n)
        return n->report.addr;
    for (unsigned i = 0; i <= f->view->n_groups; i++) {
        const struct ctrl_member *m = member_on(f->view, i, node);
        if (m)
            return m->addr;
    }
    return record ? record->addr : "";
}

bool fleet_next_seat(const struct fleet *f, uint64_t node, struct seat *s)
{
    while (s->next <= f->view->n_groups && !member_on(f->view, s->next, node))
        s->next++;
    if (!ctrl_view_group_at(f->view, s->next++, &s->group))
        return false;
    s->member = ctrl_member_on_node(s->group.members, s->group.n, node);
    s->leader = plan_leader(f->plan, &s->group, f->now_us);
    return true;
}

struct seat_counts fleet_seats(const struct fleet *f, uint64_t node)
{
    struct seat_counts counts = {0};
    for (unsigned i = 0; i <= f->view->n_groups; i++) {
        const struct ctrl_member *m = member_on(f->view, i, node);
        counts.all += m != NULL;
        counts.data += m && i && m->state != CTRL_MEMBER_LEAVING;
        counts.votes += m && m->state == CTRL_MEMBER_IN;
    }
    return counts;
}

enum machine_phase fleet_phase(const struct fleet *f, uint64_t node)
{
    const struct machine_record *m = machines_record(f->stored, node);
    return m ? m->phase : MACHINE_ACTIVE;
}

unsigned fleet_seats_of_steps(const struct fleet *f, uint64_t node)
{
    unsigned seats = 0;
    for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
        const struct ctrl_member *m = growth_step_joiner(f->view, &f->growth->running[slot]);
        seats += m && m->node == node && fleet_phase(f, node) != MACHINE_LEAVING;
    }
    return seats;
}

bool fleet_has_own_seats(const struct fleet *f, uint64_t node)
{
    return fleet_seats(f, node).all > fleet_seats_of_steps(f, node);
}

bool fleet_departs(const struct fleet *f, uint64_t node) { return machine_departs(machines_record(f->stored, node)); }

bool fleet_hears(const struct fleet *f, uint64_t node)
{
    if (fleet_report(f, node))
        return true;
    for (struct seat s = {0}; fleet_next_seat(f, node, &s);) {
        const struct ctrl_report_member *reported = plan_member(&s.leader, s.member->id);
        if (reported && reported->recent && !MUTANT(heals_heard_member))
            return true;
    }
    return false;
}

bool fleet_disk_is_unusable(const struct fleet *f, uint64_t node)
{
    const struct plan_node *n = fleet_report(f, node);
    for (unsigned i = 0; n && i < n->report.n_replicas; i++)
        if (n->report.replicas[i].disk_flags & DISK_UNUSABLE)
            return true;
    return false;
}

bool fleet_has_majorities(const struct fleet *f, uint64_t node)
{
    for (struct seat s = {0}; fleet_next_seat(f, node, &s);)
        if (!s.leader.replica)
            return false;
    return true;
}

uint64_t fleet_predecessor(const struct fleet *f, uint64_t node)
{
    ARRAY_FOR_EACH(const struct machine_record, m, f->stored->records, f->stored->n_records)
        if (m->successor == node)
            return m->node;
    return 0;
}

uint64_t fleet_reinstalled_as(const struct fleet *f, uint64_t node)
{
    if (!plan_silent_us(f->plan, node, f->now_us))
        return 0;
    const char *addr = fleet_addr(f, node);
    ARRAY_FOR_EACH(const struct plan_node, n, f->plan->nodes, f->plan->n_nodes)
        if (plan_fresh(n, f->now_us) && !strcmp(n->report.addr, addr))
            return n->report.node;
    return 0;
}

bool fleet_is_superseded(const struct fleet *f, uint64_t node)
{
    if (!plan_silent_us(f->plan, node, f->now_us) || fleet_seats(f, node).all)
        return false;
    const struct plan_node *own = plan_node(f->plan, node);
    const char *addr = fleet_addr(f, node);
    ARRAY_FOR_EACH(const struct plan_node, n, f->plan->nodes, f->plan->n_nodes)
        if ((!own || n->received_us > own->received_us) && !strcmp(n->report.addr, addr))
            return true;
    return false;
}

bool fleet_takes_address(const struct fleet *f, uint64_t node)
{
    const char *addr = fleet_addr(f, node);
    struct ctrl_group g;
    for (unsigned i = 0; ctrl_view_group_at(f->view, i, &g); i++) {
        const struct ctrl_member *m = ctrl_member_at_addr(g.members, g.n, addr);
        if (m && m->node != node)
            return true;
    }
    return false;
}

bool fleet_share_machine(const struct fleet *f, uint64_t a, uint64_t b)
{
    return plan_share_machine(f->plan, f->view, a, b, f->now_us);
}

const struct ctrl_member *fleet_member_beside(const struct fleet *f, const struct ctrl_group *g, uint64_t node,
                                              const struct ctrl_member *replaced)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        const struct machine_record *record = machines_record(f->stored, m->node);
        if (replaced && (m == replaced || m->replaces == replaced->id))
            continue;
        if (fleet_share_machine(f, node, m->node) || (record && fleet_share_machine(f, node, record->successor)))
            return m;
    }
    return NULL;
}

/* A reinstalled node is exempt: it replaces its former self even if an administrator has put another member of the
 * group on that machine. */
bool fleet_would_double(const struct fleet *f, uint64_t old, uint64_t node)
{
    for (struct seat s = {0}; fleet_next_seat(f, old, &s);)
        if (!ctrl_group_has_node(&s.group, node) && fleet_member_beside(f, &s.group, node, s.member))
            return node != fleet_reinstalled_as(f, old) && !MUTANT(second_copy_on_machine);
    return false;
}

bool fleet_must_delete(const struct fleet *f, uint64_t node, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_tombstone, t, f->view->tombstones, f->view->n_tombstones)
        if (t->node == node && t->gid == g->gid)
            return true;
    return false;
}

bool fleet_sizes(const struct fleet *f, const struct ctrl_group *g)
{
    return f->stored->policy.copies && (g->in_config || !g->gid) && !machines_is_manual(f->stored, g->gid);
}

bool fleet_member_is_down(const struct fleet *f, const struct ctrl_group *g, const struct ctrl_member *m)
{
    return !fleet_hears(f, m->node) || plan_member_lag(f->plan, g->gid, m->id).cut_off_us;
}

const char *fleet_member_fault(const struct fleet *f, const struct ctrl_group *g, uint64_t member)
{
    struct member_health h = plan_member_health(f->plan, g, member, f->now_us);
    return health_may_vote(h) ? NULL : ailment_phrase(h.cause);
}

bool fleet_member_caught_up(const struct plan_leader *l, uint64_t member)
{
    const struct ctrl_report_member *m = plan_member(l, member);
    struct progress p;
    if (!m || !m->recent || plan_member_metric(l, CTRL_METRIC_NEEDS_SNAPSHOT, member))
        return false;
    return !m->behind || (plan_progress_of_member(l, member, &p) && p.total_bytes - p.done_bytes < CAUGHT_UP_BYTES);
}

bool fleet_member_votes(const struct plan_leader *l, uint64_t member)
{
    const struct ctrl_report_member *m = plan_member(l, member);
    return m && m->voter;
}
