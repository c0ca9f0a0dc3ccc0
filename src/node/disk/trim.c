/* Disk space of rows that went as a range: one range of one replica at a time is given back (kv/move/trim.c says which). */
#include "node/internal.h"

#define LONG_JOBS_WITH_A_TRIM_MAX 2u /* of these and flushes; those may be more, for the logs wait for them */
#define TRIM_ROUND_US 3000000u       /* between two looks at all shards of a replica */

static bool may_begin(const struct node *n, const struct replica *r)
{
    return r->state == REPLICA_RUNNING && r->kv && !r->trim.running && !r->install.incoming && !r->save.table_full && !n->stopping && n->now_us >= r->trim.next_us &&
           node_long_jobs(n) < LONG_JOBS_WITH_A_TRIM_MAX;
}

static void next_round(const struct node *n, struct replica *r)
{
    r->trim.in_round = false;
    r->trim.next_us = n->now_us + TRIM_ROUND_US;
}

/* Range deletions must reach the table first, or the compaction would rewrite the deleted rows. */
static bool round_begins(struct node *n, struct replica *r)
{
    if (!r->trim.save_target && !kv_trim_begin(r->kv)) {
        next_round(n, r);
        return false;
    }
    return save_reaches(n, r, &r->trim.save_target);
}

/* Logs and compactions take space and give it back, so a filled disk is below the low-water mark only now and then. */
static bool space_is_short(const struct node *n, const struct replica *r)
{
    return (n->disk_total && n->disk_free < 2 * DISK_LOW_WATER_BYTES) || pipeline_majority_is_full(n, r);
}

/* The first bit of free space does not end this: files that were deleted meanwhile would keep theirs, and the next write would fill the disks. */
void trim_reclaim(struct node *n, struct replica *r)
{
    if (r->state != REPLICA_RUNNING || !r->kv || !replica_is_leader(r) || n->stopping)
        return;
    if (space_is_short(n, r))
        r->trim.reclaim_until_us = n->now_us + OLD_VERSION_TTL_US;
    if (n->now_us >= r->trim.reclaim_until_us || !kv_reclaim_due(r->kv, replica_time_us(n, r)))
        return;
    struct kv_command c = {.kind = KV_CLOCK, .time_us = replica_time_us(n, r), .reclaim = true};
    replica_propose_clock(n, r, &c);
}

void trim_tick(struct node *n, struct replica *r)
{
    struct kv_trim t;
    trim_reclaim(n, r);
    if (!may_begin(n, r))
        return;
    r->trim.in_round = r->trim.in_round || round_begins(n, r);
    if (!r->trim.in_round)
        return;
    r->trim.running = kv_trim_next(r->kv, &t);
    if (!r->trim.running) {
        next_round(n, r);
        return;
    }
    r->trim.shard = t.shard;
    out_effect(&n->out, &(struct node_effect){.kind = NODE_TRIM, .replica = r->id, .from = t.from, .to = t.to, .number = t.more_than});
}

/* What could not be done (a full disk, somebody reads an old state) is seen again in the next round. */
void trim_done(struct node *n, struct replica *r, const struct node_input *i)
{
    r->trim.running = false;
    if (i->err)
        node_event(n, "group %llu: disk space could not be given back: %s", (unsigned long long)r->desc.gid, i->why ? i->why : rgkv_err_sentence(i->err));
    if (r->kv)
        kv_trimmed(r->kv, r->trim.shard, i->took_more, !i->err);
    trim_tick(n, r);
}
