/* Clients' requests for keys, and the controller's linearizable reads. */
#ifndef RGKV_NODE_SERVE_H
#define RGKV_NODE_SERVE_H

#include "node/node.h"

void serve_kv(struct node *n, uint64_t conn, const struct msg *m);
void serve_kv_reply(struct node *n, uint64_t conn, uint64_t request_id, const struct kv_reply *reply);
/* MSG_CTRL_READ, or a MSG_POLL that is not held. */
void serve_ctrl_read(struct node *n, uint64_t conn, const struct msg *m);
void serve_prefetched(struct replica *r, uint64_t job);

#endif
