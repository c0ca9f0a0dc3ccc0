/* Groups that are missing, have not started or have no leader, and the shards that wait for them. */
#include "ctrl/machines/roles.h"
#include "ctrl/plan/plan_recovery.h"
#include "ctrl/status/judge.h"
#include "ctrl/status/judge_growth.h"
#include "ctrl/status/members.h"
#include "ctrl/status/judge_repairs.h"

/* The controllers are the nodes that are known to be there. */
static void advise_first_join(const struct ctrl_view *v, struct problem *p)
{
    struct remedy *r = remedy_add(p, REMEDY_RUN, NULL, "%s", "");
    struct buf addrs = {0};
    for (unsigned i = 0; i < v->n_controllers; i++)
        buf_printf(&addrs, " %s", v->controllers[i].addr);
    if (addrs.len)
        remedy_set_script(r, "echo \"101%s\" > .ctrl/join", buf_string(&addrs));
    else
        remedy_set_template(r, "echo \"101 HOST:PORT HOST:PORT HOST:PORT\" > .ctrl/join");
    buf_release(&addrs);
}

static const struct ctrl_member *first_unbound(const struct ctrl_group *g)
{
    for (unsigned i = 0; !g->founded && i < g->n; i++)
        if (!g->members[i].node)
            return &g->members[i];
    return NULL;
}

static void add_unserved(struct problems *list, const struct ctrl_view *v, unsigned n, const struct ctrl_group *wanted)
{
    const struct ctrl_member *missing = first_unbound(wanted);
    struct problem *p = problem_add(list, PROBLEM_UNSERVED, missing ? missing->addr : NULL,
                                    "%u of %u shards are not served, because group %lu ", n, v->nshards, wanted->gid);
    if (missing) {
        buf_printf(&p->text, "waits for a node at %s", missing->addr);
        advise_start(p, missing->addr);
    } else {
        buf_printf(&p->text, "has not created them yet");
        remedy_add(p, REMEDY_WAIT, NULL, "That takes a few seconds, once the group has a leader.");
    }
}

static unsigned count_joined(const struct ctrl_view *v)
{
    unsigned n = 0;
    ARRAY_FOR_EACH(const struct ctrl_group, g, v->groups, v->n_groups)
        n += g->in_config;
    return n;
}

void problems_add_placement(struct problems *list, const struct ctrl_view *v)
{
    const struct ctrl_group *wanted = NULL;
    unsigned unserved = 0;
    ARRAY_FOR_EACH(const struct ctrl_shard, s, v->shards, v->nshards) {
        unserved += !s->holder;
        if (!s->holder && (!wanted || wanted->founded))
            wanted = ctrl_view_group(v, s->wanted);
    }
    if (!count_joined(v) && unserved)
        advise_first_join(v, problem_add(list, PROBLEM_NO_GROUP, NULL, "no group stores files yet"));
    else if (wanted)
        add_unserved(list, v, unserved, wanted);
}

/* Appends the command that rejoins `g`, a group that has left but still holds shards. */
static void print_rejoin(const struct ctrl_group *g, struct buf *out)
{
    buf_printf(out, "echo \"%lu", g->gid);
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        buf_printf(out, " %s", m->addr);
    buf_printf(out, "\" > .ctrl/join");
}

/* Advises to give up a group that is still forming. If it is the only joined group, the command also brings back the
 * groups that hold the files, which would otherwise belong to no group. */
static void advise_leave(const struct ctrl_view *v, uint64_t gid, struct problem *p)
{
    struct buf rejoins = {0};
    ARRAY_FOR_EACH(const struct ctrl_group, g, v->groups, v->n_groups) {
        if (count_joined(v) > 1 || g->in_config || !ctrl_view_is_holder(v, g->gid))
            continue;
        buf_printf(&rejoins, " && ");
        print_rejoin(g, &rejoins);
    }
    struct remedy *r = remedy_add(
        p, REMEDY_RUN, NULL, "If the address is wrong, let the group leave, and join it again with the right one.%s",
        rejoins.len ? " No other group is joined, so the command also rejoins each group that still holds files." : "");
    remedy_set_script(r, "echo %lu > .ctrl/leave%s", gid, buf_string(&rejoins));
    buf_release(&rejoins);
}

static void judge_founding(struct status *s, const struct ctrl_group *g)
{
    for (const struct ctrl_member *m = g->members; m < g->members + g->n; m++) {
        if (m->node)
            continue;
        struct problem *p = problem_add(&s->problems, PROBLEM_NODE_MISSING, m->addr, "group %lu waits for a node at %s",
                                        g->gid, m->addr);
        advise_start(p, m->addr);
        advise_network(p, m->addr);
        advise_leave(s->view, g->gid, p);
    }
}

static bool has_ailment(const struct status *s, const struct status_group *g, enum ailment ailment)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->group.members, g->group.n)
        if (plan_member_ailment(s->plan, &g->group, m->id, s->now_us) == ailment)
            return true;
    return false;
}

/* Returns a sentence on why the group elects no leader. `stopped` members run, but cannot store. */
static const char *why_leaderless(const struct status *s, const struct status_group *g, unsigned stopped)
{
    if (2 * g->silent >= g->group.n)
        return "A quorum, which is a majority of its machines, must run.";
    if (has_ailment(s, g, AILMENT_LOST_ENTRIES))
        return "Bring back a machine that has the lost entries, if there is one.";
    if (group_has_bad_rows(s, &g->group))
        return "A member halts if a change needs a bad block, until another member supplies that block.";
    if (stopped)
        return "A member that cannot store cannot vote.";
    if (has_ailment(s, g, AILMENT_DAMAGED))
        return "A member without its table cannot lead.";
    return "A quorum is running, so its members probably cannot reach each other.";
}

static void judge_leaderless(struct status *s, const struct status_group *g)
{
    struct problem *p =
        problem_add(&s->problems, g->shards ? PROBLEM_GROUP_DOWN : PROBLEM_GROUP_IDLE, NULL,
                    "group %lu has no leader: %u of %u members are silent", g->group.gid, g->silent, g->group.n);
    unsigned stopped = print_stopped_members(s, g, &p->text);
    if (g->shards)
        buf_printf(&p->detail, "The files in its %u shards cannot be used. ", g->shards);
    if (plan_recovery_is_dissolved(s->plan, s->view, &g->group, s->now_us)) {
        struct remedy *r =
            remedy_add(p, REMEDY_RUN, NULL,
                       "Its nodes have no data of it: the group has left the cluster, but a recovery of the "
                       "controller has lost the record of that. Repeat the command:");
        remedy_set_script(r, "echo %lu > .ctrl/leave", g->group.gid);
        return;
    }
    buf_printf(&p->detail, "%s", why_leaderless(s, g, stopped));
    advise_outage(s, g, p);
}

static void note_changes(struct status *s, const struct status_group *g)
{
    struct plan_leader l = status_leader(s, g);
    struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    char name[32];
    for (const struct ctrl_member *m = g->group.members; m < g->group.members + g->group.n; m++) {
        const char *change = member_change_word(m);
        if (!change && m->non_voter && g->group.gid && fleet_role(&f, m->node) == ROLE_COPYING)
            change = "copying";
        if (!change)
            continue;
        struct problem *p = problem_add(&s->problems, PROBLEM_MEMBER_CHANGE, m->addr, "%s: member %lu at %s is %s: it ",
                                        ctrl_group_name(g->group.gid, name), m->id, m->addr, change);
        member_print_wait(m, &l, &p->text);
    }
}

static void note_last_group(struct status *s)
{
    if (count_joined(s->view))
        return;
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups) {
        if (!g->shards)
            continue;
        struct problem *p = problem_add(&s->problems, PROBLEM_LAST_GROUP_LEFT, NULL,
                                        "group %lu has left, but no other group can take its files", g->group.gid);
        buf_printf(&p->detail, "It serves them until a group with another number joins, so keep its machines running.");
    }
}

void judge_groups(struct status *s)
{
    note_last_group(s);
    problems_add_placement(&s->problems, s->view);
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups) {
        if (g->state == GROUP_FORMING && g->group.in_config)
            judge_founding(s, &g->group);
        if (g->state == GROUP_DOWN)
            judge_leaderless(s, g);
        if (s->plan && !status_balances_group(s, g->group.gid))
            note_changes(s, g);
    }
}
