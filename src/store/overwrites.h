/* Tells which deletions of a batch remove data that was overwritten in place (P110). The module is pure. */
#ifndef RGKV_STORE_OVERWRITES_H
#define RGKV_STORE_OVERWRITES_H

#include "rows/table.h"

struct overwrites {
    struct buf chunks; /* The sorted key prefixes of the overwritten chunks. */
};

struct overwrites overwrites_of_batch(const struct table_change *changes, size_t n); /* The caller releases it. */
void overwrites_release(struct overwrites *o);
bool overwrites_explain(const struct overwrites *o, struct bytes deleted_key);

#endif
