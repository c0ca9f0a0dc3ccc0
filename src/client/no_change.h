/* A change that has no effect: its condition is a version that no file has. It still passes through the log, and its
 * session records the error VERSION. */
#ifndef RGKV_CLIENT_NO_CHANGE_H
#define RGKV_CLIENT_NO_CHANGE_H

#include "kv/kv.h"

/* The key selects the shard, and is not empty. */
static inline struct kv_request client_no_change(struct bytes key)
{
    return (struct kv_request){.op = KV_SETATTR, .flags = KV_IF_VERSION, .version = UINT64_MAX, .key = key};
}

static inline bool client_is_no_change(const struct kv_request *q)
{
    return q->op == KV_SETATTR && q->flags & KV_IF_VERSION && q->version == UINT64_MAX && !q->set && q->key.len;
}

#endif
