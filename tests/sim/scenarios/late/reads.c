/* Reads at a leader that cannot be sure yet that its state is the newest. */
#include "tests/sim/scenarios/late/late.h"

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

const struct scenario scenarios_late_reads[] = {
    {"L4", "An old reply to a heartbeat confirms no read", 6, -1, SCRIPT(old_heartbeat_reply), true},
    {"L5", "Reads wait for a new leader's first entry", 6, -1, SCRIPT(late_first_entry), true},
    {"L19", "A new leader's read waits for the entries that it has not applied", 6, -1, SCRIPT(slow_apply), true},
    {0},
};
