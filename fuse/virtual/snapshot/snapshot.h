/* The snapshots as a read-only virtual tree.
 *
 *   nodes.c      the nodes that the kernel knows, and their paths in requests
 *   request.c    calls on these nodes, and their replies
 *   guard.c      who may use a node: the live file's rights (live_rights.h), and the caller's mounts
 *   listing.c    the names of a directory
 *   entrance.c   `.snapshots` itself: finding, listing, taking and dropping snapshots
 *   manifest.c   the file that describes the backup's snapshot
 *   ops.c        the calls of the kernel
 *   archive.c    the nodes during an upgrade
 *
 * Nothing in a snapshot changes, so the kernel may keep names and attributes without a lease. The name of the
 * snapshot itself is checked with the controller on each path walk, and that of a directory expires after a second,
 * because the live directory's rights may change. An open file has no state here. */
#ifndef RGKV_FUSE_SNAPSHOT_SNAPSHOT_H
#define RGKV_FUSE_SNAPSHOT_SNAPSHOT_H

#include "fuse/core/call/virtual_tree.h"
#include "fuse/virtual/snapshot/nodes.h"

#define SNAP_CTRL_NAME "snapshots"

extern const struct virtual_tree snapshot_tree;

/* Answers the lookup of a name that the store lacks in the mount's root: with the snapshots, or with ENOENT. */
void snap_lookup_in_root(struct call *c, const char *name);
void snap_reply_entrance(struct call *c, enum snap_entrance entrance); /* Answers a lookup. */
/* For -o snapshot=, after inodes_prefix(): the root is the mount's directory in that snapshot, where it has `a`. */
void snap_become_root(struct mount *m, uint64_t snapshot, const char *name, const struct kv_attr *a);
/* The node that serves the kernel's `id`. It differs only for the root of such a mount. */
static inline uint64_t snap_route(const struct mount *m, uint64_t id)
{
    return id == INODE_ROOT && m->options->snapshot[0] ? SNAP_ID_MOUNTED : id;
}
/* Makes the kernel look up the name of each directory again. */
void snap_expire_directory_names(struct mount *m);

#endif
