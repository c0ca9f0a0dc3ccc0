/* Hands a client's identity to a successor in another process. The predecessor must send nothing afterwards, unless
 * the successor never runs. Saving changes nothing. */
#ifndef RGKV_CLIENT_HANDOVER_H
#define RGKV_CLIENT_HANDOVER_H

#include "base/archive.h"
#include "client/client.h"

/* Saves the id, the sequence numbers and the placement, or loads them into a client that has had no input.
 *
 * Requests in flight are given up, as by client_cancel, unless client_change_archive follows. The cache is dropped, and
 * the successor gives its leases back: the user's own cache (cache/caching.h) must be empty by then. Open holds
 * (holds.h) end, and the successor sends the notices. */
void client_archive(struct archive *a, struct client *c);

/* Returns true if a copy of the change with that id of client_submit may have reached its shard. */
bool client_change_was_sent(const struct client *c, uint64_t id);
/* Saves the sequence number of such a change, so that it is applied once. For loading, the successor has just submitted
 * the same change as `id`. It loads all such changes before it submits any other, or asks for effects. */
void client_change_archive(struct archive *a, struct client *c, uint64_t id);

#endif
