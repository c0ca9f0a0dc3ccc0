/* The map of a value (rows/extent_map.h). value_read.c builds it, because a map must choose the same rows as a read. */
#ifndef RGKV_KV_VALUE_VALUE_MAP_H
#define RGKV_KV_VALUE_VALUE_MAP_H

#include "rows/extent_map.h"
#include "rows/scan.h"

/* Appends the pieces from `offset` on, and reads no extent. Holes, the tail and unsaved rows get no pieces. If the
 * value has several generations, only the newest one is mapped. */
void value_map(struct overlay *o, uint32_t shard, const struct meta *m, uint64_t offset, struct buf *out);

/* Appends the reply to a mixed read of a range inside the value, and reads no extent that the reply names. DAMAGED: the
 * range has lost bytes. BUSY: the range has too many pieces, and needs an ordinary read. */
MUST_USE enum rgkv_err value_read_mixed(struct overlay *o, uint32_t shard, const struct meta *m, uint64_t offset,
                                        uint64_t len, struct buf *out);

typedef bool row_filter(const void *arg, const struct data_id *id);
/* True if a read of the chunk, which must begin below the tail, takes bytes from a row that `matches`. This reads no
 * extent either. */
bool value_shows_row(struct overlay *o, uint32_t shard, const struct meta *m, uint32_t chunk, row_filter *matches,
                     const void *arg);

#endif
