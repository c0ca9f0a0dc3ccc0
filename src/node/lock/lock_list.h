/* The reply to KV_LOCK_LIST (kv/lock/listing.h): the reports of the leases, with paths from the state machine. */
#ifndef RGKV_NODE_LOCK_LIST_H
#define RGKV_NODE_LOCK_LIST_H

#include "node/node.h"

/* A prefetch_reader. */
MUST_USE enum rgkv_err lock_list_read(struct node *n, struct replica *r, const struct kv_request *q,
                                      struct kv_reply *ret_reply, struct buf *misses);

#endif
