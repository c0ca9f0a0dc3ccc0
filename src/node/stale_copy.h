/* A node's *stale copy*: the files that its own replicas hold, read without a quorum. Pure.
 *
 * Each replica's table is only read. The entries that its log has beyond the table are applied in memory, and are never
 * saved. The copy does not change afterwards, so all reads see the same point in time.
 *
 * The copy answers a client's messages as a small cluster would. Its view has one group for each replica, and one more
 * for the shards that no replica holds. That group fails each read, so a missing shard never looks empty. */
#ifndef RGKV_NODE_STALE_COPY_H
#define RGKV_NODE_STALE_COPY_H

#include "node/request/apply.h"

struct stale_copy;

struct stale_copy *stale_copy_new(uint64_t cluster, uint32_t nshards);
void stale_copy_free(struct stale_copy *c); /* The tables stay the caller's, and are freed afterwards. */

/* Reads the position up to which a replica's table has applied its log. ret_a->row stays empty. Errors have a sentence:
 * DAMAGED, IO, and BUSY if the table is being rebuilt. */
MUST_USE enum rgkv_err stale_copy_position(struct table *t, const struct manifest_replica *desc, struct applied *ret_a,
                                           struct buf *why);
/* Adds a replica, and keeps `t`. `log` has the entries after the position `a`. An error has a sentence, and leaves the
 * copy as it was: DAMAGED, IO, and BUSY if the replica has not caught up with its group yet. */
MUST_USE enum rgkv_err stale_copy_add(struct stale_copy *c, const struct manifest_replica *desc, struct table *t,
                                      const struct applied *a, const struct wal_recovered *log, struct buf *why);
/* Chooses the replica of each shard, after the last stale_copy_add(). Returns the number of shards that have one.
 * Clients reach the copy at `addr`. */
uint32_t stale_copy_finish(struct stale_copy *c, const char *addr);

/* Answers a client's message. The reply is valid until the next call. False: the message needs no reply. */
bool stale_copy_serve(struct stale_copy *c, const struct msg *m, struct msg *ret_reply);

#endif
