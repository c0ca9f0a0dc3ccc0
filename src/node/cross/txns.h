/* A leader's part in transactions over several shards. kv/txn/steps.h draws the protocol (P51 to P53). */
#ifndef RGKV_NODE_TXNS_H
#define RGKV_NODE_TXNS_H

#include "node/core/pending.h"

struct txns {
    struct txn_job *jobs; /* One for each struct kv_txn of the group. */
    unsigned n, cap;
    struct pending_list held_replies;
    uint64_t commits_held_until_us;
};

struct txn_request { /* A client's KV_TXN. */
    uint32_t shard;
    uint64_t client, seq; /* Client 0: none. */
};

void txns_tick(struct node *n, struct replica *r); /* Also called after each run of entries. */
uint64_t txns_deadline_us(const struct node *n, const struct replica *r);

/* True for a new KV_TXN with a participant that has left an earlier step without a reply for seconds. It is refused
 * for now, because it would block its files in the other shards until its timeout, and again at each retry. */
bool txns_would_stall(const struct node *n, const struct replica *r, const struct kv_request *q);
/* Called after each command. Returns the request if it is a transaction that is PENDING. */
struct txn_request txns_applied(struct replica *r, const struct kv_command *c, const struct kv_result *result);
/* Keeps the reply to such a request for a moment, so that the client gets the result without asking again.
 * False: the caller replies PENDING now. */
bool txns_hold_reply(struct node *n, struct replica *r, const struct txn_request *q, uint64_t conn,
                     uint64_t request_id);

/* For a snapshot: no commit is proposed before `until_us`. 0 ends the hold. */
void txns_hold_commits(struct txns *t, uint64_t until_us);
bool txns_are_drained(const struct replica *r); /* True if every commit has reached all its participants. */

void txns_step_down(struct node *n, struct replica *r);

#endif
