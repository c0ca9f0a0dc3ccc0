/* The planner: a layout in, the next step out. Each function returns a step of kind STEP_NONE if it has none.
 *
 * No step lowers the copies of a shard, gives a machine two members of a group, or exceeds a disk's room (P100, P136).
 * In test_growth_planner.c the median cluster of 4 to 12 unequal machines can use at least 85 % of its capacity. */
#ifndef RGKV_CTRL_GROWTH_PLANNER_H
#define RGKV_CTRL_GROWTH_PLANNER_H

#include "ctrl/growth/drain.h"

#define PLANNER_GROUPS_PER_DISK_MAX 8u /* Limited, because each group syncs separately. Drains may exceed it. */

/* In the order of their priority, after planner_drain(): */
struct growth_step planner_new_machine(const struct layout *l);  /* Founds an empty group on a disk with no group. */
struct growth_step planner_balance(const struct layout *l);      /* Evens out the disks, or retires a group. */
struct growth_step planner_empty_shards(const struct layout *l); /* Deals the empty shards to the groups with room. */

/* A disk that is in both groups of a move holds the shard twice for a while. A *blockage* is a disk that is too full
 * for that, and so prevents the move. */
struct blockage {
    uint64_t node; /* The node that lacks the most room for the smallest move that would pay. */
    uint64_t missing_bytes;
};

struct blockage planner_blockage(const struct layout *l); /* {0} if some data can move, or if no move would pay. */

#endif
