/* -o cache=kernel: the kernel answers lookups and stat(2) itself, for as long as a read lease covers the answer.
 *
 *   give.c      which replies get a timeout
 *   recall.c    another mount changes something: the kernel drops it, and then the recall is acknowledged
 *   own.c       this mount changes something: the kernel drops it before the change is sent
 *   handover.c  an upgrade in place
 *
 * Absent names, listings and contents are never cached in the kernel. Without the option these functions give no
 * timeout, but they still take back those from before a remount. */
#ifndef RGKV_FUSE_KERNEL_TIMEOUTS_H
#define RGKV_FUSE_KERNEL_TIMEOUTS_H

#include "base/archive.h"
#include "fuse/core/call/call.h"

void timeouts_start(struct mount *m); /* Sets m->shared->timeouts, and takes the client's recalls. */
void timeouts_close(struct mount *m); /* Before the client is closed. */
void timeouts_free(struct mount *m);  /* After the loop has ended. */

/* These set c->timeouts for a reply with the store's attributes `a` of `n`. Replies to changes get none: the kernel
 * does not check those against invalidations. */
void timeouts_for_lookup(struct call *c, const char *name, const struct inode *n, uint64_t id, const struct kv_attr *a);
void timeouts_for_getattr(struct call *c, const struct kv_attr *a);
void timeouts_for_root(struct call *c); /* For the attributes that call/root.h has now. */
/* Takes back the timeouts of the last reply if the mount has stalled since it checked its leases, because the kernel
 * counts a timeout from the reply. Call it right after each reply that a timeouts_for_*() function has prepared. */
void timeouts_replied(struct mount *m);
/* A lookup has found a directory under a new name. */
void timeouts_directory_moved(struct mount *m);

/* Call it before the reply to an open for writing. */
void timeouts_writer_opened(struct mount *m, const struct inode *n);

struct removed_name {
    const struct inode *dir;
    const char *name;
};
/* Call it at the start of an unlink, rmdir or rename, and timeouts_removal_ended() when that call ends. It calls `then`
 * as soon as the kernel has no timeout for the names. Or it ends the call: with ESTALE, which the kernel retries. */
void timeouts_before_removal(struct call *c, const struct removed_name *names, unsigned n, void (*then)(struct call *));
void timeouts_removal_ended(struct mount *m);

/* For an upgrade: no timeout is given while they are suspended, and the state is saved once all have lapsed. */
void timeouts_suspend(struct mount *m, bool suspended);
bool timeouts_have_lapsed(const struct mount *m);
bool timeouts_are_notifying(const struct mount *m); /* notifier_is_busy */
MUST_USE bool timeouts_end_helper(struct mount *m); /* notifier_end_helper */
void timeouts_archive(struct archive *a, struct mount *m);

#endif
