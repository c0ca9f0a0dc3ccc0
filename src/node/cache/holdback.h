/* Nothing newer leaves a shard until its open recalls of read leases have ended (P44).
 *
 * A message is made at once, and waits here only for the recalls that were open at that time. So later recalls cannot
 * starve it. Recalls have *serials*, which count over all streams of the leader. */
#ifndef RGKV_NODE_HOLDBACK_H
#define RGKV_NODE_HOLDBACK_H

#include "node/core/pending.h"

#define EVERY_SHARD UINT32_MAX /* In place of a shard. */

enum held_kind { HELD_CHANGE, HELD_READ, HELD_NOTICE };

struct holdback {
    uint64_t serial; /* Of the newest recall. */
    /* The serials of the oldest open recalls, or 0: for each shard, of those for every shard, and of all. */
    uint64_t *oldest, oldest_for_every_shard, oldest_of_all;
    bool taking_over;         /* Clients may still use the leases of an earlier leader, so all shards wait. */
    struct pending_list held; /* In the order in which they were made. */
    uint64_t held_bytes;
    bool released; /* Recalls have ended, and node.c has not woken the other parts yet. */
};

static inline bool recall_is_open_up_to(uint64_t oldest, uint64_t serial) { return oldest && oldest <= serial; }

/* True if the recalls up to `serial` have ended in the shard. */
static inline bool holdback_has_passed(const struct holdback *h, uint32_t shard, uint64_t serial)
{
    if (h->taking_over)
        return false;
    if (!recall_is_open_up_to(h->oldest_of_all, serial))
        return true;
    return shard != EVERY_SHARD && !recall_is_open_up_to(h->oldest_for_every_shard, serial) &&
           !recall_is_open_up_to(h->oldest[shard], serial);
}

bool holdback_is_closed(const struct holdback *h, uint32_t shard); /* A message that is made now would wait. */
bool holdback_is_full(const struct holdback *h, uint32_t shard);   /* A read must not be served yet, to bound memory. */
/* As node_reply(), but the message waits if the shard is closed. */
void holdback_send(struct node *n, struct replica *r, uint32_t shard, enum held_kind kind, uint64_t conn,
                   uint64_t request_id, struct msg *m);

uint64_t holdback_open_recall(struct replica *r, uint32_t shard); /* Returns its serial. */
/* When recalls have ended: holdback_forget_recalls(), holdback_note_recall() for each open one, holdback_flush(). */
void holdback_forget_recalls(struct replica *r);
void holdback_note_recall(struct replica *r, uint32_t shard, uint64_t serial);
void holdback_flush(struct node *n, struct replica *r);
void holdback_set_taking_over(struct node *n, struct replica *r, bool taking_over);
bool holdback_take_released(struct holdback *h); /* Clears `released`. */

void holdback_step_down(struct node *n, struct replica *r);

#endif
