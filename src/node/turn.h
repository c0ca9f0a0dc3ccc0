/* A replica's turn: the work that follows when its raft has changed, or has committed entries. */
#ifndef RGKV_NODE_TURN_H
#define RGKV_NODE_TURN_H

#include "node/node.h"

/* Carries out what raft asks for. Returns true if raft has accepted a snapshot's header. */
bool turn_collect(struct node *n, struct replica *r);
void turn_apply(struct node *n, struct replica *r);
void turn_serve_reads(struct node *n, struct replica *r); /* Those that are ready. */

#endif
