#include "node/request/peek.h"

#include "node/core/list_guard.h"
#include "node/internal.h"

bool peek_replica(struct node *n, uint64_t gid, uint32_t shard, struct peek_group *ret_g)
{
    const struct replica *r = node_group(n, gid);
    struct raft_status raft;
    struct kv_shard_status status = {0};
    if (!r || !r->kv)
        return false;
    raft_status(r->raft, &raft);
    if (shard < kv_nshards(r->kv))
        kv_shard_status(r->kv, shard, &status);
    *ret_g = (struct peek_group){.nshards = kv_nshards(r->kv),
                                 .term = raft.term,
                                 .last_index = raft.last_index,
                                 .applied = r->applied.index,
                                 .serves = status.state == KV_SERVING,
                                 .epoch = status.epoch};
    return true;
}

bool peek_group(struct node *n, uint64_t gid, uint32_t shard, struct peek_group *ret_g)
{
    return node_kv_leader(n, gid) && peek_replica(n, gid, shard, ret_g);
}

enum rgkv_err peek_stat(struct node *n, uint64_t gid, const struct kv_request *q, struct kv_attr *ret_a)
{
    const struct replica *r = node_kv_leader(n, gid);
    struct buf unused = {0};
    struct kv_reply reply;
    ASSERT(q->op == KV_STAT);
    enum rgkv_err err = r ? kv_read(r->kv, q, &unused, &reply) : RGKV_NOT_LEADER;
    buf_release(&unused);
    if (err || reply.err)
        return err ? err : reply.err;
    *ret_a = reply.attr;
    return RGKV_OK;
}

bool peek_has_counter(struct node *n, uint64_t gid, uint64_t dir)
{
    const struct replica *r = node_kv_leader(n, gid);
    return r && kv_has_usage_counter(r->kv, dir);
}

uint64_t peek_nameless_bytes(struct node *n, uint64_t gid, uint64_t dir)
{
    const struct replica *r = node_kv_leader(n, gid);
    return r ? kv_nameless_bytes(r->kv, dir) : 0;
}

uint64_t peek_key_list(struct node *n)
{
    struct kv_request q = {.op = KV_STAT, .key = bytes_str(KEY_LIST_FILE)};
    struct kv_attr a;
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct replica *r = node_kv_leader(n, n->replicas[i]->desc.gid);
        if (!r)
            continue;
        q.shard = kv_key_shard(q.key, kv_nshards(r->kv));
        if (!peek_stat(n, r->desc.gid, &q, &a))
            return a.version;
    }
    return 0;
}
