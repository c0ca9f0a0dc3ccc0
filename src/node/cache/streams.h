/* A leader's streams of read leases (kv/cache/read_lease.h): their leases, their recalls and their time.
 *
 *     no stream ──a renewal──▶ offered ──a renewal names it──▶ named ──it is listed; a read round──▶ confirmed
 *         ▲                                                                                             │
 *         └──── abandoned; a recall is open or due when it has lapsed; STREAM_SILENCE_US ◀──────────────┘
 *
 * A client's record outlives its stream until the group's logged list no longer has it (lease_holders.h). */
#ifndef RGKV_NODE_STREAMS_H
#define RGKV_NODE_STREAMS_H

#include "kv/cache/facts.h"
#include "node/cache/lease_set.h"
#include "node/cache/slow_readers.h"
#include "node/node.h"

#define STREAM_SILENCE_US 10000000u
#define STREAM_RECALLS_MAX                                                                                             \
    1024u /* With so many open ones, a stream gets no leases, and the next recall is RECALL_ALL. */

struct stream_shard {
    uint32_t n_leases;
    uint32_t n_conflicts; /* Changes by others that have caused recalls since `counted_from_us`. */
    uint64_t counted_from_us;
    uint64_t blocked_until_us; /* The stream gets no leases here before. */
};

struct open_recall {
    uint32_t shard; /* Or EVERY_SHARD. */
    uint32_t bytes; /* In `encoded`. */
    uint64_t serial;
    uint64_t opened_us;
    bool of_key; /* RECALL_KEY or RECALL_NAME. */
};

struct stream {
    uint64_t id; /* 0: the client has no stream, and all fields are 0. */
    bool named;  /* The client has named it, so it has dropped the leases of other streams. */
    bool kernel;
    uint64_t conn;
    uint64_t seen_us;   /* Arrival of the last renewal. */
    uint64_t lapses_us; /* The client uses no lease from this time on, unless a renewal is confirmed. */
    struct lease_set leases;
    struct stream_shard *shards; /* NULL until the first lease. */
    uint64_t acked, sent;        /* Numbers of recalls. */
    struct open_recall *recalls; /* From number acked + 1 on. */
    unsigned n_recalls, recalls_cap;
    struct buf encoded; /* The same, by read_recall_put. */
};

struct lease_client {
    uint64_t client;
    struct stream stream;
    bool has_named;           /* It has named a stream of this leader. */
    uint64_t stays_listed_us; /* Without a named stream it is not unlisted before. */
    uint64_t listing_index;   /* Of the last KV_LEASE_HOLDER that this leader has proposed for it. */
};

struct streams {
    struct lease_client **clients; /* Sorted by id. */
    unsigned n;
    uint64_t n_leases;
    struct slow_readers slow;
    bool unsent;          /* A stream has recalls that streams_send_recalls() has not seen. */
    uint64_t deadline_us; /* lease_holders_tick() has no work before. */
};

static inline uint64_t stream_newest_recall(const struct stream *s) { return s->acked + s->n_recalls; }
/* The time for which a client may use its leases, counted from the arrival of a renewal. */
uint64_t stream_term_us(bool kernel);

struct lease_client *streams_find(const struct streams *all, uint64_t client); /* Or NULL. */
struct lease_client *streams_add(struct streams *all, uint64_t client);        /* Or finds it. */
void streams_remove(struct streams *all, unsigned i);                          /* It must have no stream. */
void streams_wake_at(struct streams *all, uint64_t at_us);

/* Adds a lease, or finds it. See struct lease_slot for the pointer. */
struct lease_slot *streams_add_lease(struct replica *r, struct stream *s, uint32_t shard, uint64_t key);
void streams_remove_lease(struct replica *r, struct stream *s, struct lease_slot *lease);

/* Opens a recall, which closes its shard; each kind but RECALL_ALL needs `shard`. RECALL_SHARD and RECALL_ALL also
 * remove the leases. A stream that has lapsed ends instead, and the result is false. */
bool streams_recall(struct node *n, struct replica *r, struct lease_client *c, const struct read_recall *recall);
/* Must precede any reply that has the number of a new recall. */
void streams_send_recalls(struct node *n, struct replica *r);
/* Appends a struct recalls_head, and the recalls after the number `after`. */
void streams_put_recalls(const struct replica *r, const struct stream *s, uint64_t after, struct buf *out);
void streams_acknowledge(struct node *n, struct replica *r, struct lease_client *c, uint64_t number);
void streams_end(struct node *n, struct replica *r, struct lease_client *c); /* With its leases and recalls. */

void streams_conn_closed(struct replica *r, uint64_t conn);
void streams_step_down(struct node *n, struct replica *r); /* Sends RECALL_ALL, so that clients look for the leader. */

#endif
