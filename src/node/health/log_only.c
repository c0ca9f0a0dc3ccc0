#include "base/mutant.h"
#include "ctrl/repair/damages.h"
#include "node/internal.h"

#define LEADERLESS_US 3000000u /* Far longer than an election among the other members. */
/* A start with the table loads all entries that the table lacks. So once the log has grown by this many bytes, the
 * table is not tried again. */
#define REPLAY_BYTES_MAX (UINT64_C(256) << 20)

static bool has_halted(const struct replica *r) { return r->state == REPLICA_REFUSED && r->halt.pause_us; }
static bool has_damage(const struct node *n, const struct replica *r)
{
    return disk_watch_signs(n, r).flags & DISK_DAMAGED;
}

static bool may_change(const struct replica *r)
{
    return (has_halted(r) || replica_votes(r)) && !r->desc.old && !r->desc.alone && !r->desc.blank;
}

static void give_up_table(struct node *n, struct replica *r)
{
    if (r->desc.log_only)
        return;
    node_event(n, "group %lu: member %lu gives its table up: only a recovery tries the table again", r->desc.gid,
               r->desc.member);
    r->desc.log_only = true;
    replica_save_flags(n, r);
}

/* ---- when ---- */

static bool lacks_sound_majority(const struct node *n, const struct replica *r)
{
    struct ctrl_group g;
    unsigned sound = 0;
    if (!replica_member_in_view(n, r, r->desc.member) || !ctrl_view_copy_group(&n->view, r->desc.gid, &g))
        return false;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g.members, g.n)
        sound += m->state == CTRL_MEMBER_IN && !m->unsound;
    return !repair_is_majority(&g, sound);
}

/* True if the view shows no healthy majority, or if the group has had no leader for LEADERLESS_US. The second test is
 * needed because the view may count a member as healthy although it is down, or although it has damage that a
 * leaderless controller could not record. */
static bool group_needs_member(const struct node *n, const struct replica *r)
{
    uint64_t since_us = r->log_only.leaderless_us;
    return lacks_sound_majority(n, r) || (since_us && n->now_us >= since_us + LEADERLESS_US);
}

/* Called for each raft message to this member. If damage has halted the member and its group needs it, the member is
 * set to reopen with only its log. Messages other than pre-votes and heartbeats are ignored: only those prove that
 * another member has a table, and without such a member the log would help nobody. */
void log_only_heard(struct node *n, struct replica *r, enum raft_message_kind kind)
{
    struct log_only *l = &r->log_only;
    if ((kind != RAFT_PRE_VOTE && kind != RAFT_HEARTBEAT) || !has_halted(r) || !has_damage(n, r) || !may_change(r))
        return;
    l->leaderless_us = kind == RAFT_HEARTBEAT ? 0 : l->leaderless_us ? l->leaderless_us : n->now_us;
    if (!group_needs_member(n, r) || MUTANT(halted_stays_silent))
        return;
    if (r->desc.rebuilding) /* The log of a marked table must not pass the mark (P63). */
        give_up_table(n, r);
    r->faults.damaged |= !r->faults.recheck.found_damage; /* A failed mend is final from now on. */
    l->is_needed |= !n->manifest_saving;
}

void log_only_delete_table(struct node *n, struct replica *r)
{
    if (!may_change(r) || replica_is_leader(r) || r->desc.table_deleted)
        return;
    node_event(n, "group %lu: member %lu deletes its damaged table to make room for a new copy", r->desc.gid,
               r->desc.member);
    r->desc.log_only = r->desc.table_deleted = true;
    replica_save_flags(n, r);
}

/* ---- opening ---- */

/* Chooses which files the replica uses when it is next opened. The table is deleted only after the manifest is durable,
 * so that a restarted node never opens a partly deleted table. The sole member that remains after a recovery from a
 * lost majority (P34) tries its table again, because no better copy exists. */
static enum replica_files_use wanted_use(const struct node *n, const struct replica *r)
{
    const struct manifest_replica *d = &r->desc;
    if (d->table_deleted)
        return n->manifest_saving ? USE_LOG_ONLY : USE_LOG_DELETE_TABLE;
    if (d->log_only)
        return d->alone && !d->rebuilding ? USE_LOG_AND_TABLE : USE_LOG_ONLY;
    return r->log_only.is_needed && has_damage(n, r) ? USE_LOG_ONLY : USE_LOG_AND_TABLE;
}

bool log_only_must_reopen(const struct node *n, const struct replica *r)
{
    return may_change(r) && !n->manifest_saving && wanted_use(n, r) != r->log_only.use;
}

enum replica_files_use log_only_begin_opening(const struct node *n, struct replica *r)
{
    enum replica_files_use use = wanted_use(n, r);
    if (use == USE_LOG_AND_TABLE) {
        r->log_only = (struct log_only){.leaderless_us = has_damage(n, r) ? r->log_only.leaderless_us : 0};
        r->desc.log_only = false; /* A survivor saves its flags when it has recovered. */
    }
    r->faults.damaged |= r->desc.log_only;
    return r->log_only.use = use;
}

/* ---- running ---- */

void log_only_collected(struct node *n, struct replica *r)
{
    struct log_only *l = &r->log_only;
    struct raft_status s;
    l->first_log_bytes = l->first_log_bytes ? l->first_log_bytes : r->disk_bytes;
    if (r->disk_bytes > l->first_log_bytes + REPLAY_BYTES_MAX) {
        r->faults.damaged = true;
        give_up_table(n, r);
    }
    raft_status(r->raft, &s);
    uint64_t index = MIN(s.commit, s.persisted), term = raft_term_at(r->raft, index);
    if (index < s.first_index)
        return;
    replica_step(n, r, &(struct raft_input){.kind = RAFT_APPLIED, .log_index = index});
    replica_step(n, r, &(struct raft_input){.kind = RAFT_EVICTED, .log_index = index, .log_term = term});
}
