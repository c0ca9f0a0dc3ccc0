/* The holds that a replica has applied (P154). serve.c delays the reads for them, and hold_gate.h the changes.
 *
 * A hold lapses after HOLD_LAPSE_US, not counting the time in which its writer could not have finished the value:
 *
 *   - A follower lets holds lapse only when it hears from its leader, so they survive an election of any length.
 *   - The leader pauses a hold while the writer's reply is held back (holdback.h), and after an election.
 *
 * Only the leader gets the notices that end holds, so a follower also has the holds of finished files. */
#ifndef RGKV_NODE_HOLDS_H
#define RGKV_NODE_HOLDS_H

#include "base/timers.h"
#include "node/node.h"

/* A request that has waited this long for a hold is refused with MOVING, and its client repeats it. It must not wait
 * longer, because a client suspects a node that has not answered for twice this time. */
#define HOLD_WAIT_US 100000u
/* A new leader keeps each hold at least this long, so that the writer has time to find that leader. */
#define HOLD_GRACE_US 1000000u

struct replica;

struct hold_id {
    uint64_t client, number; /* {0}: none. */
};
static inline bool hold_id_equal(struct hold_id a, struct hold_id b)
{
    return a.client == b.client && a.number == b.number;
}

struct holds {
    struct hold *files;     /* By shard and inode number, in the order of their entries. */
    struct holder *holders; /* By client. */
    struct hold *paused;
    struct timers lapses; /* Of the holds that are not paused. */
    unsigned *n_in_shard; /* NULL until the first hold. */
    uint64_t n_ended;
    /* `led_us` is the last time at which the group is known to have had a leader, and `term` is that leader's term. */
    uint64_t term, led_us;
};

struct hold_id holds_find(const struct replica *r, uint32_t shard, uint64_t ino);
unsigned holds_count(const struct replica *r, uint32_t shard); /* The shard may be EVERY_SHARD. */
/* True if the replica leads, and has applied all entries of earlier leaders, and so knows their holds. */
bool holds_are_known(const struct replica *r);
/* Returns the hold for which a read with this reply must wait, or {0}. */
struct hold_id holds_delay_read(const struct replica *r, const struct kv_request *q, const struct kv_reply *reply);
/* Returns the hold that a change opens or continues if it succeeds, or {0}. */
struct hold_id holds_opened_by(const struct kv_request *q);

/* Called for each command, after its recalls have been opened. */
void holds_applied(struct node *n, struct replica *r, const struct kv_command *c, const struct kv_result *result);
/* Ends the holds that a KV_HOLD_NOTICE names. False: the notice must wait until holds_are_known(). */
bool holds_serve_notice(struct replica *r, const struct kv_request *notice, struct kv_reply *ret_reply);
/* Called after raft has processed a message from `member`. */
void holds_heard_from(struct node *n, struct replica *r, uint64_t member);

void holds_elected(struct node *n, struct replica *r);
void holds_tick(struct node *n, struct replica *r); /* Also called when recalls have ended. */
uint64_t holds_deadline_us(const struct node *n, const struct replica *r);
void holds_step_down(struct node *n, struct replica *r);
void holds_release(struct replica *r);

#endif
