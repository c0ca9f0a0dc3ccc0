/* The fence of a request names the lock sessions under which the mount accepted it (P40). A shard refuses the request
 * with FENCED, unless it has a recorded result for it, in three cases:
 *
 *   - An entry names this shard and a session that is not live, and the request concerns that directory or something
 *     below it. Other top-level directories of the shard are not affected.
 *   - `file_token` is not 0 and not a live session of this shard. The request is for a locked file, wherever that is.
 *   - `root_epoch` is not 0, and the shard has barred that epoch of the client, or a later one. The neighbours of a
 *     file in the root are spread over all shards, so a session in the root ends only after all shards have barred its
 *     epoch (KV_LOCK_BAR). The mount begins a new epoch after such a loss. */
#ifndef RGKV_KV_LOCK_FENCE_H
#define RGKV_KV_LOCK_FENCE_H

#include "kv/lock/protocol.h"

#define FENCE_HEAD_BYTES 24u
#define FENCE_ENTRY_BYTES 20u
#define FENCE_BYTES_MAX (FENCE_HEAD_BYTES + 2 * LOCK_SESSIONS_MAX * FENCE_ENTRY_BYTES)

struct fence {
    uint64_t client, root_epoch, file_token;
    struct bytes entries; /* Borrowed. */
};

struct fence_entry {
    uint32_t shard;
    uint64_t token, dir;
};

void fence_put(struct buf *out, const struct fence *f); /* More entries may follow. */
void fence_entry_put(struct buf *out, const struct fence_entry *e);
/* Empty input is a fence that refuses nothing. False: the length is wrong. */
MUST_USE bool fence_parse(struct bytes in, struct fence *ret_f);
bool fence_next(struct fence *f, struct fence_entry *ret_e); /* Takes the first entry. False: none is left. */
/* Appends the part of a valid fence that concerns one shard; nothing if that part refuses nothing. */
void fence_narrow(struct bytes in, uint32_t shard, struct buf *out);

#endif
