/* Splits the path of a file into its mount point and the rest. The calls have no time limit of their own. */
#ifndef RGKV_FUSE_FRAME_MOUNT_PATH_H
#define RGKV_FUSE_FRAME_MOUNT_PATH_H

#include <limits.h>

#include "base/base.h"

struct mount_path {
    char mount[PATH_MAX]; /* The topmost directory of the path that is on the same device. */
    char inner[PATH_MAX]; /* The path from there. It is empty for the mount point itself. */
};

/* Splits `real`, which must be absolute, exist, and contain no symbolic link before its last component. Returns 0 or an
 * errno. */
MUST_USE int mount_path_split(const char *real, struct mount_path *ret_path);
/* Appends a name, which need not exist, to the inner path. Returns 0 or ENAMETOOLONG. */
MUST_USE int mount_path_append(struct mount_path *path, const char *name);

#endif
