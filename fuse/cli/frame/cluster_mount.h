/* Finds a mount for a command that concerns the whole cluster, and that any of the cluster's mounts can serve. */
#ifndef RGKV_FUSE_FRAME_CLUSTER_MOUNT_H
#define RGKV_FUSE_FRAME_CLUSTER_MOUNT_H

#include <limits.h>

#include "base/bytes.h"

/* Works like command_mount_find(), but also accepts several mounts if they have the same cluster and key file. Mounts
 * without control files, and those that the caller may not enter, do not count. With `needs_all_files`, only a mount
 * without a prefix is chosen from several. Returns false and a sentence otherwise. */
bool cluster_mount_find(char ret_path[static PATH_MAX], bool needs_all_files, struct buf *why);

#endif
