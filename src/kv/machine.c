/* The state of shards, for all other files of the machine. */
#include "kv/machine.h"

#include "base/mutant.h"

void kv_shard_changed(struct kv *k, uint32_t shard)
{
    if (k->shards[shard].dirty)
        return;
    k->shards[shard].dirty = true;
    k->dirty[k->n_dirty++] = shard;
}

uint64_t kv_shard_time(const struct kv *k, const struct shard *s)
{
    return s->state == KV_SERVING ? k->time_us + s->offset_us : s->clock_us;
}

enum rgkv_err kv_take_read_error(struct kv *k)
{
    enum rgkv_err err = k->rows.err;
    k->rows.err = RGKV_OK;
    return err;
}

/* An arriving shard is MOVING too, so that the client waits instead of trying another group. */
enum rgkv_err kv_serving(const struct shard *s)
{
    if (MUTANT(frozen_writes) && s->state == KV_FROZEN)
        return RGKV_OK;
    switch (s->state) {
    case KV_NONE:
        return RGKV_WRONG_GROUP;
    case KV_IMPORTING:
    case KV_PREPARED:
    case KV_FROZEN:
    case KV_SUSPENDED:
        return RGKV_MOVING;
    case KV_SERVING:
        break;
    }
    return RGKV_OK;
}
