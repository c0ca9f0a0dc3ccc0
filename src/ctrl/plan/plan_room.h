/* The real sizes of shards and tables, and the room for their copies (P103). Holes and clones do not count. */
#ifndef RGKV_CTRL_PLAN_ROOM_H
#define RGKV_CTRL_PLAN_ROOM_H

#include "ctrl/plan/plan_state.h"

#define REPORTED_BYTES_MAX (UINT64_C(1) << 50) /* Larger figures in reports are cut, so that sums cannot overflow. */

/* True if the group has a leader, and that leader reports the sizes of its shards. */
bool plan_sizes_are_known(const struct plan_leader *l);
/* The bytes that a copy of the shard would take in a table, without deleted data. 0 if that is not known. */
uint64_t plan_shard_table_bytes(const struct plan_leader *l, uint32_t shard);
/* The bytes that the tables of the node's shard groups take on its disk, with deleted data. */
uint64_t plan_node_table_bytes(const struct plan_node *n);
/* The bytes that running moves and joining members have yet to write to the node's disk. */
uint64_t plan_incoming_bytes(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t node, uint64_t now_us);

struct plan_shortfall {
    uint64_t node; /* The member's node that lacks the most, or 0. */
    uint64_t bytes;
};

/* The room that is missing for the move of the shard to the group that wants it. {0} if the move fits. */
struct plan_shortfall plan_move_shortfall(const struct ctrl_plan *p, const struct ctrl_view *v, uint32_t shard,
                                          uint64_t now_us);

/* The copies under way at one moment, for judging many moves. It borrows `p` and `v`, and needs no release. */
struct plan_room {
    const struct ctrl_plan *p;
    const struct ctrl_view *v;
    uint64_t now_us;
    uint64_t moving_bytes[GROUPS_MAX]; /* Table bytes that each group of the view has yet to receive. */
};

void plan_room_init(struct plan_room *room, const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t now_us);
void plan_room_add_move(struct plan_room *room, uint32_t shard, uint64_t gid); /* One that the view lacks so far. */
struct plan_shortfall plan_room_shortfall(const struct plan_room *room, uint32_t shard); /* As plan_move_shortfall. */

#endif
