/* Tracks the range of a file's versions that differ only by appends and by this mount's changes in place. The kernel's
 * pages already reflect such changes, so a lock need not drop the pages. If the store reports no origin, as during an
 * upgrade, readers use this range to follow the changes (P155). The store supplies attr.base, and the base before a
 * change (KV_BASE_BEFORE). Pure. */
#ifndef RGKV_FUSE_LINEAGE_H
#define RGKV_FUSE_LINEAGE_H

#include "fuse/core/inode/inode.h"

/* Records that this mount changed the value in place, from `base_before` to `version`. Replies may come in any
 * order. */
void lineage_add(struct lineage *l, uint64_t base_before, uint64_t version);
/* The oldest version that a value with this base continues. */
uint64_t lineage_base(const struct lineage *l, uint64_t base);
/* True if this mount has changed that version in place since. */
bool lineage_outdates(const struct lineage *l, uint64_t version);

#endif
