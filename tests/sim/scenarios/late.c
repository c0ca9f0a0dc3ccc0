/* Frames are held back, or a copy arrives long after the original, at the moment when that would do harm. Random faults
 * hardly ever build these situations. Each scenario checks that it has built its own. */
#include "tests/sim/bed.h"
#include "tests/sim/calls.h"

#include <limits.h>
#include <stdio.h>

#define GROUP 100u
#define NAME_BYTES 16u

static void deliver_again(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    check(s, late->parcel, "a frame was recorded");
    if (s->failed)
        return;
    sim_at(s, 1, (struct sim_event){.kind = SIM_FRAME, .who = late->to, .from = late->from, .parcel = late->parcel});
    late->parcel = NULL;
    pass(s, 100);
}

static void record(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    struct bed_late *late = &s->bed->late;
    if (late->parcel)
        return;
    p->refs++;
    late->parcel = p;
    late->from = from;
    late->to = to;
}

/* One group has all keys, and nothing is in flight. False: the run has failed. */
static bool idle_group(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    join(s, GIDS(GROUP));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 10);
    pass(s, 1000);
    late->leader = leader_machine(s, GROUP);
    check(s, late->leader != UINT_MAX, "the group has a leader");
    late->follower = 3 + (late->leader + 1) % 3;
    return !s->failed;
}

static bool is_of_group(const struct sim_parcel *p)
{
    return p->msg.kind == MSG_RAFT && p->msg.raft.envelope.gid == GROUP;
}

static struct node_replica_info replica_of(const struct sim *s, unsigned machine)
{
    struct node_replica_info i;
    for (unsigned k = 0; s->machines[machine].node && node_replica_info(s->machines[machine].node, k, &i); k++)
        if (i.gid == GROUP)
            return i;
    return (struct node_replica_info){0};
}

static bool has_leader(struct sim *s) { return leader_machine(s, GROUP) != UINT_MAX; }

static void replace_leader(struct sim *s)
{
    machine_down(s, s->bed->late.leader);
    within(s, 20000, has_leader, "another leader is elected");
}

/* ---- the log ---- */

/* Only one follower receives entries, and its acknowledgement is recorded. The other one can do nothing but vote. */
static bool passes_beside_leader(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    const struct bed_late *late = &s->bed->late;
    const struct raft_message *m = &p->msg.raft.message;
    if (!is_of_group(p))
        return true;
    if (from == late->follower && m->kind == RAFT_APPEND_REPLY && !m->rejected)
        record(s, from, to, p);
    if (from == late->follower || to == late->follower)
        return to == late->follower && !late->parcel;
    return m->kind != RAFT_APPEND && (m->kind != RAFT_PRE_VOTE || from == late->leader);
}

static bool acknowledged_index_is_reused(struct sim *s)
{
    const struct bed_late *late = &s->bed->late;
    const struct raft *r = replica_of(s, late->leader).raft;
    struct raft_status status;
    if (!r || !late->parcel)
        return false;
    const struct raft_message *ack = &late->parcel->msg.raft.message;
    raft_status(r, &status);
    return status.role == RAFT_LEADER && status.term > ack->term && raft_term_at(r, ack->log_index) == status.term;
}

/* A leader sends an entry, fails to write it, restarts and leads again. Its new entry at that index is on no other
 * disk, whatever the old acknowledgement says. The invariant durable_check_commit sees a wrong commit. */
static void old_acknowledgement(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    late->passes = passes_beside_leader;
    s->machines[late->leader].hurt = true;
    vfs_mem_fail(s->machines[late->leader].disk, VFS_MEM_WRITE, 1, RGKV_IO);
    appenders_start(s, 10000);
    within(s, 20000, acknowledged_index_is_reused, "the leader has another entry at the acknowledged index");
    pass(s, 10);
    deliver_again(s);
    late->passes = NULL;
    appenders_stop(s);
}

static bool nothing_commits(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (is_of_group(p) && to == s->bed->late.follower && p->msg.raft.message.n_entries)
        record(s, from, to, p);
    return !is_of_group(p) || to != s->bed->late.leader;
}

static bool group_is_silent(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p) { return !is_of_group(p); }

static uint64_t last_index(const struct sim *s, unsigned machine)
{
    struct raft_status status;
    raft_status(replica_of(s, machine).raft, &status);
    return status.last_index;
}

/* A follower has acknowledged the entries behind those of a late append, so it must keep them. After a restart
 * only their terms protect them. */
static void old_append(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    s->network.delay_max_us = s->network.delay_min_us; /* The appends arrive in order. */
    late->passes = nothing_commits;
    appenders_start(s, 10000);
    pass(s, 10);
    clients_start(s);
    pass(s, 10);
    late->passes = group_is_silent;
    pass(s, 10);
    machine_down(s, late->follower);
    machine_up(s, late->follower);
    pass(s, 20);
    uint64_t last = s->failed ? 0 : last_index(s, late->follower);
    const struct raft_message *m = late->parcel ? &late->parcel->msg.raft.message : NULL;
    check(s, m && m->log_index + m->n_entries < last, "the follower has newer entries");
    deliver_again(s);
    check(s, last_index(s, late->follower) >= last, "the follower keeps its entries");
    late->passes = NULL;
    clients_stop(s);
    appenders_stop(s);
}

static const struct sim_durable *log_of(struct sim *s, unsigned machine)
{
    return &disk_stored(&s->machines[machine], replica_of(s, machine).replica)->durable;
}

static bool holds_handover(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (!is_of_group(p) || p->msg.raft.message.kind != RAFT_TIMEOUT_NOW)
        return true;
    record(s, from, to, p);
    return false;
}

/* The leader's entries reach only one follower, and no newer term reaches the leader. */
static bool leader_is_left_behind(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    const struct bed_late *late = &s->bed->late;
    const struct raft_message *m = &p->msg.raft.message;
    if (!is_of_group(p))
        return true;
    if (from == late->leader)
        return holds_handover(s, from, to, p) && (to == late->follower || m->kind != RAFT_APPEND);
    return to != late->leader || m->term <= log_of(s, to)->term;
}

/* A newer leader has replaced the entries that the successor had acknowledged. That takes five members. */
static void handover_of_deposed_leader(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    struct ctrl_join_group group = {.gid = GROUP, .n = 5};
    for (unsigned i = 0; i < group.n; i++)
        snprintf(group.addrs[i], sizeof(group.addrs[i]), "%s", s->machines[3 + i].addr);
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_JOIN, .n_groups = 1, .groups = &group}), "five join");
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 10);
    pass(s, 3000);
    check(s, has_leader(s), "the group has a leader");
    if (s->failed)
        return;
    late->leader = leader_machine(s, GROUP);
    late->follower = 3 + (late->leader - 2) % group.n;
    late->passes = holds_handover;
    transfer(s, GROUP, replica_of(s, 3 + (late->leader - 1) % group.n).member);
    pass(s, 2000);
    late->passes = leader_is_left_behind;
    uint64_t common = last_index(s, late->leader);
    appenders_start(s, 10000);
    for (unsigned ms = 0; ms < 1000 && last_index(s, late->leader) == common; ms++)
        pass(s, 1);
    pass(s, 10);
    for (unsigned i = 0; i < s->n_callers; i++) /* A later append would leave the follower one entry behind. */
        s->network.cut[SIM_MACHINES_MAX + i][late->leader] = true;
    pass(s, 30);
    deliver_again(s);
    uint64_t last = last_index(s, late->leader), term = raft_term_at(replica_of(s, late->leader).raft, last);
    check(s, raft_term_at(replica_of(s, late->follower).raft, last) != term, "the follower has lost the last entry");
    machine_stop(s, &s->machines[late->leader]);
    pass(s, 50);
    check(s, late->parcel && late->to == late->follower, "the old leader hands over to that follower");
    network_heal(s);
    late->passes = NULL;
    deliver_again(s);
    appenders_stop(s);
}

static bool follower_gets_nothing(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return to != s->bed->late.follower;
}

/* The follower misses entries that the leader compacts. Returns as soon as its snapshot has `reached` a step. */
static void follower_needs_snapshot(struct sim *s, bool (*reached)(struct sim *s))
{
    s->bed->late.passes = follower_gets_nothing;
    for (unsigned i = 0; i < 200; i++)
        key_put(s, 0, 1000);
    s->bed->late.passes = NULL;
    for (uint64_t end_us = s->now_us + BED_WAIT_US; !s->failed && s->now_us < end_us && !reached(s);)
        sim_until(s, s->now_us + 50, NULL); /* Each job of a disk takes longer. */
}

static bool snapshot_is_installed(struct sim *s) { return log_of(s, s->bed->late.follower)->n == 0; }

/* The follower ends right after it has reset its log for a snapshot. The invariant durable_check_recovered sees a
 * lost vote. */
static void snapshot_and_restart(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    if (!log_of(s, late->follower)->vote)
        late->follower = 3 + (late->leader + 2) % 3;
    check(s, log_of(s, late->follower)->vote, "the follower has voted");
    follower_needs_snapshot(s, snapshot_is_installed);
    check(s, snapshot_is_installed(s), "the follower has installed a snapshot");
    machine_down(s, late->follower);
    machine_up(s, late->follower);
    pass(s, 100);
}

static bool follower_has_halted(struct sim *s) { return !replica_of(s, s->bed->late.follower).raft; }

/* The bytes of a failed sync can still be read, but no later sync makes them durable. */
static void failed_sync(struct sim *s)
{
    if (!idle_group(s))
        return;
    struct sim_machine *m = &s->machines[s->bed->late.follower];
    pass(s, 2000); /* The next sync is then one of entries. */
    vfs_mem_fail(m->disk, VFS_MEM_SYNC, 1, RGKV_IO);
    vfs_mem_fail(m->disk, VFS_MEM_TRUNCATE, 1, RGKV_IO);
    keys_put(s, 10);
    within(s, 500, follower_has_halted, "a replica halts when a sync of its log fails");
    pass(s, 3000);
    check(s, !follower_has_halted(s), "the replica opens its log again");
    machine_crash(s, m);
    machine_up(s, m->index);
    pass(s, 100);
}

static bool snapshot_is_read(struct sim *s) { return s->machines[s->bed->late.leader].reads; }

/* The read of a chunk ends just after its leader has learned the next term. The invariant durable_check_leads sees a
 * chunk in that term. */
static void late_chunk(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    follower_needs_snapshot(s, snapshot_is_read);
    check(s, snapshot_is_read(s), "the leader reads a chunk");
    if (s->failed)
        return;
    s->faults_on = true; /* Only then disk.c holds a read until its leader steps down. */
    s->machines[late->leader].reads->held_until_us = UINT64_MAX;
    check(s, !transfer(s, GROUP, replica_of(s, 3 + (late->leader + 2) % 3).member), "another member leads");
    pass(s, 100);
}

/* ---- views ---- */

static bool followers_get_no_views(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return p->msg.kind != MSG_VIEW || to < 3 || to >= 6 || to == s->bed->late.leader;
}

/* Shard 0 is in the first group, and shard 9 in the second. The first group's followers keep this view. */
static bool followers_fall_behind(struct sim *s)
{
    if (!idle_group(s))
        return false;
    join(s, GIDS(GROUP + 1));
    settled(s);
    pass(s, 3000);
    check(s, shards_at(s, GROUP) & 1u && shards_at(s, GROUP + 1) & 1u << 9, "each group has its shard");
    s->bed->late.passes = followers_get_no_views;
    return !s->failed;
}

static bool leader_has(struct sim *s, uint32_t shard, enum kv_shard_state state)
{
    struct kv_shard_status status;
    if (!has_leader(s))
        return false;
    kv_shard_status(replica_of(s, leader_machine(s, GROUP)).kv, shard, &status);
    return status.state == state;
}

static bool is_frozen(struct sim *s) { return leader_has(s, 0, KV_FROZEN); }

static void old_view_and_frozen_shard(struct sim *s)
{
    if (!followers_fall_behind(s))
        return;
    lie_to_group(s, GROUP + 1, LIE_NO_PIECES);
    move(s, 0, GROUP + 1);
    within(s, 5000, is_frozen, "the shard is frozen");
    pass(s, 100);
    replace_leader(s);
    pass(s, 500);
    check(s, is_frozen(s), "a leader that does not know of the move leaves the shard frozen");
    lie_to_group(s, GROUP + 1, LIE_NONE);
    s->bed->late.passes = NULL;
}

static void old_view_and_new_shard(struct sim *s)
{
    if (!followers_fall_behind(s))
        return;
    move(s, 9, GROUP);
    settled(s);
    replace_leader(s);
    pass(s, 500);
    check(s, leader_has(s, 9, KV_SERVING), "a leader that does not know of the move keeps the shard");
    s->bed->late.passes = NULL;
}

/* ---- members ---- */

#define LEARNER 6u /* Its machine. */

static bool only_learner_gets_entries(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    bool is_append = is_of_group(p) && p->msg.raft.message.kind == RAFT_APPEND;
    return is_append ? to == LEARNER : followers_get_no_views(s, from, to, p);
}

static bool leader_is_cut_off(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    unsigned leader = s->bed->late.leader;
    return is_of_group(p) ? from != leader && to != leader : followers_get_no_views(s, from, to, p);
}

static bool learner_has_caught_up(struct sim *s)
{
    return replica_of(s, LEARNER).raft && last_index(s, LEARNER) == last_index(s, s->bed->late.leader);
}

static bool has_other_leader(struct sim *s) { return has_leader(s) && leader_machine(s, GROUP) != s->bed->late.leader; }

static const struct raft_config *old_leaders_config(struct sim *s)
{
    return raft_config(replica_of(s, s->bed->late.leader).raft);
}

/* The entry that adds a learner reaches only the learner. The next leader has not heard of the change, so no new
 * configuration follows the truncation. */
static void uncommitted_config(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    struct ctrl_command add = {.op = CTRL_ADD_MEMBER, .gid = GROUP};
    if (!idle_group(s))
        return;
    late->passes = only_learner_gets_entries;
    memcpy(add.addr, s->machines[LEARNER].addr, sizeof(add.addr));
    check(s, !bed_command(s, &add), "a member is added");
    within(s, 20000, learner_has_caught_up, "the learner has the leader's log");
    pass(s, 200);
    check(s, old_leaders_config(s)->n == 4 && raft_config_voters(old_leaders_config(s)) == 3,
          "a learner does not vote before its entry is committed");
    late->passes = leader_is_cut_off;
    within(s, 20000, has_other_leader, "another leader is elected");
    late->passes = followers_get_no_views;
    pass(s, 1000);
    check(s, old_leaders_config(s)->n == 3, "a truncated configuration does not count");
    late->passes = NULL;
}

static bool learner_does_not_campaign(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (is_of_group(p))
        return from != LEARNER || p->msg.raft.message.kind != RAFT_PRE_VOTE;
    return followers_get_no_views(s, from, to, p);
}

static bool has_four_voters(struct sim *s)
{
    return has_leader(s) && raft_config_voters(raft_config(replica_of(s, leader_machine(s, GROUP)).raft)) == 4;
}

/* The next leader has the new member in its log, but not in its view. */
static void old_view_and_new_member(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    struct ctrl_command add = {.op = CTRL_ADD_MEMBER, .gid = GROUP};
    if (!idle_group(s))
        return;
    late->passes = learner_does_not_campaign;
    memcpy(add.addr, s->machines[LEARNER].addr, sizeof(add.addr));
    check(s, !bed_command(s, &add), "a member is added");
    within(s, 20000, has_four_voters, "the member votes");
    pass(s, 200);
    replace_leader(s);
    machine_up(s, late->leader);
    pass(s, 3000);
    check(s, has_four_voters(s), "a leader that does not know of the new member keeps it");
    late->passes = NULL;
}

/* ---- a deposed leader's entries ---- */

static bool leader_gets_empty_appends(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    struct raft_message *m = &p->msg.raft.message;
    if (!is_of_group(p) || to != s->bed->late.leader || m->kind != RAFT_APPEND)
        return true;
    while (m->n_entries)
        blob_unref(m->entries[--m->n_entries].payload);
    record(s, from, to, p);
    return true;
}

/* An append verifies the log only up to its own end. Its commit index may be higher. */
static void short_append(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    uint64_t common = last_index(s, late->leader);
    late->passes = leader_is_cut_off;
    appenders_start(s, 10000);
    within(s, 20000, has_other_leader, "another leader is elected");
    pass(s, 100);
    check(s, last_index(s, late->leader) > common, "the old leader has entries of its own");
    late->passes = leader_gets_empty_appends;
    pass(s, 1500);
    check(s, late->parcel && late->parcel->msg.raft.message.commit > common, "an append has a higher commit index");
    late->passes = NULL;
    appenders_stop(s);
}

/* ---- reads ---- */

static bool leader_is_deaf(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (is_of_group(p) && p->msg.raft.message.kind == RAFT_HEARTBEAT_REPLY)
        record(s, from, to, p);
    return !is_of_group(p) || to != s->bed->late.leader;
}

static bool all_answered(struct sim *s) { return keys_answered(s) == s->bed->n_keys; }

/* A reply to a heartbeat from before a read does not show that the leader still led when the read came. */
static void old_heartbeat_reply(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    late->passes = leader_is_deaf;
    for (unsigned ms = 0; ms < 1000 && !late->parcel; ms++)
        pass(s, 1);
    pass(s, 10); /* Replies that were in flight arrive. */
    keys_ask(s, 1);
    pass(s, 10);
    check(s, leader_machine(s, GROUP) == late->leader, "the leader has not stepped down yet");
    deliver_again(s);
    check(s, keys_answered(s) == 0, "a leader answers no read without a quorum");
    late->passes = NULL;
    within(s, 20000, all_answered, "the reads are answered");
}

static bool entries_are_lost(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return !is_of_group(p) || p->msg.raft.message.kind != RAFT_APPEND;
}

/* Heartbeats confirm the new leader, but it does not know the commit index before its first entry is committed. */
static void late_first_entry(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    late->passes = entries_are_lost;
    replace_leader(s);
    keys_ask(s, 1);
    pass(s, 2000);
    check(s, keys_answered(s) == 0, "a new leader answers no read before it has committed an entry");
    late->passes = NULL;
    within(s, 20000, all_answered, "the reads are answered");
}

static bool only_follower_campaigns(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return !is_of_group(p) || p->msg.raft.message.kind != RAFT_PRE_VOTE || from == s->bed->late.follower;
}

/* The new leader has committed a put, but cannot apply it yet: an earlier append waits for a slow read of the table.
 * The key's old value is in memory, so a read that did not wait for the put would return that old value. */
static void slow_apply(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    keys_leave_memory(s, GROUP);
    if (s->failed)
        return;
    late->leader = leader_machine(s, GROUP);
    late->follower = 3 + (late->leader + 1) % 3;
    key_put(s, 1, 10);
    pass(s, 500);
    sickness_delay_reads(s, &s->machines[late->follower], 3000000);
    key_append(s, 0);
    key_put(s, 1, 10);
    late->passes = only_follower_campaigns;
    replace_leader(s);
    key_check(s, 1);
    late->passes = NULL;
    sickness_cure(s, &s->machines[late->follower]);
}

/* ---- elections ---- */

static bool follower_gets_no_entries(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return to != s->bed->late.follower || entries_are_lost(s, from, to, p);
}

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

static bool has_recorded(struct sim *s) { return s->bed->late.parcel; }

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

/* Cuts the leader off, and records its append to late->follower. That follower cannot campaign, so the third member
 * becomes the next leader. */
static bool holds_append(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    const struct bed_late *late = &s->bed->late;
    const struct raft_message *m = &p->msg.raft.message;
    if (!is_of_group(p))
        return true;
    if (from == late->leader && to == late->follower && m->n_entries)
        record(s, from, to, p);
    return from != late->leader && to != late->leader && (from != late->follower || m->kind != RAFT_PRE_VOTE);
}

/* The old leader's append arrives after the next election. An invariant fails if the follower obeys the old leader. */
static void append_of_deposed_leader(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    late->passes = holds_append;
    appenders_start(s, 10000);
    within(s, 20000, has_other_leader, "another leader is elected");
    pass(s, 100);
    deliver_again(s);
    late->passes = NULL;
    appenders_stop(s);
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

static uint64_t commit_index(const struct sim *s, unsigned machine)
{
    struct raft_status status;
    raft_status(replica_of(s, machine).raft, &status);
    return status.commit;
}

static bool holds_acknowledgement(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    const struct raft_message *m = &p->msg.raft.message;
    unsigned leader = s->bed->late.leader;
    if (is_of_group(p) && m->kind == RAFT_APPEND_REPLY && !m->rejected && m->log_index > commit_index(s, leader))
        record(s, from, to, p);
    return !is_of_group(p) || to != leader;
}

/* A follower's acknowledgement reaches the leader only over the connection of machine 0, which does not run that
 * member. The leader must ignore the acknowledgement. */
static void foreign_acknowledgement(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    late->passes = holds_acknowledgement;
    uint64_t commit = commit_index(s, late->leader);
    appenders_start(s, 10000);
    pass(s, 50);
    late->from = 0;
    deliver_again(s);
    check(s, commit_index(s, late->leader) == commit, "the acknowledgement commits nothing");
    late->passes = NULL;
    appenders_stop(s);
}

/* Caller 1 reaches no other member than the first leader. */
static bool caller_stays_with_leader(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return from != SIM_MACHINES_MAX + 1 || to < 3 || to == s->bed->late.leader;
}

static bool both_are_cut_off(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    unsigned leader = s->bed->late.leader;
    return is_of_group(p) ? from != leader && to != leader : caller_stays_with_leader(s, from, to, p);
}

/* The old leader logs the appends of caller 1 while it is cut off, and the new leader replaces these entries. The old
 * leader then applies other callers' appends at the same indexes, and must not give their results to caller 1. */
static void replaced_entries(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    late->passes = both_are_cut_off;
    appenders_start(s, 10000);
    appenders_progress(s, 20);
    late->passes = caller_stays_with_leader;
    pass(s, 500);
    late->passes = NULL;
    appenders_stop(s);
}

static bool third_member_alone_logs(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return holds_append(s, from, to, p) && follower_gets_no_entries(s, from, to, p);
}

/* The first leader's uncommitted entries are truncated, but stay in its log files, before the entries that replace
 * them. When it leads again, it reads these indexes from the files for a follower that was down. It must send the
 * replacements, not the truncated entries. */
static void truncated_entries_in_files(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    late->passes = third_member_alone_logs;
    appenders_start(s, 10000);
    within(s, 20000, has_other_leader, "another leader is elected");
    machine_down(s, late->follower);
    late->passes = NULL;
    appenders_stop(s);
    check(s, !transfer(s, GROUP, replica_of(s, late->leader).member), "the first leader leads again");
    for (unsigned i = 0; i < 30; i++) {
        key_put(s, 0, 10000);
        pass(s, 100);
    }
    machine_up(s, late->follower);
    pass(s, 3000);
    check(s, s->counts.log_reads && !s->counts.installs, "the follower gets entries from the leader's files");
}

/* ---- steps of a cross-shard rename ---- */

static void name_in_shard(const struct sim *s, uint32_t shard, char name[NAME_BYTES])
{
    unsigned n = 0;
    do
        snprintf(name, NAME_BYTES, "n%u", n++);
    while (kv_key_shard(bytes_str(name), s->nshards) != shard);
}

static void expect_op(struct sim *s, unsigned caller, enum kv_op op, const char *key, const char *key2,
                      enum rgkv_err want)
{
    struct kv_request q = {.op = op, .key = bytes_str(key), .key2 = bytes_str(key2), .mode = 0755};
    enum rgkv_err err = bed_request(s, caller, &q);
    if (err != want)
        sim_fail(s, "%s %s %s: %s, expected %s", kv_op_name(op), key, key2, rgkv_err_name(err), rgkv_err_name(want));
}

/* The pause lets the group remove the redirect of the old name. */
static void rename_dir(struct sim *s, const char *from, const char *to)
{
    expect_op(s, 1, KV_RENAME, from, to, RGKV_OK);
    pass(s, 500);
}

static bool records_request(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    const struct msg *m = &p->msg;
    if (m->kind == MSG_KV_REQUEST && m->kv_request.request.op == s->bed->late.op && to == leader_machine(s, GROUP))
        record(s, from, to, p);
    return true;
}

static void record_next(struct sim *s, enum kv_op op)
{
    s->bed->late.op = op;
    s->bed->late.passes = records_request;
}

static bool has_newest_format(struct sim *s)
{
    unsigned leader = leader_machine(s, GROUP);
    return leader != UINT_MAX && kv_format(replica_of(s, leader).kv) == FORMAT_NEWEST;
}

/* A directory of shard 0 gets a name in shard 1, which then has a redirect. */
static void redirected_dir(struct sim *s, char first[NAME_BYTES], char second[NAME_BYTES])
{
    name_in_shard(s, 0, first);
    name_in_shard(s, 1, second);
    join(s, GIDS(GROUP));
    settled(s);
    within(s, 20000, has_newest_format, "the group has the newest format");
    expect_op(s, 1, KV_MKDIR, first, "", RGKV_OK);
    rename_dir(s, first, second);
}

/* The request that removed a redirect must not remove a newer one of the same name. */
static void old_release(struct sim *s)
{
    char first[NAME_BYTES], second[NAME_BYTES];
    redirected_dir(s, first, second);
    record_next(s, KV_RELEASE);
    rename_dir(s, second, first);
    rename_dir(s, first, second);
    deliver_again(s);
    expect_op(s, 2, KV_STAT, second, "", RGKV_OK);
}

/* A file is renamed into the directory, and shard 1 redirects it. When shard 1 later has a directory of that name, the
 * same request must not create the file a second time. */
static void old_rename_target(struct sim *s)
{
    char first[NAME_BYTES], second[NAME_BYTES], file[NAME_BYTES], target[2 * NAME_BYTES];
    redirected_dir(s, first, second);
    name_in_shard(s, 2, file);
    snprintf(target, sizeof(target), "%s/f", second);
    expect_op(s, 2, KV_PUT, file, "", RGKV_OK);
    record_next(s, KV_RENAME_TARGET);
    expect_op(s, 2, KV_RENAME, file, target, RGKV_OK);
    const struct sim_parcel *p = s->bed->late.parcel;
    check(s, p && p->msg.kv_request.request.shard == 1, "the file was first sent to the shard of the name");
    rename_dir(s, second, first);
    expect_op(s, 1, KV_MKDIR, second, "", RGKV_OK);
    deliver_again(s);
    expect_op(s, 3, KV_STAT, target, "", RGKV_NOT_FOUND);
}

static bool follows_no_redirects(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (p->msg.kind == MSG_KV_REQUEST && p->msg.kv_request.request.op == KV_RENAME)
        p->msg.kv_request.request.flags &= ~(uint32_t)KV_FOLLOWS_REDIRECTS;
    return true;
}

/* The client is of 0.1.0, or its view is older than the cluster's upgrade. */
static void rename_of_old_client(struct sim *s)
{
    char first[NAME_BYTES], second[NAME_BYTES], file[NAME_BYTES], target[2 * NAME_BYTES];
    redirected_dir(s, first, second);
    name_in_shard(s, 2, file);
    snprintf(target, sizeof(target), "%s/f", second);
    expect_op(s, 2, KV_PUT, file, "", RGKV_OK);
    s->bed->late.passes = follows_no_redirects;
    expect_op(s, 2, KV_RENAME, file, target, RGKV_NOT_PERMITTED);
    expect_op(s, 2, KV_RENAME, file, second, RGKV_NOT_PERMITTED);
    s->bed->late.passes = NULL;
    expect_op(s, 3, KV_STAT, target, "", RGKV_NOT_FOUND);
    expect_op(s, 3, KV_RENAME, file, target, RGKV_OK);
}

static bool rename_waits(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (p->msg.kind != MSG_KV_REQUEST || p->msg.kv_request.request.op != KV_RENAME_TARGET)
        return true;
    record(s, from, to, p);
    return false;
}

/* The append names the file by its inode number and an outdated path. The cross-shard rename has already copied the
 * value, so the append must wait for the rename, or the appended byte would be lost. */
static void write_during_rename(struct sim *s)
{
    char dir[NAME_BYTES], to[NAME_BYTES], old[2 * NAME_BYTES], from[2 * NAME_BYTES];
    struct call rename = {0}, append = {0};
    name_in_shard(s, 0, dir);
    name_in_shard(s, 1, to);
    snprintf(old, sizeof(old), "%s/old", dir);
    snprintf(from, sizeof(from), "%s/new", dir);
    join(s, GIDS(GROUP));
    settled(s);
    within(s, 20000, has_newest_format, "the group has the newest format");
    expect_op(s, 1, KV_MKDIR, dir, "", RGKV_OK);
    expect_op(s, 1, KV_PUT, old, "", RGKV_OK);
    struct kv_request q = {.op = KV_APPEND, .key = bytes_str(old), .data = bytes_str("x")};
    q.flags = KV_IF_INO | KV_MUST_EXIST;
    q.ino = s->bed->request_attr.ino;
    expect_op(s, 1, KV_RENAME, old, from, RGKV_OK);
    s->bed->late.passes = rename_waits;
    struct kv_request moving = {.op = KV_RENAME, .key = bytes_str(from), .key2 = bytes_str(to)};
    call_begin(s, call_caller_new(s, NULL), &rename, &moving, 0);
    pass(s, 1000);
    check(s, s->bed->late.parcel, "the rename has begun");
    call_begin(s, call_caller_new(s, NULL), &append, &q, 0);
    pass(s, 1000);
    check(s, append.busy, "the append waits for the rename");
    s->bed->late.passes = NULL;
    pass(s, 10000);
    check(s, !rename.busy && !rename.err && !append.busy && !append.err, "both succeed");
    expect_op(s, 1, KV_STAT, to, "", RGKV_OK);
    check(s, s->bed->request_attr.size == 1, "the renamed file has the appended byte");
    call_release(&rename);
    call_release(&append);
}

/* ---- copies of a client's request ---- */

/* A copy of the first append arrives after later appends have told the shard to forget its result. The shard must not
 * execute the copy. */
static void old_request(struct sim *s)
{
    if (!idle_group(s))
        return;
    record_next(s, KV_APPEND);
    for (unsigned i = 0; i < 3; i++)
        key_append(s, 0);
    deliver_again(s);
    key_check(s, 0);
}

static bool results_are_lost(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return p->msg.kind != MSG_KV_REPLY;
}

/* The put is applied, and its reply is lost. Then the group has no leader, so all retries are refused. The client must
 * report UNKNOWN, because the refusals say nothing about the first attempt. */
static void refusals_after_lost_reply(struct sim *s)
{
    struct call put = {0};
    if (!idle_group(s))
        return;
    struct sim_caller *c = call_caller_new(s, NULL);
    struct kv_request q = {.op = KV_PUT, .key = bytes_str("first"), .mode = 0644};
    check(s, !call_and_wait(s, c, &put, &q), "the client finds the leader");
    q.key = bytes_str("second");
    s->bed->late.passes = results_are_lost;
    call_begin(s, c, &put, &q, 8000000);
    pass(s, 100);
    s->bed->late.passes = group_is_silent;
    pass(s, 9000);
    check(s, !put.busy && put.err == RGKV_UNKNOWN, "the outcome of the put is unknown");
    s->bed->late.passes = NULL;
    expect_op(s, 1, KV_STAT, "second", "", RGKV_OK);
    call_release(&put);
}

static bool records_command(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (p->msg.kind == MSG_ADMIN_REQUEST && to == leader_machine(s, 0))
        record(s, from, to, p);
    return true;
}

static void old_command(struct sim *s)
{
    if (!idle_group(s))
        return;
    join(s, GIDS(GROUP + 1));
    s->bed->late.passes = records_command;
    leave(s, GIDS(GROUP + 1));
    join(s, GIDS(GROUP + 1));
    deliver_again(s);
    config_is_balanced(s, GIDS(GROUP, GROUP + 1));
}

/* ---- the copy of a moving shard ---- */

#define COPIED_FILES 40u

static bool delays_pieces(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (p->msg.kind == MSG_PULL_REPLY && p->msg.pull_reply.rows.len) {
        record(s, from, to, p);
        s->network.slow_us[from][to] = 100000;
    }
    return true;
}

/* Sends one request for each file of the directory. Each file has 500 bytes. */
static void for_each_file(struct sim *s, const char *dir, enum kv_op op, enum rgkv_err want)
{
    static const uint8_t value[500];
    char path[2 * NAME_BYTES];
    for (unsigned i = 0; i < COPIED_FILES; i++) {
        snprintf(path, sizeof(path), "%s/f%u", dir, i);
        struct kv_request q = {.op = op, .key = bytes_str(path), .mode = 0644};
        q.data = op == KV_PUT ? bytes_of(value, sizeof(value)) : BYTES_EMPTY;
        if (bed_request(s, 1, &q) != want)
            sim_fail(s, "%s %s does not give %s", kv_op_name(op), path, rgkv_err_name(want));
    }
}

/* The pieces of a moving shard arrive slowly. All files are deleted at the source when the destination has copied only
 * the first of them. No file may come back after the move. */
static void late_pieces(struct sim *s)
{
    char dir[NAME_BYTES];
    name_in_shard(s, 0, dir);
    small_pieces(s);
    join(s, GIDS(GROUP, GROUP + 1));
    settled(s);
    within(s, 20000, has_newest_format, "the group has the newest format");
    expect_op(s, 1, KV_MKDIR, dir, "", RGKV_OK);
    uint64_t ino = s->bed->request_attr.ino;
    for_each_file(s, dir, KV_PUT, RGKV_OK);
    s->bed->late.passes = delays_pieces;
    move(s, 0, GROUP + 1);
    within(s, 5000, has_recorded, "the source sends a piece");
    pass(s, 500);
    check(s, leader_has(s, 0, KV_SERVING), "the source still serves the shard");
    for_each_file(s, dir, KV_DELETE, RGKV_OK);
    settled(s);
    for_each_file(s, dir, KV_STAT, RGKV_NOT_FOUND);
    for_each_file(s, dir, KV_PUT, RGKV_OK);
    check(s, s->bed->request_attr.ino > ino + COPIED_FILES, "new files get new inode numbers");
}

/* ---- the logged time ---- */

static uint64_t time_of_put_us(struct sim *s)
{
    key_put(s, 0, 10);
    return s->failed ? 0 : kv_time_us(replica_of(s, leader_machine(s, GROUP)).kv);
}

/* The new leader has entries that are much later than those that it has applied. */
static void late_time(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    pass(s, 20000);
    late->passes = nothing_commits;
    appenders_start(s, 10000);
    pass(s, 20);
    check(s, late->parcel, "the follower has got an entry");
    replace_leader(s);
    late->passes = NULL;
    appenders_stop(s);
    uint64_t before_us = time_of_put_us(s);
    pass(s, 2000);
    check(s, time_of_put_us(s) > before_us + 1800000, "the logged time goes on under the new leader");
    machine_up(s, late->leader);
}

/* ---- recovery range by range ---- */

static bool records_probe(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (p->msg.kind == MSG_RANGE)
        record(s, from, to, p);
    return true;
}

static void late_probe(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    machine_down(s, late->follower);
    for (unsigned i = 0; i < 20; i++)
        keys_put(s, 1000);
    pass(s, 2000);
    late->passes = records_probe;
    machine_up(s, late->follower);
    pass(s, 3000);
    late->passes = NULL;
    keys_check_append(s);
    deliver_again(s);
    check(s, s->failed || replica_of(s, late->follower).kv, "the member keeps its table");
}

static void restart_with(struct sim *s, unsigned machine, unsigned release)
{
    machine_down(s, machine);
    s->machines[machine].installed = release;
    machine_up(s, machine);
}

static bool leader_is_upgraded(struct sim *s)
{
    unsigned leader = leader_machine(s, GROUP);
    const struct kv *kv = leader == UINT_MAX ? NULL : replica_of(s, leader).kv;
    return kv && kv_format(kv) == FORMAT_NEWEST;
}

static bool follower_needs_upgrade(struct sim *s)
{
    return s->machines[s->bed->late.follower].installed == SIM_RELEASES - 1;
}

static bool follower_gets_no_log(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return to != s->bed->late.follower || !is_of_group(p);
}

static bool follower_gets_no_view(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return to != s->bed->late.follower || p->msg.kind != MSG_VIEW;
}

static bool follower_gets_neither(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return follower_gets_no_log(s, from, to, p) && follower_gets_no_view(s, from, to, p);
}

/* The node gives up in the middle of a run of entries, so its rows are those of no applied index. */
static void late_format(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    restart_with(s, late->follower, SIM_RELEASES - 1);
    pass(s, 3000);
    late->passes = follower_gets_neither;
    keys_put(s, 10);
    for (unsigned i = 0; i < s->n_machines; i++)
        if (i != late->follower)
            restart_with(s, i, SIM_RELEASES - 1);
    within(s, 20000, leader_is_upgraded, "the group gets the newest format");
    late->passes = follower_gets_no_view;
    restart_with(s, late->follower, SIM_RELEASES - 2);
    s->compares_all_states = true;
    within(s, 20000, follower_needs_upgrade, "the old release gives up");
    s->compares_all_states = false;
    late->passes = NULL;
}

const struct scenario scenarios_late[] = {
    {"L1", "An acknowledgement of an older term commits nothing", 6, -1, old_acknowledgement, true},
    {"L2", "A late release leaves a newer redirect alone", 6, -1, old_release, true},
    {"L3", "A redirected rename is not done again by a late copy", 6, -1, old_rename_target, true},
    {"L4", "An old reply to a heartbeat confirms no read", 6, -1, old_heartbeat_reply, true},
    {"L5", "Reads wait for a new leader's first entry", 6, -1, late_first_entry, true},
    {"L6", "A late append truncates nothing", 6, -1, old_append, true},
    {"L7", "A vote survives a snapshot and a restart", 6, 1000, snapshot_and_restart, true},
    {"L8", "A leader with an old view thaws no shard", 9, -1, old_view_and_frozen_shard, true},
    {"L9", "A leader with an old view drops no shard", 9, -1, old_view_and_new_shard, true},
    {"L10", "An uncommitted configuration is not followed, and is undone", 9, -1, uncommitted_config, true},
    {"L11", "A chunk that is read late is not sent in the next term", 6, 1000, late_chunk, true},
    {"L12", "A failed sync of the log halts the replica", 6, -1, failed_sync, true},
    {"L13", "An old client's rename into a redirected directory ends", 6, -1, rename_of_old_client, true},
    {"L14", "Entries that a new leader applies late do not stop the time", 6, -1, late_time, true},
    {"L15", "A deposed leader's handover does no harm", 9, -1, handover_of_deposed_leader, true},
    {"L16", "An old release gives up at the entry of a newer format", 6, -1, late_format, true, .old_release = true},
    {"L17", "A leader with an old view removes no member", 9, -1, old_view_and_new_member, true},
    {"L18", "A short append commits no entry of a deposed leader", 6, -1, short_append, true},
    {"L19", "A new leader's read waits for the entries that it has not applied", 6, -1, slow_apply, true},
    {"L20", "A follower that lags gets no handover, but the lost entry", 6, -1, handover_to_lagging_follower, true},
    {"L21", "A member that lacks a committed entry is not elected", 6, -1, lagging_candidate, true},
    {"L22", "The second candidate of a term gets no vote", 6, -1, second_candidate, true},
    {"L23", "A late append of a deposed leader is refused", 6, -1, append_of_deposed_leader, true},
    {"L24", "Commits and changes of members wait for a leader's first entry", 9, -1, first_entry_is_not_stored, true},
    {"L25", "No node acknowledges for another node's member", 6, -1, foreign_acknowledgement, true},
    {"L26", "A write by number waits for the file's cross-shard rename", 6, -1, write_during_rename, true},
    {"L27", "A late copy of an answered request is not executed", 6, -1, old_request, true},
    {"L28", "Refused copies do not make an unanswered request fail", 6, -1, refusals_after_lost_reply, true},
    {"L29", "A late copy of an administrator's command is not executed", 9, -1, old_command, true},
    {"L30", "A deposed leader answers nobody with another entry's result", 6, -1, replaced_entries, true},
    {"L31", "Truncated entries are not read from the log's files", 6, 50000, truncated_entries_in_files, true},
    {"L32", "A file that is deleted while its shard is copied stays deleted", 9, -1, late_pieces},
    {"P63-late", "A late probe marks no table that has caught up", 6, 1000, late_probe, true},
    {0},
};
