/* Verification and repair, while clients append. */
#include <limits.h>

#include "ctrl/repair/repair_audit.h"
#include "ctrl/verify/pace.h"
#include "ctrl/verify/record.h"
#include "tests/sim/bed.h"
#include "tests/sim/verification.h"

#define GROUP 100u
#define OTHER_GROUP 101u
#define FIRST_MACHINE 3u /* Of GROUP. */
#define MIDDLE_SHARD 4u
#define SLOW_RATE UINT64_C(1000)
#define REBOOT_MS 120000u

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

/* ---- bounded checks (P127, P128) ---- */

static void large_shards(struct sim *s)
{
    join(s, GIDS(GROUP));
    settled(s);
    keys_choose(s, 3);
    keys_put(s, 2500);
}

static void start_at(struct sim *s, uint64_t rate)
{
    struct ctrl_command k = {.op = CTRL_VERIFY, .verify = {VERIFY_START, .rate = rate}};
    check(s, bed_command(s, &k) == RGKV_OK, "verification starts");
}

static void reboot_member_and_controllers(struct sim *s, unsigned machine)
{
    s->checks.lowest_shard = UINT32_MAX;
    machine_down(s, machine);
    pass(s, draw(s, 20000));
    boot_controllers(s, 0);
    pass(s, REBOOT_MS);
    machine_up(s, machine);
}

static bool run_is_within_middle_shard(struct sim *s)
{
    const struct verify_record *r = verification_record(s);
    return r && r->next_shard >= MIDDLE_SHARD && r->cursor.len;
}

static void run_outlasts_reboots(struct sim *s)
{
    large_shards(s);
    start_at(s, 2 * SLOW_RATE);
    within(s, 120000, run_is_within_middle_shard, "the run logs a position within a shard");
    reboot_member_and_controllers(s, FIRST_MACHINE + draw(s, 3));
    run_ends_with(s, RESULT_AGREE);
    check(s, s->checks.lowest_shard >= MIDDLE_SHARD, "the run has kept its position");
}

static void run_outlasts_a_death(struct sim *s)
{
    large_shards(s);
    start_at(s, 2 * SLOW_RATE);
    within(s, 120000, run_is_within_middle_shard, "the run logs a position within a shard");
    machine_down(s, FIRST_MACHINE + draw(s, 3));
    pass(s, 600000);
    run_ends_with(s, RESULT_INCOMPLETE);
}

static bool audit_has_reached_middle_shard(struct sim *s)
{
    const struct ctrl *c = verification_controller(s);
    struct repair_audit a = {0};
    bool has = c && repair_audit_decode(ctrl_saved_audit(c), ctrl_view(c), &a) && a.open.shard >= MIDDLE_SHARD;
    repair_audit_release(&a);
    return has;
}

static bool no_audit_is_saved(struct sim *s)
{
    return verification_controller(s) && !ctrl_saved_audit(verification_controller(s)).len;
}

static void audit_outlasts_reboots(struct sim *s)
{
    large_shards(s);
    s->damaged_member = member_on(s, FIRST_MACHINE);
    verify(s, RESULT_DIFFER);
    s->checks.delay_us = 500000;
    check(s, command(s, VERIFY_REPAIR) == RGKV_OK, "the repair is accepted");
    within(s, 120000, audit_has_reached_middle_shard, "the audit logs its position");
    check(s,
          text_has(s, CTRL_READ_STATUS, "group 100 for its repair, ") && strstr(buf_string(&s->bed->text), " s left"),
          "status shows the audit's progress");
    reboot_member_and_controllers(s, FIRST_MACHINE + 1 + draw(s, 2));
    within(s, 120000, no_audit_is_saved, "the audit ends");
    appenders_start(s, 500000);
    within(s, 60000, is_replaced, "the damaged member is replaced");
    check(s, s->checks.lowest_shard >= MIDDLE_SHARD, "the audit has kept its position");
    appenders_stop(s);
}

static bool checks_are_long(struct sim *s) { return s->checks.budget > 10 * SLOW_RATE; }
static bool checks_are_short(struct sim *s) { return s->checks.budget <= PACE_SHORT_CHECK_S * SLOW_RATE; }
static bool ended_or_not_short(struct sim *s) { return run_has_ended(s) || !checks_are_short(s); }

/* The long check would take 20 seconds, because the rate counts each row of a table twice. */
static void disk_becomes_short(struct sim *s)
{
    struct sim_machine *m = &s->machines[FIRST_MACHINE + draw(s, 3)];
    large_shards(s);
    start_at(s, SLOW_RATE);
    within(s, 150000, checks_are_long, "the checks grow");
    vfs_mem_set_capacity(m->disk, vfs_mem_used(m->disk) + (100u << 20));
    machine_tell_space(s, m);
    within(s, 18000, checks_are_short, "the long check gives way to a short one");
    within(s, 150000, ended_or_not_short, "the run ends on the short disk");
    check(s, checks_are_short(s), "the checks stay short");
    run_ends_with(s, RESULT_AGREE);
}

static void upgrade(struct sim *s, unsigned machine)
{
    machine_down(s, machine);
    s->machines[machine].installed = RELEASE_THIS;
    machine_up(s, machine);
    pass(s, 2000);
}

static void format_switches(struct sim *s)
{
    large_shards(s);
    for (unsigned machine = 0; machine < s->n_machines - 1; machine++)
        upgrade(s, machine);
    s->checks.delay_us = 1000000;
    start(s);
    pass(s, 3000);
    check(s, !run_has_ended(s), "the run lasts until the last upgrade");
    upgrade(s, s->n_machines - 1);
    pass(s, 5000);
    check(s, caller_newest_view(s)->format == FORMAT_NEWEST, "the format has switched");
    if (draw(s, 2))
        boot_controllers(s, 0);
    s->checks.delay_us = 0;
    run_ends_with(s, RESULT_AGREE);
}

const struct scenario scenarios_verify[] = {
    {"V1", "Equal replicas agree during moves and restarts", 9, 2000, SCRIPT(equal_replicas)},
    {"V2", "A silent member makes a run incomplete", 6, -1, SCRIPT(silent_member)},
    {"V3", "A damaged leader steps down and is replaced", 6, 2000, SCRIPT(damaged_leader)},
    {"V4", "A repair waits until the sound members are a majority", 6, -1, SCRIPT(repair_waits_for_a_majority)},
    {"V5", "A boot with an old date starts no run", 6, -1, SCRIPT(old_date_at_a_boot), .extra_s = 640},
    {"V6", "A run outlasts reboots", 6, -1, SCRIPT(run_outlasts_reboots), .extra_s = 400},
    {"V7", "A run ends although a member has died meanwhile", 6, -1, SCRIPT(run_outlasts_a_death), .extra_s = 800},
    {"V8", "An audit outlasts reboots", 6, -1, SCRIPT(audit_outlasts_reboots), .extra_s = 400},
    {"V9", "A short disk makes the checks short", 6, -1, SCRIPT(disk_becomes_short), .extra_s = 400},
    {"V10", "A run outlasts the switch of the format", 6, -1, SCRIPT(format_switches), .extra_s = 200,
     .previous_release = true},
    {0},
};
