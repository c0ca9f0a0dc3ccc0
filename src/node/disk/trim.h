/* Frees the disk space of deleted rows and of old versions. */
#ifndef RGKV_NODE_TRIM_H
#define RGKV_NODE_TRIM_H

#include "node/node.h"

enum trim_phase { TRIM_WAITING, TRIM_SHARDS, TRIM_GARBAGE }; /* Of a round. It waits for its time and for a save. */

struct trim {
    bool running;   /* A NODE_TRIM is in flight. */
    uint32_t shard; /* Of that NODE_TRIM, during TRIM_SHARDS. */
    enum trim_phase phase;
    uint64_t next_us;          /* Earliest time for the next round. */
    uint64_t save_target;      /* For save_reaches(). */
    uint64_t reclaim_until_us; /* The leader has old versions collected early until this time. */
};

void trim_reclaim(struct node *n, struct replica *r); /* A leader that is short of space collects old versions early. */
/* Makes the leader collect early for a while: a write waits for space. */
void trim_hurry(const struct node *n, struct replica *r);
void trim_soon(const struct node *n, struct replica *r); /* Brings the next round forward: garbage waits for it. */
enum table_pressure trim_pressure(const struct node *n, const struct replica *r);
void trim_tick(struct node *n, struct replica *r);
void trim_done(struct node *n, struct replica *r, const struct node_input *i);

#endif
