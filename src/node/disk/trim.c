/* Gives back the disk space of deleted rows, one range of a replica at a time. A round takes the shards that
 * kv/move/trim.c names, and then the pieces that the table chooses (store/garbage.h). */
#include "base/disk_marks.h"
#include "kv/gc_forecast.h"
#include "node/internal.h"

#define LONG_JOBS_WITH_A_TRIM_MAX 2u /* of these and flushes; those may be more, for the logs wait for them */
#define TRIM_ROUND_US 3000000u       /* between two looks at all shards of a replica */
#define TRIM_HURRIED_US 200000u      /* From the collection of a deleted file to the next round, if space is short. */

static bool may_begin(const struct node *n, const struct replica *r)
{
    bool runs = r->kv && r->rebuild.phase == REBUILD_NONE;
    bool rebuilds = r->rebuild.phase == REBUILD_WAITING || r->rebuild.phase == REBUILD_REPLACING;
    return replica_uses_table(r) && (runs || rebuilds) && !r->trim.running && !n->stopping && n->now_us >= r->trim.next_us &&
           node_long_jobs(n) < LONG_JOBS_WITH_A_TRIM_MAX;
}

static void next_round(const struct node *n, struct replica *r)
{
    r->trim.phase = TRIM_WAITING;
    r->trim.next_us = n->now_us + TRIM_ROUND_US;
}

/* Deletions must reach the table first, or the compaction would rewrite the deleted rows. A table that refuses writes
 * only frees its dead extents, which needs no room. */
static enum trim_phase first_phase(struct node *n, struct replica *r)
{
    if (!r->kv || r->save.table_full || (!r->trim.save_target && !kv_trim_begin(r->kv)))
        return TRIM_GARBAGE;
    return save_reaches(n, r, &r->trim.save_target) ? TRIM_SHARDS : TRIM_WAITING;
}

/* Logs and compactions take space and give it back, so a filled disk is below the low-water mark only now and then. */
static bool space_is_short(const struct node *n, const struct replica *r)
{
    return (n->disk_total && n->disk_free < disk_mark_bytes(n->disk_total, MARK_RECLAIM)) || leadership_majority_is_full(n, r);
}

void trim_hurry(const struct node *n, struct replica *r) { r->trim.reclaim_until_us = n->now_us + OLD_VERSION_TTL_US; }

/* The first bit of free space does not end this: files that were deleted meanwhile would keep theirs, and the next write would fill the disks. */
void trim_reclaim(struct node *n, struct replica *r)
{
    if (r->state != REPLICA_RUNNING || !r->kv || !replica_is_leader(r) || n->stopping)
        return;
    if (space_is_short(n, r) || evictions_are_urgent(n, r))
        trim_hurry(n, r);
    if (n->now_us >= r->trim.reclaim_until_us || !kv_reclaim_due(r->kv, replica_time_us(n, r)))
        return;
    struct kv_command c = {.kind = KV_CLOCK, .time_us = replica_time_us(n, r), .reclaim = true};
    replica_propose_clock(n, r, &c);
}

/* A compaction needs room for its output, so garbage goes well before the disk is full. */
enum table_pressure trim_pressure(const struct node *n, const struct replica *r)
{
    if (r->save.table_full)
        return TABLE_REFUSES_WRITES;
    if (space_is_short(n, r) || replica_disk_full(n, r))
        return TABLE_DISK_FULL;
    return n->disk_free < disk_mark_bytes(n->disk_total, MARK_EARLY_TRIM) ? TABLE_SPACE_SHORT : TABLE_HAS_ROOM;
}

/* A later round takes these shards again. */
static void postpone(struct replica *r, struct kv_trim *t)
{
    kv_trimmed(r->kv, t->shard, false, false);
    buf_release(&t->from);
    buf_release(&t->to);
}

/* Under a pass's snapshot a compaction only takes more space, and the table would forget the garbage that stays. The
 * pass yields instead (P139). */
static enum table_pressure garbage_pressure(const struct node *n, const struct replica *r)
{
    return r->pass_summary.has_snapshot && !r->save.table_full ? TABLE_HAS_ROOM : trim_pressure(n, r);
}

/* Returns false at the end of the round. */
static bool next_trim(const struct node *n, struct replica *r, struct node_effect *e)
{
    struct kv_trim t;
    while (r->trim.phase == TRIM_SHARDS && r->kv && kv_trim_next(r->kv, &t)) {
        if (r->save.table_full) {
            postpone(r, &t);
            continue;
        }
        r->trim.shard = t.shard;
        *e = (struct node_effect){.kind = NODE_TRIM, .replica = r->id, .from = t.from, .to = t.to};
        e->number = t.more_than;
        return true;
    }
    r->trim.phase = TRIM_GARBAGE;
    *e = (struct node_effect){.kind = NODE_TRIM, .replica = r->id, .number = garbage_pressure(n, r)};
    return r->table->ops->has_garbage(r->table);
}

void trim_soon(const struct node *n, struct replica *r)
{
    r->trim.next_us = MIN(r->trim.next_us, n->now_us + TRIM_HURRIED_US);
}

void trim_tick(struct node *n, struct replica *r)
{
    struct node_effect e;
    trim_reclaim(n, r);
    if (r->kv && forecast_awaits_save(r->kv) && trim_pressure(n, r) != TABLE_HAS_ROOM)
        trim_soon(n, r);
    if (!may_begin(n, r))
        return;
    if (r->trim.phase == TRIM_WAITING)
        r->trim.phase = first_phase(n, r);
    if (r->trim.phase == TRIM_WAITING)
        return;
    r->trim.running = next_trim(n, r, &e);
    if (r->trim.running)
        out_effect(&n->out, &e);
    else
        next_round(n, r);
}

/* What could not be done (a full disk, somebody reads an old state) is seen again in the next round. */
void trim_done(struct node *n, struct replica *r, const struct node_input *i)
{
    r->trim.running = false;
    bool is_reported = i->err == RGKV_DAMAGED || (i->err == RGKV_NO_SPACE && r->save.table_full);
    if (i->err && !is_reported)
        node_event(n, "group %llu: disk space could not be given back: %s", (unsigned long long)r->desc.gid, i->why ? i->why : rgkv_err_sentence(i->err));
    if (r->trim.phase == TRIM_GARBAGE && !i->took_more)
        next_round(n, r);
    else if (r->trim.phase != TRIM_GARBAGE && r->kv)
        kv_trimmed(r->kv, r->trim.shard, i->took_more, !i->err);
    trim_tick(n, r);
}
