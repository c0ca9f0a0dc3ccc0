/* A leader evicts the idle uploads whose space is needed, and lets writers wait for that space (kv/open_uploads.h).
 *
 *     the space is needed by                            an upload is evicted after a silence of
 *     a limit, a refused write, or a full disk          UPLOAD_IDLE_US
 *     a move or a copy that waits for space             UPLOAD_IDLE_US
 *     a member's disk that is below MARK_STEP           UPLOAD_TTL_US
 *
 * Groups share their disks. A node whose disk lacks space therefore asks the leaders of all its groups for it, by a
 * flag in its raft messages.
 *
 * An evicted upload is deleted data like any other, so its space returns as space/returning.h describes. */
#ifndef RGKV_NODE_EVICTIONS_H
#define RGKV_NODE_EVICTIONS_H

#include "node/node.h"

struct node_evictions {
    uint64_t wanted_until_us;    /* This node's disk needs the space of idle uploads until this time. */
    uint64_t next_look_us;       /* When to look next for moves and copies that wait. */
    uint64_t stalled_since_us;   /* Since then a move to this node has waited while no other one ran. 0: none waits. */
    uint64_t returning_until_us; /* Until this time, the returning space may lack the last evicted upload. */
};

struct replica_evictions {
    uint64_t applied_us;      /* When the replica applied its last command. */
    uint64_t wanted_until_us; /* A refused write or a member needs the space of idle uploads until this time. */
    uint64_t urgent_until_us; /* evictions_are_urgent() is true until this time. */
    uint64_t last_tick_us;    /* The replica's last tick as a leader. */
    uint64_t next_search_us;
};

void evictions_tick(struct node *n, struct replica *r);
/* True if the leader has just evicted an upload because a disk lacks space. The upload's space must then be
 * reclaimed early, because deleted data normally stays for longer than a writer waits for space. */
bool evictions_are_urgent(const struct node *n, const struct replica *r);
/* Notes that a leader has refused `q` for lack of space. Returns how long the write should wait, counted from its first
 * refusal, for uploads whose eviction may free enough space for `bytes` more bytes (kv/space_refusal.h). */
uint64_t evictions_note_refusal(struct node *n, struct replica *r, const struct kv_request *q, uint64_t bytes);
/* True if this node's disk needs the space of the idle uploads of the group of `r`. */
bool evictions_disk_wants_space(const struct node *n, const struct replica *r);
void evictions_space_wanted(const struct node *n, struct replica *r); /* Another member of the group has said so. */
void evictions_applied(struct node *n, struct replica *r, bool has_evicted); /* Call it after each command. */
/* The quota of a credential (auth/quota.h) needs the space of this idle upload. */
void evictions_want(struct node *n, uint64_t gid, uint32_t shard, uint64_t id);

#endif
