/* Raises a group to the floor, the oldest format in which it may serve (base/format.h, P153).
 *
 * Each log begins in the first format, and the log of an old release may end in any format. Below the floor a replica
 * takes part in raft and applies its log, but does nothing else. Its leader's only command is the entry of the format,
 * which a quorum can commit, so a dead member delays nothing. replica_has_floor() keeps all other parts waiting. */
#ifndef RGKV_NODE_FLOOR_H
#define RGKV_NODE_FLOOR_H

struct node;
struct replica;

/* Lets a leader below the floor propose the entry of the format. A new controller proposes its first command before. */
void floor_tick(struct node *n, struct replica *r);

#endif
