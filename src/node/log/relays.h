/* The node's part in relayed entries: which followers may relay (P108), and the leader's identity (P107). Raft does the
 * rest (raft/chain.h).
 *
 * The follower on the busiest writer's machine does not relay, because that machine's link already carries the
 * requests. A client and a member count as one machine if their connections come from the same host address.
 * While no follower's machine writes, the source of an arriving shard counts as the writer (P138). */
#ifndef RGKV_NODE_RELAYS_H
#define RGKV_NODE_RELAYS_H

#include "node/node.h"

struct relays {
    uint64_t hosts[MEMBERS_MAX]; /* Hashes of the members' host addresses, indexed like the raft configuration. */
    uint64_t writer_host;        /* Likewise, of the follower's machine that writes most. 0: none has written. */
    uint64_t writer_us;          /* The time of that machine's last large request. */
    uint64_t rival_bytes;        /* How much more the other followers' machines have written lately. */
    uint32_t leader_epoch_tag;   /* Of the leader's last order to this member. */
};

/* In both functions, `addr` is the other end of the sender's connection, or NULL. */
void relays_heard(struct replica *r, const struct msg_raft *m, const char *addr);
void relays_note_request(struct node *n, const struct msg_kv_request *m, const char *addr);
/* False if relayed entries must be ignored, because this node does not accept the process that ordered them. */
bool relays_accept_leader(const struct node *n, const struct replica *r, const struct msg_raft *m);
void relays_tick(struct node *n, struct replica *r);

#endif
