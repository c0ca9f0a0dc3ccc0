/* The size of a shard's copy (copy.c), in bytes as they are sent. The figures are hints: they are only in memory, and
 * differ between replicas. */
#ifndef RGKV_KV_MOVE_SIZE_H
#define RGKV_KV_MOVE_SIZE_H

#include "base/base.h"

struct kv;

struct kv_copy_size {
    uint64_t counted_bytes; /* All rows, old versions included: counted so far, or estimated by a new leader. */
    uint64_t changed_bytes; /* Of the changes since the copy began. A change counts when it is saved. */
    uint64_t freed_bytes;   /* Of the rows that were replaced or deleted since the copy began. */
};
struct kv_copy_size kv_copy_size(const struct kv *k, uint32_t shard); /* Zeros if the shard is not being copied. */

#endif
