/* init --take-over: copies the files of a private store (mount/embedded.h) into the new cluster. The copy goes through
 * two mounts that only root can reach, before the cluster is mounted for programs. So it can be repeated. */
#ifndef RGKV_FUSE_SETUP_TAKE_OVER_H
#define RGKV_FUSE_SETUP_TAKE_OVER_H

#include "fuse/cli/setup/services.h"

/* Finds the store in `dir`, or with NULL that of the quick start. False: there is none. */
bool take_over_find(const char *dir, char ret_store[static PATH_MAX]);
/* Finds the store of the mount at `mountpoint`, whoever has mounted it. `dir` names the store, or is NULL.
 * False: the mount is not of that store, or does not name a store. */
bool take_over_find_mounted(const char *dir, const char *mountpoint, char ret_store[static PATH_MAX]);
/* Unmounts the mount point, and copies. The store keeps its files, and is marked as taken over. */
MUST_USE enum rgkv_err take_over_copy(const char *store, const struct services *s, const char *controller,
                                      struct buf *why);

#endif
