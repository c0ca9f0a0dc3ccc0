/* The cross-shard renames that a leader carries out as their source (P6). */
#ifndef RGKV_NODE_INTENTS_H
#define RGKV_NODE_INTENTS_H

#include "node/node.h"

struct intents {
    struct cross_rename *renames; /* A list. */
};

void intents_tick(struct node *n, struct replica *r);
uint64_t intents_deadline_us(const struct node *n, const struct replica *r);
void intents_step_down(struct node *n, struct replica *r);

#endif
