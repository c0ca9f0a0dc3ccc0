/* Compares the rights that a snapshot has recorded for a file with those that the live file has now. Pure.
 *
 * `wanted` is one of R_OK and X_OK. */
#ifndef RGKV_FUSE_SNAPSHOT_LIVE_RIGHTS_H
#define RGKV_FUSE_SNAPSHOT_LIVE_RIGHTS_H

#include "fuse/core/caller/identity.h"
#include "rows/attr.h"

/* False if the live file certainly grants the right to every user to whom the recorded file grants it. */
bool live_rights_may_be_narrower(const struct kv_attr *recorded, const struct kv_attr *live, unsigned wanted);
/* True if the live file grants the right to `user`, without capabilities. `list` is the live file's access control
 * list. If it is empty or malformed, the safe mode counts. */
bool live_rights_admit(const struct kv_attr *live, struct bytes list, const struct identity *user, unsigned wanted);

#endif
