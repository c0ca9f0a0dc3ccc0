/* Blank controllers found a cluster (P2). The state is n->founder, which is NULL before and afterwards. */
#ifndef RGKV_NODE_FOUNDING_H
#define RGKV_NODE_FOUNDING_H

#include "node/node.h"

void founding_start(struct node *n);
void founding_end(struct node *n);
void founding_tick(struct node *n);
void founding_receive(struct node *n, uint64_t conn, const struct msg *m);
void founding_peer_refused(struct node *n, const char *addr); /* It has another cluster secret. */
void founding_manifest_saved(struct node *n);
uint64_t founding_deadline_us(const struct node *n);

#endif
