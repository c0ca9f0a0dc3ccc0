/* The followers' side of relaying (P107). chain.h has the leader's side.
 *
 *     leader ──RAFT_APPEND, RAFT_RELAY_ORDER──▶ relay ──RAFT_RELAYED──▶ target ──RAFT_APPEND_REPLY──▶ leader
 *
 * An order may arrive before its entries. The relay forwards each entry as soon as that is in memory, without waiting
 * for the disk. */
#ifndef RGKV_RAFT_RELAY_H
#define RGKV_RAFT_RELAY_H

#include "raft/raft.h"

struct relay_order { /* The entries (after, last] are still to be sent to `target`. */
    uint64_t term, target;
    uint64_t after, last;
};

void relay_receive_order(struct raft *r, const struct raft_message *m);
void relay_receive_entries(struct raft *r, const struct raft_message *m);
void relay_collect(struct raft *r); /* Sends the ordered entries that have arrived. */

#endif
