/* Owns a volume without a mount, and makes it equal to a directory of a snapshot (client/mirror/mirror.h).
 *
 *     mirror_take ──▶ mirror_estimate, mirror_walk, mirror_call, in any order ──▶ mirror_release
 *
 * The calls block. The lease is renewed whenever the cluster's loop runs, so also during cluster_ask(). After an error
 * only mirror_release() is useful. UNREACHABLE: nothing has advanced for the cluster's timeout. NO_SPACE: the disks
 * are full. FENCED: the ownership has ended, perhaps because the disks stayed full. A sentence replaces the content of
 * `why`; it does not name the volume. */
#ifndef RGKV_FUSE_CATALOG_MIRROR_H
#define RGKV_FUSE_CATALOG_MIRROR_H

#include <signal.h>

#include "base/progress.h"
#include "client/mirror/source.h"
#include "client/volume/volume.h"
#include "fuse/host/cluster.h"

struct mirror_target;

/* Takes the ownership of the top-level directory `name`, which must exist. It waits for the lease of a dead owner to
 * end, but fails for a live owner, whom `why` then names. A directory with a rollback marker can be taken only
 * `for_rollback`. `c` must outlive the result. */
MUST_USE enum rgkv_err mirror_take(struct cluster *c, const char *name, bool for_rollback, struct mirror_target **ret_t,
                                   struct buf *why);
uint64_t mirror_root(const struct mirror_target *t); /* The directory's inode number in the store. */

/* While listings are compared, an estimate and a walk call `counted` with the number of the source's names so far. */
void mirror_on_names(struct mirror_target *t, void (*counted)(void *arg, uint64_t names), void *arg);

/* The next two functions fail with CANCELLED once `*stop` is not 0. NULL is fine. */
void mirror_stop_on(struct mirror_target *t, const volatile sig_atomic_t *stop);

/* Compares the listings, and changes nothing. */
MUST_USE enum rgkv_err mirror_estimate(struct mirror_target *t, const struct mirror_source *source,
                                       struct mirror_cost *ret_cost, struct buf *why);

/* Makes the directory equal to the source, and waits until the store has all of it. The directory's own limit,
 * private flag, `snapshots=off` and rollback marker stay. It uses the listings of a mirror_estimate() with the same
 * source. `report` may be NULL. STALE: the snapshot was dropped. QUOTA: the source exceeds the limit. After any error
 * the walk may be repeated, with any source. */
MUST_USE enum rgkv_err mirror_walk(struct mirror_target *t, const struct mirror_source *source,
                                   void (*report)(void *arg, const struct progress *p), void *arg, struct buf *why);

/* Runs one file operation, and waits until the store has its change and all earlier changes. It sets `now_ns`, and an
 * `ino` of 0 means the directory. `data` may be NULL; else the result's data replaces its content. The call's own
 * error, such as NO_DATA, leaves the target usable. A call that changes files must not follow mirror_estimate(). */
MUST_USE enum rgkv_err mirror_call(struct mirror_target *t, struct volume_call call, struct buf *data, struct buf *why);

/* Stores what is queued, releases the volume, and frees `t` in each case. NULL is fine. `why` may be NULL. */
enum rgkv_err mirror_release(struct mirror_target *t, struct buf *why);

#endif
