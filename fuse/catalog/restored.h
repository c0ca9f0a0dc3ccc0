/* Recognises the records that a restore from a backup has copied from another cluster or directory. */
#ifndef RGKV_FUSE_CATALOG_RESTORED_H
#define RGKV_FUSE_CATALOG_RESTORED_H

#include "fuse/catalog/records.h"

/* Some records hold only where they were written. Their field "place" names that cluster and its RECORDS_DIR. */
MUST_USE enum rgkv_err restored_put_place(struct cluster *c, json_t *record, struct buf *why);
/* Tells whether the record was written in another place. One without the field was not. */
MUST_USE enum rgkv_err restored_is_foreign(struct cluster *c, const json_t *record, bool *ret_is, struct buf *why);

#endif
