/* Unmounts a volume only if the kernel has no further use for it.
 *
 * umount(2) sees only the users of one mount point. A bind in another namespace, a detached bind, or a file that is
 * open or mapped through one, keeps the file system alive, and no table need show that. The kernel ends the FUSE
 * connection when the last use has gone. So the mount point is removed, and is put back if the connection lives on. */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_UNUSED_H
#define RGKV_FUSE_PLUGIN_ATTACH_UNUSED_H

#include <sys/types.h>

enum unused_result {
    UNUSED_KEPT,     /* The file system is in use, and is at its mount point. */
    UNUSED_ENDED,    /* Nothing uses the file system, and the mount point is gone. */
    UNUSED_DETACHED, /* It may be in use, but could not be mounted again. Its process ends after the last use. */
};

/* `process` is the caller's child that serves the mount at `path`. With `counts_accesses` an access counts as a use,
 * too: the mount ends only if nothing has accessed it since an earlier such call (MNT_EXPIRE). */
enum unused_result unused_unmount(const char *path, pid_t process, bool counts_accesses);

#endif
