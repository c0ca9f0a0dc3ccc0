/* The hole map of a value (FORMAT_LARGE): the chunks that read as zeros, whatever rows they have (P76).
 *
 * A value without holes has no map. No chunk beyond the value's end is a hole, and neither is one that holds a part of
 * the tail. A hole may be *reserved* (V11; FORMAT_RESERVES): it then counts as allocated. `attr.hole_bytes` and
 * `reserved.hole_bytes` always agree with the map. */
#ifndef RGKV_KV_VALUE_HOLES_H
#define RGKV_KV_VALUE_HOLES_H

#include "rows/overlay.h"
#include "rows/rows.h"

struct value;

enum chunk_state { CHUNK_DATA, CHUNK_HOLE, CHUNK_RESERVED };

/* The first chunk in [from, to) that is a hole, or with !hole that is none. Returns `to` if there is no such chunk. */
uint32_t holes_find(struct overlay *o, uint32_t shard, const struct meta *m, uint32_t from, uint32_t to, bool hole);
static inline bool chunk_is_hole(struct overlay *o, uint32_t shard, const struct meta *m, uint32_t chunk)
{
    return meta_hole_bytes(m) && holes_find(o, shard, m, chunk, chunk + 1, true) == chunk;
}
static inline bool meta_ends_in_hole(const struct meta *m) { return meta_hole_bytes(m) % VALUE_CHUNK_BYTES; }
/* The number of holes in [from, to) that are not reserved. It reads the nodes of the first and the last chunk. */
uint32_t holes_unreserved(struct overlay *o, uint32_t shard, const struct meta *m, uint32_t from, uint32_t to);
/* Appends the data of a reply to KV_HOLE_MAP. It reads a bounded number of nodes. */
void holes_list(struct overlay *o, uint32_t shard, const struct meta *m, uint64_t offset, uint64_t n_regions,
                struct buf *out);

/* Both change only the map and the meta row's fields. They read the nodes that chunk_is_hole reads for the first and
 * the last chunk that change. */
/* The chunks must lie in the value. CHUNK_RESERVED leaves those with data as they are. */
void holes_set(struct value *v, uint32_t from, uint32_t to, enum chunk_state state);
void holes_resize(struct value *v, uint64_t size); /* New chunks are holes, and reserved below `reserved.end`. */

/* Queues the chunks in [from, to) that have data for collection (FORMAT_PAGES). The map must not have changed yet. */
void holes_queue_data(struct value *v, uint32_t from, uint32_t to);
/* Reads the nodes that holes_queue_data reads, also if its range lacks the first or the last chunk. */
void holes_probe_data(struct overlay *o, uint32_t shard, const struct meta *m, uint32_t from, uint32_t to);

#endif
