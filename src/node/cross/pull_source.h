/* The source of a move: its leader sends the shard's pieces, and logs the rounds and the freeze (P16). */
#ifndef RGKV_NODE_PULL_SOURCE_H
#define RGKV_NODE_PULL_SOURCE_H

#include "node/node.h"

void pull_source_request(struct node *n, uint64_t conn, const struct msg *m);
void pull_source_prefetched(struct node *n, struct replica *r, uint64_t job);

#endif
