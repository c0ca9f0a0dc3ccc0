/* Logs that reuse their segments (P109). Group 100 has the machines 3, 4 and 5, and the faults hit machine 3. */
#include "store/wal/spares.h"
#include "tests/sim/bed.h"

#define GROUP 100u
#define VICTIM 3u
#define SNAPSHOT_BYTES 12000u /* Several blocks, so that the padding leaves old bytes. */

static void begin(struct sim *s)
{
    join(s, GIDS(GROUP));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 10);
}

static bool has_reused(struct sim *s)
{
    return s->machines[VICTIM].spares && wal_spares_reuses(s->machines[VICTIM].spares);
}

static void write_until_reuse(struct sim *s)
{
    for (unsigned i = 0; i < 100 && !s->failed && !has_reused(s); i++) {
        key_put(s, 0, 2000);
        pass(s, 50);
    }
    check(s, has_reused(s), "the log reuses a segment");
}

static bool is_compacting(struct sim *s)
{
    const struct sim_job *j = s->machines[VICTIM].stored[0].jobs;
    return j && j->effect.kind == NODE_COMPACT;
}

static bool is_running(struct sim *s)
{
    struct node_replica_info info;
    return s->machines[VICTIM].node && node_replica_info(s->machines[VICTIM].node, 0, &info) && info.raft;
}

/* A crash cuts the running job off after a random system call (disk.c). */
static void power_cuts(struct sim *s)
{
    begin(s);
    for (unsigned round = 0; round < 6 && !s->failed; round++) {
        write_until_reuse(s);
        appenders_start(s, 10000);
        within(s, 20000, is_compacting, "the log starts another segment");
        pass(s, round % 3 == 2 ? draw(s, 50) : 0);
        machine_crash(s, &s->machines[VICTIM]);
        machine_up(s, VICTIM);
        appenders_stop(s);
        within(s, 5000, is_running, "the member starts again");
    }
    keys_check(s);
}

static void damage_is_found(struct sim *s)
{
    begin(s);
    write_until_reuse(s);
    key_put(s, 0, 10);
    key_put(s, 1, 10);
    pass(s, 1500);
    group_crash(s, GIDS(GROUP));
    check(s, sickness_damage_log(s, &s->machines[VICTIM], GROUP, BATCH_BEFORE_OTHERS), "the log has entries");
    machine_up(s, VICTIM);
    pass(s, 2000);
    check(s, !is_running(s), "the damaged replica is halted");
    group_start(s, GIDS(GROUP));
    keys_check(s);
}

const struct scenario scenarios_reuse[] = {
    {"SP1", "power cuts while a log reuses its segments", 6, SNAPSHOT_BYTES, SCRIPT(power_cuts),
     .reuses_segments = true},
    {"SP2", "damage in a reused segment is found", 6, SNAPSHOT_BYTES, SCRIPT(damage_is_found), .reuses_segments = true},
    {0},
};
