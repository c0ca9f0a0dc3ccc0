/* The counts are memos of the overlay. A memo has one byte for each of its chunks: the count plus one, or 0. */
#include "kv/value/chunk_counts.h"

#define MEMO_CHUNKS 256u
#define SMALL_CHUNKS 16u /* Most files end before this chunk and are never patched, so new rows alone make no memo. */

/* The key is shorter than those of the generation's rows. NULL: there is no memo, and none was to be made. */
static uint8_t *byte_of(struct overlay *o, uint32_t shard, uint64_t generation, uint32_t chunk, bool make)
{
    struct rowkey key = row_generation(shard, generation);
    uint32_t number = chunk / MEMO_CHUNKS;
    memcpy(key.data + key.len, &number, sizeof(number));
    key.len += sizeof(number);
    uint8_t *memo = overlay_memo(o, rowkey_bytes(&key), MEMO_CHUNKS, make);
    return memo ? memo + chunk % MEMO_CHUNKS : NULL;
}

uint32_t chunk_count(struct overlay *o, uint32_t shard, const struct meta *m, uint32_t chunk)
{
    if (chunk >= m->high)
        return 0;
    const uint8_t *byte = byte_of(o, shard, m->generation, chunk, false);
    return byte && *byte ? *byte - 1u : CHUNK_ROWS_UNKNOWN;
}

/* A journal may take rows back, but no memos. */
static void store(struct overlay *o, uint32_t shard, uint64_t generation, uint32_t chunk, uint32_t rows, bool make)
{
    bool known = rows != CHUNK_ROWS_UNKNOWN && !o->journal;
    uint8_t *byte = byte_of(o, shard, generation, chunk, make && known);
    if (byte)
        *byte = known ? (uint8_t)(MIN(rows, CHUNK_ROWS_MAX) + 1) : 0;
}

void chunk_count_set(struct overlay *o, uint32_t shard, uint64_t generation, uint32_t chunk, uint32_t rows)
{
    store(o, shard, generation, chunk, rows, true);
}

void chunk_count_add_row(struct overlay *o, uint32_t shard, const struct meta *m, uint32_t chunk, bool whole)
{
    uint32_t before = whole ? 0 : chunk_count(o, shard, m, chunk);
    if (before != CHUNK_ROWS_UNKNOWN)
        store(o, shard, m->generation, chunk, before + 1, chunk >= SMALL_CHUNKS);
}
