/* Linearizable reads (P24): each waits for its round of heartbeats, and then until that round's index is applied. */
#ifndef RGKV_NODE_READS_H
#define RGKV_NODE_READS_H

#include "node/core/pending.h"

struct read_wait {
    struct pending pending;
    uint64_t read_id; /* The reads of one round share it. */
    uint64_t index;   /* Of the round, once it is confirmed. */
};

struct reads {
    struct pending_list unconfirmed, confirmed; /* Sorted by read id. Local reads have none (V14). */
    bool deferred;                              /* Some reads may be ready, so the next turn serves them. */
    uint64_t last_id;
    uint64_t open_id;        /* New reads share this id until the next collect. 0: none is open. */
    uint64_t barrier_passed; /* The id of the last barrier that has had its turn. */
    uint64_t data_bytes;     /* Of the waiting requests. */
};

static inline unsigned reads_count(const struct reads *q) { return q->unconfirmed.n + q->confirmed.n; }
static inline void reads_resume(struct reads *q) { q->deferred |= q->confirmed.n > 0; } /* An obstacle has gone. */

/* As pending_add(), for a struct that begins with a struct read_wait. BUSY, NOT_LEADER. */
MUST_USE enum rgkv_err reads_add(struct node *n, struct replica *r, const struct pending_kind *kind, uint64_t conn,
                                 uint64_t request_id, struct read_wait **ret_w);
/* Adds a barrier, which is a read without a request. `barrier_passed` reaches its id when a new round has confirmed
 * the leader and the earlier reads have had their turn. A change of role drops it. BUSY, NOT_LEADER. */
MUST_USE enum rgkv_err reads_barrier(struct node *n, struct replica *r, uint64_t *ret_id);
void reads_confirm(struct reads *q, const struct raft_ready *ready);
/* True if the confirmed read's index is not applied, or if this turn or its connection has no room. */
bool reads_must_wait(const struct node *n, struct replica *r, const struct read_wait *w);
void reads_serve(struct node *n, struct replica *r); /* Tries to reply to the confirmed reads. */
struct msg *reads_copy_request(const struct msg *m); /* With the bytes that a read needs. mem_free() frees it all. */

#endif
