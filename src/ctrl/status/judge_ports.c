/* Closed ports between machines that need no connection yet. Each node reports the peers that do not reply to its
 * probes (node/ctrl/reach.h, node/ctrl/survey.h). */
#include "ctrl/status/judge.h"
#include "ctrl/status/members.h"

#define UPTIME_US_MIN 10000000u /* The peers of a node that has just started may still report its absence. */
#define STALL_US_MAX 2000000u
#define SOURCES_NAMED_MAX 8u

/* True if nothing else explains why the machine misses probes or their replies. */
static bool runs_steadily(const struct status *s, const struct status_machine *m)
{
    ARRAY_FOR_EACH(const struct problem, p, s->problems.all, s->problems.n)
        if (problem_state(p->kind) != CLUSTER_SOUND && p->kind != PROBLEM_PORT_CLOSED && p->kind != PROBLEM_DISK_LOW &&
            !strcmp(p->machine, m->addr))
            return false;
    return m->up && m->report->boot_us >= UPTIME_US_MIN && m->report->stall_us < STALL_US_MAX;
}

/* A leader's traffic tests such a pair better, and its bulk data may delay a probe. */
static bool one_leads_other(const struct status *s, uint64_t a, uint64_t b)
{
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups) {
        const struct ctrl_member *leader = ctrl_member_find(g->group.members, g->group.n, g->leader);
        if (leader && (leader->node == a || leader->node == b) && ctrl_group_has_node(&g->group, a) &&
            ctrl_group_has_node(&g->group, b))
            return true;
    }
    return false;
}

static unsigned count_named(const struct status *s, const char *addr)
{
    unsigned n = 0;
    ARRAY_FOR_EACH(const struct problem, p, s->problems.all, s->problems.n)
        n += p->kind == PROBLEM_PORT_CLOSED && !strcmp(p->machine, addr);
    return n;
}

static void judge_pair(struct status *s, const struct status_machine *from, const struct status_machine *to)
{
    const struct machines *stored = fleet_of(s->view, s->plan, s->now_us).stored;
    if (machines_is_removed(stored, from->node) || machines_is_removed(stored, to->node))
        return;
    if (!runs_steadily(s, to) || !runs_steadily(s, from) || one_leads_other(s, from->node, to->node) ||
        count_named(s, to->addr) >= SOURCES_NAMED_MAX)
        return;
    struct problem *p =
        problem_add(&s->problems, PROBLEM_PORT_CLOSED, to->addr, "%s cannot connect to TCP port %s of %s", from->addr,
                    addr_port(to->addr), to->addr);
    remedy_add(p, REMEDY_FIX_NETWORK, NULL,
               "Both machines run, and need that connection when another one fails. Open the port in the "
               "firewalls, for all nodes and mounts.");
}

void judge_ports(struct status *s)
{
    ARRAY_FOR_EACH(const struct status_machine, from, s->machines, s->n_machines)
        for (unsigned i = 0; from->up && i < from->report->n_metrics; i++) {
            const struct ctrl_report_metric *row = &from->report->metrics[i];
            const struct status_machine *to = row->id == CTRL_METRIC_UNREACHED ? status_machine(s, row->label) : NULL;
            if (to)
                judge_pair(s, from, to);
        }
}
