/* Collects the chunks of a truncation or a hole without reading them (P77). */
#ifndef RGKV_KV_GC_RANGE_H
#define RGKV_KV_GC_RANGE_H

#include "kv/machine.h"

/* The next step for the chunks [i->chunk, end) of a QUEUE_CUT item. */
struct range_step {
    uint32_t unread_end; /* The chunks before this one have only rows that go. */
    uint32_t read_end;   /* The caller collects those from there to this one row by row. The rest is for later steps. */
    unsigned tallies;    /* The number of tallies that were passed. */
};
/* Only for an item of gc_queue_range whose rows no snapshot needs. It reads at most `tallies_max` + 1 small rows. */
struct range_step range_step_plan(struct kv *k, uint32_t shard, const struct queue_item *i, uint32_t end,
                                  unsigned tallies_max);
void range_step_delete(struct kv *k, uint32_t shard, const struct queue_item *i, const struct range_step *step);

#endif
