/* Elections (sections 3.4, 4.2.3, 9.6).
 *
 *              timeout              a quorum would               a quorum did
 *    FOLLOWER ---------> PRE_CANDIDATE ----------> CANDIDATE ------------------> LEADER
 *        ^                    | timeout: again         | timeout: PRE_CANDIDATE     |
 *        +--------------------+------------------------+----------------------------+
 *           a leader of this term; a higher term; (leader) no quorum heard of, removed
 *
 * A pre-vote changes no term, and whoever hears a leader refuses it: a member that cannot win, or that only
 * cannot hear, disturbs nobody. The term and the candidate's own vote are durable before any request for votes
 * leaves (they travel after the sync), so an answer proves that the own vote counts. A single voter gets no
 * answers: it appends its no-op in the same batch as its vote and leads when that entry is durable.
 *
 * A follower that is told that its leader's process has ended does not wait for the timeout, and grants others their pre-votes. If that was wrong,
 * the followers that were not told refuse, and the leader's next heartbeat ends the campaign: the term stays. */
#include "base/mutant.h"
#include "raft/internal.h"

#define ENDED_TURN_US 20000u   /* between two followers that replace a leader: longer than a campaign takes on a good network */
#define ENDED_ASK_US 5000u     /* the others hear of its end at about the same time, not at once */
#define ENDED_BACKLOG 256u     /* entries */
#define ENDED_MAIL_US 20000u   /* so long what it has sent before may arrive: that does not prove that it lives */

void raft_election_timer_reset(struct raft *r)
{
    uint64_t us = r->options.election_us;
    r->election_deadline_us = r->now_us + us + prng_below(&r->prng, us);
}

/* The candidate and then the voter store their votes, each perhaps behind another write. The timeout must cover these
 * writes, or a group that needs the vote of a slow disk would begin new terms for ever. */
static void ballot_timer_reset(struct raft *r)
{
    raft_election_timer_reset(r);
    r->election_deadline_us += 4 * r->slow_write_us;
}

static void term_set(struct raft *r, uint64_t term, uint64_t vote)
{
    ASSERT(term > r->hard.term);
    r->hard.term = term;
    r->hard.vote = vote;
    r->leader = r->ended = 0;
    r->verified = r->sure = 0;
    raft_outbox_clear(r);
}

void raft_become_follower(struct raft *r, uint64_t term, uint64_t leader)
{
    bool waited = r->role == RAFT_FOLLOWER;
    if (r->role == RAFT_LEADER) {
        raft_reads_fail(r);
        raft_fetch_forget(r);
        r->transfer_to = 0;
    }
    if (term > r->hard.term)
        term_set(r, term, 0);
    r->role = RAFT_FOLLOWER;
    r->leader = leader;
    if (!waited)
        raft_election_timer_reset(r);
}

static uint64_t rank_of(const struct raft *r, uint64_t member)
{
    const uint64_t of[] = {member, r->hard.term};
    return hash64(bytes_of(of, sizeof(of)));
}

/* How many other followers ask before this one. Ids and term mix the order: the groups that one process has led get different leaders, and a
 * member that cannot win is not the first again. */
static unsigned turn_after(const struct raft *r, uint64_t leader)
{
    uint64_t mine = rank_of(r, r->options.id);
    unsigned turn = r->options.campaigns_last ? r->n_peers : 0;
    for (unsigned i = 0; i < r->n_peers; i++)
        turn += r->peers[i].voter && r->peers[i].id != leader && rank_of(r, r->peers[i].id) < mine;
    return turn;
}

/* A leader serves nobody before it has applied what is committed: one that was restarted a moment ago lets the others go first. */
static void replace_soon(struct raft *r)
{
    bool late = r->hard.commit - r->applied > ENDED_BACKLOG;
    uint64_t turn = turn_after(r, r->leader) + (late ? r->n_peers : 0);
    r->election_deadline_us = MIN(r->election_deadline_us, r->now_us + turn * ENDED_TURN_US);
}

/* The followers of a silent leader ask in turns: random times would keep writers waiting for longer, and sometimes split the vote. The first one waits
 * an eighth more than the timeout, so that the others have given the leader up. All later rounds begin at random times. */
static uint64_t patience_us(const struct raft *r)
{
    uint64_t us = r->options.election_us;
    return us + us / 8 + turn_after(r, r->leader) * us / (r->n_peers + 2);
}

void raft_follow(struct raft *r, uint64_t leader)
{
    if (r->role != RAFT_FOLLOWER || r->leader != leader)
        raft_become_follower(r, r->hard.term, leader);
    r->leader_contact_us = r->now_us;
    r->election_deadline_us = r->now_us + patience_us(r);
    if (leader == r->ended && r->now_us < r->ended_us + ENDED_MAIL_US)
        replace_soon(r);
    else
        r->ended = 0;
}

bool raft_is_sticky(const struct raft *r)
{
    if (r->role == RAFT_LEADER)
        return true;
    return r->leader && r->leader != r->ended && r->now_us < r->leader_contact_us + r->options.election_us;
}

/* Whoever has not granted it yet. A question or its answer may have been lost, say to a peer that came back a moment ago: they
 * are asked again with each heartbeat interval (section 5.1 of the paper: RPCs are retried). */
static void votes_ask(struct raft *r, struct raft_message m)
{
    m.log_index = raft_log_last(&r->log);
    m.log_term = raft_log_last_term(&r->log);
    r->ask_again_us = r->now_us + (r->ended ? ENDED_ASK_US : r->options.heartbeat_us);
    for (unsigned i = 0; i < r->n_peers; i++) {
        m.to = r->peers[i].id;
        if (!r->peers[i].voter || r->peers[i].granted || m.to == r->options.id)
            continue;
        if (m.kind == RAFT_VOTE)
            raft_send_after_sync(r, &m, true);
        else
            raft_send(r, &m);
    }
}

static void votes_forget(struct raft *r)
{
    for (unsigned i = 0; i < r->n_peers; i++)
        r->peers[i].granted = r->peers[i].id == r->options.id;
}

static void pre_votes_ask(struct raft *r)
{
    struct raft_message m = raft_message_new(r, RAFT_PRE_VOTE, 0);
    m.term = r->hard.term + 1;
    votes_ask(r, m);
}

static void real_votes_ask(struct raft *r)
{
    struct raft_message m = raft_message_new(r, RAFT_VOTE, 0);
    m.transfer = r->campaign_transfer;
    votes_ask(r, m);
}

static void pre_campaign(struct raft *r)
{
    r->role = RAFT_PRE_CANDIDATE;
    r->leader = 0;
    votes_forget(r);
    raft_election_timer_reset(r);
    pre_votes_ask(r);
}

void raft_campaign(struct raft *r, bool transfer)
{
    r->role = RAFT_CANDIDATE;
    term_set(r, r->hard.term + 1, r->options.id);
    if (!MUTANT(pre_vote_counts))
        votes_forget(r);
    ballot_timer_reset(r);
    if (raft_is_only_voter(r)) {
        raft_append_own(r, RAFT_NOOP, NULL);
        return;
    }
    r->campaign_transfer = transfer;
    real_votes_ask(r);
}

/* No rule of the protocol allows it: whatever only the others had is lost. As with a single voter, it leads when its entry, hence its vote, is
 * durable. */
void raft_go_on_alone(struct raft *r, const struct raft_input *input)
{
    const struct raft_member *me = raft_config_member(&r->config, r->options.id);
    ASSERT(me);
    struct raft_config c = {.n = 1, .wish = r->config.wish, .members = {*me}};
    c.members[0].voter = true;
    raft_become_follower(r, r->hard.term, 0);
    r->role = RAFT_CANDIDATE;
    term_set(r, r->hard.term + 1, r->options.id);
    raft_election_timer_reset(r);
    for (unsigned i = 0; i < input->n_payloads; i++)
        raft_append_own(r, RAFT_COMMAND, input->payloads[i]);
    raft_append_config(r, &c);
}

bool raft_asks_for_votes(const struct raft *r)
{
    return (r->role == RAFT_PRE_CANDIDATE || r->role == RAFT_CANDIDATE) && !raft_is_only_voter(r);
}

static void ask_again(struct raft *r)
{
    if (!raft_asks_for_votes(r) || r->now_us < r->ask_again_us)
        return;
    if (r->role == RAFT_CANDIDATE)
        real_votes_ask(r);
    else
        pre_votes_ask(r);
}

static void raft_lead_begin(struct raft *r)
{
    r->role = RAFT_LEADER;
    r->leader = r->options.id;
    raft_fetch_forget(r);
    for (unsigned i = 0; i < r->n_peers; i++)
        raft_peer_init(r, &r->peers[i]);
    r->chain = (struct chain){0};
    raft_reads_choose(r);
    r->heartbeat_deadline_us = r->now_us + r->options.heartbeat_us;
    r->heartbeat_due = false;
}

void raft_vote_persisted(struct raft *r, uint64_t term)
{
    if (r->role == RAFT_CANDIDATE && term == r->hard.term && raft_is_only_voter(r))
        raft_lead_begin(r);
}

void raft_election_tick(struct raft *r)
{
    if (r->now_us >= r->election_deadline_us) /* Also a member that never campaigns must not name a dead leader. */
        r->leader = 0;
    if (r->now_us < r->election_deadline_us || !raft_may_campaign(r)) {
        ask_again(r);
        return;
    }
    if (!raft_is_only_voter(r))
        pre_campaign(r);
    else if (r->role == RAFT_CANDIDATE) /* its own disk is slow: a higher term would not help */
        raft_election_timer_reset(r);
    else
        raft_campaign(r, false);
}

void raft_peer_ended(struct raft *r, uint64_t peer)
{
    if (r->role != RAFT_FOLLOWER || !peer || r->leader != peer)
        return;
    r->ended = peer;
    r->ended_us = r->now_us;
    replace_soon(r);
    raft_election_tick(r);
}

/* Section 3.6.1: who votes must not know more than who asks. */
static bool log_is_behind(const struct raft *r, const struct raft_message *m)
{
    return raft_entry_is_before((struct raft_entry_id){m->log_index, m->log_term}, raft_last_promised(r)) && !MUTANT(vote_for_ignorant);
}

/* Two followers of a leader that has ended may ask at the same moment. If each granted the other, they would split the vote and wait for a whole
 * timeout. So the one with the earlier turn refuses. It does so for one timeout only: it may be unable to win. */
static bool goes_before(const struct raft *r, const struct raft_message *m)
{
    bool asks = r->role == RAFT_PRE_CANDIDATE && r->ended && r->now_us < r->ended_us + r->options.election_us;
    bool equal = m->term == r->hard.term + 1 && m->log_term == raft_log_last_term(&r->log) && m->log_index == raft_log_last(&r->log);
    return asks && equal && !r->options.campaigns_last && rank_of(r, r->options.id) < rank_of(r, m->from);
}

void raft_receive_pre_vote(struct raft *r, const struct raft_message *m)
{
    struct raft_message reply = raft_message_new(r, RAFT_PRE_VOTE_REPLY, m->from);
    reply.rejected = m->term <= r->hard.term || raft_is_sticky(r) || log_is_behind(r, m) || goes_before(r, m);
    if (!reply.rejected)
        reply.term = m->term;
    raft_send(r, &reply);
    if (r->role == RAFT_FOLLOWER && r->ended && log_is_behind(r, m))
        r->election_deadline_us = r->now_us; /* the member before it may not win: its own turn has come */
}

/* A learner votes when it is asked: only voters are, and its own log may not yet say that it is one. */
void raft_receive_vote(struct raft *r, const struct raft_message *m)
{
    bool free = r->hard.vote == m->from || (r->hard.vote == 0 && r->leader == 0) || MUTANT(vote_twice);
    struct raft_message reply = raft_message_new(r, RAFT_VOTE_REPLY, m->from);
    reply.rejected = !free || log_is_behind(r, m);
    if (!reply.rejected) {
        r->hard.vote = m->from;
        ballot_timer_reset(r);
    }
    if (MUTANT(vote_unsynced))
        raft_send(r, &reply);
    else
        raft_send_after_sync(r, &reply, !reply.rejected);
}

static uint64_t peer_granted(const struct raft *r, const struct raft_peer *p) { return p->granted; }

static bool campaign_won(struct raft *r, uint64_t voter)
{
    struct raft_peer *p = raft_peer(r, voter);
    if (p)
        p->granted = true;
    return raft_quorum(r, peer_granted) == 1;
}

void raft_receive_pre_vote_reply(struct raft *r, const struct raft_message *m)
{
    bool mine = r->role == RAFT_PRE_CANDIDATE && m->term == r->hard.term + 1 && !m->rejected;
    if (mine && campaign_won(r, m->from))
        raft_campaign(r, false);
}

void raft_receive_vote_reply(struct raft *r, const struct raft_message *m)
{
    if (r->role != RAFT_CANDIDATE || m->rejected || !campaign_won(r, m->from))
        return;
    raft_lead_begin(r);
    if (!r->options.no_noop && !MUTANT(no_noop))
        raft_append_own(r, RAFT_NOOP, NULL);
}
