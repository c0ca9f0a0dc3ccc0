/* The reads of a move's source, from cached rows alone (P125).
 *
 * PENDING: prefetch the rows that were appended to `misses`, and call again. If `misses` is NULL, the call waits for
 * the disk instead. */
#ifndef RGKV_KV_MOVE_CACHED_H
#define RGKV_KV_MOVE_CACHED_H

#include "kv/kv.h"

#define COPY_MISSES_BYTES_MAX 2048u /* One prefetch gets about 50 single rows, so its duration shows a sick disk. */

/* As kv_pull(). */
MUST_USE enum rgkv_err kv_pull_now(struct kv *k, const struct kv_pull *q, struct buf *out, struct kv_pulled *ret_p,
                                   struct buf *misses);
/* As kv_copy_next(). NOT_FOUND: no command is due. */
MUST_USE enum rgkv_err kv_copy_next_now(struct kv *k, const struct kv_pull *q, struct kv_command *ret_c,
                                        uint64_t *ret_steps, struct buf *misses);
/* Probes the old values that kv_save_begin() reads while a shard is copied. Only that call reports read errors. */
MUST_USE enum rgkv_err kv_save_probe(struct kv *k, struct buf *misses);

#endif
