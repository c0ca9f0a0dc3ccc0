/* Makes volumes private (kv/private.h). The private flag is an xattr of the directory, not a field of the record. */
#ifndef RGKV_FUSE_CATALOG_PRIVATE_H
#define RGKV_FUSE_CATALOG_PRIVATE_H

#include "fuse/catalog/records.h"

MUST_USE enum rgkv_err private_get(struct cluster *c, const char *name, bool *ret_private, struct buf *why);
MUST_USE enum rgkv_err private_set(struct cluster *c, const char *name, bool is_private, struct buf *why);
/* Makes all volumes private, adopted and removed ones too. Appends a line to `out` for each that changes. */
MUST_USE enum rgkv_err private_set_all(struct cluster *c, struct buf *out, struct buf *why);

#endif
