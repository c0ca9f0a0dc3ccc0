/* Raises a group to the floor, the oldest format in which it may serve (base/format.h, P153).
 *
 * Each log begins in the first format, and the log of an old release may end in any format. Below the floor a replica
 * takes part in raft and applies its log, but does nothing else. Its leader proposes an entry that raises the format. A
 * quorum can commit that entry, so a dead member delays nothing. The other parts of the node wait until
 * replica_has_floor() is true. */
#ifndef RGKV_NODE_FLOOR_H
#define RGKV_NODE_FLOOR_H

struct node;
struct replica;

/* If `r` leads below the floor and has applied its whole log, proposes the entry that raises the format. A new
 * controller first proposes its CTRL_INIT, and the format in a later call. */
void floor_tick(struct node *n, struct replica *r);

#endif
