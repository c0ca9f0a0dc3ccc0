/* The snapshots as a read-only tree in the mount. ops/ops_table.c sends every call for one of its nodes here.
 *
 *   nodes.c      the nodes that the kernel knows, and their paths in requests
 *   request.c    calls on these nodes, and their replies
 *   listing.c    the names of a directory
 *   entrance.c   `.snapshots` itself: finding, listing, taking and dropping snapshots
 *   ops.c        the calls of the kernel
 *
 * Nothing in a snapshot changes, so the kernel may keep names and attributes without a lease. Only the name of the
 * snapshot itself is checked with the controller on each path walk. An open file has no state here. */
#ifndef RGKV_FUSE_SNAPSHOT_SNAPSHOT_H
#define RGKV_FUSE_SNAPSHOT_SNAPSHOT_H

#include "fuse/call/call.h"
#include "fuse/snapshot/nodes.h"

#define SNAP_CTRL_NAME "snapshots"

struct snapshots {
    struct snap_nodes nodes;
    struct buf list; /* The controller's last list (ctrl/snapshot/list.h). It only hints at the id of a name. */
};
struct snapshots *snapshots_of(struct mount *m); /* The first call makes them. */
void snapshots_free(struct snapshots *s);        /* After all calls have ended. NULL is fine. */

/* The operations for nodes of this tree, except those that name two nodes, and forget. */
extern const struct fuse_lowlevel_ops snap_ops;
void snap_forget(struct mount *m, uint64_t id, uint64_t lookups);

/* True if this name in the mount's root leads to the snapshots, given that the store has no such file. */
bool snap_entrance_has_name(const struct call *c, const char *name);
void snap_reply_entrance(struct call *c, enum snap_entrance entrance); /* Answers a lookup. */

/* A file that may be cloned. `snapshot` is 0 for a live one. */
struct clone_source {
    struct key key;
    struct kv_clone clone;
    uint64_t snapshot, size;
};
/* False: the path is too long for a request, or the node is unknown. */
bool snap_source_of(const struct mount *m, uint64_t id, struct clone_source *ret_s);

#endif
