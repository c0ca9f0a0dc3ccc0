/* The reply to KV_LOCK_RENEW. It reads only memory, and logs nothing but the end of a silence (silences.h). */
#ifndef RGKV_NODE_RENEW_H
#define RGKV_NODE_RENEW_H

#include "node/node.h"

/* Confirms the client's live sessions. The request must have passed a read round (P24), or a deposed leader could
 * confirm them. The reply's data borrows from n->scratch. False: there is no reply yet; see silences_admit(). */
MUST_USE bool renew_serve(struct node *n, struct replica *r, const struct kv_request *q, struct kv_reply *ret_reply);

#endif
