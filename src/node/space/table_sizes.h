/* The real sizes of a replica's table and shards, for the node's reports (P103). Followers measure too, so that a new
 * leader knows the sizes at once. */
#ifndef RGKV_NODE_TABLE_SIZES_H
#define RGKV_NODE_TABLE_SIZES_H

#include "node/node.h"

struct table_sizes {
    uint64_t *shards; /* Bytes of each shard. NULL before the first measurement. */
    uint64_t total_bytes;
    bool is_measuring;     /* A NODE_SIZE_TABLE is in flight. */
    bool is_stale;         /* The table has changed since the last measurement began. */
    uint64_t applied;      /* The applied index at that time. */
    unsigned quiet_rounds; /* Measurements in a row that found the same total. */
    uint64_t next_us;      /* Time of the next measurement of a stale table, … */
    uint64_t idle_next_us; /* … and of an idle table, which compactions can still change. */
};

void table_sizes_tick(struct node *n, struct replica *r); /* In any state. */
void table_sizes_measured(struct node *n, struct replica *r, struct bytes sizes);
void table_sizes_release(struct replica *r);
/* The size of a raft snapshot of the table, before compression. It comes from counters, and needs no measurement. */
uint64_t table_sizes_estimate(const struct replica *r);

#endif
