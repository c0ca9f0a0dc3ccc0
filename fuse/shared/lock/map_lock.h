/* Programs such as Berkeley DB share memory through a mapped file that they never lock or sync. On two machines they
 * would work on two copies, and a refused write-back would come too late to stop them. The mount therefore locks the
 * file for them, at the last byte that fcntl(2) can name. On another mount, the first read of a page waits for that
 * lock, and fails if the wait times out (P161).
 *
 *     FREE ──first page──▶ ASKING ──grant──▶ HELD ──no page has changed──▶ WAIVED
 *                          ASKING ◀────────────── a change of the file ─── WAIVED
 *
 * Programs that only read must not exclude each other. The kernel does not report the change of a page, so the mount
 * makes the kernel write the pages back once, shortly after the grant. The state returns to FREE when a lock of a
 * program is handed over, because the next holder may use the mapping, too.
 *
 * A file that programs lock themselves needs no such lock, because the delegation protects its mappings
 * (client/lock/locker.h). */
#ifndef RGKV_FUSE_LOCK_MAP_LOCK_H
#define RGKV_FUSE_LOCK_MAP_LOCK_H

#include "fuse/shared/open/mapping.h"

/* Acquires the lock, if necessary, for a call that reads pages through `h`, which has O_RDWR. Calls `then`, perhaps at
 * once, when the read may continue or the wait has failed. map_lock_is_refused tells which. */
void map_lock_await(struct handle *h, struct call *c, call_then *then);
bool map_lock_is_refused(const struct inode *n);
void map_lock_note_change(struct handle *h); /* The file is being written, by write(2) or by a write-back. */

#endif
