/* Machines that are lost, cut off, slow, behind or cloned, and replicas that take no part. */
#include "ctrl/status/phrase.h"
#include "ctrl/plan/plan_addresses.h"
#include "ctrl/plan/plan_progress.h"
#include "ctrl/repair/old_copies.h"
#include "ctrl/status/fleet_advice.h"
#include "ctrl/status/judge.h"
#include "ctrl/status/members.h"
#include "ctrl/status/verification.h"

#define STALL_SLOW_US 1000000u /* A node whose loop stood still for so long is missed for that reason. */

/* ---- silent machines ---- */

static void add_reinstalled(struct status *s, const struct status_machine *m)
{
    struct problem *p = problem_add(&s->problems, PROBLEM_REINSTALLED, m->addr,
                                    "%s runs with a new data directory, and has none of its old data", m->addr);
    remedy_add(p, REMEDY_START_NODE, m->addr, "If the old directory still exists, start rgkvd with it.");
    advise_replacement(s, m, p);
}

/* True if a recovery has continued a group without this machine: the controller lists its member as a voter, but the
 * leader does not. A member also loses its vote to a successor on its own machine, which does not count. */
static bool was_given_up(const struct status *s, const struct status_machine *m)
{
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups) {
        const struct plan_leader leader = plan_leader(s->plan, &g->group, s->now_us);
        ARRAY_FOR_EACH(const struct ctrl_member, member, g->group.members, g->group.n) {
            const struct ctrl_member *next = ctrl_member_successor(g->group.members, g->group.n, member->id);
            const struct ctrl_report_member *known = plan_member(&leader, member->id);
            if (leader.replica && member->node == m->node && member->state == CTRL_MEMBER_IN && !member->non_voter &&
                !(known && known->voter) && !(next && !strcmp(next->addr, member->addr)))
                return true;
        }
    }
    return false;
}

static void add_lost(struct status *s, const struct status_machine *m)
{
    struct problem *p = problem_add(&s->problems, PROBLEM_LOST, m->addr, "%s has been silent for %s", m->addr,
                                    phrase_duration(m->silent_us).text);
    const struct status_group *stuck = stuck_for_machine(s, m->node);
    if (stuck && !outage_is_reported(s, stuck)) {
        char name[32];
        buf_printf(&p->detail, "Too few members of %s can store changes.", ctrl_group_name(stuck->group.gid, name));
        advise_outage(s, stuck, p);
        return;
    }
    if (was_given_up(s, m))
        buf_printf(&p->detail, "A recovery has given it up. Start it only while it can reach the recovered machines.");
    else if (m->silent_us < REBOOT_US)
        remedy_add(p, REMEDY_WAIT, NULL, "If it is rebooting, wait: it catches up by itself.");
    advise_start(p, m->addr);
    advise_network(p, m->addr);
    advise_replacement(s, m, p);
}

static void add_other_secret(struct status *s, const struct status_machine *m)
{
    struct problem *p =
        problem_add(&s->problems, PROBLEM_OTHER_SECRET, m->addr, "%s runs with another cluster secret", m->addr);
    remedy_add(p, REMEDY_INSPECT, m->addr, "Install the key file of another node, and restart rgkvd.");
}

/* Returns NULL until the controller's leader has reported to itself. */
static const struct ctrl_member *controller_leader(const struct status *s)
{
    const struct ctrl_group *controllers = &s->groups[0].group;
    return ctrl_member_find(controllers->members, controllers->n, s->groups[0].leader);
}

static bool leads_silently(const struct status *s, const struct status_machine *m)
{
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups) {
        const struct ctrl_member *member = member_at(&g->group, m->node);
        if (member && member->id == g->silent_leader)
            return true;
    }
    return false;
}

static void add_cut_off(struct status *s, const struct status_machine *m)
{
    const struct ctrl_member *leader = controller_leader(s);
    struct problem *p = problem_add(&s->problems, PROBLEM_CUT_OFF, m->addr,
                                    "%s runs and leads a group, but it and %s cannot reach each other", m->addr,
                                    leader ? leader->addr : "the controller's leader");
    remedy_add(p, REMEDY_FIX_NETWORK, NULL,
               "Check the network between these two machines: TCP port %s must be open both ways.", addr_port(m->addr));
}

static void add_mute(struct status *s, const struct status_machine *m)
{
    const struct ctrl_member *leader = controller_leader(s);
    const char *to = leader ? leader->addr : m->addr;
    struct problem *p = problem_add(&s->problems, PROBLEM_ONE_WAY, m->addr,
                                    "%s is reachable in one direction only: it replies, but cannot connect to TCP port "
                                    "%s of %s",
                                    m->addr, addr_port(to), leader ? to : "the controller");
    remedy_add(p, REMEDY_FIX_NETWORK, m->addr,
               "Let the firewalls pass its connections to all nodes. If they do, see its log.");
}

static void judge_silent(struct status *s, const struct status_machine *m)
{
    if (machine_is_reinstalled(s, m))
        add_reinstalled(s, m);
    else if (plan_answers_probes(s->plan, m->node, s->now_us))
        add_mute(s, m);
    else if (leads_silently(s, m))
        add_cut_off(s, m);
    else if (plan_has_other_secret(s->plan, m->node, s->now_us))
        add_other_secret(s, m);
    else
        add_lost(s, m);
}

/* A new leader of the controller cannot tell a lost machine from one that has not found it yet. */
static void judge_new_leader(struct status *s)
{
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines)
        if (!m->report && !m->silent_us) {
            const struct address_change *change = plan_address_change(s->plan, m->node);
            const char *addr = change && !strcmp(change->from, m->addr) ? change->to : m->addr;
            struct problem *p =
                problem_add(&s->problems, PROBLEM_NEW_LEADER, addr,
                            "the controller has just got a new leader, which has not heard of %s yet", addr);
            remedy_add(p, REMEDY_WAIT, NULL, "Ask again in a few seconds.");
            return;
        }
}

/* Reports a controller majority that depends on a voter whose messages keep pausing. The leader then changes so often
 * that none may last long enough to declare a machine lost or slow. */
static void judge_unsteady(struct status *s)
{
    const struct ctrl_group *g = &s->groups[0].group;
    const struct plan_contacts *c = &s->plan->contacts;
    const struct ctrl_member *own = ctrl_member_find(g->members, g->n, c->own);
    const struct ctrl_member *stutterer = ctrl_member_find(g->members, g->n, c->stutterer);
    if (!own || !stutterer)
        return;
    struct problem *p = problem_add(&s->problems, PROBLEM_UNSTEADY, NULL, "the controller's majority is unsteady: ");
    problem_explain_stutter(p, own->addr, stutterer->addr);
    advise_absent_members(s, g, p);
    for (unsigned i = 0, named = 0; i < c->n_silent; i++) {
        const struct ctrl_member *m = ctrl_member_find(g->members, g->n, c->silent[i]);
        if (m)
            buf_printf(&p->text, "%s %s", named++ ? "" : "; silent:", m->addr);
    }
}

/* ---- members whose node reports ---- */

struct suspect {
    const struct ctrl_group *group;
    const struct ctrl_member *member;
    const struct plan_node *node;
    const struct ctrl_report_replica *replica; /* NULL: the node has not created it. */
    struct plan_leader leader;
    struct member_lag lag;
    char group_name[32];
};

static bool was_recovered(const struct status *s)
{
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups)
        if (g->group.recovery.id)
            return true;
    return false;
}

/* Reports a member that waits for its successor. If none fits on its disk, judge_old_copies() has said so. */
static void add_old_copy(struct status *s, const struct suspect *x)
{
    const struct ctrl_member *m = x->member, *next = ctrl_member_successor(x->group->members, x->group->n, m->id);
    if (verification_retired(s, m->id) || problems_name(&s->problems, PROBLEM_OLD_COPY_NEEDS_SPACE, m->addr))
        return;
    struct problem *p = problem_add(&s->problems, PROBLEM_OLD_COPY, m->addr,
                                    "%s: the disk of member %lu at %s %s an older copy, so it is ignored",
                                    x->group_name, m->id, m->addr, was_recovered(s) ? "has" : "was set back to");
    if (next)
        buf_printf(&p->text, ", and member %lu takes its place", next->id);
    const struct status_group *stuck = stuck_for_group(s, x->group->gid);
    if (stuck)
        advise_blocked(s, stuck, p);
    else
        remedy_add(p, REMEDY_WAIT, NULL, "The machine gets a new copy by itself.");
}

static uint64_t room_missing_bytes(const struct suspect *x)
{
    const struct ctrl_report *r = &x->node->report;
    return x->replica ? ctrl_report_metric(r, (uint32_t)(x->replica - r->replicas) + 1, CTRL_METRIC_ROOM_MISSING) : 0;
}

static void add_no_room(struct status *s, const struct suspect *x)
{
    struct problem *p = problem_add(&s->problems, PROBLEM_NO_ROOM, x->member->addr,
                                    "%s cannot catch up with %s: its disk lacks up to %s for a copy of the data",
                                    x->member->addr, x->group_name, phrase_bytes(room_missing_bytes(x)).text);
    advise_free_space(p, x->member->addr);
    advise_deleting(s, x->member->node, p);
    advise_successor(s, x->member->node, p);
}

static void judge_yields(struct status *s, const struct suspect *x)
{
    uint64_t yields = x->leader.replica ? plan_member_metric(&x->leader, CTRL_METRIC_COPY_YIELDS, x->member->id) : 0;
    if (!yields)
        return;
    struct problem *p =
        problem_add(&s->problems, PROBLEM_COPY_YIELDS, x->member->addr,
                    "the copy of %s to %s gives way to programs: it has paused %lu time%s, so that "
                    "deleted data could free its space on the nearly full disk of %s",
                    x->group_name, x->member->addr, yields, yields == 1 ? "" : "s", x->leader.node->report.addr);
    buf_printf(&p->detail, "The copy keeps what has arrived. If it does not end, write less or keep more space free.");
}

static void add_lost_replica(struct status *s, const struct suspect *x)
{
    const struct ctrl_member *m = x->member;
    struct problem *p = problem_add(&s->problems, PROBLEM_REPLICA_LOST, m->addr,
                                    "%s: member %lu at %s takes no part, because its data is missing or damaged",
                                    x->group_name, m->id, m->addr);
    const struct status_group *stuck = stuck_for_group(s, x->group->gid);
    if (stuck) {
        advise_blocked(s, stuck, p);
    } else if (!x->leader.replica) {
        advise_election_wait(p);
    } else if (ctrl_member_successor(x->group->members, x->group->n, m->id)) {
        remedy_add(p, REMEDY_WAIT, NULL, "It is being replaced.");
    } else {
        advise_disk_check(p, m->addr);
        advise_member_replacement(s, x->group->gid, m, p);
    }
}

static bool hears_leader(const struct suspect *x)
{
    return x->replica->leader_member == x->leader.replica->member && x->replica->term == x->leader.replica->term;
}

/* A node sends only on connections that it has opened. So a member that knows its leader accepts connections, and it
 * is its own that fail. */
static void add_one_way(struct status *s, const struct suspect *x)
{
    const char *addr = x->member->addr, *leader = x->leader.node->report.addr;
    const char *from = hears_leader(x) ? addr : leader, *to = hears_leader(x) ? leader : addr;
    struct problem *p = problem_add(&s->problems, PROBLEM_ONE_WAY, addr,
                                    "%s is reachable in one direction only: %s cannot connect to TCP port %s of %s",
                                    addr, from, addr_port(to), to);
    remedy_add(p, REMEDY_FIX_NETWORK, NULL,
               "Open that port in the firewalls, for all nodes and mounts. If it is open, check the load of %s.", addr);
}

static void add_slow(struct status *s, const struct suspect *x)
{
    const struct ctrl_report *r = &x->node->report;
    struct problem *p = problem_add(&s->problems, PROBLEM_SLOW, r->addr, "%s is slow: ", r->addr);
    if (x->lag.missed_percent)
        buf_printf(&p->text, "the leader of %s missed its replies %u%% of the last %u s", x->group_name,
                   x->lag.missed_percent, LAG_WINDOW_SAMPLES * LAG_SAMPLE_US / 1000000);
    else
        buf_printf(&p->text, "its process stood still for %s", phrase_duration(r->stall_us).text);
    remedy_add(p, REMEDY_INSPECT, r->addr,
               "Check its load, swap, disk and network. If another machine fails, writes wait for this one.");
}

static void add_lagging(struct status *s, const struct suspect *x)
{
    const char *addr = x->member->addr;
    struct progress progress;
    struct problem *p = problem_add(&s->problems, PROBLEM_LAGGING, addr, "%s lags %s behind the leader of %s", addr,
                                    phrase_duration(x->lag.lag_us).text, x->group_name);
    if (plan_progress_of_member(&x->leader, x->member->id, &progress)) {
        buf_printf(&p->text, ": ");
        progress_print(&progress, &p->text);
    }
    remedy_add(p, REMEDY_WAIT, NULL, "Wait: after an outage it catches up by itself.");
    remedy_add(p, REMEDY_INSPECT, addr, "Check its disk and network.");
}

/* A machine is in several groups, and one sentence about its lag is enough. */
static bool lag_is_named(const struct problems *list, const char *addr)
{
    ARRAY_FOR_EACH(const struct problem, p, list->all, list->n)
        if ((p->kind == PROBLEM_ONE_WAY || p->kind == PROBLEM_SLOW || p->kind == PROBLEM_LAGGING ||
             p->kind == PROBLEM_DISK_HANGS || p->kind == PROBLEM_DISK_FAILS || p->kind == PROBLEM_DISK_SLOW) &&
            !strcmp(p->machine, addr))
            return true;
    return false;
}

/* A member sends no reply while its write waits for space. judge_disks() names that cause. */
static void judge_lag(struct status *s, const struct suspect *x)
{
    if (x->lag.cut_off_us && plan_metric(x->node, CTRL_METRIC_DISK_FULL))
        return;
    bool stutters = x->node->report.stall_us >= STALL_SLOW_US || (x->lag.missed_percent && hears_leader(x));
    if (x->lag.cut_off_us && !stutters)
        add_one_way(s, x);
    else if (x->lag.cut_off_us || x->lag.missed_percent)
        add_slow(s, x);
    else if (x->lag.lag_us)
        add_lagging(s, x);
}

static void judge_member(struct status *s, const struct status_group *g, const struct ctrl_member *m)
{
    struct suspect x = {.group = &g->group, .member = m, .node = plan_node_fresh(s->plan, m->node, s->now_us)};
    if (!x.node || m->state == CTRL_MEMBER_LEAVING)
        return;
    x.replica = plan_replica(x.node, g->group.gid, g->group.incarnation, m->id);
    x.leader = status_leader(s, g);
    x.lag = plan_member_lag(s->plan, g->group.gid, m->id);
    ctrl_group_name(g->group.gid, x.group_name);
    judge_yields(s, &x);
    enum ailment cause = plan_member_ailment(s->plan, x.group, m->id, s->now_us);
    if (plan_is_old(x.node, x.group, m->id))
        add_old_copy(s, &x);
    else if (cause == AILMENT_DAMAGED || cause == AILMENT_FAILING || cause == AILMENT_SHORTAGE)
        return; /* judge_disks.c names these. */
    else if (x.replica ? x.replica->lost : x.lag.cut_off_us != 0)
        add_lost_replica(s, &x);
    else if (room_missing_bytes(&x))
        add_no_room(s, &x);
    else if (x.replica && x.leader.replica && !lag_is_named(&s->problems, m->addr))
        judge_lag(s, &x);
}

/* ---- cloned machines ---- */

static bool is_replaced(const struct status *s, const struct plan_duplicate *d)
{
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines)
        if (m->report && m->age_us < s->now_us - d->stopped_us && !strcmp(m->addr, d->stopped))
            return true;
    return false;
}

/* The copy has stopped and harms nothing, so this is only a notice. It ends once a node runs at the copy's address. */
static void judge_duplicate(struct status *s, const struct plan_duplicate *d)
{
    if (s->now_us >= d->stopped_us + DUPLICATE_SHOWN_US || is_replaced(s, d))
        return;
    struct problem *p = problem_add(&s->problems, PROBLEM_CLONED, d->stopped,
                                    "%s had the same identity as the node at %s, and stopped %s ago", d->stopped,
                                    d->holder, phrase_duration(s->now_us - d->stopped_us).text);
    buf_printf(&p->detail, "One data directory is a copy of the other.");
    remedy_add(p, REMEDY_RESET_NODE, d->stopped,
               "To get a new node, start rgkvd with an empty data directory, as `rgkvfs connect --fresh` does.");
}

void judge_machines(struct status *s)
{
    judge_new_leader(s);
    judge_unsteady(s);
    for (unsigned i = 0; s->plan->duplicates && i < s->plan->duplicates->n; i++)
        judge_duplicate(s, &s->plan->duplicates->all[i]);
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines)
        if (machine_is_lost(s, m))
            judge_silent(s, m);
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups)
        for (unsigned i = 0; i < g->group.n; i++)
            judge_member(s, g, &g->group.members[i]);
}
