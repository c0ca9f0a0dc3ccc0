#include "kv/lock/state.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"
void kv_lock_status(const struct kv *k, uint32_t shard, uint64_t client, uint64_t ino, struct buf *out)
{
    lock_status_put(out, &(struct lock_status){.ino = ino, .shard = shard});
}
const struct lock_change *kv_lock_change_at(const struct kv *k, size_t i) { return NULL; }
const struct lock_session *kv_lock_session(const struct kv *k, uint32_t shard, uint64_t token) { return NULL; }
const struct lock_session *kv_lock_session_after(const struct kv *k, uint32_t shard, uint64_t token) { return NULL; }
bool kv_lock_shard_at(const struct kv *k, unsigned i, uint32_t *ret_shard) { return false; }
void kv_lock_contended_statuses(const struct kv *k, const struct lock_session *s, struct buf *out) {}
const struct lock_claim *kv_lock_claim_after(const struct lock_session *s, uint64_t ino) { return NULL; }
enum rgkv_err kv_lock_path(struct kv *k, uint32_t shard, uint64_t ino, uint64_t within, struct buf *out,
                           struct buf *cold)
{
    return RGKV_NOT_FOUND;
}
struct lock_counts kv_lock_counts(const struct kv *k) { return (struct lock_counts){0}; }
