/* A program that gets a lock must see all that the last holder wrote: in the locked file, and in the files that the
 * lock stands for. The mount cannot know which files these are, so all open files of the program follow the lock.
 *
 *     requests of the kernel   use the newest version if the program has taken a lock since the file last moved on
 *                              (READ_LOCKED in open/read_rule.h). The lock itself does nothing for that
 *     pages and sizes          which the kernel uses without a request are checked before the lock call returns
 *                              (kernel_check.h): those of the program's files, the pages that it may have inherited,
 *                              and after a lock from the cluster also those whose users the mount cannot see: mappings
 *                              through O_RDWR, and all with -o cache=S
 *     names and attributes     of -o cache=S are dropped after a lock from the cluster
 *
 * The readers of other programs keep their versions. So does a mapping without a descriptor, such as a library. */
#ifndef RGKV_FUSE_LOCK_REFRESH_H
#define RGKV_FUSE_LOCK_REFRESH_H

#include "fuse/shared/lock/kernel_check.h"

/* The thread `tid` has got a lock through `holder`. NULL: it may go on at once. Otherwise kernel_checks_await must
 * follow at once. */
MUST_USE struct kernel_checks *refresh_after_lock(struct handle *holder, int tid, bool from_cluster);

/* The same for a read(2) by that thread, if the file has pages that the program's last lock did not check. */
MUST_USE struct kernel_checks *refresh_before_read(struct handle *h, int tid);
/* READ_LOCKED and READ_ONLY_MAPPED for a read by the thread `tid`, or 0. Call it before the read marks the handle as
 * paged. */
unsigned refresh_facts(struct handle *h, int tid, bool of_page);
/* A read with READ_LOCKED has pinned the newest version `a`, which it requested after the lock `last_lock`. `head` is
 * the beginning of the value, or empty. True if the kernel's pages of the handle's node id are now outdated. */
bool refresh_read_done(struct handle *h, bool of_page, uint64_t last_lock, const struct kv_attr *a, struct bytes head);
/* For fstat(2) and lseek(2): the caller's open files move to the version `a` if they have a lock to follow. The kernel
 * drops its pages by itself when it gets the new attributes. */
void refresh_before_stat(const struct call *c, const struct kv_attr *a);

/* For a call that is about to truncate its file. The kernel discards only the dirty pages of the call's node id, and
 * would write those of other ids over the new contents. So they are written before `then`, which may run at once. */
void refresh_before_truncate(struct call *c, call_then *then);

void refresh_note_pages(struct handle *h);          /* The kernel reads or writes pages through the handle. */
void refresh_note_close(struct handle *h, int tid); /* The thread closes a descriptor. */
/* Drops the kernel's pages of one file, under each id through which it is open. notifier_send must follow. */
void refresh_pages(struct notifier *notifier, const struct inode *n);
bool refresh_opener_uses_locks(struct handle *h); /* The program that opened the file has taken a lock. */

#endif
