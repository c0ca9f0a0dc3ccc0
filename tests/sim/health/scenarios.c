/* Sick disks in one group of three (P84 to P87). Healing is off, so damage stays. */
#include <errno.h>
#include <limits.h>

#include "tests/sim/bed.h"
#include "tests/sim/health/health.h"

#define GROUP 100u
#define FIRST_MACHINE 3u /* Of GROUP. */
#define MEMBERS 3u
#define STEP_US 500000u
#define SLOW_NOTICED_US 30000000u /* Slowness shows only in a series of requests. */
#define FORGOTTEN_US 60000000u    /* After a cure. */

static struct sim_machine *member(struct sim *s, unsigned i) { return &s->machines[FIRST_MACHINE + i % MEMBERS]; }

/* Returns the leader's machine for n = 0, and a follower's machine for n = 1 or 2. */
static struct sim_machine *after_leader(struct sim *s, unsigned n)
{
    unsigned leader = leader_machine(s, GROUP);
    check(s, leader != UINT_MAX, "the group has a leader");
    return member(s, s->failed ? 0 : leader - FIRST_MACHINE + n);
}

static bool is_sound(struct sim *s)
{
    return health_state(s)->state == CLUSTER_SOUND && health_state(s)->may_fail == 1;
}

static void group_with_keys(struct sim *s)
{
    s->health = health_new();
    join(s, GIDS(GROUP));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 300);
    keys_leave_memory(s, GROUP);
    within(s, 10000, is_sound, "the state is sound");
}

static void damage_key(struct sim *s, struct sim_machine *m, unsigned key)
{
    check(s, sickness_damage_rows(s, m, GROUP, s->bed->keys[key].name), "the machine has a replica");
}

static void cure_all(struct sim *s)
{
    for (unsigned i = 0; i < MEMBERS; i++)
        sickness_cure(s, member(s, i));
}

static bool all_keys_answered(struct sim *s) { return keys_answered(s) == s->bed->n_keys; }

/* ---- each sickness in each role ---- */

static const struct verdict {
    enum problem_kind problem;
    unsigned may_fail;
} verdicts[TROUBLES] = {
    [TROUBLE_DAMAGED_ROWS] = {PROBLEM_REPLICA_FAULTY, 0},
    [TROUBLE_DAMAGED_TABLE] = {PROBLEM_REPLICA_FAULTY, 0},
    [TROUBLE_DAMAGED_LOG] = {PROBLEM_REPLICA_FAULTY, 0},
    [TROUBLE_READS_FAIL] = {PROBLEM_DISK_FAILS, 0},
    [TROUBLE_WRITES_FAIL] = {PROBLEM_DISK_FAILS, 0},
    [TROUBLE_READS_HANG] = {PROBLEM_DISK_HANGS, 0},
    [TROUBLE_WRITES_HANG] = {PROBLEM_DISK_HANGS, 0},
    [TROUBLE_SLOW_READS] = {PROBLEM_DISK_SLOW, 1},
    [TROUBLE_SLOW_WRITES] = {PROBLEM_DISK_SLOW, 1},
    [TROUBLE_FULL] = {PROBLEM_DISK_FULL, 0},
    [TROUBLE_DEAD] = {PROBLEM_LOST, 0},
};

static bool is_judged(struct sim *s, const struct sim_machine *m, struct verdict v)
{
    const struct sim_state *now = health_state(s);
    return now->state == CLUSTER_DEGRADED && now->first_problem == v.problem && now->may_fail == v.may_fail &&
           health_line_names(s, m) && !machine_leads(m, GROUP);
}

static bool hits_leader(const struct sim *s) { return s->seed % 2; }

static void expect_verdict(struct sim *s, struct sim_machine *m, enum trouble trouble)
{
    struct verdict v = verdicts[trouble];
    uint64_t end_us = s->now_us + (v.problem == PROBLEM_DISK_SLOW ? SLOW_NOTICED_US : NOTICED_US);
    trouble_begin(s, m, trouble, GROUP);
    while (!s->failed && !is_judged(s, m, v) && s->now_us < end_us)
        probes_run(s, STEP_US);
    check(s, probes_run_round(s, PAUSE_MAX_US), "the calls go on");
    if (!is_judged(s, m, v))
        sim_fail(s, "%s must not lead, and must be named as %s with %u to lose; %u may fail in the state \"%s\"",
                 m->addr, problem_word(v.problem), v.may_fail, health_state(s)->may_fail, health_state(s)->line);
}

static void group_with_probes(struct sim *s)
{
    group_with_keys(s);
    probes_begin(s);
    probes_must_work(s, "two of three machines are sound");
}

/* Slow reads are always given to the leader: no client reads at a follower, so the state would not show them there. */
static void passing_sicknesses(struct sim *s)
{
    group_with_probes(s);
    for (enum trouble trouble = TROUBLE_READS_FAIL; trouble < TROUBLES && !s->failed; trouble++) {
        struct sim_machine *m = after_leader(s, hits_leader(s) || trouble == TROUBLE_SLOW_READS ? 0 : 1);
        expect_verdict(s, m, trouble);
        sickness_cure(s, m);
        machine_up(s, m->index);
        within(s, FORGOTTEN_US / 1000, is_sound, "the state is sound again after the cure");
    }
}

static void damage_of_kind(struct sim *s, enum trouble trouble)
{
    group_with_probes(s);
    struct sim_machine *m = after_leader(s, hits_leader(s) ? 0 : 1);
    expect_verdict(s, m, trouble);
    unsigned boot = m->boot;
    probes_run(s, NOTICED_US);
    check(s, m->node && m->boot == boot, "the damaged node keeps running");
    check(s, is_judged(s, m, verdicts[trouble]), "the state keeps naming the damage");
}

static void damaged_rows(struct sim *s) { damage_of_kind(s, TROUBLE_DAMAGED_ROWS); }
static void damaged_table(struct sim *s) { damage_of_kind(s, TROUBLE_DAMAGED_TABLE); }
static void damaged_log(struct sim *s) { damage_of_kind(s, TROUBLE_DAMAGED_LOG); }

/* Two of three machines have the last write. One of the two restarts with a flipped bit in that write, together with
 * the machine that missed the write. They are a majority, but must elect no leader, or the write would be lost. */
static void damaged_last_write(struct sim *s, enum damaged_batch where)
{
    group_with_keys(s);
    struct sim_machine *damaged = after_leader(s, hits_leader(s) ? 0 : 1);
    struct sim_machine *whole = after_leader(s, hits_leader(s) ? 1 : 0), *ignorant = after_leader(s, 2);
    machine_down(s, ignorant->index);
    key_put(s, 0, 200);
    pass(s, 1500);
    machine_down(s, damaged->index);
    machine_down(s, whole->index);
    check(s, sickness_damage_log(s, damaged, GROUP, where), "the log has entries");
    machine_up(s, damaged->index);
    machine_up(s, ignorant->index);
    pass(s, 10000);
    check(s, leader_machine(s, GROUP) == UINT_MAX, "nobody leads without the write");
    machine_up(s, whole->index);
    keys_check(s);
}

static void damaged_last_header(struct sim *s) { damaged_last_write(s, BATCH_OF_LAST_ENTRY); }
static void damaged_last_value(struct sim *s) { damaged_last_write(s, BODY_OF_LAST_ENTRY); }

/* ---- reads ---- */

static void reads_wait_for_hanging_disks(struct sim *s)
{
    group_with_keys(s);
    for (unsigned i = 0; i < MEMBERS; i++)
        sickness_delay_reads(s, member(s, i), SICKNESS_HANGS);
    keys_ask(s, 1);
    pass(s, 20000);
    check(s, !keys_answered(s) && !keys_failed(s), "the reads wait");
    check(s, health_state(s)->state != CLUSTER_SOUND, "the state is not sound");
    cure_all(s);
    within(s, PAUSE_MAX_US / 1000, all_keys_answered, "the reads are answered after the cure");
}

/* A follower returns with old values just when the leader's reads hang or fail. No read may return an old value; the
 * test bed compares every answer with what was written. */
static void sick_leader_beside_stale_follower(struct sim *s)
{
    group_with_keys(s);
    struct sim_machine *stale = after_leader(s, 1);
    machine_down(s, stale->index);
    keys_put(s, 300);
    keys_leave_memory(s, GROUP);
    struct sim_machine *sick = after_leader(s, 0);
    if (s->seed % 2)
        sickness_delay_reads(s, sick, SICKNESS_HANGS);
    else
        check(s, sickness_damage_rows(s, sick, GROUP, "k"), "the leader has a replica");
    machine_up(s, stale->index);
    keys_ask(s, 1);
    within(s, PAUSE_MAX_US / 1000, all_keys_answered, "the reads are answered");
    check(s, !machine_leads(sick, GROUP), "the sick member has given up the lead");
    cure_all(s);
}

static enum rgkv_err read_key(struct sim *s, unsigned key)
{
    struct kv_request q = {.op = KV_GET, .key = bytes_str(s->bed->keys[key].name), .length = DATA_BYTES_MAX};
    return bed_request(s, 1, &q);
}

static void same_row_damaged_everywhere(struct sim *s)
{
    group_with_keys(s);
    for (unsigned i = 0; i < MEMBERS; i++)
        damage_key(s, member(s, i), 0);
    unsigned elections = truth_elections(s->truth);
    for (unsigned key = 1; key < s->bed->n_keys && !s->failed; key++) {
        uint64_t began_us = s->now_us;
        check(s, rgkv_err_errno(read_key(s, 0)) == EIO, "the read of the damaged row gives EIO");
        key_check(s, key);
        check(s, s->now_us - began_us < PAUSE_MAX_US, "the answers come in time");
        pass(s, 2000);
    }
    check(s, truth_elections(s->truth) - elections < MEMBERS, "leadership does not go round");
    check(s, health_state(s)->state != CLUSTER_SOUND, "the state is not sound");
    cure_all(s);
}

/* Each member has a different damaged row, so no single leader can serve all the concurrent reads. */
static void different_rows_damaged(struct sim *s)
{
    group_with_keys(s);
    for (unsigned key = 0; key < MEMBERS; key++)
        damage_key(s, member(s, key), key);
    keys_ask(s, 1);
    within(s, PAUSE_MAX_US / 1000, all_keys_answered, "all keys are read");
    cure_all(s);
}

static void silent_member_may_have_the_row(struct sim *s)
{
    group_with_keys(s);
    struct sim_machine *silent = after_leader(s, 2);
    damage_key(s, after_leader(s, 0), 0);
    damage_key(s, after_leader(s, 1), 0);
    machine_down(s, silent->index);
    keys_ask(s, 1);
    pass(s, 20000);
    check(s, !keys_failed(s), "the read of the damaged row does not fail");
    check(s, keys_answered(s) == s->bed->n_keys - 1, "only that read waits");
    check(s, health_state(s)->state != CLUSTER_SOUND, "the state is not sound");
    machine_up(s, silent->index);
    within(s, PAUSE_MAX_US / 1000, all_keys_answered, "the third member serves the read");
    cure_all(s);
}

/* ---- nobody is sick ---- */

static void equally_slow_disks(struct sim *s)
{
    group_with_probes(s);
    unsigned elections = truth_elections(s->truth);
    uint64_t began_us = s->now_us;
    for (unsigned i = 0; i < MEMBERS; i++) {
        sickness_delay_reads(s, member(s, i), 300000);
        sickness_delay_writes(s, member(s, i), 300000);
    }
    probes_run(s, SLOW_NOTICED_US);
    check(s, is_sound(s) && health_state(s)->state_since_us < began_us, "the state has stayed sound");
    check(s, truth_elections(s->truth) == elections, "the leader has stayed");
    cure_all(s);
}

/* A replica is deleted during a read, and the simulated disk never reports the end of that read. The node must not
 * conclude that its disk hangs. */
static void deleted_during_read(struct sim *s)
{
    group_with_keys(s);
    struct sim_machine *m = after_leader(s, 1);
    sickness_delay_reads(s, m, 3000000);
    key_append(s, 0);
    join(s, GIDS(GROUP + 1));
    leave(s, GIDS(GROUP));
    pass(s, 2500);
    check(s, m->sickness.met_us && !replicas_of(s, GROUP), "the replica is deleted during a read");
    sickness_cure(s, m);
    join(s, GIDS(GROUP));
    settled(s);
    pass(s, NOTICED_US / 1000);
    check(s, is_sound(s), "the state is sound");
}

/* A delay of 1 microsecond detects the use of a disk: any read or write sets `met_us`. */
static void idle_disks(struct sim *s)
{
    group_with_keys(s);
    pass(s, 40000); /* Each node renews its boot epoch once after its last entry. */
    for (unsigned i = 0; i < s->n_machines; i++) {
        sickness_delay_reads(s, &s->machines[i], 1);
        sickness_delay_writes(s, &s->machines[i], 1);
    }
    pass(s, 660000);
    for (unsigned i = 0; i < s->n_machines; i++)
        if (s->machines[i].sickness.met_us)
            sim_fail(s, "the idle %s used its disk at %.6f s", s->machines[i].addr,
                     (double)s->machines[i].sickness.met_us / 1e6);
    check(s, is_sound(s), "the state is sound");
}

const struct scenario scenarios_sick[] = {
    {"I1", "Reads wait while all disks hang", 6, 2000, SCRIPT(reads_wait_for_hanging_disks)},
    {"I2", "Each sickness is named, costs the lead, and passes", 6, 2000, SCRIPT(passing_sicknesses), .extra_s = 400},
    {"I3", "Damaged rows are named", 6, 2000, SCRIPT(damaged_rows)},
    {"I4", "A table that is damaged at the start is named", 6, 2000, SCRIPT(damaged_table)},
    {"I5", "A log that is damaged at the start is named", 6, 2000, SCRIPT(damaged_log)},
    {"I6", "A sick leader hands its reads over, and none is stale", 6, 2000, SCRIPT(sick_leader_beside_stale_follower)},
    {"I7", "A row that is damaged everywhere gives EIO", 6, 2000, SCRIPT(same_row_damaged_everywhere)},
    {"I8", "Rows that are damaged on different members are read", 6, 2000, SCRIPT(different_rows_damaged)},
    {"I9", "A read waits for the silent member that may have the row", 6, 2000, SCRIPT(silent_member_may_have_the_row)},
    {"I10", "Equally slow disks make nobody sick", 6, 2000, SCRIPT(equally_slow_disks)},
    {"I11", "An idle cluster leaves its disks alone", 6, 2000, SCRIPT(idle_disks), .extra_s = 700},
    {"I12", "A bit that flips in a log's last write loses no acknowledged write", 6, 2000, SCRIPT(damaged_last_header)},
    {"I13", "A bit that flips in the value of a log's last write is found", 6, 2000, SCRIPT(damaged_last_value)},
    {"I14", "The read of a deleted replica is no sign of a hanging disk", 9, 2000, SCRIPT(deleted_during_read)},
    {0},
};
