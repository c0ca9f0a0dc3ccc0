/* Brings the kernel's pages and size of an open file up to date for a lock, if the file has changed.
 *
 * An invalidation is never harmless. The kernel discards the reply to a GETATTR that it overtakes, and keeps its old
 * size: lseek(SEEK_END) returns that, and a mapping ends there. So the mount first compares the file with the state
 * that the kernel has. While a program holds the lock that protects a file, no other mount changes that file, and
 * other locks invalidate nothing of it, except to write back the pages of a mapping. */
#ifndef RGKV_FUSE_LOCK_KERNEL_CHECK_H
#define RGKV_FUSE_LOCK_KERNEL_CHECK_H

#include "fuse/core/call/notifier.h"
#include "fuse/shared/open/handle.h"

/* Makes the kernel write the dirty pages of the handle's node id. That takes an invalidation, so it is left out if
 * no page has come since the last one: the holder of another lock may be asking for the new size. lanes_send must
 * follow in any case. */
void kernel_write_pages(const struct handle *h);

/* The same for the mappings that other node ids than `id` have of the file. False: there is none. */
MUST_USE bool kernel_write_other_pages(const struct inode *n, uint64_t id);

/* True if the kernel uses its own size of the file for calls through this handle, without asking the mount. */
bool kernel_uses_size(const struct handle *h);

struct kernel_checks; /* Those of one lock; NULL at first. */

/* What a file is to the program that has got the lock. */
enum file_tie {
    TIE_NONE,      /* Its pages are checked only after a lock from the cluster. Its size stays. */
    TIE_INHERITED, /* The program may have it. It also follows this mount's changes, and gets its new size. */
    TIE_OWN,       /* The lock also waits for its lane if its group is down. */
};

/* Begins a check of the handle's node id for the mount's last lock, if one is due. Of two calls for one id, the first
 * counts. */
void kernel_check(struct kernel_checks **checks, struct handle *h, enum file_tie tie, bool from_cluster);
bool kernel_check_is_due(const struct handle *h, enum file_tie tie, bool from_cluster);
/* True if locks need nothing of the file until it gets pages, or client_take_lease_losses names it. */
bool kernel_check_is_settled(const struct handle *h);
/* All files that the lock concerns were given to kernel_check. NULL: the kernel is up to date. Otherwise
 * kernel_checks_await must follow at once. */
MUST_USE struct kernel_checks *kernel_checks_end(struct kernel_checks *checks, struct mount *m);
/* Calls `then` when the checks are over and the kernel has taken the notifications, as lanes_send does. The lanes of
 * the program's own files are needed. It frees `checks`. */
void kernel_checks_await(struct kernel_checks *checks, struct call *c, call_then *then);

#endif
