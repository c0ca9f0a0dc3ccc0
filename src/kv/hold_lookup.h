/* What a leader must know about a change to decide whether it waits for a hold (P154).
 *
 * Both functions read the applied state. They return false if the rows in `misses` must be prefetched first, and may
 * wait for the disk if `misses` is NULL. They ignore read errors, because applying the change meets those again. */
#ifndef RGKV_KV_HOLD_LOOKUP_H
#define RGKV_KV_HOLD_LOOKUP_H

#include "kv/kv.h"

struct hold_lookup {
    uint64_t ino;         /* The file that the request reaches. 0: none. */
    uint64_t name, name2; /* Hashes of `key` and `key2`, the same for every path to their directory. */
    bool leaves_shard;    /* The request is a rename to another shard. */
};

MUST_USE bool kv_hold_lookup(struct kv *k, const struct kv_request *q, struct hold_lookup *ret_l, struct buf *misses);
/* Sets *ret_is_retry if the request's session has recorded its result, so that applying it changes no file. */
MUST_USE bool kv_hold_find_retry(struct kv *k, const struct kv_request *q, bool *ret_is_retry, struct buf *misses);

#endif
