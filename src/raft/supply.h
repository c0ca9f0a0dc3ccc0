/* A log-only member cannot lead, and refuses its vote to a candidate that lacks its entries. So the member *supplies*
 * those entries to the candidate (P133).
 *
 *     candidate                      log-only member
 *     RAFT_PRE_VOTE ───────────────▶ refuses
 *                   ◀─────────────── RAFT_SUPPLY without entries: an offer
 *     RAFT_SUPPLY_WANTED ──────────▶ reads its log                ┐ until the candidate's log
 *                   ◀─────────────── RAFT_SUPPLY with entries     ┘ is as up to date
 *
 * After a lost message the candidate's next pre-vote starts the exchange again. */
#ifndef RGKV_RAFT_SUPPLY_H
#define RGKV_RAFT_SUPPLY_H

#include "raft/raft.h"

struct supply {
    /* At the log-only member: the request that is being answered. */
    enum { SUPPLY_IDLE, SUPPLY_DUE, SUPPLY_READS } state;
    uint64_t candidate, round, after;
    /* At the candidate: */
    uint64_t requests; /* The `round` of its last request. */
    uint64_t retry_us; /* Offers are ignored until this time. */
    bool from_commit;  /* The last request has named the commit index, so there is no earlier entry to try. */
};

void supply_offer(struct raft *r, const struct raft_message *pre_vote); /* Only if the sender's log is behind. */
void supply_receive_request(struct raft *r, const struct raft_message *m);
void supply_fetched(struct raft *r, const struct raft_input *input);
void supply_collect(struct raft *r);
void supply_receive(struct raft *r, const struct raft_message *m);

#endif
