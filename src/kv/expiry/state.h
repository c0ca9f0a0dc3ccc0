/* The lifetimes of a machine, as the node reads them. All is in memory; pointers stay valid until the next kv_apply. */
#ifndef RGKV_KV_EXPIRY_STATE_H
#define RGKV_KV_EXPIRY_STATE_H

#include "kv/lifetime.h"
#include "kv/lock/state.h"

bool kv_has_ttl(const struct kv *k); /* A file of a serving or frozen shard has one. */

struct due_file {
    uint32_t shard;
    uint64_t ino;
};
/* The files of serving shards that a KV_EXPIRE at the group's time `time_us` should remove. Returns their number, at
 * most `max`. */
unsigned kv_due_files(const struct kv *k, uint64_t time_us, struct due_file *ret_files, unsigned max);

const struct lock_session *kv_owner_session(const struct kv *k, uint32_t shard, uint64_t client); /* Or NULL. */
/* The session's file with the lowest inode number above `ino`, or 0. 0 gives the first. */
uint64_t kv_owned_file_after(const struct kv *k, const struct lock_session *s, uint64_t ino);
uint64_t kv_owner_sessions_opened(const struct kv *k); /* Since the machine was opened. */

#endif
