/* Runs a command under a lock that the caller holds. Four processes take part:
 *
 *     rgkvfs lock      forwards signals, prints messages, and exits with the command's status
 *       ├─ poller      queries the mount, and may hang there (lease.h)
 *       └─ guard       keeps the timer, and ends the command (guard.h)
 *            └─ command
 *
 * If one of `rgkvfs lock` and the guard is killed, the other kills the command's processes. Those inherit a reference
 * to the locked file, so the lock is not released before they are gone. */
#ifndef RGKV_FUSE_GUARD_SUPERVISE_H
#define RGKV_FUSE_GUARD_SUPERVISE_H

#include "base/base.h"

/* Takes `fd`, the locked file; `path` is for messages. Returns the exit status, which is EX_TEMPFAIL if the command
 * was ended because of the lock. If the command dies of a signal that the caller got, the caller dies of it, too. */
int supervise(const char *path, int fd, uint64_t confirmed_us, char *const *command);

#endif
