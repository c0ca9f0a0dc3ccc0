/* The healthiest member leads (P85), and the members that answer decide whether the group has free space (P29). */
#ifndef RGKV_NODE_LEADERSHIP_H
#define RGKV_NODE_LEADERSHIP_H

#include "node/node.h"

struct leadership {
    uint64_t elected_us;
    uint64_t next_us;       /* Earliest time for the next transfer. */
    uint64_t full_since_us; /* Time since which this leader's disk is full. 0: it is not. */
    uint64_t logged_us;     /* Time of the last log line about a transfer. 0: there was none. */
};

void leadership_elected(struct node *n, struct replica *r);
void leadership_tick(struct node *n, struct replica *r); /* Transfers leadership to a healthier member, if any. */
/* The leader has failed a read that `member` can serve. Transfers leadership to `member`, or to a healthier member. */
void leadership_pass_for_read(struct node *n, struct replica *r, uint64_t member);

/* Checks a proposal that needs space. NO_SPACE: the members that answer are a majority, but those with room are not.
 * BUSY: another member is about to lead, or a member with room has only just fallen silent. */
enum rgkv_err leadership_room(struct node *n, struct replica *r);
bool leadership_majority_is_full(const struct node *n, const struct replica *r); /* The rule for NO_SPACE. */

#endif
