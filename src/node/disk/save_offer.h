/* The large entries that a save covers. The table may leave their bytes in the log (P113), if the log has them by then.
 * A member may apply an entry before its own log has it, so the save waits a moment for the log. */
#ifndef RGKV_NODE_SAVE_OFFER_H
#define RGKV_NODE_SAVE_OFFER_H

#include "node/node.h"

struct save_offer {
    struct raft_entry *entries; /* Each has a reference to its payload. */
    unsigned n, cap;
    struct kv_saving saving;
    uint64_t deadline_us; /* The NODE_SAVE is held back until this time at most. 0: none is held back. */
};

/* Gives the NODE_SAVE for the running save, now or in a later save_offer_due(). */
void save_offer_begin(struct node *n, struct replica *r, const struct kv_saving *saving);
void save_offer_due(struct node *n, struct replica *r); /* At the end of each turn, in any state of the replica. */
uint64_t save_offer_deadline_us(const struct node *n, const struct replica *r);
void save_offer_release(struct replica *r); /* No NODE_SAVE may be in flight. */

#endif
