/* A lock has come from the cluster, so its program must see all that the last holder wrote: in the locked file, and in
 * the files that the lock stands for. The mount cannot know which files these are. It drops
 *
 *     the versions and pages   of the locked file, of all files that are open with O_RDWR, and of the program's own
 *     all names and attributes that the kernel has cached (-o cache)
 *
 * The readers of other programs keep their versions, until their thread takes a lock, too. */
#ifndef RGKV_FUSE_LOCK_REFRESH_H
#define RGKV_FUSE_LOCK_REFRESH_H

#include "fuse/lock/notifier.h"
#include "fuse/open/handle.h"

/* `holder` is the handle through which the thread `tid` has got the lock. notifier_send must follow. */
void refresh_after_lock(struct notifier *notifier, struct handle *holder, int tid);
/* The thread has got a lock, also one that the mount had already. Its next read of each file uses the newest version,
 * if a lock has come from the cluster since that file was opened. */
void refresh_note_taker(struct mount *m, int tid);
/* Call it before the handle's version is used. Only the locked file is renewed at the lock itself, so that the cost
 * of a lock does not grow with the number of open files. */
void refresh_before_read(struct handle *h, int tid);
void refresh_note_pages(struct handle *h); /* The kernel reads or writes pages through the handle. */
/* Drops the kernel's pages of one file, under each id through which it is open. notifier_send must follow. */
void refresh_pages(struct notifier *notifier, const struct inode *n);

#endif
