/* Late appends and acknowledgements, and a failed sync of the log. */
#include "tests/sim/scenarios/late/late.h"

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

const struct scenario scenarios_late_log[] = {
    {"L1", "An acknowledgement of an older term commits nothing", 6, -1, SCRIPT(old_acknowledgement), true},
    {"L6", "A late append truncates nothing", 6, -1, SCRIPT(old_append), true},
    {"L12", "A failed sync of the log halts the replica", 6, -1, SCRIPT(failed_sync), true},
    {"L25", "No node acknowledges for another node's member", 6, -1, SCRIPT(foreign_acknowledgement), true},
    {0},
};
