/* The entries and messages of a deposed leader. */
#include "tests/sim/scenarios/late/late.h"

#include <stdio.h>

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

const struct scenario scenarios_late_deposed[] = {
    {"L15", "A deposed leader's handover does no harm", 9, -1, SCRIPT(handover_of_deposed_leader), true},
    {"L18", "A short append commits no entry of a deposed leader", 6, -1, SCRIPT(short_append), true},
    {"L23", "A late append of a deposed leader is refused", 6, -1, SCRIPT(append_of_deposed_leader), true},
    {"L30", "A deposed leader answers nobody with another entry's result", 6, -1, SCRIPT(replaced_entries), true},
    {"L31", "Truncated entries are not read from the log's files", 6, 50000, SCRIPT(truncated_entries_in_files), true},
    {0},
};
