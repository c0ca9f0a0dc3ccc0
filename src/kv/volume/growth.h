/* What a batch would add to its volume, for a leader whose group is short of disk space (V12). */
#ifndef RGKV_KV_VOLUME_GROWTH_H
#define RGKV_KV_VOLUME_GROWTH_H

#include "kv/kv.h"

struct batch_growth {
    uint64_t used_bytes; /* The volume's present usage, as its limit counts it. */
    /* The next two fields are 0 unless the batch is *checked*: a single change whose result the mount waits for. */
    uint64_t added_bytes; /* 0: the change touches only bytes that are already written or reserved. */
    uint64_t file_bytes;  /* The file's size, or the end of the changed range if that is larger. */
};

/* Reads the applied state. With `misses`, returns PENDING instead of waiting for the disk, like kv_read_now(). */
MUST_USE enum rgkv_err kv_batch_growth(struct kv *k, const struct kv_request *q, struct batch_growth *ret_g,
                                       struct buf *misses);
struct batch_growth batch_growth_read(struct kv *k, const struct kv_request *q); /* The same, for callers inside kv. */

#endif
