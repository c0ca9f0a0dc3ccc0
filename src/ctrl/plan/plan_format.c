/* The plan raises the cluster's format to the newest one that all nodes know (base/format.h). It waits for silent
 * members, because they may run an older release. */
#include "ctrl/plan/plan_state.h"

static bool all_members_answer(const struct plan_round *r)
{
    struct ctrl_group g;
    for (unsigned i = 0; ctrl_view_group_at(r->v, i, &g); i++)
        for (unsigned k = 0; k < g.n; k++)
            if (g.members[k].node && !plan_node_fresh(r->p, g.members[k].node, r->now_us))
                return false;
    return true;
}

void plan_format(struct plan_round *r)
{
    uint32_t known = UINT32_MAX;
    for (unsigned i = 0; i < r->p->n_nodes; i++)
        if (plan_fresh(&r->p->nodes[i], r->now_us))
            known = MIN(known, r->p->nodes[i].report.format);
    if (known != UINT32_MAX && known > r->v->format && all_members_answer(r))
        plan_ask(r, &(struct ctrl_command){.op = CTRL_FORMAT, .epoch = known});
}

uint32_t plan_newest_format(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t now_us)
{
    uint32_t newest = v->format;
    for (unsigned i = 0; i < p->n_nodes; i++)
        if (plan_fresh(&p->nodes[i], now_us))
            newest = MAX(newest, p->nodes[i].report.format);
    return newest;
}
