/* SQLite never syncs its mapped -shm file. A process that opens the database tests byte 128 of that file with F_GETLK.
 * If another process has a shared lock there, the new process takes a shared lock, too, and trusts the file.
 *
 * Between those two calls the other process may close the database, and another mount may commit and die. The file is
 * then stale, and SQLite would overwrite acknowledged commits. So the shared lock fails once with EAGAIN if this mount
 * no longer has a lock on the file. SQLite then repeats its test, and initializes the file. */
#ifndef RGKV_FUSE_LOCK_SQLITE_H
#define RGKV_FUSE_LOCK_SQLITE_H

#include "fuse/shared/open/handle.h"

/* An F_GETLK of `range` has found `conflict`. */
void sqlite_note_test(struct handle *h, struct lock_range range, struct lock_range conflict);
/* True if an F_SETLK of `range` relies on an outdated test, and must fail with EAGAIN. Forgets that test. */
bool sqlite_must_retry(struct handle *h, struct lock_range range);

#endif
