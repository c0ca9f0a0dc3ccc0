/* The mount's side of a hold (P154), which keeps all others from seeing a new value while its writer adds to it.
 *
 *     NONE ──a commit of the value──▶ OPEN ──close, fsync, own read, or a second──▶ ENDING ──rest is stored──▶ NONE
 *
 * A file has at most one hold on this mount. This file only tracks the state: commit.h sends the
 * writes, and decides when a hold ends. */
#ifndef RGKV_FUSE_HOLD_H
#define RGKV_FUSE_HOLD_H

#include "fuse/core/state/mount.h"

#define HOLD_OPEN_US 1000000u /* Counts from the first reply, so that a fail-over does not use the time up. */

enum hold_state { HOLD_NONE, HOLD_OPEN, HOLD_ENDING };

struct hold {
    enum hold_state state;
    uint64_t number;            /* For kv_request.hold. 0 in HOLD_NONE. */
    uint64_t ends_us;           /* When the timer ends the hold. 0 until the first reply. */
    bool may_buffer;            /* Short writes and attributes may wait for the close. */
    struct handle *prev, *next; /* The list m->shared->holds. */
};

/* True if a descriptor with these flags of open(2) uses holds. O_RDWR, O_APPEND and O_DSYNC, as in databases and logs,
 * do not. */
bool hold_suits(const struct mount *m, int flags);
void hold_begin(struct handle *h, uint64_t number); /* `number` is from net_client_hold_begin(). */
/* Records a successful commit of the handle, which starts the hold's time. Pass `may_buffer` if a call has waited for
 * this commit, and the commit had no fence. That call would have reported any error that later short writes could meet,
 * so they may be buffered. */
void hold_replied(struct handle *h, bool may_buffer);
void hold_finish(struct handle *h); /* Ends the hold, and notifies the cluster. The caller has a reference to `h`. */

struct handle *hold_of(const struct inode *n); /* The handle that holds the file, or NULL. */
bool hold_may_buffer(const struct handle *h);

#endif
