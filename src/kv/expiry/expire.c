/* KV_EXPIRE removes a name as KV_DELETE does. The leader's proposal may be out of date, so the lifetime is checked
 * here. A file with several names needs one entry for each. */
#include "kv/cross/cross.h"
#include "kv/expiry/lifetimes.h"
#include "kv/txn/reserve.h"

bool expire_lookup(struct op *o, struct meta *ret_name)
{
    struct dentry_room *room = &o->k->rooms[0];
    o->at = (struct dentry){.key = dentry_of_ino(o, o->q->ino, room->key)};
    if (dentry_is_shared(o->at.key))
        o->at.key = location_first_name(o, o->q->ino, room->key);
    if (!op_find(o, o->at.key, ret_name))
        return false;
    dentry_find_parent(o, &o->at, room);
    return true;
}

/* A rename to another shard or a transaction may have reserved the name. */
static bool name_remove(struct op *o)
{
    struct meta name;
    return expire_lookup(o, &name) && !intent_locks_out(o) && !txn_blocks_change(o) && !op_execute(o);
}

enum rgkv_err expire_apply(struct kv *k, const struct kv_request *q)
{
    struct shard *s = &k->shards[q->shard];
    const struct kv_request removal = {.op = KV_DELETE, .shard = q->shard, .ino = q->ino, .now_ns = q->now_ns};
    struct op o = {.k = k, .rows = &k->rows, .shard = s, .q = &removal, .revision = s->revision + 1};
    if (!lifetime_is_over(k, q->shard, q->ino))
        return RGKV_STALE;
    struct lifetime life = lifetime_of(k, q->shard, q->ino);
    if (!name_remove(&o)) {
        lifetime_postpone(k, q->shard, q->ino);
        return RGKV_BUSY;
    }
    if (o.attr.type) /* The file has other names, and losing one must not renew it. */
        lifetime_store(k, q->shard, q->ino, life);
    redirect_name_removed(&o, o.at.key);
    s->revision = o.revision;
    kv_shard_changed(k, q->shard);
    return RGKV_OK;
}
