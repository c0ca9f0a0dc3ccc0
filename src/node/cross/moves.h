/* A group's side of shard moves, and the entries that keep its logged time and its format current. */
#ifndef RGKV_NODE_MOVES_H
#define RGKV_NODE_MOVES_H

#include "node/cross/pull_source.h"
#include "node/cross/pulls.h"
#include "node/cross/shard_log.h"
#include "node/cross/throttle.h"

struct moves {
    bool idle;                        /* No shard needs work until the view or a shard's state changes. */
    uint64_t phase_index;             /* This leader's last entry that may change the state of a shard. */
    struct shard_proposal *proposals; /* One for each shard, or NULL. */
    struct pulling *pulls[PULLS_MAX];
    unsigned n_pulls;
    struct pull_stream *streams; /* pull_source.c */
    struct throttles throttles;
};

void moves_tick(struct node *n, struct replica *r);
void moves_wake(struct replica *r); /* The view or the state machine was replaced. */
void moves_applied(struct node *n, struct replica *r, const struct kv_command *c, enum rgkv_err result);
/* True if the logged time is stale. A KV_CLOCK is then in flight, and a client must retry its KV_TIME (P5, P18). */
bool moves_renew_time(struct node *n, struct replica *r);
uint64_t moves_deadline_us(const struct node *n, const struct replica *r);
void moves_release(struct replica *r);

#endif
