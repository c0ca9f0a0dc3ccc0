/* The map of a value (rows/extent_map.h). value_read.c builds it, because a map must choose the same rows as a read. */
#ifndef RGKV_KV_FS_VALUE_MAP_H
#define RGKV_KV_FS_VALUE_MAP_H

#include "rows/extent_map.h"
#include "rows/scan.h"

/* Appends the pieces from `offset` on, and reads no extent. Holes, the tail and unsaved rows get no pieces. If the
 * value has several generations, only the newest one is mapped. */
void value_map(struct overlay *o, uint32_t shard, const struct meta *m, uint64_t offset, struct buf *out);

#endif
