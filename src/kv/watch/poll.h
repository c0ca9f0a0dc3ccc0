/* KV_WATCH_POLL in the machine. The leader decides when to read it (node/watch/watch_polls.h). */
#ifndef RGKV_KV_WATCH_POLL_H
#define RGKV_KV_WATCH_POLL_H

#include "kv/kv.h"

void watch_poll_read(struct kv *k, const struct kv_request *q, struct buf *out); /* For kv_read. Appends the reply. */

bool kv_watch_has_reached(const struct kv *k, uint32_t shard, uint64_t revision); /* And it has a history. */
bool kv_watch_is_quiet(const struct kv *k, uint32_t shard, uint64_t after); /* A poll would bring no event or error. */
/* True if the history would end within WATCH_RESUME_US. `time_us` is the time that the group would log now. */
bool kv_watch_needs_renewal(const struct kv *k, uint32_t shard, uint64_t time_us);

#endif
