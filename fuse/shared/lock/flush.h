/* The work of a LOCKER_FLUSH: before a lock passes to another mount, the store gets all that programs wrote under it.
 *
 *     pages    the kernel writes the dirty pages of all mappings
 *     calls    the changes that were accepted under the lock end, and so do the reads of the locked file
 *     buffers  the writes that are buffered until then are committed
 *
 * No step waits for work that begins after the step itself, so a busy writer cannot delay the flush for long. Of the
 * changes in other shards than the lock's, each step leaves out those that the flush's scope does not await. */
#ifndef RGKV_FUSE_LOCK_FLUSH_H
#define RGKV_FUSE_LOCK_FLUSH_H

#include "fuse/core/call/notifier.h"

struct lock_flush;

/* Adds a flush to the list, which is NULL at first. */
void lock_flush_begin(struct mount *m, struct lock_flush **list, const struct locker_effect *e);
/* Starts the commits that are due, and calls locker_flushed for the flushes that are over. True if the locker has got
 * an input. */
bool lock_flush_advance(struct lock_flush **list);
void lock_flush_forget(struct lock_flush **list); /* After notifier_close. */

/* The thread gives up a lock. Its program's unfinished values then count as visible to the next holder. All
 * threads of other pid namespaces count as one program. The buffers and mappings of that program, and of the one that
 * opened `locked`, are awaited even while their group is down. */
void lock_flush_note_holder(struct handle *locked, int tid);
/* Returns the stamp for a write-back of the file's pages. With this stamp, the write-back is fenced by the locks under
 * which the pages were changed. */
uint64_t lock_flush_pages_stamp(const struct mount *m, const struct inode *n);
/* The answer to LOCKER_DRAIN. */
uint64_t lock_flush_oldest_stamp(const struct mount *m);

#endif
