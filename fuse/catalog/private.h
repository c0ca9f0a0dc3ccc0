/* Makes volumes private (kv/private.h). The private flag is an xattr of the directory, not a field of the record. */
#ifndef RGKV_FUSE_CATALOG_PRIVATE_H
#define RGKV_FUSE_CATALOG_PRIVATE_H

#include "fuse/catalog/records.h"

/* New volumes are private in a cluster that was founded with that feature, and after private_set_all(). */
MUST_USE enum rgkv_err private_is_default(struct cluster *c, bool *ret_private, struct buf *why);
MUST_USE enum rgkv_err private_get(struct cluster *c, const char *name, bool *ret_private, struct buf *why);

/* The next three functions return NOT_PERMITTED if the cluster needs an upgrade for private volumes. */
MUST_USE enum rgkv_err private_set(struct cluster *c, const char *name, bool is_private, struct buf *why);
/* Waits until the name's group has the format in which a transaction can create a private directory. */
MUST_USE enum rgkv_err private_prepare(struct cluster *c, const char *name, struct buf *why);
/* Makes all volumes private: future, adopted and removed ones too. Appends a line to `out` for each that changes. */
MUST_USE enum rgkv_err private_set_all(struct cluster *c, struct buf *out, struct buf *why);

#endif
