/* The leader confirms the lease of a volume's owner (kv/volume/protocol.h). */
#ifndef RGKV_NODE_VOLUME_RENEW_H
#define RGKV_NODE_VOLUME_RENEW_H

#include "node/node.h"

/* KV_VOLUME_RENEW, after its read round. False: as renew_serve(). */
MUST_USE bool volume_renew_serve(struct node *n, struct replica *r, const struct kv_request *q,
                                 struct kv_reply *ret_reply);

#endif
