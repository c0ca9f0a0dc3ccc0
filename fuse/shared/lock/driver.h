/* Runs the locker (client/lock/locker.h) on the loop. Any part of the mount may give inputs to m->locker. The driver
 * carries out their effects before the loop sleeps, and never from inside another function. */
#ifndef RGKV_FUSE_LOCK_DRIVER_H
#define RGKV_FUSE_LOCK_DRIVER_H

#include "fuse/shared/open/handle.h"

/* Sets m->locker and m->shared->lock_driver. The client must exist. */
void lock_driver_start(struct mount *m);
/* For the end of the mount, after its commits: gives the claims back, so that other mounts need not wait for the
 * leases to expire. */
void lock_driver_stop(struct mount *m);
bool lock_driver_has_stopped(const struct mount *m);
void lock_driver_close(struct mount *m); /* After call_abort_all and just before net_client_close. */
void lock_driver_free(struct mount *m);  /* After the loop has ended. */

struct lock_wait;
typedef void lock_then(struct call *c, const struct lock_result *r);

/* locker_call. NULL: *ret_r has the result. Otherwise lock_driver_wait must follow at once. */
MUST_USE struct lock_wait *lock_driver_call(struct mount *m, struct lock_call *q, struct lock_result *ret_r);
/* `then` is called from the loop. A cancelled call gets EINTR. */
void lock_driver_wait(struct lock_wait *w, struct call *c, lock_then *then);
bool lock_driver_is_waiting(const struct call *c); /* It is in lock_driver_wait. */

#endif
