/* The mount of a volume (V5 to V9). client/volume/volume.h decides; this folder translates for the kernel.
 *
 *   driver.c    runs the volume on the loop: taking, effects, loss, end, upgrade
 *   request.c   one call of the kernel: waiting, time-outs, signals, errors
 *   names.c, attr.c, files.c, listing.c, xattr.c   the operations
 *   dir_streams.c   the positions of open directories
 *   mtime.c     mapped pages come before a new mtime
 *   setid.c     when setuid and setgid are cleared
 *   caches.c    makes the kernel drop what it keeps */
#ifndef RGKV_FUSE_VOLUME_DRIVER_H
#define RGKV_FUSE_VOLUME_DRIVER_H

#include "base/archive.h"
#include "client/volume/new_directory.h"
#include "fuse/core/state/mount.h"

bool volume_driver_may_create(const struct options *o); /* The mount makes the volume's directory if it is missing. */
struct volume_directory volume_driver_new_directory(const struct mount *m); /* Describes that directory. */
/* Sets m->volume, which begins to take the volume of m->options. `evict`: an earlier owner is surely dead. */
void volume_driver_start(struct mount *m, bool evict);
/* Runs the loop until the volume is taken. False: it is refused, and `why` has a sentence. `waiting` may be NULL. It is
 * called between the loop's turns, with a sentence on what keeps the volume from being taken, or "". */
MUST_USE bool volume_driver_take(struct mount *m, void (*waiting)(void *arg, const char *obstacle), void *arg,
                                 struct buf *why);
/* Releases the volume after a failure to mount, and runs the loop until that is done. */
void volume_driver_give_back(struct mount *m);
/* Drains the queue, and then releases the volume. */
void volume_driver_stop(struct mount *m);
void volume_driver_retry_release(struct mount *m, bool retries); /* See volume_lease_retry_release(). */
bool volume_driver_has_stopped(const struct mount *m);
uint64_t volume_driver_token(const struct mount *m); /* The fencing token, also after a loss. 0: not taken yet. */
/* The positions of the newest change, and of the newest stored one. They only grow. */
uint64_t volume_driver_queued(const struct mount *m);
uint64_t volume_driver_stored(const struct mount *m);
/* For the end of the mount. False: changes may be lost, and `why` has a sentence. */
MUST_USE bool volume_driver_ended_well(const struct mount *m, struct buf *why);
/* For a mount that has ended well. False: the cluster has not confirmed the release, and `why` has a sentence. */
MUST_USE bool volume_driver_has_released(const struct mount *m, struct buf *why);
void volume_driver_free(struct mount *m);  /* After the loop has ended. */

/* Saves or loads the state for an upgrade in place. Loading must directly follow volume_driver_start(). */
void volume_driver_archive(struct archive *a, struct mount *m);

#endif
