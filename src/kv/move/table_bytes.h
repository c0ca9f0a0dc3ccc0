/* The bytes that each shard takes in a replica's table. Holes do not count, shared rows count once, and rows that
 * snapshots hold count. The figures are estimates, which differ between replicas.
 *
 *     table_bytes_measure, on any thread ──▶ table_bytes_learn */
#ifndef RGKV_KV_MOVE_TABLE_BYTES_H
#define RGKV_KV_MOVE_TABLE_BYTES_H

#include "kv/kv.h"

/* Appends a measurement to `sizes`. Blocks. `buffered` has each shard's bytes in the write buffers, or is NULL. */
void table_bytes_measure(struct table *t, uint32_t nshards, const uint64_t *buffered, struct buf *sizes);
/* Fills in the size of each shard, without known garbage, and returns the size of the whole table, with garbage. Both
 * include the rows that are only in memory. `k` is NULL while the table is being rebuilt. */
uint64_t table_bytes_learn(const struct kv *k, struct bytes sizes, uint32_t nshards, uint64_t *ret_shards);

#endif
