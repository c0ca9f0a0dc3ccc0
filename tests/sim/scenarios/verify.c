/* Verification and repair, while clients append. */
#include <limits.h>

#include "ctrl/verify/record.h"
#include "tests/sim/bed.h"
#include "tests/sim/verification.h"

#define GROUP 100u
#define OTHER_GROUP 101u
#define FIRST_MACHINE 3u /* Of GROUP. */

static enum rgkv_err command(struct sim *s, enum verify_action action)
{
    return bed_command(s, &(struct ctrl_command){.op = CTRL_VERIFY, .verify.action = action});
}

static bool run_has_ended(struct sim *s) { return verification_record(s) && !verification_record(s)->running; }

static void run_ends_with(struct sim *s, enum verify_result result)
{
    within(s, 120000, run_has_ended, "the run ends");
    check(s, s->failed || verification_record(s)->result == result, "the run has the expected result");
}

static void start(struct sim *s) { check(s, command(s, VERIFY_START) == RGKV_OK, "verification starts"); }

static void verify(struct sim *s, enum verify_result result)
{
    start(s);
    run_ends_with(s, result);
}

static void busy_groups(struct sim *s, const uint64_t *gids)
{
    join(s, gids);
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 300);
    appenders_start(s, 20000);
    appenders_progress(s, 20);
}

static uint64_t member_on(const struct sim *s, unsigned machine)
{
    struct node_replica_info i;
    for (unsigned k = 0; machine != UINT_MAX && node_replica_info(s->machines[machine].node, k, &i); k++)
        if (i.gid == GROUP && i.raft)
            return i.member;
    return 0;
}

static void equal_replicas(struct sim *s)
{
    busy_groups(s, GIDS(GROUP, OTHER_GROUP));
    for (uint32_t round = 0; round < 6; round++) {
        unsigned victim = round % 2 ? leader_machine(s, 0) : FIRST_MACHINE + draw(s, 3);
        move(s, round, round % 2 ? GROUP : OTHER_GROUP);
        start(s);
        pass(s, draw(s, 30));
        if (victim != UINT_MAX) {
            machine_down(s, victim);
            pass(s, draw(s, 1500));
            machine_up(s, victim);
        }
        run_ends_with(s, RESULT_AGREE);
    }
    appenders_stop(s);
}

static void silent_member(struct sim *s)
{
    busy_groups(s, GIDS(GROUP));
    uint64_t member = member_on(s, FIRST_MACHINE);
    machine_down(s, FIRST_MACHINE);
    verify(s, RESULT_INCOMPLETE);
    check(s, s->failed || verify_find(verification_record(s), member, FAULT_UNCHECKED), "the silent member is named");
    machine_up(s, FIRST_MACHINE);
    pass(s, 3000);
    verify(s, RESULT_AGREE);
    check(s, s->failed || !verification_record(s)->n_findings, "the finding is gone");
    appenders_stop(s);
}

static bool sound_member_leads(struct sim *s)
{
    uint64_t leader = member_on(s, leader_machine(s, GROUP));
    return leader && leader != s->damaged_member;
}

static bool is_replaced(struct sim *s)
{
    const struct ctrl_group *g = ctrl_view_group(caller_newest_view(s), GROUP);
    return g->n == 3 && !ctrl_member_find(g->members, g->n, s->damaged_member);
}

static void damaged_leader(struct sim *s)
{
    busy_groups(s, GIDS(GROUP));
    unsigned machine = leader_machine(s, GROUP);
    s->damaged_member = member_on(s, machine);
    check(s, s->damaged_member, "the group has a leader");
    verify(s, RESULT_DIFFER);
    within(s, 5000, sound_member_leads, "the damaged member hands leadership over");
    check(s, command(s, VERIFY_REPAIR) == RGKV_OK, "the repair is accepted");
    pass(s, draw(s, 600));
    if (!s->failed && draw(s, 2)) {
        machine_down(s, machine);
        machine_up(s, machine);
    }
    within(s, 30000, is_replaced, "the damaged member is replaced");
    verify(s, RESULT_AGREE);
    appenders_stop(s);
}

/* If the damaged member retired, the group would stop. */
static void repair_waits_for_a_majority(struct sim *s)
{
    busy_groups(s, GIDS(GROUP));
    s->damaged_member = member_on(s, FIRST_MACHINE);
    verify(s, RESULT_DIFFER);
    machine_down(s, FIRST_MACHINE + 1);
    pass(s, 4000);
    check(s, command(s, VERIFY_REPAIR) == RGKV_OK, "the repair is accepted");
    pass(s, 3000);
    appenders_progress(s, 50);
    check(s, s->failed || member_on(s, FIRST_MACHINE) == s->damaged_member, "the damaged member still runs");
    machine_up(s, FIRST_MACHINE + 1);
    within(s, 30000, is_replaced, "the damaged member is replaced");
    appenders_stop(s);
}

static void boot_controllers(struct sim *s, uint64_t wall_behind_us)
{
    s->wall_behind_us = wall_behind_us;
    for (unsigned i = 0; i < s->n_controllers; i++)
        machine_down(s, i);
    for (unsigned i = 0; i < s->n_controllers; i++)
        machine_up(s, i);
    pass(s, 10000);
}

static bool has_run(struct sim *s) { return verification_record(s) && verification_record(s)->run; }

static void old_date_at_a_boot(struct sim *s)
{
    join(s, GIDS(GROUP));
    settled(s);
    pass(s, 5000);
    boot_controllers(s, 3 * VERIFY_PERIOD_S * 1000000);
    check(s, verification_record(s) && verification_record(s)->due_s && !has_run(s), "an old date starts no run");
    within(s, 630000, has_run, "a date that has stayed for ten minutes is believed");
}

const struct scenario scenarios_verify[] = {
    {"V1", "Equal replicas agree during moves and restarts", 9, 2000, equal_replicas},
    {"V2", "A silent member makes a run incomplete", 6, -1, silent_member},
    {"V3", "A damaged leader steps down and is replaced", 6, 2000, damaged_leader},
    {"V4", "A repair waits until the sound members are a majority", 6, -1, repair_waits_for_a_majority},
    {"V5", "A boot with an old date starts no run", 6, -1, old_date_at_a_boot, .extra_s = 640},
    {0},
};
