#include <stdio.h>

#include "ctrl/machines/roles.h"
#include "ctrl/plan/plan_machines.h"
#include "ctrl/status/backups.h"
#include "ctrl/status/copies.h"
#include "ctrl/status/fleet_advice.h"
#include "ctrl/status/judge.h"
#include "ctrl/status/judge_addresses.h"
#include "ctrl/status/judge_growth.h"
#include "ctrl/status/judge_old_copies.h"
#include "ctrl/status/judge_repairs.h"
#include "ctrl/status/members.h"
#include "ctrl/status/moves.h"
#include "ctrl/status/recovery.h"
#include "ctrl/status/shared_machines.h"
#include "ctrl/status/snapshots.h"
#include "ctrl/status/verification.h"

/* ---- machines ---- */

static struct status_machine machine_of_report(const struct status *s, const struct plan_node *n, uint64_t new_secret)
{
    const struct ctrl_report *r = &n->report;
    struct status_machine m = {
        .node = r->node,
        .report = r,
        .up = plan_fresh(n, s->now_us),
        .age_us = s->now_us - MIN(s->now_us, n->received_us),
        .silent_us = plan_silent_us(s->plan, r->node, s->now_us),
        .avoids_leading = plan_metric(n, CTRL_METRIC_AVOIDS_LEADING),
        .secret = secret_word(n, new_secret),
    };
    memcpy(m.addr, r->addr, sizeof(m.addr));
    for (unsigned i = 0; i < r->n_replicas; i++)
        m.disk_used += r->replicas[i].disk_bytes + r->replicas[i].log_bytes;
    return m;
}

/* True for a silent node that was removed, or whose machine runs with a new identity. */
static bool is_past(const struct fleet *f, uint64_t node)
{
    return !plan_node_fresh(f->plan, node, f->now_us) &&
           (fleet_role(f, node) == ROLE_REMOVED || fleet_is_superseded(f, node));
}

static void add_unheard(struct status *s, unsigned *cap, uint64_t node, const char *addr)
{
    if (!node || (s->plan && plan_node(s->plan, node)) || status_machine(s, node))
        return;
    ARRAY_RESERVE_ONE(s->machines, s->n_machines, *cap);
    struct status_machine *to = &s->machines[s->n_machines++];
    *to = (struct status_machine){.node = node, .silent_us = s->plan ? plan_silent_us(s->plan, node, s->now_us) : 0};
    snprintf(to->addr, sizeof(to->addr), "%s", addr);
}

static void collect_fleet(struct status *s, unsigned *cap)
{
    struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    uint64_t new_secret = secret_being_introduced(s->plan, s->now_us);
    ARRAY_FOR_EACH(const struct plan_node, n, s->plan->nodes, s->plan->n_nodes) {
        if (is_past(&f, n->report.node))
            continue;
        ARRAY_RESERVE_ONE(s->machines, s->n_machines, *cap);
        s->machines[s->n_machines++] = machine_of_report(s, n, new_secret);
    }
    ARRAY_FOR_EACH(const struct machine_record, m, f.stored->records, f.stored->n_records)
        if (!is_past(&f, m->node))
            add_unheard(s, cap, m->node, fleet_addr(&f, m->node));
}

static void collect_machines(struct status *s)
{
    unsigned cap = 0;
    if (s->plan)
        collect_fleet(s, &cap);
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups)
        for (const struct ctrl_member *m = g->group.members; m < g->group.members + g->group.n; m++)
            add_unheard(s, &cap, m->node, m->addr);
}

static bool stores_files(const struct ctrl_report *r)
{
    for (unsigned i = 0; i < r->n_replicas; i++)
        if (r->replicas[i].gid)
            return true;
    return false;
}

static void find_least_free(struct status *s)
{
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines)
        if (m->up && m->report->disk_total && stores_files(m->report) &&
            (!s->least_free || m->report->disk_free < s->least_free->report->disk_free))
            s->least_free = m;
}

/* ---- groups and shards ---- */

static unsigned count_silent(const struct status *s, const struct ctrl_group *g)
{
    unsigned silent = 0;
    for (unsigned i = 0; i < g->n; i++)
        silent += plan_silent_us(s->plan, g->members[i].node, s->now_us) != 0;
    return silent;
}

/* A follower forgets a dead leader after an election timeout, so only a report from well after that counts. */
static bool follows_silent(const struct status *s, const struct ctrl_group *g, const struct ctrl_member *m,
                           const struct ctrl_member *leader)
{
    const struct plan_node *n = plan_node_fresh(s->plan, m->node, s->now_us);
    const struct ctrl_report_replica *r = n ? plan_replica(n, g->gid, g->incarnation, m->id) : NULL;
    return r && r->leader_member == leader->id &&
           n->received_us + plan_silent_us(s->plan, leader->node, s->now_us) >= s->now_us + REPORT_FRESH_US / 2;
}

/* A leader that is cut off only from the controller's leader still serves. Its followers' reports show that. */
static void find_silent_leader(const struct status *s, struct status_group *g)
{
    const struct ctrl_member *members = g->group.members, *end = members + g->group.n;
    for (const struct ctrl_member *leader = members; leader < end; leader++) {
        struct plan_votes votes = {0};
        if (!plan_silent_us(s->plan, leader->node, s->now_us))
            continue;
        for (const struct ctrl_member *m = members; m < end; m++) {
            votes.voters += m->state != CTRL_MEMBER_JOINING;
            if (m->state != CTRL_MEMBER_JOINING && (m == leader || follows_silent(s, &g->group, m, leader)))
                votes.up[votes.n_up++] = m->node;
        }
        if (votes.n_up < 2 || 2 * votes.n_up <= votes.voters)
            continue;
        g->silent_leader = leader->id;
        g->voters = votes.voters;
        g->spare = plan_machines_may_fail(s->plan, s->view, &votes, s->now_us);
    }
}

/* During an election or a transfer no member reports that it leads. That is no outage. */
static enum group_state group_state(const struct status *s, const struct status_group *g)
{
    if (!g->group.founded)
        return GROUP_FORMING;
    if (!s->plan)
        return GROUP_UNKNOWN;
    if (!g->group.gid) /* The plan is that of the controller's leader. */
        return GROUP_UP;
    if (g->leader || g->silent_leader)
        return g->group.in_config ? GROUP_UP : GROUP_LEAVING;
    if (!ctrl_plan_settled_in(s->plan, s->now_us))
        return GROUP_UNKNOWN;
    return 2 * g->silent >= g->group.n || plan_stays_leaderless(s->plan, g->group.gid) ? GROUP_DOWN : GROUP_UNKNOWN;
}

static void collect_groups(struct status *s)
{
    s->n_groups = s->view->n_groups + 1;
    s->groups = mem_zalloc(s->n_groups * sizeof(*s->groups));
    for (unsigned i = 0; i < s->n_groups; i++) {
        struct status_group *g = &s->groups[i];
        ctrl_view_group_at(s->view, i, &g->group);
        struct plan_leader l = status_leader(s, g);
        g->leader = l.replica ? l.replica->member : 0;
        g->voters = plan_strength(&l).voters;
        g->spare = s->plan ? plan_may_fail(s->plan, s->view, &g->group, s->now_us) : 0;
        g->silent = s->plan ? count_silent(s, &g->group) : 0;
        if (s->plan && !g->leader)
            find_silent_leader(s, g);
        g->state = group_state(s, g);
    }
}

static struct status_group *group_of(const struct status *s, uint64_t gid)
{
    const struct ctrl_group *g = ctrl_view_group(s->view, gid);
    return g ? &s->groups[g - s->view->groups + 1] : NULL;
}

static void collect_shard(struct status *s, uint32_t number)
{
    const struct ctrl_shard *shard = &s->view->shards[number];
    struct status_group *holder = group_of(s, shard->holder), *target = group_of(s, shard->target);
    s->shards_moving += !shard_settled(shard);
    if (target)
        target->arriving++;
    if (!holder)
        return;
    struct plan_leader l = status_leader(s, holder);
    const struct ctrl_report_shard *reported = plan_shard(&l, number);
    s->shards_served += shard->active && holder->state != GROUP_DOWN;
    holder->shards++;
    holder->keys += reported ? reported->keys : 0;
    holder->bytes += reported ? reported->bytes : 0;
}

const char *group_state_word(enum group_state state)
{
    static const char *const words[] = {
        [GROUP_UNKNOWN] = "unknown", [GROUP_FORMING] = "forming", [GROUP_UP] = "up",
        [GROUP_LEAVING] = "leaving", [GROUP_DOWN] = "down",
    };
    return words[state];
}

/* ---- the whole ---- */

static void collect(struct status *s, const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us)
{
    *s = (struct status){.view = v, .plan = p, .now_us = now_us};
    collect_groups(s);
    for (uint32_t i = 0; i < v->nshards; i++)
        collect_shard(s, i);
    collect_machines(s);
    find_least_free(s);
}

void status_init(struct status *s, const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us)
{
    collect(s, v, p, now_us);
    judge_groups(s);
    judge_copies(s);
    if (!p)
        return;
    judge_disks(s); /* A hanging disk explains a machine's lag. */
    judge_old_copies(s);
    judge_machines(s);
    judge_moves(s);
    judge_addresses(s);
    judge_ports(s);
    judge_fleet(s);
    judge_growth(s);
    judge_shared_machines(s);
    judge_releases(s);
    judge_secrets(s);
    judge_verification(s);
    judge_repairs(s);
    judge_damage(s);
    judge_recovery(s);
    judge_snapshots(s);
    judge_backups(s);
    judge_limits(s);
    advise_unreported_outages(s);
}

void problems_add_no_controller(struct problems *list, const struct ctrl_view *v,
                                const char (*controllers)[ADDR_BYTES_MAX], unsigned n_controllers)
{
    bool known = v && v->n_controllers;
    unsigned n = known ? v->n_controllers : n_controllers;
    const char *addr = "";
    struct buf all = {0};
    for (unsigned i = 0; i < n; i++) {
        addr = known ? v->controllers[i].addr : controllers[i];
        buf_printf(&all, " %s", addr);
    }
    struct problem *p = problem_add(list, PROBLEM_NO_CONTROLLER, NULL,
                                    "no controller answers at any of%s: a majority must run", buf_string(&all));
    if (!known && n > 1) {
        buf_printf(&p->text, ", and all of them for a new cluster");
        buf_printf(&p->detail, "If they do, their logs say what they wait for.");
    }
    advise_reboot_wait(p);
    for (unsigned i = 0; i < n; i++)
        advise_start(p, known ? v->controllers[i].addr : controllers[i]);
    advise_network(p, addr);
    buf_release(&all);
}

void problems_explain_no_controller(struct problems *list, const char *leader, const char *refusing)
{
    ASSERT(list->n && list->all[0].kind == PROBLEM_NO_CONTROLLER);
    if (!leader && !refusing)
        return;
    struct problem *p = &list->all[0];
    bool refuses = refusing && (!leader || !strcmp(leader, refusing));
    snprintf(p->machine, sizeof(p->machine), "%s", refuses ? refusing : leader);
    buf_clear(&p->text);
    problem_clear_advice(p);
    if (refuses) {
        buf_printf(&p->text, "no controller answers: %s and this machine have different cluster secrets", refusing);
        remedy_add(p, REMEDY_INSPECT, NULL,
                   "Copy the key file of the majority to each machine that has another. Then a majority of "
                   "the controllers must run, and for a new cluster all of them.");
    } else {
        buf_printf(&p->text, "%s leads the controller, and this machine cannot reach it", leader);
        buf_printf(&p->detail, "The other controllers follow it, and files may still work.");
        remedy_add(p, REMEDY_FIX_NETWORK, NULL,
                   "Let the firewalls pass connections from this machine to TCP port %s there.", addr_port(leader));
    }
}

void status_init_unreached(struct status *s, const struct ctrl_view *v, const char (*controllers)[ADDR_BYTES_MAX],
                           unsigned n_controllers)
{
    static const struct ctrl_view no_view;
    collect(s, v ? v : &no_view, NULL, 0);
    s->groups[0].state = GROUP_DOWN;
    s->shards_served = 0;
    problems_add_no_controller(&s->problems, v, controllers, n_controllers);
}

void status_release(struct status *s)
{
    problems_release(&s->problems);
    mem_free(s->machines);
    mem_free(s->groups);
    mem_free(s->offered.nodes);
}
