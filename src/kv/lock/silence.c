#include "kv/lock/silence.h"

#include "kv/lock/locks.h"

void session_silence_put(struct buf *out, const struct session_silence *s)
{
    buf_put_le32(out, s->shard);
    buf_put_le64(out, s->token);
    buf_put_le32(out, s->silence_us);
}

bool session_silence_next(struct reader *r, struct session_silence *ret_s)
{
    ret_s->shard = read_le32(r);
    ret_s->token = read_le64(r);
    ret_s->silence_us = read_le32(r);
    return r->ok;
}

enum rgkv_err lock_silences_apply(struct kv *k, const struct kv_command *c)
{
    struct reader r = reader_of(c->silences);
    if (k->format < FORMAT_RECOVERY)
        return RGKV_INVALID;
    for (struct session_silence s; session_silence_next(&r, &s);) {
        bool is_served = s.shard < k->nshards && !kv_serving(&k->shards[s.shard]);
        const struct lock_session *session = is_served ? kv_lock_session(k, s.shard, s.token) : NULL;
        if (!session)
            continue;
        struct holder *h = holder_find(k->locks, s.shard, session->client, s.token);
        bool begins_or_ends = !h->session.silence_us != !s.silence_us;
        h->session.silence_us = MIN(s.silence_us, LEASE_EXPIRY_US);
        holder_store(k, h);
        const struct kv_request in_shard = {.shard = s.shard};
        struct op o = op_begin(k, &in_shard);
        if (begins_or_ends)
            holder_requeue(&o, h);
    }
    return RGKV_OK;
}
