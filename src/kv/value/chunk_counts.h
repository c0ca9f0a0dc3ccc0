/* A cache of how many rows count in each chunk of a value (value.c).
 *
 * A patch stores that number in its row, and the table can tell it only by reading the chunk's newest row, which may
 * have 64 KiB. The cache takes 22 KiB of the memory for rows for each GiB of a file. It says what the table would say,
 * or nothing, so a replica that has just started stores the same rows as the others. */
#ifndef RGKV_KV_VALUE_CHUNK_COUNTS_H
#define RGKV_KV_VALUE_CHUNK_COUNTS_H

#include "rows/overlay.h"
#include "rows/rows.h"

#define CHUNK_ROWS_MAX 32u /* A chunk with more rows is rewritten as one. */
#define CHUNK_ROWS_UNKNOWN UINT32_MAX

/* Of the value's own generation: at most CHUNK_ROWS_MAX, or CHUNK_ROWS_UNKNOWN. */
uint32_t chunk_count(struct overlay *o, uint32_t shard, const struct meta *m, uint32_t chunk);
/* `rows` may be CHUNK_ROWS_UNKNOWN. */
void chunk_count_set(struct overlay *o, uint32_t shard, uint64_t generation, uint32_t chunk, uint32_t rows);
/* Must precede each new row of the chunk, and the change of `m->high`. whole: the row hides all older ones. */
void chunk_count_add_row(struct overlay *o, uint32_t shard, const struct meta *m, uint32_t chunk, bool whole);
/* Must follow the removal of rows that may still count. */
static inline void chunk_counts_forget(struct overlay *o) { overlay_memos_forget(o); }

#endif
