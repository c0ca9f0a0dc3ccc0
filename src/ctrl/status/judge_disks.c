/* Sick disks, and the groups that take no writes because of them (P29, P84). */
#include "base/disk_marks.h"
#include "ctrl/status/fleet_advice.h"
#include "ctrl/status/judge_growth.h"
#include "ctrl/status/phrase.h"
#include "ctrl/status/judge.h"
#include "ctrl/status/members.h"
#include "ctrl/status/room.h"

static bool is_nearly_full(const struct ctrl_report *r)
{
    return r->disk_total && r->disk_free < disk_mark_bytes(r->disk_total, MARK_NEARLY_FULL);
}

static void judge_disk(struct status *s, const struct plan_node *n)
{
    const struct ctrl_report *r = &n->report;
    bool full = plan_node_signs(n).full;
    if (!full && !is_nearly_full(r))
        return;
    struct problem *p = problem_add(&s->problems, full ? PROBLEM_DISK_FULL : PROBLEM_DISK_LOW, r->addr,
                                    "%s: the disk is %s (%s of %s free)", r->addr, full ? "full" : "nearly full",
                                    phrase_bytes(r->disk_free).text, phrase_bytes(r->disk_total).text);
    const bool has_space = full && r->disk_free >= disk_low_water_bytes(r->disk_total);
    if (has_space)
        buf_printf(&p->detail, "It refuses writes in spite of that space: check its quota and its inodes.");
    else if (r->disk_free < disk_mark_bytes(r->disk_total, MARK_ACCEPTED))
        buf_printf(&p->detail, "A machine that lags catches up once the data fits.");
    else
        buf_printf(&p->detail, "A node keeps the last %s for deletions.",
                   phrase_bytes(disk_low_water_bytes(r->disk_total)).text);
    if (r->copies_on_write)
        buf_printf(&p->detail, " On ZFS and btrfs a node cannot hold its reserve against snapshots or a full pool: "
                               "delete the snapshots of that file system, and see rgkv-planning(7).");
    advise_free_space(p, r->addr);
    advise_deleting(s, r->node, p);
    growth_advise_room(s, p);
    if (status_growth_mode(s) != GROWTH_ON)
        advise_successor(s, r->node, p);
    else if (full)
        advise_removal(s, r->node, p, "If that does not help, remove the machine.");
}

/* Warns of a disk that is more than 90% full, unless judge_disk() has reported it. The warning also covers a machine
 * without copies, which needs its free space to replace another one. */
static void warn_of_filling(struct status *s, const struct status_machine *m)
{
    const struct ctrl_report *r = m->report;
    if (!m->up || r->disk_free >= disk_mark_bytes(r->disk_total, MARK_FILLING) ||
        problems_name(&s->problems, PROBLEM_DISK_FULL, r->addr) ||
        problems_name(&s->problems, PROBLEM_DISK_LOW, r->addr))
        return;
    struct problem *p =
        problem_add(&s->problems, PROBLEM_DISK_FILLING, r->addr, "%s: the disk is %u%% full (%s of %s free)", r->addr,
                    room_of_machine(s, m).fill_percent, phrase_bytes(r->disk_free).text,
                    phrase_bytes(r->disk_total).text);
    advise_free_space(p, r->addr);
    if (!r->n_replicas)
        return;
    buf_printf(&p->detail, "The node refuses new data below %s.",
               phrase_bytes(disk_low_water_bytes(r->disk_total)).text);
    advise_deleting(s, r->node, p);
    growth_advise_room(s, p);
}

static struct member_health health_of(const struct status *s, const struct status_group *g, const struct ctrl_member *m)
{
    return plan_member_health(s->plan, &g->group, m->id, s->now_us);
}

static bool is_full_voter(const struct status *s, const struct plan_leader *l, const struct ctrl_member *m)
{
    const struct ctrl_report_member *reported = plan_member(l, m->id);
    const struct plan_node *n = plan_node_fresh(s->plan, m->node, s->now_us);
    return reported && reported->voter && n && plan_node_signs(n).full;
}

/* Reports a group that completes no change, not even a deletion, until somebody else frees space. */
static void judge_no_byte(struct status *s, const struct status_group *g)
{
    struct buf waiting = {0};
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->group.members, g->group.n)
        if (member_awaits_space(s, g, m))
            buf_printf(&waiting, " %s", m->addr);
    if (waiting.len && group_is_stuck(s, g)) {
        struct problem *p = problem_add(&s->problems, PROBLEM_WRITES_HANG, NULL,
                                        "the writes of group %lu wait: the disk has no room even for deletions on%s",
                                        g->group.gid, buf_string(&waiting));
        buf_printf(&p->detail, "Reads may wait, too.");
        advise_outage(s, g, p);
    }
    buf_release(&waiting);
}

/* Adds the remedies for a group that commits, but has too few members with free space. */
static void advise_on_refusal(const struct status *s, const struct status_group *g, struct problem *p)
{
    struct plan_leader l = status_leader(s, g);
    buf_printf(&p->detail, "Reads and deletions still work.");
    advise_absent_members(s, &g->group, p);
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->group.members, g->group.n)
        if (is_full_voter(s, &l, m))
            advise_free_space(p, m->addr);
    remedy_add(p, REMEDY_FREE_SPACE, NULL, DELETE_FILES);
}

/* The rule is that of leadership_room() in the group's leader. */
static void judge_room(struct status *s, const struct status_group *g)
{
    struct plan_leader l = status_leader(s, g);
    unsigned full = 0, with_room = 0;
    judge_no_byte(s, g);
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->group.members, g->group.n) {
        const struct ctrl_report_member *reported = plan_member(&l, m->id);
        full += is_full_voter(s, &l, m);
        with_room += reported && reported->voter && health_of(s, g, m).has_room;
    }
    if (!health_lacks_room(g->voters, with_room, full))
        return;
    struct problem *p = problem_add(&s->problems, PROBLEM_WRITES_REFUSED, NULL,
                                    "group %lu refuses writes (ENOSPC): the disk is full on %u of its %u machines",
                                    g->group.gid, full, g->voters);
    const char *separator = ":";
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->group.members, g->group.n)
        if (is_full_voter(s, &l, m)) {
            buf_printf(&p->text, "%s %s", separator, m->addr);
            separator = "";
        }
    if (group_is_stuck(s, g))
        advise_blocked(s, g, p);
    else
        advise_on_refusal(s, g, p);
}

static void judge_wait(struct status *s, const struct plan_node *n)
{
    uint64_t wait_us = plan_node_signs(n).disk.wait_us;
    if (wait_us < HEALTH_HANG_US)
        return;
    struct problem *p =
        problem_add(&s->problems, PROBLEM_DISK_HANGS, n->report.addr, "%s: the disk has not finished a %s for %s",
                    n->report.addr, n->report.waits_for_read ? "read" : "write", phrase_duration(wait_us).text);
    remedy_add(p, REMEDY_INSPECT, n->report.addr,
               "See the kernel's log: the disk may be failing, frozen, overloaded or cut off.");
}

static void explain_healing(const struct status *s, uint64_t node, struct problem *p)
{
    struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    struct healing h = f.stored->policy.heal_s ? fleet_healing(&f, node) : (struct healing){HEALING_OFF};
    if (h.state == HEALING_DUE)
        buf_printf(&p->detail, " The spare %s replaces the machine in %s.", fleet_addr(&f, h.spare),
                   phrase_duration(h.left_us).text);
    else if (h.state == HEALING_DRAIN_DUE)
        buf_printf(&p->detail, " The machine's copies go to the others in %s.", phrase_duration(h.left_us).text);
}

/* Healing makes such a machine a spare, which nobody should rely on. */
static void judge_spare(struct status *s, const struct ctrl_report *r)
{
    struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    if (!fleet_disk_is_unusable(&f, r->node) || fleet_role(&f, r->node) != ROLE_SPARE)
        return;
    struct problem *p = problem_add(&s->problems, PROBLEM_DISK_UNRELIABLE, r->addr,
                                    "the disk of %s is failing, so the machine gets no copies", r->addr);
    remedy_add(p, REMEDY_INSPECT, r->addr, "Repair its file system, or give the machine a new disk.");
}

static void add_failing(struct status *s, const struct plan_node *n)
{
    const char *addr = n->report.addr;
    if (problems_name(&s->problems, PROBLEM_DISK_FAILS, addr))
        return;
    struct problem *p =
        problem_add(&s->problems, PROBLEM_DISK_FAILS, addr, "%s: the disk reports input/output errors", addr);
    buf_printf(&p->detail, "The node keeps trying.");
    explain_healing(s, n->report.node, p);
    advise_disk_check(p, addr);
    advise_successor(s, n->report.node, p);
}

static void add_shortage(struct status *s, const char *addr)
{
    if (problems_name(&s->problems, PROBLEM_SHORTAGE, addr))
        return;
    struct problem *p =
        problem_add(&s->problems, PROBLEM_SHORTAGE, addr, "%s: the node lacks file descriptors or memory", addr);
    buf_printf(&p->detail, "Its copies are kept, and the node keeps trying.");
    remedy_add(p, REMEDY_INSPECT, addr, "Raise its limit of open files (LimitNOFILE, fs.file-max), or free memory.");
}

static void add_slow(struct status *s, const struct plan_node *n, enum ailment cause)
{
    const char *addr = n->report.addr;
    if (problems_name(&s->problems, PROBLEM_DISK_SLOW, addr))
        return;
    struct problem *p = problem_add(&s->problems, PROBLEM_DISK_SLOW, addr, "%s: the disk is slow: ", addr);
    if (cause == AILMENT_SLOW_READS)
        buf_printf(&p->text, "the other machines do the same reads over ten times as fast");
    else
        buf_printf(&p->text, "each write takes %lu ms or more, far longer than on the other machines",
                   plan_node_signs(n).disk.write_min_us / 1000);
    buf_printf(&p->detail, "Other machines lead meanwhile.");
    remedy_add(p, REMEDY_INSPECT, addr,
               "See the kernel's log and the disk's load. If the machine is meant to be slow, give its rgkvd the "
               "option --avoid-leading.");
}

static void judge_members(struct status *s, const struct status_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->group.members, g->group.n) {
        enum ailment cause = health_of(s, g, m).cause;
        const struct plan_node *n = plan_node_fresh(s->plan, m->node, s->now_us);
        if (n && cause == AILMENT_FAILING)
            add_failing(s, n);
        else if (n && cause == AILMENT_SHORTAGE)
            add_shortage(s, n->report.addr);
        else if (n && (cause == AILMENT_SLOW_READS || cause == AILMENT_SLOW_WRITES))
            add_slow(s, n, cause);
    }
}

/* Reports damaged copies that no other problem names. These are rare, because the controller logs a damage within
 * moments. */
void judge_damage(struct status *s)
{
    char name[32];
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups)
        ARRAY_FOR_EACH(const struct ctrl_member, m, g->group.members, g->group.n) {
            if (health_of(s, g, m).cause != AILMENT_DAMAGED || m->state == CTRL_MEMBER_LEAVING ||
                problems_name(&s->problems, PROBLEM_REPLICA_FAULTY, m->addr))
                continue;
            struct problem *p = problem_add(&s->problems, PROBLEM_REPLICA_FAULTY, m->addr,
                                            "member %lu of %s on %s has damaged files on its disk", m->id,
                                            ctrl_group_name(g->group.gid, name), m->addr);
            remedy_add(p, REMEDY_INSPECT, m->addr, "The log of rgkvd names the file. See rgkv-damage(7).");
        }
}

unsigned print_stopped_members(const struct status *s, const struct status_group *g, struct buf *out)
{
    unsigned stopped = 0;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->group.members, g->group.n) {
        struct member_health h = health_of(s, g, m);
        if (h.stores || m->state == CTRL_MEMBER_JOINING || !ailment_phrase(h.cause) ||
            !plan_node_fresh(s->plan, m->node, s->now_us))
            continue;
        buf_printf(out, "; %s cannot store, because %s", m->addr, ailment_phrase(h.cause));
        stopped++;
    }
    return stopped;
}

static void judge_writes(struct status *s, const struct status_group *g)
{
    unsigned hanging = 0;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->group.members, g->group.n)
        hanging += m->state != CTRL_MEMBER_JOINING && health_of(s, g, m).cause == AILMENT_HANGS;
    if (!hanging || 2 * (hanging + g->silent) < (g->voters ? g->voters : g->group.n))
        return;
    struct problem *p = problem_add(&s->problems, PROBLEM_WRITES_HANG, NULL,
                                    "the writes of group %lu wait: the disk hangs on %u of its %u machines",
                                    g->group.gid, hanging, g->group.n);
    const char *separator = ":";
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->group.members, g->group.n)
        if (m->state != CTRL_MEMBER_JOINING && health_of(s, g, m).cause == AILMENT_HANGS) {
            buf_printf(&p->text, "%s %s", separator, m->addr);
            separator = "";
        }
    advise_outage(s, g, p);
}

void judge_disks(struct status *s)
{
    ARRAY_FOR_EACH(const struct plan_node, n, s->plan->nodes, s->plan->n_nodes)
        if (plan_fresh(n, s->now_us) && n->report.n_replicas) {
            judge_disk(s, n);
            judge_wait(s, n);
            judge_spare(s, &n->report);
        }
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines)
        warn_of_filling(s, m);
    for (unsigned i = 0; i < s->n_groups; i++)
        judge_members(s, &s->groups[i]);
    for (unsigned i = 0; i < s->n_groups; i++)
        if (s->groups[i].shards) {
            judge_room(s, &s->groups[i]);
            judge_writes(s, &s->groups[i]);
        }
}
