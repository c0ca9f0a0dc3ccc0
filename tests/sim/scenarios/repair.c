/* Damaged copies that repair themselves (ctrl/repair/damages.h). */
#include <limits.h>

#include "ctrl/repair/damages.h"
#include "ctrl/verify/record.h"
#include "tests/sim/bed.h"
#include "tests/sim/verification.h"

#define GROUP 100u
#define OTHER_GROUP 101u
#define FIRST_MACHINE 3u /* Of GROUP. */
#define SPARE_MACHINE 6u
#define REPAIR_MS 90000u
#define STEP_MS 20u
#define OUTAGE_MS 150000u
#define SHORT_HEAL_S 10u

/* ---- observations ---- */

static uint64_t member_on(const struct sim *s, uint64_t gid, unsigned machine)
{
    struct node_replica_info i;
    for (unsigned k = 0; !s->failed && s->machines[machine].node && node_replica_info(s->machines[machine].node, k, &i);
         k++)
        if (i.gid == gid && i.raft)
            return i.member;
    return 0;
}

static unsigned follower_of(struct sim *s, uint64_t gid)
{
    unsigned first = gid ? FIRST_MACHINE : 0;
    return first + (leader_machine(s, gid) - first + 1 + draw(s, 2)) % 3;
}

static void expect_text(struct sim *s, enum ctrl_read what, const char *words)
{
    for (unsigned ms = 0; ms < REPAIR_MS && !s->failed; ms += 200) {
        if (text_has(s, what, words))
            return;
        pass(s, 200);
    }
    if (!s->failed)
        sim_fail(s, "no \"%s\" in:\n%s", words, buf_string(&s->bed->text));
}

static bool is_replaced(struct sim *s, uint64_t gid, uint64_t member)
{
    struct ctrl_group g;
    const struct ctrl *c = verification_controller(s);
    return c && ctrl_view_copy_group(ctrl_view(c), gid, &g) && g.n == 3 && !ctrl_member_find(g.members, g.n, member);
}

static void expect_replaced(struct sim *s, uint64_t gid, uint64_t member)
{
    for (unsigned ms = 0; ms < REPAIR_MS && !s->failed && !is_replaced(s, gid, member); ms += STEP_MS)
        pass(s, STEP_MS);
    if (!s->failed && !is_replaced(s, gid, member) && text_has(s, CTRL_READ_STATUS, ""))
        sim_fail(s, "the damaged member is not replaced:\n%s", buf_string(&s->bed->text));
}

static bool run_has_ended(struct sim *s) { return verification_record(s) && !verification_record(s)->running; }
static bool has_damage(struct sim *s)
{
    return verification_controller(s) && ctrl_damages(verification_controller(s))->n;
}
static bool has_no_damage(struct sim *s) { return verification_controller(s) && !has_damage(s); }

/* ---- actions ---- */

static enum rgkv_err command(struct sim *s, enum verify_action action)
{
    return bed_command(s, &(struct ctrl_command){.op = CTRL_VERIFY, .verify.action = action});
}

static void set_healing(struct sim *s, uint32_t heal_s)
{
    struct ctrl_command k = {.op = CTRL_MACHINES, .machines = {.action = MACHINES_SET_HEAL, .heal_s = heal_s}};
    check(s, bed_command(s, &k) == RGKV_OK, "the healing time is set");
}

static void begin(struct sim *s, const uint64_t *gids, uint32_t heal_s)
{
    join(s, gids);
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 300);
    set_healing(s, heal_s);
    appenders_start(s, 500000);
}

static void verify(struct sim *s)
{
    check(s, command(s, VERIFY_START) == RGKV_OK, "verification starts");
    within(s, 120000, run_has_ended, "the run ends");
}

static void end(struct sim *s)
{
    verify(s);
    check(s, s->failed || verification_record(s)->result == RESULT_AGREE, "all replicas agree afterwards");
    appenders_stop(s);
}

/* Damages the machine's replica, and returns the member's id. No client reads the damaged row, so only verification
 * finds the damage, and only at the member that was damaged last. */
static uint64_t rot(struct sim *s, unsigned machine)
{
    check(s, s->failed || sickness_damage_rows(s, &s->machines[machine], GROUP, "no such row"), "it has a replica");
    return s->damaged_member = member_on(s, GROUP, machine);
}

static void restart(struct sim *s, unsigned machine)
{
    machine_down(s, machine);
    pass(s, draw(s, 1500));
    machine_up(s, machine);
}

static void rots_and_heals(struct sim *s, unsigned machine)
{
    uint64_t member = rot(s, machine);
    verify(s);
    expect_replaced(s, GROUP, member);
}

/* ---- damage that verification finds ---- */

static void follower_and_leader(struct sim *s)
{
    begin(s, GIDS(GROUP), HEAL_S_DEFAULT);
    rots_and_heals(s, follower_of(s, GROUP));
    expect_text(s, CTRL_READ_STATUS, ", and has been replaced");
    rots_and_heals(s, s->failed ? 0 : leader_machine(s, GROUP));
    end(s);
}

static void healing_is_off(struct sim *s)
{
    begin(s, GIDS(GROUP), 0);
    unsigned machine = follower_of(s, GROUP);
    uint64_t member = rot(s, machine);
    verify(s);
    pass(s, 10000);
    check(s, member_on(s, GROUP, machine) == member, "the damaged member still runs");
    expect_text(s, CTRL_READ_STATUS, "rgkvfs repair");
    check(s, command(s, VERIFY_REPAIR) == RGKV_OK, "the repair is accepted");
    expect_replaced(s, GROUP, member);
    end(s);
}

/* The other copies are damaged after verification has found the first. The repair must not trust that older result: no
 * member is whole any more, so no copy may be deleted. */
static void none_is_whole(struct sim *s)
{
    begin(s, GIDS(GROUP), 0);
    uint64_t first = rot(s, FIRST_MACHINE);
    verify(s);
    uint64_t second = rot(s, FIRST_MACHINE + 1);
    ARRAY_FOR_EACH(struct sim_stored, st, s->machines[FIRST_MACHINE + 2].stored,
                   s->machines[FIRST_MACHINE + 2].n_stored)
        st->damage.fails_scrub = true;
    set_healing(s, HEAL_S_DEFAULT);
    pass(s, 20000);
    check(s, member_on(s, GROUP, FIRST_MACHINE) == first && member_on(s, GROUP, FIRST_MACHINE + 1) == second,
          "both damaged members keep their copies");
    expect_text(s, CTRL_READ_STATUS, "its copy is kept, because no majority of the members is sound");
    check(s, command(s, VERIFY_REPAIR) != RGKV_OK || text_has(s, CTRL_READ_VERIFY, "repair=impossible"),
          "no command deletes a copy");
    pass(s, 5000);
    check(s, member_on(s, GROUP, FIRST_MACHINE) == first, "the first member still has its copy");
    appenders_stop(s);
}

static void faults_meanwhile(struct sim *s)
{
    begin(s, GIDS(GROUP, OTHER_GROUP), 0);
    uint64_t member = rot(s, FIRST_MACHINE);
    verify(s);
    set_healing(s, HEAL_S_DEFAULT);
    for (uint32_t round = 0; round < 4 && !s->failed; round++) {
        move(s, round, round % 2 ? GROUP : OTHER_GROUP);
        pass(s, draw(s, 400));
        unsigned victim = draw(s, 3) ? leader_machine(s, 0) : FIRST_MACHINE + draw(s, 3);
        if (victim != UINT_MAX)
            restart(s, victim);
    }
    expect_replaced(s, GROUP, member);
    end(s);
}

static void third_damage(struct sim *s)
{
    begin(s, GIDS(GROUP), HEAL_S_DEFAULT);
    bool spare_is_late = draw(s, 2);
    if (spare_is_late)
        machine_down(s, SPARE_MACHINE);
    for (unsigned i = 0; i < DAMAGES_FAILING; i++) {
        check(s, !text_has(s, CTRL_READ_STATUS, "is failing"), "two damages make no failing disk");
        rots_and_heals(s, FIRST_MACHINE);
    }
    expect_text(s, CTRL_READ_STATUS, "Give the machine a new disk");
    if (spare_is_late) {
        check(s, member_on(s, GROUP, FIRST_MACHINE), "without a spare the copy is repaired in place");
        machine_up(s, SPARE_MACHINE);
    }
    expect_text(s, CTRL_READ_STATUS, "the machine has left the cluster");
    check(s, member_on(s, GROUP, SPARE_MACHINE), "the spare has taken over");
    end(s);
}

/* ---- damage that a node reports ---- */

static void damaged_at_start(struct sim *s, uint64_t gid, unsigned machine)
{
    uint64_t member = member_on(s, gid, machine);
    check(s, s->failed || sickness_damage_table(s, &s->machines[machine], gid), "it has a replica");
    restart(s, machine);
    expect_replaced(s, gid, member);
    check(s, member_on(s, gid, machine), "the new copy is on the same machine");
}

static void halted_members(struct sim *s)
{
    begin(s, GIDS(GROUP), HEAL_S_DEFAULT);
    damaged_at_start(s, GROUP, FIRST_MACHINE + draw(s, 3));
    damaged_at_start(s, 0, draw(s, 3));
    expect_text(s, CTRL_READ_STATUS, "the copy of the controller on");
    end(s);
}

static void verify_meets_halted_member(struct sim *s)
{
    begin(s, GIDS(GROUP), 0);
    uint64_t member = member_on(s, GROUP, FIRST_MACHINE);
    check(s, s->failed || sickness_damage_table(s, &s->machines[FIRST_MACHINE], GROUP), "it has a replica");
    restart(s, FIRST_MACHINE);
    within(s, 15000, has_damage, "the damage is logged");
    check(s, command(s, VERIFY_START) == RGKV_OK, "verification starts");
    within(s, 9000, run_has_ended, "the run does not wait for the halted member");
    check(s, s->failed || verify_find(verification_record(s), member, FAULT_DAMAGED), "the run calls it damaged");
    check(s, command(s, VERIFY_REPAIR) == RGKV_OK, "the repair is accepted");
    expect_replaced(s, GROUP, member);
    end(s);
}

static void errors_pass(struct sim *s)
{
    begin(s, GIDS(GROUP), HEAL_S_DEFAULT);
    unsigned machine = follower_of(s, GROUP);
    uint64_t member = member_on(s, GROUP, machine);
    sickness_fail_writes(s, &s->machines[machine]);
    within(s, 15000, has_damage, "the errors are logged");
    sickness_cure(s, &s->machines[machine]);
    within(s, 180000, has_no_damage, "the member proves whole");
    check(s, member_on(s, GROUP, machine) == member, "the member keeps its copy");
    end(s);
}

static void log_file_is_missing(struct sim *s)
{
    begin(s, GIDS(GROUP), HEAL_S_DEFAULT);
    struct sim_machine *m = &s->machines[FIRST_MACHINE + draw(s, 3)];
    uint64_t member = rot(s, m->index);
    unsigned boot = m->boot;
    vfs_mem_fail(m->disk, VFS_MEM_WRITE, 1, RGKV_NOT_FOUND);
    expect_replaced(s, GROUP, member);
    check(s, m->boot == boot, "the node keeps running");
    end(s);
}

static void repairs_do_not_slow_down(struct sim *s)
{
    begin(s, GIDS(GROUP), HEAL_S_DEFAULT);
    for (unsigned i = 0; i < 8; i++) /* A doubling pause would exceed REPAIR_MS. */
        damaged_at_start(s, GROUP, FIRST_MACHINE);
    end(s);
}

/* ---- errors that are no damage (P122) ---- */

static void expect_kept(struct sim *s, uint64_t gid, unsigned machine, uint64_t member)
{
    expect_text(s, CTRL_READ_STATUS, "sound: ");
    check(s, has_no_damage(s), "no damage is recorded");
    check(s, member_on(s, gid, machine) == member, "the member keeps its copy");
}

/* Half of the seeds hit a majority of the group and of the controller. */
static void long_outage(struct sim *s)
{
    begin(s, GIDS(GROUP), HEAL_S_DEFAULT);
    uint64_t member = member_on(s, GROUP, FIRST_MACHINE), controller = member_on(s, 0, 0);
    appenders_stop(s);
    for (unsigned i = 0, last_hit = draw(s, 2); i < s->n_machines; i++) {
        if (i % 3 > last_hit)
            continue;
        (draw(s, 2) ? sickness_fail_reads : sickness_fail_writes)(s, &s->machines[i]);
        restart(s, i);
    }
    pass(s, OUTAGE_MS);
    for (unsigned i = 0; i < s->n_machines; i++)
        sickness_cure(s, &s->machines[i]);
    pass(s, 10000);
    expect_kept(s, GROUP, FIRST_MACHINE, member);
    expect_kept(s, 0, 0, controller);
    keys_check(s);
}

static void lack_of_descriptors(struct sim *s)
{
    begin(s, GIDS(GROUP), SHORT_HEAL_S);
    unsigned machine = FIRST_MACHINE + draw(s, 3);
    uint64_t member = member_on(s, GROUP, machine);
    sickness_starve(s, &s->machines[machine]);
    keys_leave_memory(s, GROUP);
    expect_text(s, CTRL_READ_STATUS, "the node lacks file descriptors or memory");
    pass(s, OUTAGE_MS);
    check(s, has_no_damage(s) && !text_has(s, CTRL_READ_STATUS, "input/output"), "the disk is not blamed");
    sickness_cure(s, &s->machines[machine]);
    expect_kept(s, GROUP, machine, member);
    end(s);
}

static void unreadable_blocks(struct sim *s)
{
    begin(s, GIDS(GROUP), SHORT_HEAL_S);
    for (unsigned i = 0; i < s->n_machines; i++)
        sickness_make_unreadable(s, &s->machines[i]);
    damaged_at_start(s, GROUP, FIRST_MACHINE);
    damaged_at_start(s, 0, draw(s, 3));
    unsigned machine = FIRST_MACHINE + 1;
    uint64_t member = member_on(s, GROUP, machine);
    appenders_stop(s);
    check(s, s->failed || sickness_damage_rows(s, &s->machines[machine], GROUP, s->bed->keys[0].name), "it has rows");
    verify(s);
    expect_replaced(s, GROUP, member);
    check(s, member_on(s, GROUP, machine), "the new copy is on the same machine");
    keys_check(s);
}

static void log_damage(struct sim *s, uint64_t gid, unsigned machine)
{
    check(s, s->failed || sickness_damage_table(s, &s->machines[machine], gid), "it has a replica");
    sickness_make_unreadable(s, &s->machines[machine]);
    restart(s, machine);
    pass(s, 20000);
    expect_text(s, CTRL_READ_STATUS, "has damaged files on its disk");
    sickness_cure(s, &s->machines[machine]);
    pass(s, 10000);
}

/* Two of three copies count as damaged, but their blocks become readable again. */
static void damage_passes(struct sim *s)
{
    uint64_t gid = draw(s, 2) ? GROUP : 0;
    unsigned machine = gid ? FIRST_MACHINE : 0;
    begin(s, GIDS(GROUP), 0);
    uint64_t member = member_on(s, gid, machine);
    log_damage(s, gid, machine);
    log_damage(s, gid, machine + 1);
    pass(s, REPAIR_MS);
    check(s, !text_has(s, CTRL_READ_STATUS, "no majority"), "the group has a sound majority again");
    verify(s);
    expect_kept(s, gid, machine, member);
    end(s);
}

/* ---- disks that cannot hold a copy (P123) ---- */

static void expect_spare(struct sim *s, uint64_t member)
{
    pass(s, SHORT_HEAL_S * 1000 / 2);
    check(s, !member_on(s, GROUP, SPARE_MACHINE), "the spare waits for the healing time");
    expect_replaced(s, GROUP, member);
    check(s, member_on(s, GROUP, SPARE_MACHINE), "the spare has taken over");
}

static void read_only_disk(struct sim *s)
{
    begin(s, GIDS(GROUP), SHORT_HEAL_S);
    struct sim_machine *m = &s->machines[FIRST_MACHINE + draw(s, 3)];
    uint64_t member = member_on(s, GROUP, m->index);
    sickness_make_read_only(s, m);
    expect_text(s, CTRL_READ_STATUS, "the disk reports input/output errors");
    sickness_cure(s, m);
    expect_kept(s, GROUP, m->index, member);
    sickness_make_read_only(s, m);
    expect_text(s, CTRL_READ_STATUS, "replaces the machine in");
    expect_spare(s, member);
    expect_text(s, CTRL_READ_STATUS, "so the machine gets no copies");
    sickness_cure(s, m);
    pass(s, 20000);
    check(s, !text_has(s, CTRL_READ_STATUS, "is failing"), "the cured disk is not named any more");
    end(s);
}

/* The repair has begun on a disk that is read-only or full. In a third of the seeds the machine then dies. */
static void repair_in_place_fails(struct sim *s)
{
    begin(s, GIDS(GROUP), 0);
    struct sim_machine *m = &s->machines[FIRST_MACHINE];
    uint64_t member = rot(s, FIRST_MACHINE);
    verify(s);
    unsigned variant = draw(s, 3);
    (variant ? sickness_make_read_only : sickness_fill)(s, m);
    appenders_stop(s);
    keys_put(s, 3000); /* The new copy exceeds the space that the old one frees. */
    appenders_start(s, 500000);
    check(s, command(s, VERIFY_REPAIR) == RGKV_OK, "the repair is accepted");
    pass(s, 20000);
    if (variant == 2)
        machine_down(s, FIRST_MACHINE);
    set_healing(s, SHORT_HEAL_S);
    expect_spare(s, member);
    sickness_cure(s, m);
    machine_up(s, FIRST_MACHINE);
    end(s);
}

#define LONG .extra_s = 200
const struct scenario scenarios_repair[] = {
    {"RE1", "A damaged follower and a damaged leader repair themselves", 6, 2000, SCRIPT(follower_and_leader), LONG},
    {"RE2", "Without healing a damaged copy waits for the command", 6, -1, SCRIPT(healing_is_off), LONG},
    {"RE3", "Without a whole copy nothing is deleted", 6, -1, SCRIPT(none_is_whole), LONG},
    {"RE4", "A repair outlives leaders, restarts and moves", 9, 2000, SCRIPT(faults_meanwhile), LONG},
    {"RE5", "After the third damage a spare takes over", 7, 2000, SCRIPT(third_damage), LONG},
    {"RE6", "Copies that cannot be opened are repaired, also the controller's", 6, 2000, SCRIPT(halted_members), LONG},
    {"RE7", "Verification calls a halted member damaged", 6, -1, SCRIPT(verify_meets_halted_member), LONG},
    {"RE8", "Input/output errors that pass cost no copy", 6, -1, SCRIPT(errors_pass), LONG},
    {"RE9", "Repairs that succeed do not delay the next one", 6, 2000, SCRIPT(repairs_do_not_slow_down), LONG},
    {"RE10", "A long outage of the storage costs no copy", 6, -1, SCRIPT(long_outage), LONG},
    {"RE11", "A lack of descriptors is named, and costs no copy", 7, -1, SCRIPT(lack_of_descriptors), LONG},
    {"RE12", "Blocks that stay unreadable are repaired in place", 7, 2000, SCRIPT(unreadable_blocks), LONG},
    {"RE13", "Damage that has passed is forgotten, also the controller's", 6, -1, SCRIPT(damage_passes), LONG},
    {"RE14", "A read-only disk gives way to a spare", 7, 2000, SCRIPT(read_only_disk), LONG},
    {"RE15", "A repair that cannot end in place gives way to a spare", 7, -1, SCRIPT(repair_in_place_fails), LONG},
    {"RE16", "A running node takes a missing file of its log for damage", 6, -1, SCRIPT(log_file_is_missing), LONG},
    {0},
};
