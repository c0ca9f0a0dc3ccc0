/* Shards that scheduled snapshots leave out (P83; FORMAT_ROLLBACK).
 *
 * A top-level directory opts out with USAGE_SNAPSHOTS_XATTR (usage/names.h). A snapshot covers a whole shard, so a
 * shard is left out only if all its top-level names have opted out. That includes top-level files and hidden names. */
#ifndef RGKV_KV_SNAPSHOT_OFF_H
#define RGKV_KV_SNAPSHOT_OFF_H

#include "kv/kv.h"

/* A directory whose snapshots=off has no effect, and a name in its shard that has not opted out. Or both "". */
struct off_conflict {
    char off[KEY_COMPONENT_BYTES_MAX + 1], neighbour[KEY_COMPONENT_BYTES_MAX + 1];
};

/* Waits for the disk only if `misses` is NULL. PENDING: prefetch the rows that were appended to `misses`, and retry.
 * After any error the result is meaningless. A shard that is not served has no conflict. */
MUST_USE enum rgkv_err kv_off_conflict(struct kv *k, uint32_t shard, struct off_conflict *ret_c, struct buf *misses);

/* ---- for src/kv ---- */
bool shard_is_off(struct kv *k, uint32_t shard);
void off_conflict_read(struct kv *k, uint32_t shard, struct off_conflict *ret_c);

#endif
