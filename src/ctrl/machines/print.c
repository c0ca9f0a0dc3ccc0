/* Commands wait until a machine's line has no `why`. So that field covers each moment between two steps, too. */
#include "base/size.h"
#include "ctrl/growth/outlook.h"
#include "ctrl/growth/planner.h"
#include "ctrl/growth/input.h"
#include "ctrl/machines/admin.h"
#include "ctrl/machines/internal.h"
#include "ctrl/snapshot/schedule.h"

/* At most one of these has a sentence, without its subject. */
struct outlook {
    struct buf why;     /* The machine's role is about to change. */
    struct buf blocked; /* It should change, but that needs an administrator. */
};

static bool is_said(const struct outlook *o) { return o->why.len || o->blocked.len; }

static void say_unfit(struct candidate c, struct outlook *o)
{
    if (c.fitness >= FIT_SOON) {
        buf_printf(&o->why, "is about to become a member");
    } else if (c.fitness == FIT_NO_ROOM) {
        buf_printf(&o->blocked, "has too little room: a copy needs about ");
        size_print(&o->blocked, c.needed_bytes);
    }
}

static bool expects_voter(const struct fleet *f, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (m->state == CTRL_MEMBER_JOINING && fleet_report(f, m->node))
            return true;
    return false;
}

static void say_drain(const struct fleet *f, uint64_t node, struct outlook *o)
{
    const struct growth_step *step = &f->growth->running[SLOT_DATA];
    struct drain_forecast drain = step->kind ? (struct drain_forecast){0} : growth_forecast_drain(f, node);
    if (drain.verdict == DRAIN_LACKS_MACHINE) {
        buf_printf(&o->blocked, "cannot give up its copies: a group has no other healthy machine to go to");
    } else if (drain.verdict == DRAIN_LACKS_ROOM) {
        buf_printf(&o->blocked, "cannot give up its copies: the other machines lack ");
        size_print(&o->blocked, drain.missing_bytes);
    } else {
        buf_printf(&o->why, "gives its copies to the other machines");
    }
}

static void say_departure(const struct fleet *f, const struct machine_record *m, struct outlook *o)
{
    char name[32];
    for (struct seat s = {0}; !is_said(o) && fleet_next_seat(f, m->node, &s);) {
        const struct ctrl_member *unbound = ctrl_member_on_node(s.group.members, s.group.n, 0);
        if (unbound)
            buf_printf(&o->blocked, "cannot leave while member %lu of %s waits for a node at %s", unbound->id,
                       ctrl_group_name(s.group.gid, name), unbound->addr);
        else if (plan_stays_leaderless(f->plan, s.group.gid))
            buf_printf(&o->blocked, "cannot leave while %s has no majority", ctrl_group_name(s.group.gid, name));
        else if (!m->successor && !m->drains && s.leader.replica && !expects_voter(f, &s.group) &&
                 !fleet_majority_remains(&s.leader, s.member->id))
            buf_printf(&o->blocked, "cannot leave while %s needs it for a majority",
                       ctrl_group_name(s.group.gid, name));
    }
    if (!is_said(o) && m->drains && fleet_seats(f, m->node).all)
        say_drain(f, m->node, o);
    else if (!is_said(o) && m->successor)
        buf_printf(&o->why, "is being replaced by %s", fleet_addr(f, m->successor));
    else if (!is_said(o))
        buf_printf(&o->why, "leaves its groups");
}

/* True for a further member that is able to copy. */
static bool is_arriving(const struct fleet *f, const struct ctrl_member *m)
{
    return m->state == CTRL_MEMBER_JOINING && !m->replaces && fleet_report(f, m->node) &&
           fleet_watch(f, m->node).stalled_us < STALLED_US;
}

/* Returns the non-voter together with which this one gets its vote, or NULL. */
static const struct ctrl_member *partner_of(const struct fleet *f, const struct seat *s)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, s->group.members, s->group.n)
        if (m != s->member && m->non_voter && is_arriving(f, m))
            return m;
    return NULL;
}

static void say_seat(const struct fleet *f, const struct seat *s, struct outlook *o)
{
    bool joining = s->member->state == CTRL_MEMBER_JOINING;
    char name[32];
    ctrl_group_name(s->group.gid, name);
    if (s->member->state == CTRL_MEMBER_IN)
        return;
    if (plan_stays_leaderless(f->plan, s->group.gid))
        buf_printf(&o->blocked, "waits for a majority of %s", name);
    else if (!joining)
        buf_printf(&o->why, "leaves %s", name);
    else if (!fleet_member_caught_up(&s->leader, s->member->id))
        buf_printf(&o->why, "copies the data");
    else if (!s->member->non_voter)
        buf_printf(&o->why, "gets its vote in %s", name);
    else if (partner_of(f, s))
        buf_printf(&o->why, "gets its vote when %s has caught up", partner_of(f, s)->addr);
}

static void say_admission(const struct fleet *f, uint64_t node, struct outlook *o)
{
    struct ctrl_group g;
    for (unsigned i = 0; !is_said(o) && ctrl_view_group_at(f->view, i, &g); i++)
        if (fleet_sizes(f, &g) && g.n < f->stored->policy.copies)
            say_unfit(fleet_judge_member(f, &g, node), o);
    if (fleet_seats(f, node).all || (!f->stored->policy.copies && !f->stored->policy.heal_s))
        return;
    for (uint64_t old = fleet_next(f, 0); old && !is_said(o); old = fleet_next(f, old)) {
        bool same_addr = !strcmp(fleet_addr(f, old), fleet_addr(f, node));
        if ((!same_addr && !fleet_is_overdue(f, old)) || fleet_departs(f, old) || !fleet_has_own_seats(f, old) ||
            fleet_would_double(f, old, node))
            continue;
        if (fleet_has_majorities(f, old))
            say_unfit(fleet_judge_successor(f, old, node), o);
        else
            buf_printf(&o->blocked, "cannot take the place of %s without a majority", fleet_addr(f, old));
    }
    if (!is_said(o) && fleet_port_is_unknown(f, node))
        buf_printf(&o->why, "waits for the test of its port");
}

static const char *cause_of_stall(const struct fleet *f, uint64_t node)
{
    if (!fleet_report(f, node))
        return "it is silent";
    for (struct seat s = {0}; fleet_next_seat(f, node, &s);) {
        const char *fault = fleet_member_fault(f, &s.group, s.member->id);
        if (fault)
            return fault;
    }
    return "its disk is full, or a group's leader does not reach it";
}

static void say(const struct fleet *f, uint64_t node, struct outlook *o)
{
    uint64_t predecessor = fleet_predecessor(f, node);
    if (fleet_departs(f, node))
        say_departure(f, machines_record(f->stored, node), o);
    else if (fleet_port_is_closed(f, node))
        buf_printf(&o->blocked, "runs, but its port is closed: open it in the firewall");
    else if (fleet_watch(f, node).stalled_us >= STALLED_US)
        buf_printf(&o->blocked, "cannot copy: %s", cause_of_stall(f, node));
    for (struct seat s = {0}; !is_said(o) && fleet_next_seat(f, node, &s);)
        say_seat(f, &s, o);
    if (!is_said(o) && predecessor)
        buf_printf(&o->why, "takes the place of %s", fleet_addr(f, predecessor));
    if (!is_said(o))
        say_admission(f, node, o);
}

static void print_gid(uint64_t gid, const char *before, struct buf *out)
{
    if (gid)
        buf_printf(out, "%s%lu", before, gid);
    else
        buf_printf(out, "%sctl", before);
}

static void print_removals_of_unbound(const struct fleet *f, uint64_t node, struct buf *commands)
{
    for (struct seat s = {0}; fleet_next_seat(f, node, &s);) {
        const struct ctrl_member *unbound = ctrl_member_on_node(s.group.members, s.group.n, 0);
        if (!unbound)
            continue;
        buf_printf(commands, "echo \"remove %lu\" >", unbound->id);
        print_gid(s.group.gid, " .ctrl/groups/", commands);
        buf_printf(commands, "/members\n");
    }
}

static bool print_if_blocked(const struct fleet *f, uint64_t node, struct buf *sentence)
{
    struct outlook o = {0};
    say(f, node, &o);
    bool blocked = o.blocked.len > 0;
    if (blocked)
        buf_printf(sentence, " But %s %s.", fleet_addr(f, node), buf_string(&o.blocked));
    buf_release(&o.why);
    buf_release(&o.blocked);
    return blocked;
}

uint64_t fleet_print_obstacle(const struct fleet *f, uint64_t node, struct buf *sentence, struct buf *commands)
{
    uint64_t successor = machines_record(f->stored, node)->successor;
    if (print_if_blocked(f, node, sentence)) {
        print_removals_of_unbound(f, node, commands);
    } else if (successor && print_if_blocked(f, successor, sentence)) {
        struct candidate other = fleet_best_successor(f, node);
        if (other.fitness == FIT_NOW)
            return other.node;
    }
    return 0;
}

static struct progress progress_of_drain(const struct fleet *f, uint64_t node)
{
    const struct machine_record *m = machines_record(f->stored, node);
    const struct growth_step *step = &f->growth->running[SLOT_DATA];
    return m && m->drains && step->reason == REASON_DRAIN ? growth_step_progress(f, step) : (struct progress){0};
}

static void print_seats(const struct fleet *f, uint64_t node, struct buf *out)
{
    struct progress sum = progress_of_drain(f, node), p;
    unsigned n = 0;
    for (struct seat s = {0}; fleet_next_seat(f, node, &s);) {
        print_gid(s.group.gid, n++ ? "," : " groups=", out);
        if (!fleet_member_caught_up(&s.leader, s.member->id) && plan_progress_of_member(&s.leader, s.member->id, &p))
            sum = progress_of(sum.done_bytes + p.done_bytes, sum.total_bytes + p.total_bytes,
                              sum.bytes_per_second + p.bytes_per_second);
    }
    if (!n)
        buf_printf(out, " groups=-");
    if (sum.total_bytes)
        progress_print_fields(&sum, out);
}

static const char *state_word(const struct fleet *f, uint64_t node)
{
    return fleet_report(f, node) ? "up" : ctrl_plan_settled_in(f->plan, f->now_us) ? "silent" : "unheard";
}

/* `connect` waits while the line has a `why`. So a new machine's first group is announced only if no drain comes
 * first, because a drain may take hours. */
static void print_added_room(const struct fleet *f, const struct layout *l, uint64_t node, struct outlook *o,
                             struct buf *out)
{
    const struct plan_node *n = fleet_report(f, node);
    uint64_t bytes;
    if (n && !n->report.disk_total) /* The node has not measured its disk yet. `connect` waits for the figures. */
        return;
    const char *none = growth_added_bytes(f, l, node, &bytes);
    buf_printf(out, " adds_bytes=%lu", bytes);
    if (none)
        buf_printf(out, " adds_none=\"%s\"", none);
    else if (!is_said(o) && !fleet_seats(f, node).data && !planner_drain(l).kind && !growth_obstacle(f) &&
             (growth_awaits_node(f, l) || planner_new_machine(l).kind))
        buf_printf(&o->why, "is about to get its first group");
}

/* `l` is empty if growth is off, or if reports are missing. */
static void print_machine(const struct fleet *f, const struct layout *l, uint64_t node, const char *host,
                          struct buf *out)
{
    const struct machine_record *m = machines_record(f->stored, node);
    struct healing healing = fleet_report(f, node) ? (struct healing){0} : fleet_healing(f, node);
    struct outlook o = {0};
    buf_printf(out, "machine %s host=%s role=%s state=%s", fleet_addr(f, node), host[0] ? host : "-",
               machine_role_word(fleet_role(f, node)), state_word(f, node));
    print_seats(f, node, out);
    buf_printf(out, " node=%016lx", node);
    if (m && m->successor)
        buf_printf(out, " successor=%016lx", m->successor);
    if (healing.state == HEALING_DUE || (healing.state == HEALING_DRAIN_DUE && f->stored->policy.heal_s))
        buf_printf(out, " heals_in_us=%lu", healing.left_us);
    say(f, node, &o);
    if (l->n_disks)
        print_added_room(f, l, node, &o, out);
    if (is_said(&o))
        buf_printf(out, " %s=\"%s\"", o.why.len ? "why" : "blocked", buf_string(o.why.len ? &o.why : &o.blocked));
    buf_printf(out, "\n");
    buf_release(&o.why);
    buf_release(&o.blocked);
}

static void print_policy(const struct machines *stored, struct buf *out)
{
    if (stored->policy.copies)
        buf_printf(out, "copies %u\nheal ", stored->policy.copies);
    else
        buf_printf(out, "copies off\nheal ");
    if (stored->policy.heal_s)
        fs_period_print(stored->policy.heal_s, out);
    else
        buf_printf(out, "off");
    for (unsigned i = 0; i < stored->n_manual; i++)
        print_gid(stored->manual[i], i ? "," : "\nmanual ", out);
    buf_printf(out, "\n");
}

/* True if the voters that answer change within moments. A copy that takes long does not count. */
static bool is_in_flux(const struct fleet *f, const struct ctrl_group *g, const struct plan_leader *l)
{
    if (!l->replica)
        return g->founded && !plan_stays_leaderless(f->plan, g->gid);
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        bool goes = m->state == CTRL_MEMBER_LEAVING || (m->non_voter && fleet_member_votes(l, m->id));
        bool comes = !m->non_voter && is_arriving(f, m) && fleet_sizes(f, g);
        const struct ctrl_report_member *reported = m->state == CTRL_MEMBER_IN ? plan_member(l, m->id) : NULL;
        bool late = reported && !reported->recent && fleet_report(f, m->node) && !fleet_member_is_down(f, g, m);
        if (comes || late || (goes && fleet_majority_remains(l, m->id)))
            return true;
    }
    return fleet_group_step(f, g).op != 0;
}

static void print_strength(const struct fleet *f, struct buf *out)
{
    bool known = ctrl_plan_settled_in(f->plan, f->now_us);
    unsigned may_fail = MEMBERS_MAX;
    struct ctrl_group g;
    for (unsigned i = 0; known && ctrl_view_group_at(f->view, i, &g); i++) {
        struct plan_leader l = plan_leader(f->plan, &g, f->now_us);
        known = !is_in_flux(f, &g, &l);
        if (g.founded)
            may_fail = MIN(may_fail, plan_may_fail(f->plan, f->view, &g, f->now_us));
    }
    if (known)
        buf_printf(out, "may_fail %u\n", may_fail);
    else
        buf_printf(out, "may_fail unknown\n");
}

static void print_growth(const struct fleet *f, struct layout *ret_l, struct buf *out)
{
    buf_printf(out, "grow %s\n", growth_mode_word(f->growth->mode));
    const unsigned fewest = growth_missing_copies(f).fewest;
    if (fewest < f->stored->policy.copies)
        buf_printf(out, "fewest_copies %u\n", fewest);
    if (ctrl_plan_settled_in(f->plan, f->now_us)) {
        growth_build_layout(f, ret_l);
        buf_printf(out, "capacity_bytes %lu\n", layout_capacity_bytes(ret_l, 0));
    }
    buf_printf(out, "balance %s\n", growth_is_settled(f) ? "settled" : "busy");
}

void machines_print(const struct fleet *f, const struct inventory *names, struct buf *out)
{
    struct layout l = {0};
    print_policy(f->stored, out);
    if (f->growth->mode != GROWTH_OFF)
        print_growth(f, &l, out);
    for (uint64_t node = fleet_next(f, 0); node; node = fleet_next(f, node)) {
        bool gone = fleet_phase(f, node) == MACHINE_REMOVED ? !fleet_report(f, node) : fleet_is_superseded(f, node);
        if (!gone)
            print_machine(f, &l, node, inventory_host(names, node), out);
    }
    print_strength(f, out);
    layout_release(&l);
}
