/* Recognises the records that a restore from a backup has copied from another cluster or directory. */
#ifndef RGKV_FUSE_CATALOG_RESTORED_H
#define RGKV_FUSE_CATALOG_RESTORED_H

#include "fuse/catalog/records.h"

/* Stores in the field "place" the cluster's id and the inode number of RECORDS_DIR, for restored_is_foreign(). */
MUST_USE enum rgkv_err restored_put_place(struct cluster *c, json_t *record, struct buf *why);
/* Tells whether the record's "place" differs from the present one. A record without that field is not foreign. */
MUST_USE enum rgkv_err restored_is_foreign(struct cluster *c, const json_t *record, bool *ret_is, struct buf *why);

#endif
