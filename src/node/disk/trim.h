/* Frees the disk space of deleted row ranges and of old versions. */
#ifndef RGKV_NODE_TRIM_H
#define RGKV_NODE_TRIM_H

#include "node/node.h"

struct trim {
    bool running; /* A NODE_TRIM of `shard` is in flight. */
    uint32_t shard;
    bool in_round;             /* A round over all shards has begun, and the table has its range deletions. */
    uint64_t next_us;          /* Earliest time for the next round. */
    uint64_t save_target;      /* For save_reaches(). */
    uint64_t reclaim_until_us; /* The leader has old versions collected early until this time. */
};

void trim_reclaim(struct node *n, struct replica *r); /* A leader that is short of space collects old versions early. */
void trim_tick(struct node *n, struct replica *r);
void trim_done(struct node *n, struct replica *r, const struct node_input *i);

#endif
