/* Renames top-level directories. Each rename is one request, so concurrent machines agree. */
#ifndef RGKV_FUSE_CATALOG_RENAME_H
#define RGKV_FUSE_CATALOG_RENAME_H

#include "fuse/host/cluster.h"

/* Renames a volume or a plain top-level directory. `new_name` must be valid. NOT_FOUND, BUSY, EXISTS. */
MUST_USE enum rgkv_err rename_volume(struct cluster *c, const char *name, const char *new_name, struct buf *why);
/* Renames only the directory. NOT_FOUND, EXISTS. */
MUST_USE enum rgkv_err rename_directory(struct cluster *c, const char *from, const char *to, struct buf *why);
/* Like rename_directory(), but if a machine shares the volume (shares.h), it undoes the rename and returns BUSY. After
 * any error but UNREACHABLE it deletes the record of `to`, unless that name is in use. */
MUST_USE enum rgkv_err rename_unshared(struct cluster *c, const char *name, const char *to, struct buf *why);

#endif
