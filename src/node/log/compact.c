/* Compaction: a flush makes the applied rows durable, then the log forgets the entries behind them: the memory at once, the
 * disk when no member needs them any more. A member that gets a table would else need the next one when it has it, and never
 * end, if others write much meanwhile (B42); what they write during the copy is read from the log's files and sent.
 * Every member also keeps the files for an absent voter, within a bound and while the disk has ample room (P61). */
#include "base/mutant.h"
#include "node/internal.h"
#include "rows/extent.h"
#include "store/garbage.h"

#define FLUSH_RETRY_US 1000000u
#define COMPACT_GAP_US 1000000u
#define KEPT_LOGS 16u /* So many times snapshot_bytes are within every bound. */
#define LONG_ABSENCE_US (24 * 3600 * UINT64_C(1000000))
#define GROWTH_PARTS 32u
#define LONG_JOBS_WITH_A_FLUSH_MAX 4u /* at once in a node: each takes a thread of the outside's, and the logs' syncs need some */

/* The rows of a log need space in the table before the log can give its own back. So logs get shorter as the disk fills up. */
static uint64_t space_bound(const struct node *n)
{
    if (!n->disk_total)
        return UINT64_MAX;
    uint64_t spare = n->disk_free - MIN(n->disk_free, disk_mark_bytes(n->disk_total, MARK_SHORT_LOGS));
    return MAX(spare / 2, LOGS_ON_FULL_DISK_BYTES);
}

/* How much one log may keep in memory. While all together have too much, that is half of an equal share: so idle groups leave room for a busy one.
 * This bounds the write buffers of the tables, too, for the flush that shortens a log empties them. */
static uint64_t log_bound(const struct node *n)
{
    uint64_t one = (uint64_t)n->options.snapshot_bytes, all = MIN(n->options.logs_bytes ? n->options.logs_bytes : UINT64_MAX, space_bound(n));
    return n->logs_bytes > all ? MIN(one, all / 2 / n->n_replicas) : one;
}

void compact_count(struct node *n, struct replica *r, uint64_t log_bytes)
{
    n->logs_bytes += log_bytes - r->compact.log_bytes;
    r->compact.log_bytes = log_bytes;
    const uint64_t before = r->compact.growth.log_bytes;
    if (log_bytes < before || log_bytes > before + before / GROWTH_PARTS)
        r->compact.growth = (struct log_growth){n->now_us, log_bytes};
}

/* The last entry, up to `index`, that every live follower has. Who gets a table needs what comes after that, and who lacks what is
 * gone already will get one. */
static uint64_t needed_after(const struct replica *r, const struct raft_status *s, uint64_t index)
{
    const struct raft_config *c = raft_config(r->raft);
    for (unsigned i = 0; i < c->n; i++) {
        struct raft_peer_status peer;
        if (c->members[i].id == s->id || !raft_peer_status(r->raft, c->members[i].id, &peer) || peer.snapshotting)
            continue;
        if (!peer.expected && !duty_cycle_rests(&r->duty_cycle, c->members[i].id))
            continue;
        if (peer.match == 0 || peer.match >= s->kept_index) /* 0: it has not said yet */
            index = MIN(index, peer.match);
    }
    return index;
}

/* A follower that lacks entries keeps them in its leader's memory. That leader flushes again when the log has grown, or the follower has them. */
static bool flush_would_free(const struct replica *r, const struct raft_status *s, uint64_t bound)
{
    if (s->role != RAFT_LEADER || s->log_bytes > r->compact.log_bytes_left + bound / 4)
        return true;
    if (!r->outgoing && !r->passes && needed_after(r, s, s->last_index) == s->last_index)
        return true; /* The entries that are left came during the last flush. */
    return s->first_index <= r->compact.flush_index && needed_after(r, s, r->compact.flush_index) == r->compact.flush_index;
}

/* A leader counts its log against the room of the majority (member_disks.c). So its log also gets shorter as a smaller
 * disk fills up, or accepted changes would wait for a flush that never comes. */
static uint64_t flush_bound(const struct node *n, const struct replica *r, const struct raft_status *s)
{
    if (s->role != RAFT_LEADER || s->log_bytes <= LOGS_ON_FULL_DISK_BYTES)
        return log_bound(n);
    return MIN(log_bound(n), MAX(member_disks_room(n, r, MARK_LOW_WATER) / 2, LOGS_ON_FULL_DISK_BYTES));
}

/* False while the last flush has not had its effect: the log is kept for a member, or its compaction is not over. */
static bool log_can_shrink(const struct node *n, const struct replica *r, const struct raft_status *s)
{
    const struct compact *c = &r->compact;
    if (s->kept_index + 1 < s->first_index || c->retry || r->pipeline.disk_full || n->now_us < c->next_us)
        return false;
    return s->role != RAFT_LEADER || s->first_index > c->flush_index || needed_after(r, s, c->flush_index) == c->flush_index;
}

/* Dead extents keep their space until a flush lets the log drop their segments (P114). A flush also writes the log's
 * other rows, so it begins at once only if dead extents are half of the log's space, or space is short. Otherwise it
 * waits until the log stops growing, since a growing log will be flushed anyway (P110).
 * A flush also begins at once if the log has a bad block. */
static bool garbage_needs_flush(const struct node *n, const struct replica *r, const struct raft_status *s)
{
    uint64_t garbage = r->table->ops->logged_garbage_bytes ? r->table->ops->logged_garbage_bytes(r->table) : 0;
    if (mender_log_has_bad_block(n, r))
        return log_can_shrink(n, r, s);
    if (garbage < GARBAGE_BYTES_MIN || !log_can_shrink(n, r, s))
        return false;
    return 2 * garbage >= replica_log_space(r) || trim_pressure(n, r) != TABLE_HAS_ROOM ||
           n->now_us >= r->compact.growth.at_us + GARBAGE_OVERWRITES_QUIET_US;
}

static bool flush_due(const struct node *n, const struct replica *r, const struct raft_status *s)
{
    if (n->now_us < r->compact.flush_not_before_us)
        return false;
    if (garbage_needs_flush(n, r, s))
        return true;
    uint64_t bound = flush_bound(n, r, s);
    if (s->log_bytes <= bound)
        return false;
    if (node_long_jobs(n) && s->log_bytes < n->logs_bytes / n->n_replicas)
        return false; /* the long logs first: few flushes run at once, and the same replicas would always get them */
    return flush_would_free(r, s, bound);
}

/* Entries that a live follower still lacks stay in memory, within four times the bound. */
static uint64_t eviction_index(const struct node *n, const struct replica *r, const struct raft_status *s)
{
    uint64_t index = MUTANT(flush_noted_after) ? MIN(r->applied.index, s->persisted) : r->compact.flush_index;
    if (s->role != RAFT_LEADER || s->log_bytes > 4 * log_bound(n))
        return index;
    return needed_after(r, s, index);
}

/* Sending entries is cheaper than sending the table as long as they are fewer bytes. */
static bool log_exceeds_bound(const struct node *n, const struct replica *r)
{
    return r->disk_bytes > KEPT_LOGS * (uint64_t)n->options.snapshot_bytes && r->disk_bytes > table_sizes_estimate(r);
}

/* A pass reads the table without its extents (P129), and sends the log's live extents like a replay. So the pass is
 * cheaper once the rest of the log is larger than that table. But a marked member is no whole copy (P63), so a voter
 * that returns within a day still gets the log. A restart of this node begins that day again. */
static bool absence_needs_pass(const struct node *n, const struct replica *r)
{
    if (!r->kv || n->now_us < r->compact.absence.since_us + LONG_ABSENCE_US)
        return false;
    struct table *stored = table_unresolved(r->table);
    const uint64_t space = replica_log_space(r);
    return space > KEPT_LOGS * (uint64_t)n->options.snapshot_bytes &&
           space > stored->ops->range_bytes(stored, bytes_of("", 1), bytes_str(TABLE_APPLIED_KEY));
}

/* True if dropping the flushed entries would at least double the room for writes (P139). */
static bool log_crowds_writes(const struct node *n, const struct replica *r)
{
    const uint64_t space = replica_log_space(r), flushed = space - MIN(space, r->compact.log_bytes);
    return flushed > LOGS_ON_FULL_DISK_BYTES && n->disk_free < disk_low_water_bytes(n->disk_total) + flushed;
}

/* For a live member. The disk is for the data. But a member that got the table needs all that was written meanwhile,
 * however much that is. It gets as much time again to catch up. */
static bool log_is_too_long(const struct node *n, const struct replica *r)
{
    if (n->disk_total && (n->disk_free < replica_log_space(r) || log_crowds_writes(n, r)))
        return true;
    return r->disk_bytes > 2 * r->compact.transfer_log_bytes && log_exceeds_bound(n, r);
}

/* For an absent voter. As much as all logs take must stay free, beyond a reserve in which `status` would warn.
 * Longer logs count only with the size of this one: they go first, and that may be enough. */
static bool log_lacks_room(const struct node *n, const struct replica *r)
{
    uint64_t wanted = disk_mark_bytes(n->disk_total, MARK_ABSENT_LOG);
    const uint64_t own = replica_log_space(r);
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const uint64_t other = replica_log_space(n->replicas[i]);
        wanted += MIN(other, own);
    }
    return n->disk_total && n->disk_free < wanted && !MUTANT(kept_log_fills_disk);
}

/* Up to where the disk may forget: at most `evicted`. A voter before kept_index needs a snapshot anyway. A member that is
 * being rebuilt sends no entries, and needs the space of the extents that the rebuild deletes. */
static uint64_t compaction_index(struct node *n, struct replica *r, const struct raft_status *s, uint64_t evicted)
{
    if (r->pipeline.disk_full || r->rebuild.phase != REBUILD_NONE)
        return evicted;
    uint64_t live = s->role == RAFT_LEADER ? MIN(needed_after(r, s, evicted), transfer_index(r)) : evicted;
    uint64_t absent = raft_lowest_position(r->raft, s->kept_index, live);
    if (absent == live)
        return log_is_too_long(n, r) ? evicted : live;
    if (!r->compact.absence.since_us || r->compact.absence.position != absent)
        r->compact.absence = (struct log_absence){absent, n->now_us};
    bool too_long = log_exceeds_bound(n, r) || absence_needs_pass(n, r);
    /* A bad block in the log counts only after the entries that the absent voter already has were dropped, because
     * dropping those may remove the block. */
    bool is_bad = absent <= s->kept_index && mender_log_has_bad_block(n, r);
    if (!too_long && !is_bad && !log_lacks_room(n, r))
        return absent;
    if (s->role == RAFT_LEADER)
        node_event(n, "group %llu: the log is no longer kept for an absent member, which will get a snapshot: %s",
                   (unsigned long long)r->desc.gid,
                   is_bad ? "the log has a bad block"
                          : too_long ? "it is at its bound" : "the disk is short of room");
    return raft_lowest_position(r->raft, absent + 1, live); /* A voter that left later may still fit. */
}

static void evict(struct node *n, struct replica *r)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    uint64_t index = eviction_index(n, r, &s), term = raft_term_at(r->raft, index);
    if (index < s.first_index || term == 0)
        return;
    replica_step(n, r, &(struct raft_input){.kind = RAFT_EVICTED, .log_index = index, .log_term = term});
}

void compact_files(struct node *n, struct replica *r)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    if (transfer_index(r) != UINT64_MAX)
        r->compact.transfer_log_bytes = r->disk_bytes;
    uint64_t index = compaction_index(n, r, &s, s.first_index - 1);
    if (index == s.first_index - 1)
        r->compact.transfer_log_bytes = 0;
    r->compact.next_us = n->now_us + COMPACT_GAP_US;
    if (index <= s.kept_index && !r->compact.retry)
        return;
    index = MAX(index, s.kept_index);
    r->compact.retry = false;
    replica_step(n, r, &(struct raft_input){.kind = RAFT_COMPACTED, .log_index = index});
    out_effect(&n->out, &(struct node_effect){.kind = NODE_COMPACT, .replica = r->id, .index = index});
}

/* Rows are durable only after a save and a flush; what was saved before it is what the log may forget (P23). */
void compact_tick(struct node *n, struct replica *r)
{
    struct raft_status s;
    if (n->options.snapshot_bytes < 0 || r->state != REPLICA_RUNNING)
        return;
    raft_status(r->raft, &s);
    compact_count(n, r, s.log_bytes);
    if ((r->compact.retry || s.kept_index + 1 < s.first_index) && n->now_us >= r->compact.next_us)
        compact_files(n, r); /* on a full disk, too: it makes room */
    if (r->compact.flushing || r->save.table_full || node_long_jobs(n) >= LONG_JOBS_WITH_A_FLUSH_MAX)
        return;
    /* Others may always be ahead of this disk: what they committed is applied before it is in the log here. */
    uint64_t index = MIN(r->applied.index, s.persisted);
    if (!flush_due(n, r, &s) || index < s.first_index || !save_reaches(n, r, &r->compact.save_target))
        return;
    r->compact.flushing = true;
    r->compact.flush_index = MIN(save_index(r), s.persisted);
    out_effect(&n->out, &(struct node_effect){.kind = NODE_FLUSH, .replica = r->id});
}

void compact_log_read(struct node *n, struct replica *r, const struct node_input *i)
{
    if (r->state != REPLICA_RUNNING && r->state != REPLICA_LOG_ONLY)
        return;
    if (i->err)
        node_event(n, "group %llu: older entries of the log cannot be read, member %llu gets a snapshot: %s", (unsigned long long)r->desc.gid,
                   (unsigned long long)i->fetch->peer, i->why ? i->why : rgkv_err_sentence(i->err));
    disk_watch_error(n, r, i->err, NULL);
    struct raft_input in = {.kind = RAFT_FETCHED, .peer = i->fetch->peer, .log_index = i->fetch->first, .log_term = i->range->before_term,
                            .n_entries = i->err ? 0 : i->range->n, .entries = i->range->entries};
    replica_step(n, r, &in);
}

void compact_flushed(struct node *n, struct replica *r, enum rgkv_err err)
{
    r->compact.flushing = false;
    if (err) {
        r->compact.flush_not_before_us = n->now_us + FLUSH_RETRY_US;
        node_event(n, "group %llu: the table cannot be flushed: %s", (unsigned long long)r->desc.gid, rgkv_err_sentence(err));
        return;
    }
    if (r->state != REPLICA_RUNNING)
        return;
    evict(n, r);
    compact_files(n, r);
    struct raft_status s;
    raft_status(r->raft, &s);
    r->compact.log_bytes_left = s.log_bytes;
}

void compact_reset_log(struct node *n, struct replica *r)
{
    r->compact.resetting = true;
    out_effect(&n->out, &(struct node_effect){.kind = NODE_RESET_LOG, .replica = r->id, .index = r->applied.index, .term = r->applied.term});
}

void compact_done(struct node *n, struct replica *r, const struct node_input *i)
{
    if (r->state == REPLICA_DELETING) /* it waited for space */
        return;
    /* A full disk has deleted nothing: the log is longer than it need be until the next time. But a reset must be done. */
    if (i->err && (i->err != RGKV_NO_SPACE || r->compact.resetting))
        halt_replica(n, r, i->err, "its log cannot be compacted: %s", i->why ? i->why : rgkv_err_sentence(i->err));
    r->compact.retry |= i->err == RGKV_NO_SPACE;
    r->compact.resetting = false;
    r->disk_bytes = i->disk_bytes;
}
