/* The group's logged list of clients that may have read leases (P45), and the timeouts of their streams.
 *
 * A client is listed before its first confirmation, and unlisted when it has no stream. So a new leader knows whom to
 * wait for: it holds all shards back until each listed client has named a new stream, or its leases have lapsed. */
#ifndef RGKV_NODE_LEASE_HOLDERS_H
#define RGKV_NODE_LEASE_HOLDERS_H

#include "node/cache/streams.h"

/* True if the client has a named stream and is listed for it, and no entry is about to change that. */
bool lease_holders_lists(const struct replica *r, const struct lease_client *c);
/* After an election, after a KV_LEASE_HOLDER was applied, and when a client has named a stream. */
void lease_holders_changed(struct node *n, struct replica *r);
void lease_holders_tick(struct node *n, struct replica *r);
uint64_t lease_holders_deadline_us(const struct node *n, const struct replica *r);

#endif
