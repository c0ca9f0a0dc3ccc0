/* A *sweep* deletes a dead generation row by row. The collector sweeps while the shard is copied, because a copy records
 * single rows and no ranges (P141). A sweep reads no extent. It is unrelated to the sweep of a segment in
 * store/extents/collect.c. */
#ifndef RGKV_KV_GC_SWEEP_H
#define RGKV_KV_GC_SWEEP_H

#include "kv/machine.h"

/* Deletes rows of the item's generation, and takes 1 from *budget for each. Queues the rest as a QUEUE_SWEEP. */
void sweep_generation(struct kv *k, uint32_t shard, const struct queue_item *i, unsigned *budget);
/* Reads the rows that sweep_generation() will read, and takes as much from *budget. */
void sweep_probe(struct kv *k, uint32_t shard, const struct queue_item *i, unsigned *budget);

#endif
