/* Runs a command under a lease that the caller holds, such as that of a lock. Four processes take part:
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

#include "fuse/cli/guard/guard.h"

struct supervised {
    const char *path; /* For messages. */
    char *const *command;
    struct lease_source source;
    struct lease lease;                            /* As it was last confirmed. */
    const char *(*explain)(enum stop_cause cause); /* The message when the command is being ended. */
    struct guard_function function;                /* It runs in place of a `command` that is NULL. */
};

struct supervised_end {
    int status; /* The exit status, which is EX_TEMPFAIL if the command was ended because of the lease. */
    int signal; /* The command died of this signal, which the caller got, too. 0: it did not. */
};

/* Runs the job under its lease until it ends. Takes over the source's locked file, which stays locked until the caller
 * exits. The caller's signals stay blocked until then, too. */
struct supervised_end supervise(const struct supervised *job);
int supervise_exit(struct supervised_end end); /* Dies of the signal, or else returns the status. */

#endif
