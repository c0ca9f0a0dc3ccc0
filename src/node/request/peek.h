/* Reads a leader's applied state, for decisions that are made before a request is logged (server/key_list.h). No quorum
 * confirms the results, and they omit entries that are logged but not applied. */
#ifndef RGKV_NODE_PEEK_H
#define RGKV_NODE_PEEK_H

#include "node/node.h"

struct peek_group {
    uint32_t nshards;
    uint64_t term;
    uint64_t last_index, applied; /* The next proposal gets last_index + 1. */
    bool serves;                  /* The group serves the shard. Otherwise it refuses changes. */
    uint64_t epoch;               /* Epoch of the shard. A move raises it. */
};
/* False: the node refuses every request for this group with NOT_LEADER. */
bool peek_group(struct node *n, uint64_t gid, uint32_t shard, struct peek_group *ret_g);
/* The same for local reads (V14), which a replica serves in any role. */
bool peek_replica(struct node *n, uint64_t gid, uint32_t shard, struct peek_group *ret_g);

/* Executes a KV_STAT and returns its error, or NOT_LEADER. It may wait for the disk. */
MUST_USE enum rgkv_err peek_stat(struct node *n, uint64_t gid, const struct kv_request *q, struct kv_attr *ret_a);

/* True if the number is that of a top-level directory with a usage counter. It may wait for the disk. */
bool peek_has_counter(struct node *n, uint64_t gid, uint64_t dir);
uint64_t peek_nameless_bytes(struct node *n, uint64_t gid, uint64_t dir); /* kv_nameless_bytes, or 0. */

/* Returns the version of the list of keys. Returns 0 if there is no list, or if this node does not lead the list's
 * group. */
uint64_t peek_key_list(struct node *n);

#endif
