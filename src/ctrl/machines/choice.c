/* Chooses the machine that takes a place. The controller and the groups prefer each other's machines, so that the rest
 * are whole spares. Controllers that have machines of their own keep them to themselves. No machine gets a
 * second member of a group (P93). */
#include "base/mutant.h"
#include "ctrl/machines/internal.h"

static bool controllers_are_dedicated(const struct fleet *f)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, f->view->controllers, f->view->n_controllers)
        if (fleet_seats(f, m->node).all > 1)
            return false;
    return true;
}

bool fleet_is_dedicated_controller(const struct fleet *f, uint64_t node)
{
    return ctrl_member_on_node(f->view->controllers, f->view->n_controllers, node) && controllers_are_dedicated(f);
}

static struct candidate judge(const struct fleet *f, uint64_t node, uint64_t bytes, unsigned seats, bool must_wait)
{
    const struct plan_node *n = fleet_report(f, node);
    struct candidate c = {FIT_NOW, node, fleet_needed_bytes(f, n, bytes)};
    bool removed = fleet_phase(f, node) == MACHINE_REMOVED && !MUTANT(removed_admitted);
    if (!n || !n->report.addr[0] || n->report.format < f->view->format || removed || fleet_departs(f, node) ||
        fleet_seats(f, node).all + seats > REPLICAS_MAX || fleet_disk_is_unusable(f, node))
        return (struct candidate){0};
    if (fleet_port_is_closed(f, node))
        c.fitness = FIT_PORT_CLOSED;
    else if (n->report.disk_total && n->report.disk_free < c.needed_bytes)
        c.fitness = FIT_NO_ROOM;
    else if (must_wait || fleet_port_is_unknown(f, node))
        c.fitness = FIT_SOON;
    return c;
}

struct candidate fleet_judge_member(const struct fleet *f, const struct ctrl_group *g, uint64_t node)
{
    struct plan_leader l = plan_leader(f->plan, g, f->now_us);
    if (fleet_member_beside(f, g, node, NULL) || fleet_predecessor(f, node) || fleet_takes_address(f, node) ||
        fleet_is_dedicated_controller(f, node))
        return (struct candidate){0};
    if (!g->gid && !controllers_are_dedicated(f) && !fleet_seats(f, node).data) /* It follows the files. */
        return (struct candidate){0};
    return judge(f, node, fleet_copy_bytes(f, &l), 1, fleet_must_delete(f, node, g));
}

struct candidate fleet_judge_successor(const struct fleet *f, uint64_t old, uint64_t node)
{
    uint64_t bytes = 0;
    unsigned seats = 0;
    bool must_wait = false;
    for (struct seat s = {0}; fleet_next_seat(f, old, &s);) {
        if (ctrl_group_has_node(&s.group, node))
            continue;
        bytes += fleet_copy_bytes(f, &s.leader);
        seats++;
        must_wait |= fleet_must_delete(f, node, &s.group);
    }
    return judge(f, node, bytes, seats, must_wait);
}

static bool is_kept_spare(const struct fleet *f, uint64_t node)
{
    return plan_metric(fleet_report(f, node), CTRL_METRIC_KEPT_SPARE) && !fleet_seats(f, node).data;
}

static bool is_better(const struct fleet *f, struct candidate a, struct candidate b, bool for_data)
{
    if (a.fitness != b.fitness || !a.node)
        return a.fitness > b.fitness;
    uint64_t a_stalled_us = fleet_watch(f, a.node).stalled_at_us, b_stalled_us = fleet_watch(f, b.node).stalled_at_us;
    struct seat_counts x = fleet_seats(f, a.node), y = fleet_seats(f, b.node);
    if (a_stalled_us != b_stalled_us)
        return a_stalled_us < b_stalled_us;
    if (for_data && is_kept_spare(f, a.node) != is_kept_spare(f, b.node))
        return is_kept_spare(f, b.node);
    if (for_data && x.data != y.data)
        return x.data < y.data;
    if (x.all != y.all)
        return controllers_are_dedicated(f) ? x.all < y.all : x.all > y.all;
    return fleet_report(f, a.node)->report.disk_free > fleet_report(f, b.node)->report.disk_free;
}

struct candidate fleet_best_member(const struct fleet *f, const struct ctrl_group *g)
{
    struct candidate best = {0};
    ARRAY_FOR_EACH(const struct plan_node, n, f->plan->nodes, f->plan->n_nodes) {
        struct candidate c = fleet_judge_member(f, g, n->report.node);
        if (is_better(f, c, best, g->gid != 0))
            best = c;
    }
    return best;
}

/* Files go only to a machine that holds none. A place in the controller may go to any machine. */
static bool is_free_for(const struct fleet *f, uint64_t old, uint64_t node)
{
    for (struct seat s = {0}; fleet_next_seat(f, old, &s);)
        if (ctrl_group_has_node(&s.group, node) || (s.group.gid && fleet_seats(f, node).data))
            return false;
    for (unsigned i = 0; i < f->offered.n; i++)
        if (f->offered.nodes[i] == node)
            return false;
    return !fleet_predecessor(f, node) && !fleet_is_dedicated_controller(f, node) && !fleet_would_double(f, old, node);
}

struct candidate fleet_best_successor(const struct fleet *f, uint64_t old)
{
    uint64_t reinstalled = fleet_reinstalled_as(f, old);
    struct candidate best = {0};
    ARRAY_FOR_EACH(const struct plan_node, n, f->plan->nodes, f->plan->n_nodes) {
        uint64_t node = n->report.node;
        if (!is_free_for(f, old, node) || (node != reinstalled && fleet_takes_address(f, node)))
            continue;
        struct candidate c = fleet_judge_successor(f, old, node);
        if (node == reinstalled && c.fitness >= FIT_SOON)
            return c;
        if (is_better(f, c, best, false))
            best = c;
    }
    return best;
}
