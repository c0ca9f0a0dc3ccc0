/* The source of a move: its leader sends the shard's pieces, and logs the rounds and the freeze (P16).
 * pulls.h has the protocol. */
#ifndef RGKV_NODE_PULL_SOURCE_H
#define RGKV_NODE_PULL_SOURCE_H

#include "node/node.h"

void pull_source_request(struct node *n, uint64_t conn, const struct msg *m);
void pull_source_prefetched(struct node *n, struct replica *r, uint64_t job);
void pull_source_tick(struct node *n, struct replica *r); /* Also lets the shard's throttled writers go on. */
uint64_t pull_source_deadline_us(const struct node *n, const struct replica *r);
void pull_source_release(struct replica *r);

#endif
