#include "node/cross/txn_pace.h"

#include "kv/txn/txn.h"
#include "node/internal.h"

static unsigned count_lines(const struct kv_request *q)
{
    unsigned count = 0;
    struct txn t;
    struct txn_line unused;
    for (bool is_txn = q->op == KV_TXN && txn_parse(q->data, &t); is_txn && txn_next(&t.lines, &unused);)
        count++;
    return count;
}

bool txn_is_large(const struct kv_request *q) { return count_lines(q) >= TXN_PACE_LINES_MIN; }

/* True if each other voter that answers has applied the entry. */
static bool is_applied_by_voters(const struct replica *r, uint64_t index)
{
    const struct raft_config *config = raft_config(r->raft);
    ARRAY_FOR_EACH(const struct raft_member, m, config->members, config->n) {
        struct raft_peer_status peer;
        if (m->voter && m->id != r->desc.member && raft_peer_status(r->raft, m->id, &peer) && peer.answers &&
            peer.applied < index)
            return false;
    }
    return true;
}

bool txn_pace_admits(const struct node *n, struct replica *r, const struct kv_request *q)
{
    struct txn_pace *p = &r->txns.pace;
    const unsigned n_lines = count_lines(q);
    if (n_lines < TXN_PACE_LINES_MIN)
        return true;
    if (p->n_lines >= TXN_PACE_PORTION_LINES) {
        struct raft_status status;
        if (n->now_us < p->began_us + TXN_PACE_WAIT_US && !is_applied_by_voters(r, p->began_index))
            return false;
        raft_status(r->raft, &status);
        *p = (struct txn_pace){.began_index = status.last_index, .began_us = n->now_us};
    }
    p->n_lines += n_lines;
    return true;
}
