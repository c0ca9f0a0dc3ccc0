/* The background tasks that move pods away from a dead machine. They perform the effects of failover_engine.h. */
#ifndef RGKV_FUSE_PLUGIN_KUBERNETES_FAILOVER_H
#define RGKV_FUSE_PLUGIN_KUBERNETES_FAILOVER_H

#include "fuse/host/cluster.h"

bool failover_can_watch(void); /* True if this machine has the kubeconfig of an administrator. */
void failover_watch(void);     /* Runs while failover_can_watch() is true. */

/* Answers the pings for this machine: for its host name, and for its ids (node_ids.h). */
MUST_USE enum rgkv_err failover_reply_to_ping(struct cluster *c, struct buf *why);
bool failover_is_node(void);       /* True if this machine has a kubeconfig or an id, so it may run pods. */
void failover_keep_replying(void); /* Runs while failover_is_node() is true and the cluster answers. */

#endif
