/* Tallies (FORMAT_LARGE): small rows that spare commands the reading of large ones.
 *
 * A tally covers TALLY_CHUNKS chunks of a generation. It records each row that is written below the value's `high`, so
 * a file that is written once from its beginning has none. A patch learns from it when a chunk has too many rows, and
 * the garbage collector that a range has no new rows (P77). It changes in place, since no version needs it. */
#ifndef RGKV_KV_VALUE_TALLY_H
#define RGKV_KV_VALUE_TALLY_H

#include "kv/machine.h"

#define TALLY_CHUNKS 64u

struct tally {
    uint64_t revision;          /* Of the newest row in these chunks. */
    uint8_t rows[TALLY_CHUNKS]; /* Of each chunk: the rows since its last whole one. */
};

struct rowkey row_tally(uint32_t shard, uint64_t generation, uint32_t chunk); /* The one that covers the chunk. */
struct tally tally_decode(struct overlay *o, struct bytes value); /* Sets the overlay's error if malformed. */
/* The rows of the chunk that count, with the whole one below them. */
uint32_t tally_rows(struct kv *k, uint32_t shard, uint64_t generation, uint32_t chunk);
void tally_add(struct kv *k, uint32_t shard, const struct data_id *row, bool whole);

#endif
