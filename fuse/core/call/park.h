/* Calls that wait for a condition on an inode. The condition is checked again whenever a write, a commit, a hold or a
 * removal ends. */
#ifndef RGKV_FUSE_PARK_H
#define RGKV_FUSE_PARK_H

#include "fuse/core/call/call.h"

typedef bool park_over(const struct call *c, const struct inode *n);

/* `then` is called when it is over, perhaps before this returns; CANCELLED if the call is interrupted first. */
void park(struct call *c, struct inode *n, park_over *over, call_then *then);
void park_check(struct mount *m);

#endif
