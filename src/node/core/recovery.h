/* A node's part of the recovery after a lost majority (P34); ctrl/recovery.h draws it. */
#ifndef RGKV_NODE_RECOVERY_H
#define RGKV_NODE_RECOVERY_H

#include "node/node.h"

/* For a manifest in which node_give_up() has marked the lost nodes. Lost nodes would hold the cluster's format back, so
 * the manifest gets FORMAT_RECOVERY if it knows no other node that is left. False: the format stays older, and the
 * recovery changes only the members. */
bool recovery_choose_format(struct manifest *m);

/* Makes the replica the only member of its group. The entries that begin the recovery are logged together with that. */
void recovery_go_on_alone(struct node *n, struct replica *r);

uint64_t recovery_ids_sum(const struct ctrl_view *v); /* It changes whenever a group is recovered or abandoned. */

#endif
