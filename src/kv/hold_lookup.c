#include "kv/hold_lookup.h"

#include "base/secret_hash.h"
#include "kv/cross/cross.h"
#include "kv/probe.h"

static uint64_t name_hash(const struct dentry *at, struct bytes key) { return secret_hash(at->err ? key : at->key); }

bool kv_hold_lookup(struct kv *k, const struct kv_request *q, struct hold_lookup *ret_l, struct buf *misses)
{
    struct op o = {.k = k, .rows = &k->rows, .q = q};
    struct meta m;
    probe_begin(k, misses);
    op_lookup(&o);
    *ret_l = (struct hold_lookup){.name = name_hash(&o.at, q->key)};
    ret_l->name2 = kv_has_key2(q) ? name_hash(&o.at2, q->key2) : 0;
    ret_l->ino = op_find_file(&o, &m) ? m.attr.ino : 0;
    ret_l->leaves_shard = q->op == KV_RENAME && !q->within && redirect_shard(&o, q->key2) != q->shard;
    kv_take_read_error(k);
    return probe_end(k);
}

bool kv_hold_find_retry(struct kv *k, const struct kv_request *q, bool *ret_is_retry, struct buf *misses)
{
    struct session_row session = {0};
    probe_begin(k, misses);
    /* A PREPARE has a sequence number of the coordinator's shard, which means nothing here. */
    *ret_is_retry = q->seq && !kv_op_is_step(q->op) && row_get(k, row_session(q->shard, q->client)) &&
                    session_row_decode(buf_bytes(&k->row), &session) &&
                    session_result_find(&session, q->seq, &(struct session_result){0});
    buf_release(&session.results);
    kv_take_read_error(k);
    return probe_end(k);
}
