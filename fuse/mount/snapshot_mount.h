/* The start of a mount with -o snapshot=. */
#ifndef RGKV_FUSE_MOUNT_SNAPSHOT_MOUNT_H
#define RGKV_FUSE_MOUNT_SNAPSHOT_MOUNT_H

#include "fuse/core/state/mount.h"

/* Such a mount without a source gets the controllers of this machine's cluster, if it has one. */
void snapshot_mount_find_cluster(struct options *o);
/* Makes the snapshot the mount's root; snapshots_find() has the errors. It blocks, so the loop must not serve yet.
 * INVALID: -o volume= names a snapshot and no directory. Other mounts pass. `key_file` may be NULL. */
MUST_USE enum rgkv_err snapshot_mount_prepare(struct mount *m, const char *key_file, uint64_t timeout_us,
                                              struct buf *why);

#endif
