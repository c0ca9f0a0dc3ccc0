/* LMDB keeps the number of its newest transaction in a mapped lock file, which it never syncs. A process that opens the
 * environment tries an exclusive lock on byte 0, and on success initializes the lock file. Otherwise the process waits
 * for a shared lock, and trusts the lock file. If the previous holder's mount has died meanwhile, the number is stale,
 * and LMDB overwrites acknowledged commits.
 *
 * So the mount makes that F_SETLK wait until other mounts unlock, and the first process on each mount initializes the
 * lock file. If another process on this mount has the environment open, the F_SETLK returns EAGAIN. The mount grants
 * the shared lock anyway, so that no other mount can take over before LMDB requests that lock.
 *
 * An empty file named *-lock may be a new lock file of MDB_NOSUBDIR, or belong to another program, whose F_SETLK must
 * not wait indefinitely. So after a conflict the mount polls the size for up to a second. If the file gets the size of
 * an LMDB lock file, the F_SETLK waits as above. If the file stays empty, the F_SETLK fails, and the mount checks the
 * shared lock that follows. That lock fails with EAGAIN if the file has become LMDB's, and no process on this mount has
 * initialized the file. The program must then open again.
 *
 * A symbolic link may lead to a lock file of any name. The F_SETLK on such a file fails at once, but the shared lock is
 * checked in the same way. */
#ifndef RGKV_FUSE_LMDB_H
#define RGKV_FUSE_LMDB_H

#include "fuse/shared/open/handle.h"

/* True if an F_SETLK of `range` is LMDB's attempt at the exclusive lock. */
bool lmdb_is_init_lock(const struct inode *n, struct lock_range range);

/* Call before each F_SETLK. */
void lmdb_note_try(struct handle *h, struct lock_range range);
/* True if the caller must poll the file's size before this F_SETLK fails with EAGAIN. */
bool lmdb_may_be_in_creation(const struct handle *h, struct lock_range range);
/* Call after each grant, with the granted type and lock_result.from_cluster. */
void lmdb_note_grant(struct handle *h, struct lock_range range, bool from_cluster);
/* True if the caller must fetch the file's size after this F_SETLKW is granted, and then call lmdb_check_fails(). */
bool lmdb_needs_check(const struct handle *h, struct lock_range range);
/* Ends the check. True if the file is LMDB's, so that the F_SETLKW must fail. */
bool lmdb_check_fails(struct handle *h);

/* True if `n` is the data file of an environment whose lock file is open on this mount. A read-only process opens the
 * data file before it waits for the lock, and later sees commits only through its mapping. So all processes must get
 * the same node id, even if another mount changes the file between their opens (open/version.h). */
bool lmdb_is_in_use(struct inodes *t, const struct inode *n);

#endif
