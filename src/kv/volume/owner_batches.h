/* The state of an owner's batches, which its session keeps as bytes. */
#ifndef RGKV_KV_VOLUME_OWNER_BATCHES_H
#define RGKV_KV_VOLUME_OWNER_BATCHES_H

#include "kv/volume/batch.h"
#include "kv/volume/owners.h"

static_assert(sizeof((struct session_volume){0}.batches) == BATCH_STATE_BYTES, "a session has room for it");

static inline struct batch_state volume_batches(const struct lock_session *s)
{
    struct reader r = reader_of(bytes_of(s->volume.batches, BATCH_STATE_BYTES));
    return batch_state_read(&r);
}

static inline void volume_store_batches(struct op *o, const struct lock_session *s, const struct batch_state *batches)
{
    uint8_t room[BATCH_STATE_BYTES];
    batch_state_put(&(struct buf){.data = room, .cap = sizeof(room)}, batches);
    volume_session_update(o, s, room);
}

#endif
