/* The size of a shard's copy (copy.c), in bytes as they are sent. Both figures are hints: they are only in memory, and
 * differ between replicas. */
#ifndef RGKV_KV_MOVE_SIZE_H
#define RGKV_KV_MOVE_SIZE_H

#include "base/base.h"

struct kv;

struct kv_copy_size {
    uint64_t counted_bytes; /* All rows, old versions included: counted so far, or estimated by a new leader. */
    uint64_t changed_bytes; /* Of the changes since the copy began. A change counts when it is saved. */
};
struct kv_copy_size kv_copy_size(const struct kv *k, uint32_t shard); /* Zeros if the shard is not being copied. */

#endif
