/* The attributes of the mount's root, which are kept in m->inodes.root->last.
 *
 * The cluster's root is read from every group (kv/root.h), and its attributes may be a second old. The directory of a
 * prefix is read each time, unless the mount may cache. The kernel requests the root on every path walk, also on the
 * way to the control tree. So a call waits only briefly for a group, and no call waits for that group again until it
 * has answered. */
#ifndef RGKV_FUSE_ROOT_H
#define RGKV_FUSE_ROOT_H

#include "base/archive.h"
#include "fuse/core/call/call.h"

/* For a prefix, call inodes_prefix first. The cluster's root begins with mode 755 and belongs to the user who
 * mounted. */
struct root *root_new(struct mount *m);
void root_free(struct root *r); /* after all calls have ended; NULL is fine */
void root_archive(struct archive *a, struct root *r);

/* Updates the attributes and calls `then`, perhaps at once. After a failure or a cancellation the last known attributes
 * remain. */
void root_refresh(struct call *c, void (*then)(struct call *c));
/* True: root_refresh would not wait for the cluster's root. It may start a background read. */
bool root_is_current(struct root *r);
/* For the cluster's root: how long the kernel may keep the attributes; 0: not at all. The mount invalidates them as
 * soon as it learns of a change. */
uint64_t root_give_timeout_us(struct root *r);
/* Stores the attributes that `setattr` sets for the cluster's root; `then` may be called at once. */
void root_set(struct call *c, const struct kv_request *setattr, call_then *then);
/* This mount has changed a name in the cluster's root by a request with this time. The times change at once, without a
 * request. */
void root_names_changed(struct root *r, int64_t now_ns);
/* The attributes that the cluster's root will have after `n` more such changes, the last one with the time `now_ns`. */
struct kv_attr root_attr_after(const struct root *r, unsigned n, int64_t now_ns);
/* A request in the root found nothing. A prefix may have been removed, and a background read finds that out. */
void root_name_missed(struct root *r);
bool root_is_missing(const struct root *r); /* The last read found no directory at the prefix. NULL is fine. */

#endif
