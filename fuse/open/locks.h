/* File locks of one mount: which owner holds which bytes of which file, and which owners wait. Decides as Linux does for its own file systems
 * (fcntl(2), flock(2)). Pure: no kernel, no clock.
 *
 *     LOCK_RANGES   fcntl: bytes of a file. The owner is a process, or an open file (OFD locks). What an owner locks again is joined, split,
 *                   upgraded or downgraded. A wait that would close a cycle of waiting owners fails
 *     LOCK_FILES    flock: whole files, owned by open files. Another type is taken by giving up the old one first
 *
 * The two kinds do not see each other. A new lock that conflicts with no held one is granted at once, also before those that wait; when
 * something is let go, those that wait for this file try again, the longest waiting first. */
#ifndef RGKV_FUSE_LOCKS_H
#define RGKV_FUSE_LOCKS_H

#include <uthash.h>

#include "base/base.h"

#define LOCKS_HELD_MAX 65536u /* of a mount: 6 MiB. Those that wait are bounded by the threads that do */
#define LOCK_END INT64_MAX    /* the last byte that a file can have */

enum lock_kind { LOCK_RANGES, LOCK_FILES };
enum lock_type { LOCK_NONE, LOCK_SHARED, LOCK_EXCLUSIVE };

struct lock {
    uint64_t file; /* any number that stands for it */
    enum lock_kind kind;
    enum lock_type type; /* NONE: unlock */
    int64_t first, last; /* bytes, both included; of LOCK_FILES: 0 and LOCK_END */
    uint64_t owner;
    uint64_t through; /* the open file that it was taken through */
    int pid;          /* for LOCK_RANGES: the process that locks_test names */
};

struct locked_file;
struct lock_wait { /* the caller's memory, until it ends */
    struct lock want;
    int err; /* when it has ended: 0, EDEADLK, ENOLCK */
    struct locked_file *at;
    struct lock_wait *prev, *next;
    UT_hash_handle by_owner;
};

struct locks {                 /* zeroed at first */
    struct locked_file *files; /* something of them is locked */
    struct lock_wait *waiting; /* for ranges, by owner */
    struct lock_wait *ended;
    unsigned held;
};

/* Locks or unlocks: 0, EAGAIN (another owner has it), ENOLCK (too many). With `wait` instead of EAGAIN: EDEADLK, or EINPROGRESS, and `wait`
 * ends later. */
int locks_set(struct locks *t, const struct lock *want, struct lock_wait *wait);
/* The lock that is in the way, valid until the next change; NULL: none. For LOCK_NONE: one of the same owner there. */
const struct lock *locks_test(const struct locks *t, const struct lock *want);
/* A wait that has ended, or NULL. To be asked until it is NULL after each call above and below. */
struct lock_wait *locks_ended(struct locks *t);
void locks_cancel(struct locks *t, struct lock_wait *w); /* it has not ended */
/* The owner has closed the file, through whichever descriptor: all its ranges there are let go. */
void locks_closed(struct locks *t, uint64_t file, uint64_t owner);
/* An open file is gone: all that was taken through it is let go, of both kinds. */
void locks_released(struct locks *t, uint64_t file, uint64_t through);
void locks_free(struct locks *t); /* nobody waits any more */

#endif
