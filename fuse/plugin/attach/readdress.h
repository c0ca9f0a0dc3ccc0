/* Passes new controller addresses from /etc/default to the running mounts of volumes. These have no .ctrl, and a
 * restart would kill their containers. So the addresses go to the file that a mount reads while no controller replies
 * (net/remembered.h). A driver with its own addresses shares the slots, so a mount may be of another cluster. */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_READDRESS_H
#define RGKV_FUSE_PLUGIN_ATTACH_READDRESS_H

#include "base/addr_list.h"
#include "fuse/host/cluster.h"
#include "fuse/plugin/attach/slot.h"

/* Records the addresses and the cluster's id for the slot's next mount. The caller holds the slot's lock. IO. */
MUST_USE enum rgkv_err readdress_note(const struct slot *s, const struct addr_list *controllers, uint64_t cluster,
                                      struct buf *why);
/* Checks that the volume's running mount belongs to the configured cluster; CONFLICT if not. If they share no
 * controller address, it connects and compares the cluster ids, and may fail as settings_connect() does. */
MUST_USE enum rgkv_err readdress_check_cluster(const char *name, struct buf *why);
/* True where that check gives CONFLICT. `c` is from settings_connect(). */
bool readdress_is_foreign(const char *name, const struct cluster *c);
void readdress_mounts(void); /* Call it every few seconds. */

#endif
