/* A leader withholds its entries from a voter that is short of room, while a majority has room (P95).
 *
 * The entries would use up the voter's last free space. That space is needed for a rebuild, and for deletions when
 * another machine fails. shortage.h has the voter's side. */
#ifndef RGKV_NODE_WITHHOLD_H
#define RGKV_NODE_WITHHOLD_H

#include "node/node.h"

struct withhold {
    uint64_t next_us;     /* Time for the next MSG_ROOM. */
    uint64_t save_target; /* For save_reaches(). */
};

void withhold_update(struct node *n, struct replica *r); /* A voter's disk or health may have changed. */
void withhold_tick(struct node *n, struct replica *r);
void withhold_data_fits(struct node *n, struct replica *r, uint64_t member); /* The member wants a raft snapshot. */

#endif
