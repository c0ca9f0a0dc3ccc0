/* Elections and handovers, and what a new leader may do before its first entry is stored. */
#include "tests/sim/scenarios/late/late.h"

/* The follower misses an entry, so the leader must not hand over to it; durable_check_handover() checks that. Then the
 * follower must get the entry, although no further write reveals the gap. */
static void handover_to_lagging_follower(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    late->passes = follower_gets_no_entries;
    key_put(s, 0, 10);
    transfer(s, GROUP, replica_of(s, late->follower).member);
    pass(s, 1000);
    check(s, leader_machine(s, GROUP) == late->leader, "the leader stays");
    late->passes = NULL;
    within(s, 3000, truth_caught_up, "the follower gets the lost entry");
}

static bool lagging_follower_campaigns(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    bool asks_for_vote = is_of_group(p) && p->msg.raft.message.kind == RAFT_VOTE;
    if (asks_for_vote && from != s->bed->late.follower)
        return false;
    return only_follower_campaigns(s, from, to, p) && follower_gets_no_entries(s, from, to, p);
}

static void lagging_candidate(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    late->passes = lagging_follower_campaigns;
    key_put(s, 0, 10);
    machine_down(s, late->leader);
    pass(s, 5000);
    check(s, !has_leader(s), "a member that lacks a committed entry is not elected");
    late->passes = NULL;
}

static bool records_rival(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (is_of_group(p) && from != s->bed->late.leader && from != s->bed->late.follower)
        record(s, from, to, p);
    return true;
}

static bool records_vote_reply(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (is_of_group(p) && p->msg.raft.message.kind == RAFT_VOTE_REPLY)
        record(s, from, to, p);
    return true;
}

/* With pre-votes, a term seldom has two candidates. So the test forges the second candidate: it rewrites a recorded
 * frame of the third member into a vote request. */
static void second_candidate(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    uint64_t leader = replica_of(s, late->leader).member;
    if (log_of(s, late->follower)->vote != leader)
        late->follower = 3 + (late->leader + 2) % 3;
    check(s, log_of(s, late->follower)->vote == leader, "the follower has voted for the leader");
    late->passes = records_rival;
    within(s, 5000, has_recorded, "the third member sends a frame");
    if (s->failed)
        return;
    late->passes = records_vote_reply;
    pass(s, 10); /* The original arrives. */
    struct node_replica_info voter = replica_of(s, late->follower);
    struct msg_raft *m = &late->parcel->msg.raft;
    m->envelope.to = voter.member;
    m->message = (struct raft_message){.kind = RAFT_VOTE, .from = m->envelope.from, .to = voter.member};
    m->message.term = m->message.log_term = log_of(s, late->follower)->term;
    m->message.log_index = last_index(s, late->follower);
    late->to = late->follower;
    deliver_again(s);
    check(s, late->parcel && late->parcel->msg.raft.message.rejected, "the second candidate is refused");
    late->passes = NULL;
}

static bool appends_are_empty(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    struct raft_message *m = &p->msg.raft.message;
    while (is_of_group(p) && m->kind == RAFT_APPEND && m->n_entries)
        blob_unref(m->entries[--m->n_entries].payload);
    return true;
}

/* All members have the old leader's last entries, but no follower gets the new leader's first entry. Invariants fail if
 * the new leader commits the old entries or changes the members meanwhile. */
static void first_entry_is_not_stored(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    struct ctrl_command add = {.op = CTRL_ADD_MEMBER, .gid = GROUP};
    if (!idle_group(s))
        return;
    late->passes = nothing_commits;
    appenders_start(s, 10000);
    pass(s, 50);
    late->passes = appends_are_empty;
    machine_down(s, late->leader);
    machine_up(s, late->leader);
    within(s, 20000, has_leader, "a leader is elected");
    memcpy(add.addr, s->machines[LEARNER].addr, sizeof(add.addr));
    check(s, !bed_command(s, &add), "a member is added");
    pass(s, 1000);
    late->passes = NULL;
    appenders_stop(s);
}

const struct scenario scenarios_late_elections[] = {
    {"L20", "A follower that lags gets no handover, but the lost entry", 6, -1, SCRIPT(handover_to_lagging_follower),
     true},
    {"L21", "A member that lacks a committed entry is not elected", 6, -1, SCRIPT(lagging_candidate), true},
    {"L22", "The second candidate of a term gets no vote", 6, -1, SCRIPT(second_candidate), true},
    {"L24", "Commits and changes of members wait for a leader's first entry", 9, -1, SCRIPT(first_entry_is_not_stored),
     true},
    {0},
};
