#include "ctrl/plan/plan_machines.h"

#include "ctrl/inventory/inventory.h"
#include "ctrl/plan/plan_state.h"

static uint64_t stored_id(const struct ctrl_plan *p, uint64_t node)
{
    const struct inventory_machine *m = inventory_machine(p->inventory.stored, node);
    return m ? m->machine_id : 0;
}

/* A silent node cannot report that its machine has rebooted, so the new id is taken from another node of that
 * machine. */
static uint64_t id_after_reboot(const struct ctrl_plan *p, uint64_t stored, uint64_t now_us)
{
    uint64_t id = stored;
    ARRAY_FOR_EACH(const struct plan_node, n, p->nodes, p->n_nodes) {
        if (!plan_fresh(n, now_us) || stored_id(p, n->report.node) != stored)
            continue;
        uint64_t reported = n->report.machine_id;
        if (reported == stored) /* There was no reboot. Any node with another id has moved to another machine. */
            return stored;
        id = reported ? reported : id;
    }
    return id;
}

uint64_t plan_machine_id(const struct ctrl_plan *p, uint64_t node, uint64_t now_us)
{
    const struct plan_node *n = plan_node(p, node);
    uint64_t stored = stored_id(p, node);
    if (n && (plan_fresh(n, now_us) || !stored))
        return n->report.machine_id;
    return stored ? id_after_reboot(p, stored, now_us) : 0;
}

static bool has_member_elsewhere(const struct ctrl_plan *p, const struct ctrl_group *g, uint64_t id, uint64_t now_us)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        uint64_t other = plan_machine_id(p, m->node, now_us);
        if (other && other != id)
            return true;
    }
    return false;
}

/* True if some node is known to run on a machine other than `id`. A silent node with an unknown machine does not
 * count. */
static bool has_other_machine(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t id, uint64_t now_us)
{
    struct ctrl_group g;
    ARRAY_FOR_EACH(const struct plan_node, n, p->nodes, p->n_nodes)
        if (plan_fresh(n, now_us) && n->report.machine_id != id)
            return true;
    for (unsigned i = 0; ctrl_view_group_at(v, i, &g); i++)
        if (has_member_elsewhere(p, &g, id, now_us))
            return true;
    return false;
}

bool plan_share_machine(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t a, uint64_t b, uint64_t now_us)
{
    if (!a || !b)
        return false;
    if (a == b)
        return true;
    uint64_t id = plan_machine_id(p, a, now_us);
    return id && id == plan_machine_id(p, b, now_us) && has_other_machine(p, v, id, now_us);
}

/* Returns the largest number of votes that one machine has, and sets that entry to 0. */
static unsigned take_largest(unsigned of_machine[MEMBERS_MAX])
{
    unsigned at = 0;
    for (unsigned i = 1; i < MEMBERS_MAX; i++)
        if (of_machine[i] > of_machine[at])
            at = i;
    unsigned largest = of_machine[at];
    of_machine[at] = 0;
    return largest;
}

unsigned plan_machines_may_fail(const struct ctrl_plan *p, const struct ctrl_view *v, const struct plan_votes *votes,
                                uint64_t now_us)
{
    unsigned of_machine[MEMBERS_MAX] = {0}; /* Each machine's votes stand at the index of its first voter. */
    for (unsigned i = 0; i < votes->n_up; i++) {
        unsigned first = 0;
        while (first < i && !plan_share_machine(p, v, votes->up[first], votes->up[i], now_us))
            first++;
        of_machine[first]++;
    }
    unsigned may_fail = 0;
    for (unsigned left = votes->n_up - take_largest(of_machine); 2 * left > votes->voters; may_fail++)
        left -= take_largest(of_machine);
    return may_fail;
}
