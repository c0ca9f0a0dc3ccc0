/* A client's holds (P154).
 *
 * A hold makes other clients wait for a file's contents while this client writes a new value. The caller puts the
 * hold's number into `hold` of each PUT, PATCH and APPEND of the file, including a PUT that creates the file, and of
 * its own KV_RENAME of the file to another shard. The caller ends the hold after the replies to those requests, and may
 * have at most one open hold for each file. The cluster's format must be at least FORMAT_HOLDS. */
#ifndef RGKV_CLIENT_HOLDS_H
#define RGKV_CLIENT_HOLDS_H

#include "client/client.h"

/* Returns the number of a new hold. It is never 0, and a successor (handover.h) never repeats it. */
uint64_t client_hold_begin(struct client *c);
/* Ends a hold, and notifies each group to which it was sent. A number that is not open is ignored. */
void client_hold_end(struct client *c, uint64_t hold, uint64_t now_us);

#endif
