/* Keeps a private (embedded) store off a cluster's mount point, where programs would find their files gone.
 *
 * A directory is known as such a mount point by the attribute user.rgkvfs.cluster, which the unit's mount sets, or by
 * the immutable flag, which init and connect set. Older releases left no attribute, so a unit without controllers also
 * begins no store on a machine that has files of a cluster. */
#ifndef RGKV_FUSE_HOST_PRIVATE_STORE_H
#define RGKV_FUSE_HOST_PRIVATE_STORE_H

#include "fuse/host/options.h"
#include "loop/config_file.h"

/* Marks the mount point of a cluster that the unit is about to mount. A directory that takes no attribute stays as it
 * is. */
void private_store_ward_off(const struct config *c, const struct options *o);
/* True if the directory could have user.rgkvfs.cluster but lacks it: no unit has mounted a cluster there yet. */
bool private_store_is_unmarked(const char *mountpoint);
/* For options that name no controllers. `exists`: the store has data already. INVALID with the cause and the remedy. */
MUST_USE enum rgkv_err private_store_check(const struct config *c, const struct options *o, bool exists,
                                           struct buf *why);

#endif
