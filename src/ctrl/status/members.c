#include "ctrl/status/members.h"

#include "ctrl/machines/internal.h"
#include "ctrl/plan/plan_progress.h"

const char *member_word(const struct ctrl_group *g, const struct ctrl_member *m, const struct ctrl_plan *p,
                        uint64_t now_us)
{
    const struct plan_node *n = p ? plan_node(p, m->node) : NULL;
    const struct ctrl_report_replica *r = n ? plan_replica(n, g->gid, g->incarnation, m->id) : NULL;
    if (!m->node)
        return "unbound";
    if (!n)
        return "unheard";
    if (!plan_fresh(n, now_us))
        return "silent";
    if (!r || r->lost)
        return "absent";
    return r->leader ? "leader" : "follower";
}

const char *member_change_word(const struct ctrl_member *m)
{
    if (m->state == CTRL_MEMBER_LEAVING)
        return "leaving";
    return m->state == CTRL_MEMBER_JOINING && !m->non_voter ? "joining" : NULL;
}

static void print_catching_up(const struct plan_leader *l, const struct ctrl_report_member *m, struct buf *out)
{
    struct progress progress;
    buf_printf(out, "catches up: ");
    if (plan_progress_of_member(l, m->id, &progress))
        progress_print(&progress, out);
    else
        buf_printf(out, "%lu entries behind", m->behind);
}

/* Behind a thin link a member is silent while each large message travels. */
static bool gains(const struct plan_leader *l, uint64_t member)
{
    struct progress progress;
    return plan_progress_of_member(l, member, &progress) && progress.bytes_per_second;
}

void member_print_wait(const struct ctrl_member *m, const struct plan_leader *l, struct buf *out)
{
    const struct ctrl_report_member *reported = plan_member(l, m->id);
    if (!m->node)
        buf_printf(out, "waits for a node at %s%s", m->addr, m->replaces ? " that is not a member yet" : "");
    else if (!l->replica)
        buf_printf(out, "waits for a leader of the group");
    else if (m->state == CTRL_MEMBER_LEAVING)
        buf_printf(out, reported ? "leaves when a majority of the other members is up" : "has left");
    else if (!reported)
        buf_printf(out, "waits until the group's leader adds it");
    else if (!reported->recent && !gains(l, m->id))
        buf_printf(out, "waits for the node at %s, which is silent", m->addr);
    else if (!reported->voter && m->shares_machine && fleet_member_caught_up(l, m->id))
        buf_printf(out, "gets its vote when the group can do without member %lu on the same machine", m->replaces);
    else if (!reported->voter)
        print_catching_up(l, reported, out);
    else
        buf_printf(out, "votes now");
}

const struct ctrl_member *member_at(const struct ctrl_group *g, uint64_t node)
{
    for (unsigned i = 0; i < g->n; i++)
        if (g->members[i].node == node && !member_change_word(&g->members[i]))
            return &g->members[i];
    return NULL;
}

void group_print_id(uint64_t gid, struct buf *out)
{
    if (gid)
        buf_printf(out, "%lu", gid);
    else
        buf_printf(out, "ctl");
}

const char *machine_word(const struct status_machine *m) { return !m->report ? "unheard" : m->up ? "up" : "silent"; }

void machine_print_replicas(const struct status_machine *m, struct buf *out)
{
    for (unsigned i = 0; i < m->report->n_replicas; i++)
        buf_printf(out, "%s%lu", i ? "," : "", m->report->replicas[i].gid);
    if (!m->report->n_replicas)
        buf_printf(out, "-");
}

const struct status_machine *status_machine(const struct status *s, uint64_t node)
{
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines)
        if (m->node == node)
            return m;
    return NULL;
}

struct plan_leader status_leader(const struct status *s, const struct status_group *g)
{
    return s->plan ? plan_leader(s->plan, &g->group, s->now_us) : (struct plan_leader){0};
}

/* ---- lost machines ---- */

bool status_knows_losses(const struct status *s) { return s->plan && ctrl_plan_settled_in(s->plan, s->now_us); }

bool machine_is_lost(const struct status *s, const struct status_machine *m)
{
    for (unsigned i = 0; m->silent_us && i < s->n_groups; i++)
        if (member_at(&s->groups[i].group, m->node))
            return true;
    return false;
}

bool machine_is_reinstalled(const struct status *s, const struct status_machine *m)
{
    for (unsigned i = 0; i < s->n_machines; i++)
        if (s->machines[i].up && s->machines[i].node != m->node && !strcmp(s->machines[i].addr, m->addr))
            return true;
    return false;
}

void machine_print_groups(const struct status *s, const struct status_machine *m, struct buf *out)
{
    const char *comma = "";
    for (unsigned i = 0; i < s->n_groups; i++)
        if (member_at(&s->groups[i].group, m->node)) {
            buf_printf(out, "%s", comma);
            group_print_id(s->groups[i].group.gid, out);
            comma = ",";
        }
}

void member_print_replacement(uint64_t gid, uint64_t member, const char *addr, struct buf *out)
{
    buf_printf(out, "echo \"replace %lu %s\" > .ctrl/groups/", member, addr);
    group_print_id(gid, out);
    buf_printf(out, "/members\n");
}
