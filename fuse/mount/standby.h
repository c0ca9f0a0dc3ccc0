/* A standby is a mount that waits for its volume for longer than the default of wait=. Nothing is mounted meanwhile, so
 * the standby makes itself known in other ways:
 *
 *     to the cluster      presence.h, for `status --verbose`
 *     to rgkvfs upgrade   handover/standby_upgrade.h
 *     to systemd          with a long wait=: the unit's status, which begins with "standby:", and a file that closes
 *                         data/rgkvfs-gate@.target, so that no job waits for the unit. READY comes only with the mount,
 *                         and data/rgkvfs-takeover then starts the services. */
#ifndef RGKV_FUSE_MOUNT_STANDBY_H
#define RGKV_FUSE_MOUNT_STANDBY_H

#include "fuse/mount/handover/standby_upgrade.h"

struct standby {
    struct standby_upgrade upgrade;
    struct mount *m;
    uint64_t since_us;    /* When the volume was first refused. 0: the standby has not announced itself. */
    uint64_t notified_us; /* When systemd last got the status. */
    bool has_closed_gate;
};

bool standby_is_meant(const struct options *o); /* True for a cluster's volume whose wait= exceeds the default. */
/* Does what volume_driver_take() does, for a standby. A signal that ends the process first calls standby_leave(). */
MUST_USE bool standby_take(struct standby *s, struct mount *m, struct buf *why);
/* Takes the standby off all lists, before a process that has not mounted exits. A zeroed struct is fine. */
void standby_leave(struct standby *s);
/* The hook `pause` for the standby's upgrade. An exec would forget a signal that was caught, so signals end the process
 * at once meanwhile. */
void standby_pause(struct mount *m, bool paused);

#endif
