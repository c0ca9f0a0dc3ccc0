/* Which snapshots show access control lists. A backup must have the lists of volumes, also if it reads from a mount
 * with -o noacl. The backup's snapshot thus shows them on every mount. The kernel does not enforce them there, and
 * therefore only the mount's owner and root may enter it. */
#ifndef RGKV_FUSE_SNAPSHOT_LISTS_H
#define RGKV_FUSE_SNAPSHOT_LISTS_H

#include "fuse/core/call/call.h"
#include "fuse/virtual/snapshot/nodes.h"

bool snap_is_of_backup(const struct snap_node *n);                       /* `n` may be NULL. */
bool snap_shows_lists(const struct mount *m, const struct snap_node *n); /* `n` may be NULL. */
bool snap_admits(const struct call *lookup, const char *snapshot);

#endif
