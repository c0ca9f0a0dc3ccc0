/* Applies the controller's views: the node adopts the cluster's settings, and creates and deletes replicas. */
#ifndef RGKV_NODE_VIEW_H
#define RGKV_NODE_VIEW_H

#include "node/node.h"

struct view_state {
    bool accepts_delta;  /* The cluster's format has deltas, and the last view could be applied. */
    bool saving;         /* manifest.view is being raised. No report goes out before that is durable. */
    bool logged_no_room; /* The log says that this node takes no more replicas. */
};

void view_receive(struct node *n, const struct msg *m);
void view_manifest_saved(struct node *n);

#endif
