#include "kv/scan/lease.h"

#include "kv/scan/protocol.h"
#include "kv/snapshot/keep.h"
#include "kv/txn/reserve.h"
#include "kv/watch/history.h"

#define HOLDER_READS_ALL UINT64_MAX /* No directory has this inode number. */

/* Returns the holder whose limit the request counts against: the directory of its credential, HOLDER_READS_ALL for a
 * read-only credential without a directory, or 0 for a key that may change all files. Only the administrator creates
 * credentials, so the number of holders is bounded by ACCESS_LINES_MAX. */
static uint64_t holder_of(const struct kv_request *q)
{
    if (q->within)
        return q->within;
    return q->flags & KV_SHARED_ONLY ? HOLDER_READS_ALL : 0;
}

static unsigned count_leased(const struct shard_catalog *c, uint64_t holder)
{
    unsigned count = 0;
    for (unsigned i = 0; i < c->n; i++)
        count += snapshot_is_leased(c->snapshots[i].id) && c->snapshots[i].holder == holder;
    return count;
}

static enum rgkv_err check_take(const struct op *o, uint64_t id)
{
    const struct kv_request *q = o->q;
    if (catalog_find(o->k, q->shard, id))
        return RGKV_EXISTS;
    if (count_leased(&o->k->catalog->shards[q->shard], holder_of(q)) >= LEASED_SNAPSHOTS_MAX)
        return RGKV_NO_LOCKS;
    return txn_blocks_leases(o->k, q->shard) ? RGKV_MOVING : RGKV_OK;
}

enum rgkv_err snapshot_lease_execute(struct op *o)
{
    const uint32_t shard = o->q->shard;
    struct snapshot_lease l;
    if (!snapshot_lease_parse(o->q->data, &l))
        return RGKV_INVALID;
    if (o->q->within && kv_ino_shard(o->q->within, o->k->nshards) != shard)
        return RGKV_NOT_FOUND;
    if (l.action == SNAPSHOT_LEASE_DROP) {
        catalog_drop(o->k, shard, l.id);
        return RGKV_OK;
    }
    if (l.action == SNAPSHOT_LEASE_RENEW && !catalog_find(o->k, shard, l.id))
        return RGKV_STALE;
    const enum rgkv_err err = l.action == SNAPSHOT_LEASE_TAKE ? check_take(o, l.id) : RGKV_OK;
    if (err)
        return err;
    const struct queue_item end = {.due_us = kv_shard_time(o->k, o->shard) + SNAPSHOT_LEASE_US,
                                   .kind = QUEUE_RELEASE,
                                   .generation = l.id};
    catalog_lease(o->k, shard, l.id, holder_of(o->q), end.due_us);
    gc_queue_with(o->k, shard, end, BYTES_EMPTY);
    watch_history_keep(o->k, shard);
    return RGKV_OK;
}

bool snapshot_lease_check(struct kv *k, uint32_t shard, uint64_t id)
{
    const struct shard_snapshot *s = snapshot_is_leased(id) ? catalog_find(k, shard, id) : NULL;
    if (!s)
        return false;
    if (s->until_us <= kv_shard_time(k, &k->shards[shard]))
        catalog_drop(k, shard, id);
    return true;
}
