/* Passes an event to all parts of a replica, in their order. struct part in parts.c says what each event means. */
#ifndef RGKV_NODE_PARTS_H
#define RGKV_NODE_PARTS_H

#include "node/replica.h"

void parts_elected(struct node *n, struct replica *r);
void parts_tick(struct node *n, struct replica *r);
void parts_applied(struct node *n, struct replica *r);
uint64_t parts_deadline_us(const struct node *n, const struct replica *r);
void parts_conn_closed(struct replica *r, uint64_t conn);
void parts_step_down(struct node *n, struct replica *r); /* Also makes it a follower, and refuses pending replies. */
void parts_release(struct node *n, struct replica *r);   /* Also drops pending replies, and steps down. */

#endif
