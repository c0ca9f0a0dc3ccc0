/* The bad rows that members report (P132). */
#include <inttypes.h>

#include "base/health.h"
#include "ctrl/plan/plan_state.h"
#include "ctrl/status/judge_repairs.h"
#include "ctrl/status/outage_advice.h"

static uint64_t reported(const struct status *s, const struct ctrl_group *g, const struct ctrl_member *m,
                         enum ctrl_metric id)
{
    const struct plan_node *n = plan_node_fresh(s->plan, m->node, s->now_us);
    const struct ctrl_report_replica *r = n ? plan_replica(n, g->gid, g->incarnation, m->id) : NULL;
    return r ? plan_replica_metric(n, r, id) : 0;
}

bool group_has_bad_rows(const struct status *s, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (reported(s, g, m, CTRL_METRIC_BAD_ROWS))
            return true;
    return false;
}

/* Returns an unreachable member, or NULL. One that a recovery has given up counts too, because its old copy can supply
 * blocks (P146). */
static const struct ctrl_member *silent_member(const struct status *s, const struct ctrl_group *g)
{
    const struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (m->state != CTRL_MEMBER_JOINING && !plan_node_fresh(s->plan, m->node, s->now_us) &&
            !fleet_is_superseded(&f, m->node))
            return m;
    return NULL;
}

static void add_lost(struct status *s, const struct ctrl_group *g, uint64_t rows)
{
    const struct ctrl_member *silent = silent_member(s, g);
    struct problem *p = problem_add(&s->problems, PROBLEM_FILES_DAMAGED, "",
                                    "files of group %" PRIu64 " are damaged: %" PRIu64 " %s bad on every member%s",
                                    g->gid, rows, rows == 1 ? "block is" : "blocks are", silent ? " that answers" : "");
    if (silent) {
        remedy_add(p, REMEDY_START_NODE, silent->addr,
                   "First bring this machine back, if you can: it may have good copies.");
        advise_network(p, silent->addr);
    }
    if (rows >= BAD_ROWS_MAX)
        buf_printf(&p->detail,
                   "No more bad blocks can be tracked, so the list is incomplete: verify again afterwards.");
    struct remedy *r =
        remedy_add(p, REMEDY_RESTORE_FILES, NULL, "Restore or remove the files that this command lists.");
    remedy_set_script(r, "cat .ctrl/damaged");
    r->loses_data = true;
}

/* A follower may also miss a row because the others have deleted it, so only the leader's lost rows count. */
static void judge_group(struct status *s, const struct ctrl_group *g)
{
    const struct plan_leader leader = plan_leader(s->plan, g, s->now_us);
    const uint64_t lost = leader.replica ? plan_replica_metric(leader.node, leader.replica, CTRL_METRIC_LOST_ROWS) : 0;
    if (lost) {
        add_lost(s, g, lost);
        return;
    }
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        const uint64_t rows = reported(s, g, m, CTRL_METRIC_BAD_ROWS);
        if (!rows)
            continue;
        struct problem *p =
            problem_add(&s->problems, PROBLEM_REPLICA_FAULTY, m->addr,
                        "member %" PRIu64 " of group %" PRIu64 " on %s has yet to mend %" PRIu64 " bad block%s", m->id,
                        g->gid, m->addr, rows, rows == 1 ? "" : "s");
        remedy_add(p, REMEDY_WAIT, NULL, "It fetches intact blocks from the other members by itself.");
    }
}

void judge_bad_rows(struct status *s)
{
    for (unsigned i = 0; s->plan && i < s->view->n_groups; i++)
        judge_group(s, &s->view->groups[i]);
}
