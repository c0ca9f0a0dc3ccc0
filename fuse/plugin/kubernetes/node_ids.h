/* The ids under which the CSI driver has registered this machine since its boot. An id is the host name of that moment.
 * Kubernetes keeps the id when the host name changes, and the fail-over pings the machine by that id. */
#ifndef RGKV_FUSE_PLUGIN_KUBERNETES_NODE_IDS_H
#define RGKV_FUSE_PLUGIN_KUBERNETES_NODE_IDS_H

#include "base/json.h"

MUST_USE enum rgkv_err node_ids_add(const char *id, struct buf *why); /* IO */
json_t *node_ids_read(void); /* Returns an object whose keys are the ids. */

#endif
