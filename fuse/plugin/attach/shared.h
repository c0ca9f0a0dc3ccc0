/* The extra steps for the mount of a shared volume: it records a share (shares.h), and checks that its directory still
 * exists. The caller holds the slot's lock, except for shared_check_all(). */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_SHARED_H
#define RGKV_FUSE_PLUGIN_ATTACH_SHARED_H

#include "fuse/host/cluster.h"
#include "fuse/plugin/attach/slot.h"

MUST_USE enum rgkv_err shared_begin(struct cluster *c, const char *name, struct buf *why);
void shared_end(const struct slot *s); /* Withdraws the share, if any. After a failure a later call tries again. */
/* Ends the mount and returns false if its directory was removed or replaced. Otherwise it adds the share again if that
 * is missing. The result is always true for a volume with one owner, and during an outage. */
bool shared_check(const struct slot *s);
void shared_check_all(void);

#endif
