/* Mounts that only this process and its children can see. Each mount is a child that dies with the caller, in the
 * caller's own mount namespace, so a killed command leaves no mount behind. The caller must run as root. */
#ifndef RGKV_FUSE_CATALOG_PRIVATE_MOUNT_H
#define RGKV_FUSE_CATALOG_PRIVATE_MOUNT_H

#include <limits.h>
#include <signal.h>

#include "fuse/host/cluster.h"

/* In the namespace this is an empty directory that only root can enter. Mounts have their sockets here. */
#define PRIVATE_MOUNTS_DIR "/run/rgkvfs"

struct private_mount {
    pid_t process; /* 0: there is no mount. */
    char path[PATH_MAX];
};

/* Moves the calling thread permanently into a new mount namespace. Fails with IO. */
MUST_USE enum rgkv_err private_mounts_enter(struct buf *why);

/* Makes the directory `path`, and starts a mount there that owns the top-level directory `volume`. If `volume` is NULL,
 * it is a shared mount of all files. Several mounts can start at once, because only private_mount_await() waits. */
void private_mount_start(const struct cluster *c, const char *volume, const char *path, struct private_mount *ret_m);
/* Waits until the mount is ready. IO: the mount has failed, and has printed why. CANCELLED: `*stop` is not 0. */
MUST_USE enum rgkv_err private_mount_await(const struct private_mount *m, const volatile sig_atomic_t *stop,
                                           struct buf *why);
/* Unmounts, and waits until the cluster has stored all changes. Fails with IO. */
MUST_USE enum rgkv_err private_mount_finish(struct private_mount *m, struct buf *why);
/* Kills the mount, if there is one. Its ownership lasts until the lease ends, or until somebody ends it. */
void private_mount_kill(struct private_mount *m);

#endif
