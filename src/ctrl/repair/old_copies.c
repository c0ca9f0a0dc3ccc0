#include "ctrl/repair/old_copies.h"

#include "base/disk_marks.h"
#include "base/history_id.h"
#include "base/mutant.h"
#include "ctrl/machines/internal.h"
#include "ctrl/plan/plan_health.h"
#include "ctrl/repair/repair_plan.h"

bool old_copies_next(const struct fleet *f, struct old_copy_cursor *c)
{
    for (; c->node_at < f->plan->n_nodes; c->node_at++, c->copy_at = 0) {
        c->node = &f->plan->nodes[c->node_at];
        if (plan_fresh(c->node, f->now_us) && c->copy_at < c->node->report.n_old_copies) {
            c->copy = c->node->report.old_copies[c->copy_at++];
            return true;
        }
    }
    return false;
}

static bool find_group(const struct fleet *f, const struct old_copy *c, struct ctrl_group *ret_g)
{
    return ctrl_view_copy_group(f->view, c->gid, ret_g) && ret_g->incarnation == c->incarnation;
}

/* ---- free space ---- */

/* The size of a copy is an estimate, so a successor that has begun may still run out of space. */
uint64_t old_copy_missing_bytes(const struct fleet *f, const struct old_copy_cursor *c)
{
    struct ctrl_group g;
    const struct ctrl_report *report = &c->node->report;
    const struct ctrl_member *m = find_group(f, &c->copy, &g) ? ctrl_member_find(g.members, g.n, c->copy.member) : NULL;
    if (!m || !g.gid || m->state != CTRL_MEMBER_IN || !report->disk_total)
        return 0;
    const struct ctrl_member *successor = ctrl_member_successor(g.members, g.n, m->id);
    if (!successor) {
        struct plan_leader leader = plan_leader(f->plan, &g, f->now_us);
        uint64_t needed = fleet_needed_bytes(f, c->node, fleet_copy_bytes(f, &leader));
        return needed - MIN(needed, report->disk_free);
    }
    const struct ctrl_report_replica *r = plan_replica(c->node, g.gid, g.incarnation, successor->id);
    uint64_t missing = r ? plan_replica_metric(c->node, r, CTRL_METRIC_ROOM_MISSING) : 0;
    return r && plan_node_signs(c->node).full ? MAX(missing, disk_low_water_bytes(report->disk_total)) : missing;
}

bool old_copy_blocks_successor(const struct fleet *f, uint64_t member)
{
    for (struct old_copy_cursor c = {0}; old_copies_next(f, &c);)
        if (c.copy.member == member)
            return old_copy_missing_bytes(f, &c);
    return false;
}

/* ---- members that a recovery has left behind ---- */

static bool has_vote(const struct plan_leader *l, uint64_t member)
{
    const struct ctrl_report_member *known = plan_member(l, member);
    return known && known->voter;
}

/* True if a recovery has continued the group without this member. A voter is recognized by its lost vote, which the
 * leader reports even before the controller has recorded the recovery. A member that was set back or retired later
 * keeps its vote. A non-voter has no vote to lose, so it counts as left behind after any recovery of the group. */
static bool is_left_behind(const struct plan_leader *l, const struct ctrl_member *m)
{
    return l->replica && m->state == CTRL_MEMBER_IN && (m->non_voter ? l->group->recovery.id : !has_vote(l, m->id));
}

/* The successor has only data from the leader, so dropping it normally loses nothing. It stays if the leader has bad
 * rows, because it may have received those rows while they were intact. */
bool old_copy_successor_must_restart(const struct fleet *f, const struct ctrl_group *g, const struct ctrl_member *m)
{
    const struct ctrl_member *old = ctrl_member_find(g->members, g->n, m->replaces);
    if (m->state != CTRL_MEMBER_JOINING || !old || !f->plan->repairs.damages || !repair_condemns(f, m->id))
        return false;
    const struct plan_leader leader = plan_leader(f->plan, g, f->now_us);
    return is_left_behind(&leader, old) && !has_vote(&leader, m->id) &&
           !plan_replica_metric(leader.node, leader.replica, CTRL_METRIC_BAD_ROWS);
}

static bool is_usable_member(const struct old_copy *c, const struct ctrl_group *g)
{
    return c->gid == g->gid && c->flags & OLD_COPY_USABLE && ctrl_member_find(g->members, g->n, c->member);
}

bool old_copy_can_continue(const struct fleet *f, const struct ctrl_group *g)
{
    for (struct old_copy_cursor c = {0}; old_copies_next(f, &c);)
        if (is_usable_member(&c.copy, g))
            return true;
    return false;
}

/* ---- the verdict ---- */

/* True if the copy is known to have the group's current history. An equal clock id proves that only for a member that
 * still has its vote, because a recovery takes the votes of all other copies (P151). */
static bool has_same_history(const struct old_copy *c, const struct plan_leader *l)
{
    return c->history == l->group->recovery.id && (!history_is_ambiguous(c->history) || has_vote(l, c->member));
}

/* Compares the copy's last change with the last entry that the survivor had. In one history, an entry that is not later
 * than the end of a log is either in that log or was never committed (3.6.1 of the raft dissertation). */
static enum old_copy_verdict compare(const struct old_copy *c, const struct plan_leader *l)
{
    const struct ctrl_recovery *r = &l->group->recovery;
    if (has_same_history(c, l) || MUTANT(old_copy_never_ahead))
        return OLD_COPY_MAY_GO;
    if (!(c->flags & OLD_COPY_INSPECTED))
        return OLD_COPY_WAITS;
    if (!r->fork.term || c->history != r->fork.parent || history_is_ambiguous(c->history) ||
        c->change_term == UINT64_MAX)
        return OLD_COPY_MAY_BE_AHEAD;
    bool is_later = c->change_term != r->fork.term ? c->change_term > r->fork.term : c->change_index > r->fork.index;
    return is_later ? OLD_COPY_IS_AHEAD : OLD_COPY_MAY_GO;
}

/* True if the group has a leader, and the controller has finished that leader's last recovery. */
static bool has_settled(const struct fleet *f, const struct ctrl_group *g, const struct plan_leader *l)
{
    return l->replica && l->replica->configured && !ctrl_recovery_runs(f->view) &&
           (!g->gid || (plan_replica_metric(l->node, l->replica, CTRL_METRIC_SHARDS_EXACT) &&
                        plan_replica_metric(l->node, l->replica, CTRL_METRIC_RECOVERED) == g->recovery.id));
}

/* Returns the voters that commit and have no known damage. */
static struct member_set healthy_voters(const struct fleet *f, const struct ctrl_group *g, const struct plan_leader *l)
{
    struct member_set candidates = repair_candidates(f, g), healthy = {0};
    ARRAY_FOR_EACH(const uint64_t, id, candidates.ids, candidates.n)
        if (plan_member_commits(l, *id) && plan_member_ailment(f->plan, g, *id, f->now_us) != AILMENT_DAMAGED)
            healthy.ids[healthy.n++] = *id;
    return healthy;
}

/* True if another old copy of the group is usable, and stays at least as long as this one. Of two copies that could
 * both go, the one with the lower id goes. */
static bool other_old_copy_stays(const struct fleet *f, const struct old_copy_cursor *c, const struct plan_leader *l)
{
    for (struct old_copy_cursor o = {0}; old_copies_next(f, &o);) {
        if (o.copy.member == c->copy.member || !is_usable_member(&o.copy, l->group))
            continue;
        if (o.copy.member > c->copy.member || !(c->copy.flags & OLD_COPY_USABLE) ||
            compare(&o.copy, l) != OLD_COPY_MAY_GO)
            return true;
    }
    return false;
}

/* The subject of an audit for an old copy. The recovery's id stands for its time, so no earlier audit counts. */
static struct copy_damage subject_for(const struct ctrl_group *g, uint64_t member)
{
    return (struct copy_damage){.gid = g->gid, .member = member, .cause = DAMAGE_NO_ROOM, .wall_s = g->recovery.id};
}

static enum old_copy_verdict audit_verdict(const struct fleet *f, const struct ctrl_group *g, uint64_t member)
{
    const struct copy_damage subject = subject_for(g, member);
    const struct repair_backoff *b = repair_backoff_of(&f->plan->repairs, &subject);
    if (MUTANT(old_copy_goes_unread) || (b && b->has_passed && b->wall_s == subject.wall_s))
        return OLD_COPY_MAY_GO;
    return b && f->now_us < b->retry_us ? OLD_COPY_HAS_BLOCKS : OLD_COPY_NEEDS_AUDIT;
}

/* Decides whether the old copy may be deleted, or why it stays. All of the group's data must have been read first. A
 * recovery leaves one voter, so a second voter proves that all data was read to make it, and no audit is needed. */
enum old_copy_verdict old_copy_verdict(const struct fleet *f, const struct old_copy_cursor *c)
{
    struct ctrl_group g;
    if (c->copy.flags & OLD_COPY_DELETING || !f->plan->repairs.damages)
        return OLD_COPY_WAITS;
    if (!find_group(f, &c->copy, &g))
        return OLD_COPY_MAY_BE_AHEAD;
    const struct plan_leader leader = plan_leader(f->plan, &g, f->now_us);
    const bool is_member = ctrl_member_find(g.members, g.n, c->copy.member);
    const enum old_copy_verdict compared = compare(&c->copy, &leader);
    if (compared != OLD_COPY_MAY_GO)
        return is_member && !has_settled(f, &g, &leader) ? OLD_COPY_WAITS : compared;
    if (!has_settled(f, &g, &leader) || (is_member && !old_copy_missing_bytes(f, c)))
        return OLD_COPY_WAITS;
    const struct member_set healthy = healthy_voters(f, &g, &leader);
    if (!member_set_has(&healthy, leader.replica->member))
        return OLD_COPY_HAS_BLOCKS;
    if (healthy.n < 2 && (!is_member || !other_old_copy_stays(f, c, &leader)))
        return OLD_COPY_IS_SECOND;
    if (healthy.n >= 2 && (!is_member || c->copy.history != g.recovery.id))
        return OLD_COPY_MAY_GO;
    return audit_verdict(f, &g, c->copy.member);
}

/* ---- audits ---- */

void old_copies_begin_audit(const struct fleet *f, struct repair_audit *a)
{
    struct ctrl_group g;
    for (struct old_copy_cursor c = {0}; !a->n_subjects && old_copies_next(f, &c);) {
        if (old_copy_verdict(f, &c) != OLD_COPY_NEEDS_AUDIT || !find_group(f, &c.copy, &g))
            continue;
        const struct plan_leader leader = plan_leader(f->plan, &g, f->now_us);
        const struct copy_damage subject = subject_for(&g, c.copy.member);
        repair_audit_begin(a, f->view, g.gid, healthy_voters(f, &g, &leader));
        repair_audit_add_subject(a, &subject);
    }
}

bool old_copies_need_audit(const struct repair_audit *a, const struct ctrl_group *g)
{
    const struct copy_damage subject = subject_for(g, a->subjects[0].member);
    return ctrl_member_find(g->members, g->n, subject.member) && repair_audit_is_for(a, &subject);
}

void old_copies_audit_ended(struct ctrl_plan *p, const struct fleet *f, const struct repair_audit *a, bool complete)
{
    struct ctrl_group g;
    if (!ctrl_view_copy_group(f->view, a->gid, &g) || !old_copies_need_audit(a, &g))
        return;
    const struct copy_damage subject = subject_for(&g, a->subjects[0].member);
    repair_audit_ended(p, &subject, a, complete, f->now_us);
}
