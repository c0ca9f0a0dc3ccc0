/* A *supervisor* is the parent process of one volume's mount. It runs in the unit rgkvfs-volume@NAME, or detached
 * without systemd. It mounts only once, and ends with that mount.
 *
 *     starting ──READY──▶ serving ──SIGTERM──▶ ending the containers (terminate.h), for a minute at most
 *         │                  │                     │
 *         └──────────────────┴── the mount ends, is released, unmounted or lost ──────▶ clearing up
 *
 * The mount reports to its supervisor as it would to systemd, by sd_notify(3). */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_SUPERVISOR_H
#define RGKV_FUSE_PLUGIN_ATTACH_SUPERVISOR_H

#include "fuse/plugin/attach/slot.h"

/* Starts a supervisor for the slot's file `order`. Returns when that process has locked `running`, or has ended. IO. */
MUST_USE enum rgkv_err supervisor_start(const struct slot *s, struct buf *why);
/* Asks the supervisor to end its mount if nothing uses it (unused.h), and waits for the answer until
 * `until_us`. True: the mount point is gone. The caller holds the slot's lock. */
bool supervisor_release(const struct slot *s, bool counts_accesses, uint64_t until_us);
/* The supervisor's main function. It returns when the mount has ended. IO: the mount has failed. */
MUST_USE enum rgkv_err supervisor_run(const char *name, struct buf *why);
/* Clears up after a supervisor that was killed: removes the mount point, and kills the containers. It does nothing
 * while a supervisor runs. */
void supervisor_clear_up_after(const struct slot *s);

#endif
