#include "node/space/table_sizes.h"

#include "kv/move/table_bytes.h"
#include "kv/snapshot/fs_snapshot.h"
#include "node/internal.h"

#define GAP_US 500000u
#define GAP_PER_SHARD_US 2000u /* Each shard with data costs some lookups in the indexes of the table's files. */
#define QUIET_ROUNDS_MAX 8u    /* The gap of an idle table doubles at most this many times. */
#define JOBS_MAX 2u            /* In one node. A job may wait for a save, and the logs need the other threads. */

static unsigned jobs_in_flight(const struct node *n)
{
    unsigned jobs = 0;
    for (unsigned i = 0; i < n->n_replicas; i++)
        jobs += n->replicas[i]->table_sizes.is_measuring;
    return jobs;
}

void table_sizes_tick(struct node *n, struct replica *r)
{
    struct table_sizes *s = &r->table_sizes;
    if (!r->desc.gid || !replica_uses_table(r) || !n->view.version || n->stopping)
        return;
    s->is_stale |= !r->kv || r->applied.index != s->applied || r->compact.flushing;
    if (s->is_measuring || n->now_us < (s->is_stale ? s->next_us : s->idle_next_us) || jobs_in_flight(n) >= JOBS_MAX)
        return;
    s->quiet_rounds = s->is_stale ? 0 : s->quiet_rounds;
    s->is_measuring = true;
    s->is_stale = false;
    s->applied = r->applied.index;
    out_effect(&n->out, &(struct node_effect){.kind = NODE_SIZE_TABLE, .replica = r->id, .number = r->desc.nshards});
}

void table_sizes_measured(struct node *n, struct replica *r, struct bytes sizes)
{
    struct table_sizes *s = &r->table_sizes;
    s->is_measuring = false;
    if (!replica_uses_table(r))
        return;
    if (!s->shards)
        s->shards = mem_alloc(r->desc.nshards * sizeof(*s->shards));
    uint64_t total_bytes = table_bytes_learn(r->kv, sizes, r->desc.nshards, s->shards), gap_us = GAP_US;
    for (uint32_t shard = 0; shard < r->desc.nshards; shard++)
        gap_us += s->shards[shard] ? GAP_PER_SHARD_US : 0;
    s->quiet_rounds = total_bytes == s->total_bytes ? MIN(s->quiet_rounds + 1, QUIET_ROUNDS_MAX) : 0;
    s->total_bytes = total_bytes;
    s->next_us = n->now_us + gap_us;
    s->idle_next_us = n->now_us + (gap_us << s->quiet_rounds);
}

void table_sizes_release(struct replica *r)
{
    mem_free(r->table_sizes.shards);
    r->table_sizes = (struct table_sizes){0};
}

uint64_t table_sizes_estimate(const struct replica *r)
{
    struct kv_shard_status st;
    uint64_t bytes = 0;
    for (uint32_t i = 0; r->kv && i < r->desc.nshards; i++) {
        kv_shard_status(r->kv, i, &st);
        bytes += ctrl_row_bytes(st.keys, st.bytes);
    }
    const struct kv_fs_snapshot *s;
    for (unsigned i = 0; r->kv && (s = kv_fs_snapshot_at(r->kv, i)); i++)
        bytes += s->held_bytes;
    return bytes;
}
