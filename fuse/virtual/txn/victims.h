/* The files that a transaction removes or replaces while they are open on this mount. Their programs keep them, as
 * after unlink(2) (open/held.h). */
#ifndef RGKV_FUSE_TXN_VICTIMS_H
#define RGKV_FUSE_TXN_VICTIMS_H

#include "fuse/core/call/call.h"

struct victims {
    struct call call;
    struct inode **files; /* References. */
    unsigned n, cap, next;
    void (*then)(struct call *c);
};

/* Blocks the file's write-back until victims_release, if it is open. `n` may be NULL. */
void victims_add(struct victims *v, struct inode *n);
/* Waits for their writes in flight. An interrupt ends the call with EINTR instead of `then`. */
void victims_drain(struct victims *v, void (*then)(struct call *c));
/* After the commit: makes the store keep those files that have lost their last name. */
void victims_keep(struct victims *v, void (*then)(struct call *c));
void victims_release(struct victims *v); /* `v` can then be used again. */

#endif
