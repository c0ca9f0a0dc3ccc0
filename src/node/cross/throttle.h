/* The writers of a shard that is being copied must not outrun the copy (P16).
 *
 * A copy ends only if its rounds get shorter. They do so by themselves if the writers are slow, or mostly overwrite
 * the same data. So round r has an *allowance* of 1/2^r of the shard's size. No writer is slowed until the shard has
 * grown by the allowance during the round, or the round has sent twice the allowance.
 *
 * From then on, each byte that the destination fetches lets the writers change half a byte, so the rounds keep halving.
 * A writer that needs less never waits. A stalled copy throttles no writer.
 *
 * Changes wait for their turn in the order of arrival, before they are logged. Clients take a long silence for a dead
 * node, so after THROTTLE_HOLD_US a change is refused with BUSY. It keeps its turn when it is sent again. */
#ifndef RGKV_NODE_THROTTLE_H
#define RGKV_NODE_THROTTLE_H

#include "node/core/pending.h"

#define THROTTLE_FIRST_BYTES (4u << 20) /* Writers may change this much when the throttle comes into force. */
#define THROTTLE_HOLD_US 100000u        /* A waiting change is refused after this long. */
#define THROTTLE_WAIT_US_MAX 3000000u   /* After this total wait a change is logged, so that no call times out. */
#define THROTTLE_STALL_US 2000000u      /* A copy that has not advanced for this long counts as stalled. */
#define THROTTLE_REPORTED_US 10000000u  /* The status names slowed writers this long, so that it does not flicker. */

struct throttles {
    struct throttle *shards; /* One for each shard, or NULL. */
    uint64_t *slowed_us;     /* Likewise: when a change last had to wait, or 0. */
    struct pending_list held;
    uint64_t held_bytes;
};

/* True if a change of the shard had to wait within the last `within_us`. */
static inline bool throttle_has_slowed(const struct throttles *all, uint32_t shard, uint64_t within_us, uint64_t now_us)
{
    return all->slowed_us && all->slowed_us[shard] && now_us < all->slowed_us[shard] + within_us;
}

typedef enum rgkv_err throttle_proposer(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                                        const struct kv_request *q);

/* Calls `propose` now or at the change's turn. The caller sends a returned error; the throttle sends a later error. */
enum rgkv_err throttle_propose(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                               const struct kv_request *q, throttle_proposer *propose);
/* Records that the leader has answered the pull `q` with `bytes` bytes. `position` identifies its round and cursor. */
void throttle_sent(struct node *n, struct replica *r, const struct kv_pull *q, uint64_t position, size_t bytes);
/* True if the shard's writers were slowed in the last second. */
bool throttle_slowed_lately(const struct node *n, const struct replica *r, uint32_t shard);
void throttle_tick(struct node *n, struct replica *r);
void throttle_release(struct replica *r);

#endif
