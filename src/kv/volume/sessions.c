/* The lock sessions of the owners of volumes. */
#include "kv/lock/locks.h"
#include "kv/volume/owner_batches.h"

static struct holder *holder_of(const struct op *o, const struct lock_session *s)
{
    return holder_find(o->k->locks, s->shard, s->client, s->token);
}

bool shard_has_volumes(const struct kv *k, uint32_t shard) { return k->locks->shards[shard].by_volume != NULL; }

const struct lock_session *volume_session(const struct kv *k, uint32_t shard, uint64_t dir)
{
    struct tree_node *node = tree_after(k->locks->shards[shard].by_volume, (struct tree_key){.major = dir});
    return node && node->key.major == dir ? &CONTAINER_OF(node, holder, by_volume)->session : NULL;
}

const struct lock_session *volume_owner(const struct op *o, uint64_t token)
{
    const struct holder *h = holder_find(o->k->locks, o->q->shard, o->q->client, token);
    if (!h || !session_owns_volume(&h->session))
        return NULL;
    return !o->q->within || o->q->within == h->session.volume.dir ? &h->session : NULL;
}

const struct lock_session *volume_session_begin(struct op *o, uint64_t dir, bool taking)
{
    const struct lock_session s = {.shard = o->q->shard,
                                   .client = o->q->client,
                                   .token = o->revision,
                                   .dir = LOCK_VOLUME,
                                   .host = o->q->data,
                                   .volume = {.dir = dir, .taking = taking, .since_ns = o->q->now_ns}};
    if (o->k->locks->shards[s.shard].n_sessions >= SHARD_LOCK_SESSIONS_MAX)
        return NULL;
    struct holder *h = holder_add(o->k->locks, &s);
    holder_store(o->k, h);
    return &h->session;
}

uint64_t kv_volume_stored_batch(const struct lock_session *s)
{
    struct reader r = reader_of(bytes_of(s->volume.batches, sizeof(s->volume.batches)));
    return read_le64(&r);
}

void volume_session_update(struct op *o, const struct lock_session *s, const uint8_t *batches)
{
    struct holder *h = holder_of(o, s);
    memcpy(h->session.volume.batches, batches, sizeof(s->volume.batches));
    holder_store(o->k, h);
}

void volume_note_new_limit(struct op *o, uint64_t dir)
{
    const struct lock_session *s = volume_session(o->k, o->q->shard, dir);
    if (!s)
        return;
    struct batch_state batches = volume_batches(s);
    batches.limit_changed = true;
    volume_store_batches(o, s, &batches);
}

void volume_note_wanted(struct op *o, const struct lock_session *s) { holder_of(o, s)->session.volume.n_wanted++; }

void volume_session_end(struct op *o, const struct lock_session *s) { holder_delete(o, holder_of(o, s)); }
