/* A group's side of shard moves, and the entries that keep its logged time and its format current. */
#ifndef RGKV_NODE_MOVES_H
#define RGKV_NODE_MOVES_H

#include "node/core/pending.h"
#include "node/core/remote.h"
#include "node/cross/throttle.h"

#define PULLS_MAX 64u /* In one replica, including those whose source is silent. */

/* One shard that this group imports. Each is allocated alone, because its call must stay in place. */
struct pulling {
    struct remote_call call; /* One for each piece. A pull chooses the members to ask by itself. */
    uint32_t shard;
    uint64_t epoch, sent_us;
    uint64_t position;            /* Hash of the import's round and cursor when the request was sent. */
    unsigned silences;            /* Requests in a row without a reply. */
    bool logged;                  /* The last reply is proposed but not applied yet. */
    uint64_t steps, source_steps; /* Progress while the source prepares the next round. */
    char addr[ADDR_BYTES_MAX];    /* Hint at the source's leader. "": the request goes to all its members. */
    bool waiting;                 /* A reply is due. */
    bool all;                     /* The request went to all members. */
    bool heard;                   /* A member replied, but not as the leader. */
    bool large;                   /* The shard did not fit into the first reply. */
    bool hurried;                 /* The last piece had more than the usual size: writers wait for the copy. */
    enum ctrl_refusal refusal;    /* The reason why this group cannot finish the import. */
};
struct moves {
    bool idle;                        /* No shard needs work until the view or a shard's state changes. */
    uint64_t phase_index;             /* This leader's last entry that may change the state of a shard. */
    struct shard_proposal *proposals; /* One for each shard, or NULL. */
    struct pulling *pulls[PULLS_MAX];
    unsigned n_pulls;
    struct pending_list held_pulls;
    struct throttles throttles;
};

void moves_tick(struct node *n, struct replica *r);
void moves_wake(struct replica *r); /* The view or the state machine was replaced. */
void moves_pull_request(struct node *n, uint64_t conn, const struct msg *m);
void moves_prefetched(struct node *n, struct replica *r, uint64_t job);
uint64_t moves_steps(const struct replica *r, uint32_t shard);
void moves_applied(struct node *n, struct replica *r, const struct kv_command *c, enum rgkv_err result);
/* True if the logged time is stale. A KV_CLOCK is then in flight, and a client must retry its KV_TIME (P5, P18). */
bool moves_renew_time(struct node *n, struct replica *r);
uint64_t moves_deadline_us(const struct node *n, const struct replica *r);
void moves_release(struct replica *r);

#endif
