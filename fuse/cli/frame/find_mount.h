/* Finds the mount that a command is about. */
#ifndef RGKV_FUSE_FRAME_FIND_MOUNT_H
#define RGKV_FUSE_FRAME_FIND_MOUNT_H

#include <limits.h>

#include "base/bytes.h"

/* Finds the mount of the working directory, or else the only mount. Returns false and a sentence otherwise.
 * With `needs_ctrl`, mounts without control files do not count: volumes with -o ctrl=none, and bound directories. */
bool command_mount_find(char ret_path[PATH_MAX], bool needs_ctrl, struct buf *why);
bool command_mount_any(void); /* True if this machine has a mount besides the plug-in's. It asks no mount. */
/* True if that name in the working directory is a file of a mount, so that its stat(2) may wait for the cluster. The
 * function asks no mount. */
bool command_mount_covers(const char *name);
/* True if `path` is a mount with control files, even a dead one. NULL stands for any mount of this machine. */
bool command_mount_exists(const char *path);
/* Returns 0 if `path` has control files. Otherwise the function returns an errno, and `why` gets the cause.
 * ENOTSUP: the path is on an rgkvfs mount, but has no control files. */
int command_mount_check(const char *path, struct buf *why);

/* True if `path` exists on a mount with -o stale. A command that needs the cluster then prints STALE_REFUSAL. */
bool command_mount_is_stale(const char *path);
#define STALE_REFUSAL                                                                                                  \
    "the mount shows a stale copy, which has no connection to the cluster: use a mount without -o stale"

#endif
