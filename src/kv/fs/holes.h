/* The hole map of a value (FORMAT_LARGE): the chunks that read as zeros, whatever rows they have (P76).
 *
 * A value without holes has no map. No chunk beyond the value's end is a hole, and neither is one that holds a part of
 * the tail. `attr.hole_bytes` always agrees with the map. */
#ifndef RGKV_KV_FS_HOLES_H
#define RGKV_KV_FS_HOLES_H

#include "rows/overlay.h"
#include "rows/rows.h"

struct value;

/* The first chunk in [from, to) that is a hole, or with !hole that is none. Returns `to` if there is no such chunk. */
uint32_t holes_find(struct overlay *o, uint32_t shard, const struct meta *m, uint32_t from, uint32_t to, bool hole);
static inline bool chunk_is_hole(struct overlay *o, uint32_t shard, const struct meta *m, uint32_t chunk)
{
    return m->attr.hole_bytes && holes_find(o, shard, m, chunk, chunk + 1, true) == chunk;
}
static inline bool meta_ends_in_hole(const struct meta *m) { return m->attr.hole_bytes % VALUE_CHUNK_BYTES; }

/* Both change only the map and the meta row's fields. They read the nodes that chunk_is_hole reads for the first and
 * the last chunk that change. */
void holes_set(struct value *v, uint32_t from, uint32_t to, bool hole); /* The chunks must lie in the value. */
void holes_resize(struct value *v, uint64_t size);                      /* Sets the size. New chunks are holes. */

#endif
