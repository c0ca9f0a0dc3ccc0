/* The file locks of one mount, with the rules of Linux (fcntl(2), flock(2)). Pure.
 *
 *     LOCK_RANGES   fcntl: byte ranges. The owner is a process, or an open file (OFD locks). An owner's new lock merges
 *                   with, splits, upgrades or downgrades its older ones. A wait that would deadlock fails
 *     LOCK_FILES    flock: whole files, owned by open files. A change of type first releases the old lock
 *
 * The two kinds do not conflict. A new lock that conflicts with no held one is granted at once, ahead of any waiters.
 * After an unlock the waiters of that file retry, the oldest first. */
#ifndef RGKV_FUSE_LOCKS_H
#define RGKV_FUSE_LOCKS_H

#include <uthash.h>

#include "base/base.h"

#define LOCKS_HELD_MAX 65536u /* 6 MiB for each mount. The number of threads bounds the waiters. */
#define LOCK_END INT64_MAX    /* the last byte that a file can have */

enum lock_kind { LOCK_RANGES, LOCK_FILES };
enum lock_type { LOCK_NONE, LOCK_SHARED, LOCK_EXCLUSIVE };

struct lock {
    uint64_t file; /* any number that identifies the file */
    enum lock_kind kind;
    enum lock_type type; /* NONE: unlock */
    int64_t first, last; /* bytes, both included; of LOCK_FILES: 0 and LOCK_END */
    uint64_t owner;
    uint64_t through; /* the open file that it was taken through */
    int pid;          /* for LOCK_RANGES: the process that locks_test names */
};

struct locked_file;
struct lock_wait { /* owned by the caller; must stay valid until the wait ends */
    struct lock want;
    int err; /* when it has ended: 0, EDEADLK, ENOLCK */
    struct locked_file *at;
    struct lock_wait *prev, *next;
    UT_hash_handle by_owner;
};

struct locks {                 /* zeroed at first */
    struct locked_file *files; /* files with at least one lock */
    struct lock_wait *waiting; /* for ranges, by owner */
    struct lock_wait *ended;
    unsigned held;
};

/* Locks or unlocks. Returns 0, EAGAIN (a conflict) or ENOLCK (too many locks). With `wait`, a conflict gives EDEADLK or
 * EINPROGRESS instead, and locks_ended later returns `wait`. */
int locks_set(struct locks *t, const struct lock *want, struct lock_wait *wait);
/* A conflicting lock, valid until the next change, or NULL. For LOCK_NONE: an overlapping lock of the same owner. */
const struct lock *locks_test(const struct locks *t, const struct lock *want);
/* Returns a wait that has ended, or NULL. Call it until it returns NULL after every change. */
struct lock_wait *locks_ended(struct locks *t);
void locks_cancel(struct locks *t, struct lock_wait *w); /* for a wait that has not ended */
/* Releases all ranges of the owner, which has closed some descriptor of the file. */
void locks_closed(struct locks *t, uint64_t file, uint64_t owner);
/* Releases the locks of both kinds that were taken through an open file. */
void locks_released(struct locks *t, uint64_t file, uint64_t through);
void locks_free(struct locks *t); /* no wait may remain */

#endif
