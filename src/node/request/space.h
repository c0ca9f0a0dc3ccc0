/* Decides which changes a full disk refuses (P29). The `disk` column of kv/ops.h gives the rule. The exceptions are
 * changes that empty or shrink a file, those that revoke a credential or the cluster's old key, and those that a new
 * directory in another group needs (P105). Overwrites and acknowledged writes may use the reserve (P144). The batches
 * of volumes have their own rules (volume_space.h). */
#ifndef RGKV_NODE_SPACE_H
#define RGKV_NODE_SPACE_H

#include "node/node.h"

/* OK if the leader may log the request, which has passed kv_may_propose(). Other results: see pipeline_room(). */
MUST_USE enum rgkv_err space_check(struct node *n, struct replica *r, const struct kv_request *q);
/* Returns space_check()'s error for the caller to send. But if deleted data is about to free space, the function speeds
 * up its collection, sends a NO_SPACE that says so, and returns OK. The mount then retries the change for a while, so
 * the node need not queue it. */
MUST_USE enum rgkv_err space_refuse(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                                    const struct kv_request *q, enum rgkv_err err);
/* Returns the margin that the group's disks leave for a mount's buffered writes (kv/usage/margin.h). */
uint64_t space_margin(const struct node *n, const struct replica *r);

#endif
