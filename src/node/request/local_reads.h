/* Local reads: those of a volume's owner (V14), and those that name a version of their file (P150). A replica in any
 * role serves them from its applied state. */
#ifndef RGKV_NODE_LOCAL_READS_H
#define RGKV_NODE_LOCAL_READS_H

#include "node/node.h"

/* Queues a copy of a request for which kv_is_local_read() is true, and replies later. `r` is the group's running
 * replica, or NULL. The caller sends a returned error: NOT_LEADER, BUSY, or an error of kv_request_check(). */
MUST_USE enum rgkv_err local_reads_add(struct node *n, struct replica *r, uint64_t conn, const struct msg *m);
void local_reads_prefetched(struct replica *r, uint64_t job);
/* The table of a member that may serve local reads now, or NULL. It is valid until the node's next input. */
struct table *local_reads_table(struct node *n, uint64_t gid, uint64_t member);

#endif
