/* The test that serve.c and peek.c must agree on. */
#ifndef RGKV_NODE_SERVE_H
#define RGKV_NODE_SERVE_H

#include "node/internal.h"

/* The replica that takes requests for the keys of this group. NULL: they are refused with NOT_LEADER. */
static inline struct replica *serve_leader(struct node *n, uint64_t gid)
{
    struct replica *r = node_group(n, gid);
    return r && r->kv && replica_serves(n, r) ? r : NULL;
}

#endif
