/* Finds the owner of a volume for the line in /.ctrl/error. The store's refusal (OWNED) has no text, so the call waits
 * for one more request, for at most a second. Its sentence then names the volume and the owner's host. If that request
 * fails, the sentence is the plain one of OWNED. */
#ifndef RGKV_FUSE_CALL_OWNED_H
#define RGKV_FUSE_CALL_OWNED_H

#include "fuse/core/call/call.h"

/* One of the keys, which are copied, is in the volume; `key2` may be empty. `then` gets OWNED and the sentence, from
 * the loop. */
void owned_explain(struct call *c, struct bytes key, struct bytes key2, call_then *then);
/* The same for a request that the call has sent. */
void owned_explain_request(struct call *c, const struct kv_request *refused, call_then *then);

#endif
