/* Clients' requests for keys, and the queue of linearizable reads (P24), which the controller uses too. */
#ifndef RGKV_NODE_SERVE_H
#define RGKV_NODE_SERVE_H

#include "node/node.h"

struct reads {
    struct read_wait *queue; /* Sorted by read id. */
    unsigned n, cap;
    bool deferred; /* Some reads may be ready, so the next turn serves the queue. */
    uint64_t last_id;
    uint64_t open_id;        /* New reads share this id until the next collect. 0: none is open. */
    uint64_t barrier_passed; /* The id of the last barrier that has left the queue in its turn. */
    uint64_t data_bytes;     /* Of the requests in the queue. */
};

void serve_kv(struct node *n, uint64_t conn, const struct msg *m);
void serve_kv_reply(struct node *n, uint64_t conn, uint64_t request_id, const struct kv_reply *reply);
void serve_kv_refuse(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id, enum rgkv_err err);
/* MSG_CTRL_READ, or a MSG_POLL that is not held. */
void serve_ctrl_read(struct node *n, uint64_t conn, const struct msg *m);
/* Queues a barrier, which is a read without a request. `barrier_passed` reaches its id when a new round has confirmed
 * the leader and the earlier reads have had their turn. A change of role drops it. BUSY, NOT_LEADER. */
MUST_USE enum rgkv_err serve_barrier(struct node *n, struct replica *r, uint64_t *ret_id);
void serve_confirm_reads(struct node *n, struct replica *r, const struct raft_ready *ready);
void serve_reads(struct node *n, struct replica *r);      /* Replies to the reads whose index is applied. */
void serve_drop_reads(struct node *n, struct replica *r); /* Replies NOT_LEADER to all reads. */
void serve_prefetched(struct reads *q, uint64_t job);
void serve_resume(struct reads *q); /* A connection has drained, or recalls have ended. */
void serve_conn_closed(struct reads *q, uint64_t conn);
void serve_release(struct reads *q);

#endif
