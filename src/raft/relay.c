#include "base/mutant.h"
#include "raft/internal.h"

/* An order that does not continue the last one replaces it. The leader notices entries that are never sent. */
void relay_receive_order(struct raft *r, const struct raft_message *m)
{
    struct relay_order *o = &r->relay_order;
    raft_follow(r, m->from);
    if (m->order.target == r->options.id || !raft_is_voter(r, m->order.target)) {
        r->ignored++;
        return;
    }
    bool continues = o->term == m->term && o->target == m->order.target && o->last == m->log_index;
    *o = (struct relay_order){m->term, m->order.target, continues ? o->after : m->log_index, m->order.last};
}

/* Up to `verified` this log equals the leader's, so the target gets exactly what the leader would have sent. */
void relay_collect(struct raft *r)
{
    struct relay_order *o = &r->relay_order;
    uint64_t last = MIN(o->last, r->verified);
    if (o->term != r->hard.term || o->after < r->log.base_index)
        return;
    while (o->after < last) {
        struct raft_message m = raft_message_new(r, RAFT_RELAYED, o->target);
        m.log_index = o->after;
        m.log_term = raft_term_at(r, o->after);
        m.entries = raft_log_at(&r->log, o->after + 1);
        m.n_entries = raft_entries_fitting(r, o->after + 1, last, ENTRY_BYTES_MAX);
        ASSERT(m.entries && m.n_entries);
        raft_send(r, &m);
        o->after += m.n_entries;
    }
}

/* A relay may go on sending after the leader's death, so its entries must not delay the election. */
void relay_receive_entries(struct raft *r, const struct raft_message *m)
{
    if (r->role != RAFT_FOLLOWER || !r->leader || !raft_is_voter(r, m->from))
        return;
    if (MUTANT(relayed_is_heartbeat))
        raft_follow(r, r->leader);
    struct raft_message append = *m;
    append.kind = RAFT_APPEND;
    append.from = r->leader;
    append.commit = 0;
    raft_append_take(r, &append);
}
