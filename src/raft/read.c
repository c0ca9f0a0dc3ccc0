/* Linearizable reads without the log (section 6.4).
 *
 * Reads that wait at a collect get one round: its number goes out with heartbeats that are made after the reads
 * came, and its index is the commit index of that moment. When a quorum has answered that round or a later one,
 * no newer leader can have committed anything before the reads came. A read never joins a round whose heartbeats
 * are already out: those answers may be older than the read (P24). Several rounds may be in flight.
 *
 * A round asks only as many members as a quorum needs, for it costs each of them as much as it costs the leader. They are those that were the first
 * to answer the last heartbeat, which goes to everybody. If they keep silent, everybody is asked. */
#include "base/mutant.h"
#include "raft/internal.h"

#define READ_LATE_US 3000u /* a quick member is late after this and twice the time that the last answers took */

enum rgkv_err raft_read(struct raft *r, uint64_t id)
{
    struct raft_reads *reads = &r->reads;
    if (r->role != RAFT_LEADER)
        return RGKV_NOT_LEADER;
    if (reads->n == READS_WAITING_MAX)
        return RGKV_BUSY;
    ARRAY_RESERVE_ONE(reads->items, reads->head + reads->n, reads->cap);
    reads->items[reads->head + reads->n++] = (struct raft_waiting_read){.id = id};
    return RGKV_OK;
}

static void result_put(struct raft_reads *reads, uint64_t id, uint64_t index)
{
    ARRAY_RESERVE_ONE(reads->results, reads->n_results, reads->results_cap);
    reads->results[reads->n_results++] = (struct raft_read_result){id, index};
}

/* Until an entry of its own term is committed a leader does not know what is committed. */
static bool knows_commit(const struct raft *r)
{
    return raft_term_at(r, r->hard.commit) == r->hard.term || MUTANT(read_before_noop);
}

static unsigned quick_wanted(const struct raft *r) { return raft_config_voters(&r->config) / 2 + !raft_is_voter(r, r->options.id); }

static unsigned quick_count(const struct raft *r)
{
    unsigned n = 0;
    for (unsigned i = 0; i < r->n_peers; i++)
        n += r->peers[i].quick && r->peers[i].voter;
    return n;
}

void raft_reads_choose(struct raft *r)
{
    r->reads.choice = r->reads.round;
    r->reads.chosen_us = r->now_us;
    r->reads.late_us = UINT64_MAX;
    for (unsigned i = 0; i < r->n_peers; i++)
        r->peers[i].quick = false;
}

static uint64_t late_from_now_us(const struct raft *r) { return r->now_us + READ_LATE_US + 2 * r->reads.answered_in_us; }

enum raft_asked raft_reads_begin_round(struct raft *r)
{
    struct raft_reads *reads = &r->reads;
    if (reads->assigned == reads->n || !knows_commit(r))
        return ASK_NOBODY;
    reads->round++;
    for (; reads->assigned < reads->n; reads->assigned++) {
        struct raft_waiting_read *read = &reads->items[reads->head + reads->assigned];
        read->round = reads->round;
        read->index = r->hard.commit;
    }
    raft_reads_confirm(r);
    if (reads->assigned == 0)
        return ASK_NOBODY; /* this member is a quorum */
    if (quick_count(r) < quick_wanted(r))
        return ASK_EVERYBODY;
    reads->late_us = MIN(reads->late_us, late_from_now_us(r));
    return ASK_QUICK;
}

static uint64_t peer_round(const struct raft *r, const struct raft_peer *p)
{
    return p->id == r->options.id ? r->reads.round : p->round;
}

static void reads_drop_front(struct raft_reads *reads, size_t n)
{
    reads->head += n;
    reads->n -= n;
    reads->assigned -= n;
    if (reads->head >= reads->n) {
        memmove(reads->items, reads->items + reads->head, reads->n * sizeof(*reads->items));
        reads->head = 0;
    }
}

void raft_reads_answered(struct raft *r, struct raft_peer *p, uint64_t round)
{
    p->round = MUTANT(read_old_round) ? r->reads.round : MAX(p->round, MIN(round, r->reads.round));
    if (p->voter && !p->quick && round >= r->reads.choice && quick_count(r) < quick_wanted(r)) {
        p->quick = true;
        r->reads.answered_in_us = r->now_us - r->reads.chosen_us;
    }
    raft_reads_confirm(r);
}

void raft_reads_confirm(struct raft *r)
{
    struct raft_reads *reads = &r->reads;
    if (reads->assigned == 0)
        return;
    uint64_t round = MUTANT(read_at_once) ? r->reads.round : raft_quorum(r, peer_round);
    size_t n = 0;
    for (; n < reads->assigned && reads->items[reads->head + n].round <= round; n++)
        result_put(reads, reads->items[reads->head + n].id, reads->items[reads->head + n].index);
    if (n == 0)
        return;
    reads_drop_front(reads, n);
    if (reads->late_us != UINT64_MAX)
        reads->late_us = reads->assigned ? late_from_now_us(r) : UINT64_MAX;
}

void raft_reads_fail(struct raft *r)
{
    struct raft_reads *reads = &r->reads;
    for (size_t i = 0; i < reads->n; i++)
        result_put(reads, reads->items[reads->head + i].id, 0);
    reads->head = reads->n = reads->assigned = 0;
    reads->late_us = UINT64_MAX;
}

void raft_reads_release(struct raft_reads *reads)
{
    mem_free(reads->items);
    mem_free(reads->results);
    *reads = (struct raft_reads){0};
}
