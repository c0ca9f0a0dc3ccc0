/* Late steps of a follower that catches up by a snapshot, or range by range. */
#include "tests/sim/scenarios/late/late.h"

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

const struct scenario scenarios_late_catch_up[] = {
    {"L7", "A vote survives a snapshot and a restart", 6, 1000, SCRIPT(snapshot_and_restart), true},
    {"L11", "A chunk that is read late is not sent in the next term", 6, 1000, SCRIPT(late_chunk), true},
    {"P63-late", "A late probe marks no table that has caught up", 6, 1000, SCRIPT(late_probe), true},
    {0},
};
