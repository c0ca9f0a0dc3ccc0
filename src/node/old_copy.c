#include "node/old_copy.h"

#include "base/history_id.h"
#include "base/mutant.h"
#include "ctrl/incarnation.h"
#include "node/internal.h"
#include "node/lifecycle.h"

#define TOMBSTONE_FRESH_US 30000000u /* Far longer than the time from a removal to its tombstone. */

/* Copies the replica's group from the view. False: the view lacks the group. */
static bool find_group(const struct node *n, const struct replica *r, struct ctrl_group *ret_g)
{
    return ctrl_view_copy_group(&n->view, r->desc.gid, ret_g) && ret_g->incarnation == r->desc.incarnation;
}

/* True if the copy has missed its group's last recovery. A returning machine may see a tombstone before it learns that
 * it was given up, so the history decides even for a copy that is not marked as old.
 * The manifest of an old release stores no history, so its copies count as former until their tables have shown it;
 * that only keeps files. The survivor of a recovery with a clock id counts as former too, because another recovery may
 * have had the same id (P151). */
static bool is_former(const struct node *n, const struct replica *r)
{
    struct ctrl_group g;
    if (!replica_has_files(r) || r->desc.blank || MUTANT(former_copy_deleted))
        return false;
    if (r->desc.kept || !n->view.version || !find_group(n, r, &g))
        return r->desc.old;
    const bool may_be_twin = history_is_ambiguous(r->desc.history.id) && r->desc.history.fork.term;
    return g.recovery.id != r->desc.history.id || may_be_twin;
}

bool old_copy_has_tombstone(const struct node *n, const struct replica *r)
{
    ARRAY_FOR_EACH(const struct ctrl_tombstone, t, n->view.tombstones, n->view.n_tombstones)
        if (t->gid == r->desc.gid && t->incarnation == r->desc.incarnation && t->member == r->desc.member)
            return true;
    return false;
}

/* True unless the copy is known to be empty, incomplete, damaged or old. */
static bool may_be_intact(const struct replica *r)
{
    const bool is_usable = r->state == REPLICA_RUNNING ? r->applied.index : r->state == REPLICA_OPENING;
    return is_usable && replica_has_files(r) && !r->desc.blank && !r->desc.rebuilding && !r->desc.old &&
           !r->desc.alone && !r->faults.damaged;
}

/* True if a copy that may be intact was removed while it had no contact with its group. Its tombstone shows only that
 * the group could do without it at that time. The other copies may have been lost or damaged since. */
static bool was_removed_in_absence(const struct node *n, const struct replica *r)
{
    struct ctrl_group g;
    const bool has_contact = r->healths.led_us && n->now_us < r->healths.led_us + TOMBSTONE_FRESH_US;
    return !has_contact && may_be_intact(r) && find_group(n, r, &g);
}

/* A kept copy leaves the node's list of replicas in the reports, so the controller forgets the tombstone, and the node
 * can become a member of the same group again. */
static void keep(struct node *n, struct replica *r)
{
    r->desc.kept = n->view_state.saving = true;                /* No report goes out until the manifest is durable. */
    n->manifest.view = MAX(n->manifest.view, n->view.version); /* Older views still list the member. */
    replica_save_flags(n, r);
}

static void step_aside_and_keep(struct node *n, struct replica *r)
{
    r->desc.kept = true; /* Set this first: the next start deletes an old copy that is not `kept`. */
    lifecycle_step_aside(n, r);
    keep(n, r);
}

void old_copy_obey_tombstone(struct node *n, struct replica *r)
{
    if (is_former(n, r)) {
        if (!r->desc.old && !r->desc.alone)
            lifecycle_step_aside(n, r);
        else if (!r->desc.kept && !r->desc.alone)
            keep(n, r);
    } else if (was_removed_in_absence(n, r)) {
        node_event(n, "group %lu: member %lu was removed while away: its files stay until the group is healthy",
                   r->desc.gid, r->desc.member);
        step_aside_and_keep(n, r);
    } else {
        lifecycle_delete(n, r);
    }
}

void old_copy_obey_retire(struct node *n, struct replica *r)
{
    if (!r->desc.old || !is_former(n, r))
        lifecycle_retire(n, r);
}

void old_copy_discard(struct node *n, struct replica *r)
{
    if (lifecycle_is_retiring(r) && lifecycle_discard_files(n, r))
        node_event(n, "group %lu: deleting the old copy of member %lu", r->desc.gid, r->desc.member);
}

/* A controller that was recovered from an older copy may list a kept copy as a member again. The copy must then return
 * to the reports, or it would never get a successor. */
static void follow_membership(struct node *n, struct replica *r)
{
    struct ctrl_group g;
    if (!r->desc.kept || !find_group(n, r, &g) || old_copy_has_tombstone(n, r))
        return;
    const struct ctrl_member *m = ctrl_member_find(g.members, g.n, r->desc.member);
    if (!m || m->node != n->manifest.node)
        return;
    r->desc.kept = false;
    replica_save_flags(n, r);
}

/* True if a newer recovery has continued the group without knowing of this copy, which still runs. */
static bool is_stray(const struct node *n, const struct replica *r)
{
    struct ctrl_group g;
    if (r->desc.old || r->desc.alone || !replica_votes(r) || !is_former(n, r) || !find_group(n, r, &g))
        return false;
    const struct ctrl_member *m = ctrl_member_find(g.members, g.n, r->desc.member);
    return g.recovery.id > r->desc.history.id && !n->view.recovery.running && (!m || m->node != n->manifest.node);
}

/* True if the copy's group is older than the controller's last recovery, which has ended without adopting it. */
static bool is_orphan(const struct node *n, const struct replica *r)
{
    struct ctrl_group g;
    const struct ctrl_recovery *recovery = &n->view.recovery;
    return history_is_random(recovery->id) && !recovery->running &&
           r->desc.incarnation < history_lowest_version(recovery->id) && may_be_intact(r) && replica_votes(r) &&
           !find_group(n, r, &g) && !old_copy_has_tombstone(n, r);
}

/* Follows the history of a running copy, and inspects a former one, so that the controller can judge it. */
void old_copy_tick(struct node *n, struct replica *r)
{
    recovery_follow_history(n, r);
    if (is_stray(n, r))
        lifecycle_step_aside(n, r);
    if (is_orphan(n, r)) {
        node_event(n, "group %lu is no part of the recovered cluster: member %lu keeps its files as an old copy",
                   r->desc.gid, r->desc.member);
        step_aside_and_keep(n, r);
    }
    if (!lifecycle_is_retiring(r) || replica_votes(r) || !n->view.version)
        return;
    if (r->desc.kept && r->files == FILES_DISCARDED)
        lifecycle_delete(n, r);
    else if (replica_has_files(r))
        follow_membership(n, r);
    if (!is_former(n, r))
        return;
    inspector_request(n, r, 0, 0);
    const struct copy_findings *found = inspector_findings(n, r, 0);
    if (found && found->defect == DEFECT_GONE)
        lifecycle_discard_files(n, r);
}
