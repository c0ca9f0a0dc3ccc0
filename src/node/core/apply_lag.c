#include "node/core/apply_lag.h"

#include "kv/txn/txn.h"
#include "node/internal.h"

bool txn_is_large(const struct kv_request *q)
{
    struct reader r = reader_of(q->data);
    struct txn_caller caller;
    struct txn_line line;
    unsigned n_lines = 0;
    if (q->op != KV_TXN || !txn_caller_read(&r, &caller))
        return false;
    while (n_lines < LARGE_TXN_LINES && txn_next(&r.rest, &line))
        n_lines++;
    return n_lines == LARGE_TXN_LINES;
}

/* True if the member is a voter that the leader waits for, and has yet to apply the entry. */
static bool is_behind(const struct replica *r, const struct raft_member *m, uint64_t index)
{
    struct raft_peer_status peer;
    if (!m->voter || !raft_peer_status(r->raft, m->id, &peer) || !peer.answers)
        return false;
    const uint64_t applied = m->id == r->desc.member ? r->applied.index : peer.applied;
    return applied >= r->apply_lag.overdue_index && applied < index;
}

bool apply_lag_admits(const struct node *n, struct replica *r)
{
    struct apply_lag *lag = &r->apply_lag;
    const struct slow_entry oldest = lag->entries[lag->oldest];
    const struct raft_config *config = raft_config(r->raft);
    bool must_wait = false;
    ARRAY_FOR_EACH(const struct raft_member, m, config->members, config->n)
        must_wait |= is_behind(r, m, oldest.index);
    if (must_wait && n->now_us < oldest.logged_us + APPLY_LAG_WAIT_US)
        return false;
    if (must_wait)
        lag->overdue_index = oldest.index;
    return true;
}

void apply_lag_logged(const struct node *n, struct replica *r)
{
    struct apply_lag *lag = &r->apply_lag;
    struct raft_status status;
    raft_status(r->raft, &status);
    lag->entries[lag->oldest] = (struct slow_entry){status.last_index, n->now_us};
    lag->oldest = (lag->oldest + 1) % APPLY_LAG_ENTRIES;
}

void apply_lag_step_down(struct node *n, struct replica *r) { r->apply_lag = (struct apply_lag){0}; }
