/* Leadership transfers that an administrator requests (CTRL_TRANSFER), and those that spread the leaders
 * (ctrl/growth/leaders.h). `r` is the replica of group 0. */
#ifndef RGKV_NODE_HANDOVER_H
#define RGKV_NODE_HANDOVER_H

#include "node/node.h"

void handover_request(struct node *n, uint64_t conn, const struct msg *m);
void handover_receive(struct node *n, const struct msg_transfer *t);
void handover_tick(struct node *n, struct replica *r);

#endif
