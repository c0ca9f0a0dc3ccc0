/* Starts the embedded node again a second after it has died, as systemd does for the node of a cluster. A node that was
 * stopped by SIGTERM stays stopped. Open files go on, because the mount's client connects again by itself. */
#ifndef RGKV_FUSE_MOUNT_EMBEDDED_WATCH_H
#define RGKV_FUSE_MOUNT_EMBEDDED_WATCH_H

#include "fuse/core/state/mount.h"
#include "fuse/mount/embedded.h"

struct embedded_watch {
    struct mount *m;
    struct embedded *node;
    int process; /* The pidfd that `end` polls. */
    uv_poll_t end;
    uv_timer_t pause;
};

/* Does nothing for a mount without such a node. The handles keep no loop alive; the caller closes them by uv_walk(). */
void embedded_watch_start(struct embedded_watch *w, struct mount *m, struct embedded *node);

#endif
