/* The cluster's own decisions give no machine a second vote. An administrator can, and so could older releases. */
#include "ctrl/status/shared_machines.h"

#include "ctrl/plan/plan_machines.h"
#include "ctrl/status/fleet_advice.h"
#include "ctrl/status/members.h"

/* Returns an earlier voter of the group on the machine of `m`, or NULL. */
static const struct ctrl_member *earlier_voter_beside(const struct status *s, const struct ctrl_group *g,
                                                      const struct ctrl_member *m)
{
    for (const struct ctrl_member *other = g->members; other < m; other++)
        if (other->state == CTRL_MEMBER_IN && plan_share_machine(s->plan, s->view, other->node, m->node, s->now_us))
            return other;
    return NULL;
}

static void judge_group(struct status *s, const struct ctrl_group *g)
{
    char name[32];
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        const struct ctrl_member *first = m->state == CTRL_MEMBER_IN ? earlier_voter_beside(s, g, m) : NULL;
        if (!first)
            continue;
        struct problem *p =
            problem_add(&s->problems, PROBLEM_SHARED_MACHINE, m->addr, "%s has two votes on one machine, at %s and %s",
                        ctrl_group_name(g->gid, name), first->addr, m->addr);
        buf_printf(&p->detail, "Both members fail if that machine fails.");
        advise_member_replacement(s, g->gid, m, p);
    }
}

void judge_shared_machines(struct status *s)
{
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups)
        judge_group(s, &g->group);
}
