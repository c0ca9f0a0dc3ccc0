/* Deletes a directory of the cluster with all that it holds, without a mount. */
#ifndef RGKV_FUSE_CATALOG_ERASE_H
#define RGKV_FUSE_CATALOG_ERASE_H

#include "fuse/host/cluster.h"

/* A missing directory is no error, and several machines may delete the same one at once. */
MUST_USE enum rgkv_err erase_directory(struct cluster *c, const char *name, struct buf *why);
/* The same, but the directory itself stays. */
MUST_USE enum rgkv_err erase_contents(struct cluster *c, const char *name, struct buf *why);

#endif
