/* Leadership transfers that an administrator requests (CTRL_TRANSFER). `r` is the replica of group 0. */
#ifndef RGKV_NODE_HANDOVER_H
#define RGKV_NODE_HANDOVER_H

#include "node/node.h"

struct handovers {
    struct handover *list;
    unsigned n;
};

void handover_request(struct node *n, uint64_t conn, const struct msg *m);
void handover_receive(struct node *n, const struct msg_transfer *t);
void handover_role_changed(struct node *n, struct replica *r);
void handover_conn_closed(struct handovers *h, uint64_t conn);
void handover_tick(struct node *n, struct replica *r);
uint64_t handover_deadline_us(const struct node *n);
void handover_release(struct handovers *h);

#endif
