/* KV_CACHE_RENEW (kv/cache/read_lease.h). Replies borrow from n->scratch, and are never held back. */
#ifndef RGKV_NODE_CACHE_RENEW_H
#define RGKV_NODE_CACHE_RENEW_H

#include "node/node.h"

/* Takes the acknowledgement and the flags of a checked request at once. Returns true, with the reply, if the stream
 * still has open recalls. Any other reply needs a read round: a deposed leader must not offer or deny a stream. */
bool cache_renew_arrived(struct node *n, struct replica *r, uint64_t conn, const struct kv_request *q,
                         struct kv_reply *ret_reply);
/* After the read round (P43). False: the client is not listed yet, so the caller repeats the call later. */
bool cache_renew_serve(struct node *n, struct replica *r, const struct kv_request *q, uint64_t arrived_us,
                       struct kv_reply *ret_reply);

#endif
