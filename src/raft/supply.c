/* Why a candidate may take entries from a member that does not lead: the candidate takes them only from a log that is
 * more up to date than its own. That log is a prefix of some leader's log, and by section 3.6.3 it has each committed
 * entry that the candidate has. So a truncation removes no such entry. Supplied entries are acknowledged to nobody, and
 * so commit nothing. Elections stay as they are. */
#include "base/mutant.h"
#include "raft/internal.h"

#define SUPPLY_TIMEOUT_US 3000000u /* For a read from a slow disk, and a megabyte on a thin link. */

static struct raft_entry_id last_entry(const struct raft *r)
{
    return (struct raft_entry_id){raft_log_last(&r->log), raft_log_last_term(&r->log)};
}

/* ---- the log-only member ---- */

static struct raft_message supply_new(const struct raft *r, uint64_t to)
{
    struct raft_message m = raft_message_new(r, RAFT_SUPPLY, to);
    m.commit = r->hard.commit;
    m.hint_index = raft_log_last(&r->log);
    m.hint_term = raft_log_last_term(&r->log);
    return m;
}

void supply_offer(struct raft *r, const struct raft_message *pre_vote)
{
    struct raft_entry_id theirs = {pre_vote->log_index, pre_vote->log_term};
    if (!r->options.log_only || raft_is_sticky(r) || !raft_entry_is_before(theirs, last_entry(r)) ||
        MUTANT(entries_not_supplied))
        return;
    if (pre_vote->term - 1 > r->hard.term) /* The candidate would ignore an offer of an older term. */
        raft_become_follower(r, pre_vote->term - 1, 0);
    struct raft_message offer = supply_new(r, pre_vote->from);
    raft_send(r, &offer);
}

void supply_receive_request(struct raft *r, const struct raft_message *m)
{
    if (!r->options.log_only || r->supply.state != SUPPLY_IDLE)
        return;
    raft_fetch_forget(r);
    r->supply = (struct supply){SUPPLY_DUE, m->from, m->round, MAX(m->log_index, r->kept_index)};
}

void supply_fetched(struct raft *r, const struct raft_input *input)
{
    if (r->supply.state == SUPPLY_READS)
        r->supply.state = input->n_entries ? SUPPLY_DUE : SUPPLY_IDLE;
}

static void send_entries(struct raft *r, uint64_t before_term, const struct raft_entry *entries, unsigned n)
{
    struct raft_message m = supply_new(r, r->supply.candidate);
    m.round = r->supply.round;
    m.log_index = r->supply.after;
    m.log_term = before_term;
    m.entries = entries;
    m.n_entries = n;
    if (n)
        raft_send(r, &m);
    r->supply.state = SUPPLY_IDLE;
}

void supply_collect(struct raft *r)
{
    struct supply *s = &r->supply;
    if (s->state != SUPPLY_DUE)
        return;
    struct raft_peer to = {.id = s->candidate, .next = s->after + 1, .state = PEER_REPLICATE};
    const struct raft_fetched *f = raft_fetched_for(r, &to);
    if (f) {
        send_entries(r, f->before_term, f->entries, f->n);
    } else if (s->after >= r->log.base_index) {
        send_entries(r, raft_term_at(r, s->after), raft_log_at(&r->log, to.next),
                     raft_entries_fitting(r, to.next, raft_log_last(&r->log), APPEND_BYTES_MAX));
    } else {
        s->state = SUPPLY_READS;
        raft_fetch(r, &to);
    }
}

/* ---- the candidate ---- */

static bool is_behind(const struct raft *r, const struct raft_message *m)
{
    return raft_entry_is_before(last_entry(r), (struct raft_entry_id){m->hint_index, m->hint_term});
}

static bool may_take(const struct raft *r, const struct raft_message *m)
{
    return !r->leader && r->role != RAFT_CANDIDATE && !r->mark_index && !r->options.log_only && m->hint_index &&
           m->hint_term <= m->term && is_behind(r, m);
}

/* The request waits for the sync, so the entries come no faster than the disk takes them. */
static void request(struct raft *r, uint64_t supplier, uint64_t after)
{
    struct raft_message m = raft_message_new(r, RAFT_SUPPLY_WANTED, supplier);
    m.log_index = after;
    m.round = ++r->supply.requests;
    r->supply.retry_us = r->now_us + SUPPLY_TIMEOUT_US;
    r->supply.from_commit = after <= r->hard.commit;
    raft_send_after_sync(r, &m, false);
}

/* This term's leader may count on the entries that a truncation removes, so a truncation begins a new term. */
static void take(struct raft *r, const struct raft_message *m)
{
    uint64_t last = m->log_index + m->n_entries;
    raft_become_follower(r, r->hard.term + raft_entries_conflict(r, m), 0);
    if (!raft_entries_take(r, m)) {
        r->ignored++;
        return;
    }
    raft_commit_to(r, MIN(m->commit, last));
    if (is_behind(r, m))
        request(r, m->from, last);
}

void supply_receive(struct raft *r, const struct raft_message *m)
{
    bool is_offer = !m->n_entries;
    if (!may_take(r, m) || (is_offer ? r->now_us < r->supply.retry_us : m->round != r->supply.requests))
        return;
    if (is_offer)
        request(r, m->from, MIN(raft_log_last(&r->log), m->hint_index - 1));
    else if (raft_entries_continue_log(r, m))
        take(r, m);
    else if (!r->supply.from_commit)
        request(r, m->from, r->hard.commit);
}
