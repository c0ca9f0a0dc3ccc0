#include "client/lock/internal.h"

struct queued_effect {
    struct locker_effect effect;
    struct queued_effect *prev, *next;
};

void effect_push(struct locker *l, const struct locker_effect *e)
{
    struct queued_effect *q = mem_zalloc(sizeof(*q));
    q->effect = *e;
    DL_APPEND(l->effects, q);
}

bool effect_pop(struct locker *l, struct locker_effect *ret_e)
{
    struct queued_effect *q = l->effects;
    if (!q)
        return false;
    DL_DELETE(l->effects, q);
    *ret_e = q->effect;
    mem_free(q);
    return true;
}

struct lock_request *lock_request_new(struct locker *l, enum request_kind kind, enum kv_op op, uint32_t shard)
{
    struct lock_request *r = mem_zalloc(sizeof(*r));
    r->id = ++l->last_id;
    r->kind = kind;
    r->kv.op = op;
    r->kv.shard = shard;
    r->sent_us = l->now_us;
    HASH_ADD(hh, l->requests, id, sizeof(r->id), r);
    return r;
}

void lock_request_submit(struct locker *l, struct lock_request *r, uint64_t timeout_us)
{
    r->kv.key = buf_bytes(&r->key);
    r->kv.data = buf_bytes(&r->data);
    r->kv.fence = buf_bytes(&r->fence);
    effect_push(
        l, &(struct locker_effect){.kind = LOCKER_SUBMIT, .id = r->id, .request = &r->kv, .timeout_us = timeout_us});
}

struct lock_request *lock_request_take(struct locker *l, uint64_t id)
{
    struct lock_request *r;
    HASH_FIND(hh, l->requests, &id, sizeof(id), r);
    ASSERT(r);
    HASH_DELETE(hh, l->requests, r);
    return r;
}

void lock_request_free(struct lock_request *r)
{
    buf_release(&r->key);
    buf_release(&r->data);
    buf_release(&r->fence);
    mem_free(r);
}

/* The table keeps its requests in the order of their ids. One with a key may be redirected to any shard. */
bool lock_request_precedes(const struct locker *l, uint64_t id, uint32_t shard)
{
    for (const struct lock_request *r = l->requests; r && r->id < id; r = r->hh.next)
        if (r->kind != REQUEST_RENEW && (r->key.len || r->kv.shard == shard))
            return true;
    return false;
}
