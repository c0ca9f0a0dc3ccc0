/* Finds a private (embedded) store, and keeps it off a cluster's mount point, where programs would miss their files.
 *
 * A directory is known as such a mount point by the attribute user.rgkvfs.cluster, which the unit's mount sets, or by
 * the immutable flag, which init and connect set. Older releases left no attribute, so a unit without controllers also
 * begins no store on a machine that has files of a cluster. */
#ifndef RGKV_FUSE_HOST_PRIVATE_STORE_H
#define RGKV_FUSE_HOST_PRIVATE_STORE_H

#include "fuse/host/options.h"
#include "loop/config_file.h"

#define PRIVATE_STORE_PATH_BYTES (OPTION_BYTES_MAX + 64u)

/* Finds the store's directory: `data_dir` (of -o data=), or this user's default if that is "". */
void private_store_path(const char *data_dir, char ret_path[static PRIVATE_STORE_PATH_BYTES]);
bool private_store_exists(const char *store); /* True if the store has data. */
/* `rgkvfs init` marks a store whose files it has copied into the cluster. IO. */
MUST_USE enum rgkv_err private_store_mark_taken_over(const char *store, struct buf *why);
bool private_store_is_taken_over(const char *store);

/* Marks the mount point of a cluster that the unit is about to mount. A directory that takes no attribute stays as it
 * is. */
void private_store_ward_off(const struct config *c, const struct options *o);
/* True if the directory could have user.rgkvfs.cluster but lacks it: no unit has mounted a cluster there yet. */
bool private_store_is_unmarked(const char *mountpoint);
/* For options that name no controllers. `exists`: the store has data already. INVALID with the cause and the remedy. */
MUST_USE enum rgkv_err private_store_check(const struct config *c, const struct options *o, bool exists,
                                           struct buf *why);

#endif
