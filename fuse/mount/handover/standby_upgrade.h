/* Upgrades a mount that still waits for its volume. It has no state but its options, so the process executes the new
 * program, which begins to wait again. The order, the trial and the reply are those of handover.h. */
#ifndef RGKV_FUSE_HANDOVER_STANDBY_UPGRADE_H
#define RGKV_FUSE_HANDOVER_STANDBY_UPGRADE_H

#include <limits.h>

#include "fuse/mount/handover/handover.h"

/* {0} is closed, and all functions but _listen and _archive then do nothing. */
struct standby_upgrade {
    struct mount *m; /* NULL: closed. */
    struct handover_hooks hooks;
    char own_path[PATH_MAX]; /* This program was started from there. */
    uv_poll_t poll;
    uint64_t id; /* Names the socket. 0: there is none yet. */
    int dir, listener;
    int connection;       /* Of the command, while an order is carried out. */
    char old_version[64]; /* Loading sets it. */
};

/* Takes orders whenever the mount's loop runs. The hook `repeat` is not used, and `save` must call
 * standby_upgrade_archive(). After loading, the function also reports the finished upgrade to the command. */
void standby_upgrade_listen(struct standby_upgrade *u, struct mount *m, const struct handover_hooks *hooks);
void standby_upgrade_archive(struct archive *a, struct standby_upgrade *u);
/* Takes no more orders, because the volume is owned. A command waits until the socket is closed, and then finds the
 * finished mount. */
void standby_upgrade_pause(struct standby_upgrade *u);
void standby_upgrade_close(struct standby_upgrade *u);

#endif
