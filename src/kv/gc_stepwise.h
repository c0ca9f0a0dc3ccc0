/* Deletes a dead generation row by row, in bounded steps, and without reading an extent. The collector does so while
 * the shard is copied, because a copy records single rows and no ranges (P141). */
#ifndef RGKV_KV_GC_STEPWISE_H
#define RGKV_KV_GC_STEPWISE_H

#include "kv/machine.h"

/* Deletes rows of the item's generation, and takes 1 from *budget for each. Queues the rest as a QUEUE_REST. */
void stepwise_delete(struct kv *k, uint32_t shard, const struct queue_item *i, unsigned *budget);
/* Reads the rows that stepwise_delete() will read, and takes as much from *budget. */
void stepwise_probe(struct kv *k, uint32_t shard, const struct queue_item *i, unsigned *budget);

#endif
