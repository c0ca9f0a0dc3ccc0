/* Two of three members have damaged tables (P133). */
#include <limits.h>

#include "ctrl/repair/damages.h"
#include "ctrl/verify/record.h"
#include "tests/sim/bed.h"
#include "tests/sim/verification.h"

#define GROUP 100u
#define FIRST_MACHINE 3u /* Of GROUP. */
#define SPARE_MACHINE 6u
#define RESCUE_MS 150000u
#define STEP_MS 10u

enum harm {
    KEEPS_RUNNING, /* Only a verification finds the damage. */
    HALTS,         /* The next append to the first key meets the damage. */
    CANNOT_OPEN,
    HARMS
};

struct plot {
    uint64_t gid;
    unsigned whole, machines[2]; /* The machine of the whole member, and those of the damaged ones. */
    uint64_t members[2];
    bool is_forced;
};

/* ---- observations ---- */

static struct sim_stored *stored_on(struct sim *s, unsigned machine, uint64_t gid, uint64_t member_or_0)
{
    struct sim_machine *m = &s->machines[machine];
    ARRAY_FOR_EACH(struct sim_stored, st, m->stored, m->n_stored)
        if (st->gid == gid && (!member_or_0 || st->member == member_or_0))
            return st;
    return NULL;
}

static unsigned old_tables(struct sim *s, const struct plot *p)
{
    unsigned n = 0;
    for (unsigned i = 0; i < 2; i++) {
        const struct sim_stored *st = stored_on(s, p->machines[i], p->gid, p->members[i]);
        n += st && !st->table_is_deleted;
    }
    return n;
}

/* Counts the members in this state that were not damaged. Returns UINT_MAX while no controller leads. */
static unsigned whole_members(struct sim *s, const struct plot *p, enum ctrl_member_state state)
{
    const struct ctrl *c = verification_controller(s);
    struct ctrl_group g;
    unsigned n = 0;
    if (!c || !ctrl_view_copy_group(ctrl_view(c), p->gid, &g))
        return UINT_MAX;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g.members, g.n)
        n += m->state == state && !sickness_has_damaged(s, m->id);
    return n;
}

/* Counts the undamaged copies that a leader has reached. */
static unsigned whole_tables(struct sim *s, const struct plot *p)
{
    unsigned n = 0;
    ARRAY_FOR_EACH(struct sim_machine, m, s->machines, s->n_machines)
        ARRAY_FOR_EACH(const struct sim_stored, st, m->stored, m->n_stored)
            n += st->gid == p->gid && !sickness_has_damaged(s, st->member) && st->durable.term;
    return n;
}

/* By the group's committed configuration. */
static unsigned whole_voters(const struct sim *s, const struct plot *p)
{
    unsigned n = 0;
    ARRAY_FOR_EACH(const struct sim_config, c, s->members.configs, s->members.n_configs)
        ARRAY_FOR_EACH(const struct raft_member, m, c->config.members, c->config.n)
            n += c->gid == p->gid && m->voter && !sickness_has_damaged(s, m->id);
    return n;
}

static void pass_checked(struct sim *s, const struct plot *p, unsigned ms)
{
    for (unsigned passed = 0; passed < ms && !s->failed; passed += STEP_MS) {
        pass(s, STEP_MS);
        check(s, old_tables(s, p) + p->is_forced >= 2 || whole_voters(s, p) >= 2,
              "a new copy votes before an old one goes");
        for (unsigned i = 0; i < 2; i++) {
            const struct sim_stored *st = stored_on(s, p->machines[i], p->gid, p->members[i]);
            if (!st || st->table_is_deleted)
                s->machines[p->machines[i]].is_nearly_full = false;
        }
    }
}

static void await_members(struct sim *s, const struct plot *p, enum ctrl_member_state state, unsigned n)
{
    for (unsigned ms = 0; ms < RESCUE_MS && !s->failed && whole_members(s, p, state) != n; ms += STEP_MS)
        pass_checked(s, p, STEP_MS);
    if (!s->failed && whole_members(s, p, state) != n && text_has(s, CTRL_READ_STATUS, ""))
        sim_fail(s, "the rescue does not advance:\n%s", buf_string(&s->bed->text));
}

static void expect_status(struct sim *s, const struct plot *p, const char *words)
{
    for (unsigned ms = 0; !s->failed && !text_has(s, CTRL_READ_STATUS, words); ms += 500) {
        pass_checked(s, p, 500);
        if (ms > RESCUE_MS)
            sim_fail(s, "no \"%s\" in:\n%s", words, buf_string(&s->bed->text));
    }
}

static bool run_has_ended(struct sim *s) { return verification_record(s) && !verification_record(s)->running; }

/* ---- actions ---- */

static enum rgkv_err command(struct sim *s, enum verify_action action)
{
    return bed_command(s, &(struct ctrl_command){.op = CTRL_VERIFY, .verify.action = action});
}

static void heal(struct sim *s)
{
    struct ctrl_command k = {.op = CTRL_MACHINES, .machines = {.action = MACHINES_SET_HEAL, .heal_s = HEAL_S_DEFAULT}};
    check(s, bed_command(s, &k) == RGKV_OK, "healing is turned on");
}

static void verify(struct sim *s)
{
    check(s, command(s, VERIFY_START) == RGKV_OK, "verification starts");
    within(s, RESCUE_MS, run_has_ended, "the run ends");
}

static struct plot begin(struct sim *s, uint64_t gid)
{
    unsigned first = gid ? FIRST_MACHINE : 0, turn = draw(s, 3);
    struct plot p = {gid, first + turn, {first + (turn + 1) % 3, first + (turn + 2) % 3}};
    join(s, GIDS(GROUP));
    settled(s);
    small_pieces(s);
    keys_choose(s, 1);
    keys_put(s, 2000);
    keys_leave_memory(s, GROUP);
    pass(s, 2000);
    for (unsigned i = 0; i < 2 && !s->failed; i++)
        p.members[i] = stored_on(s, p.machines[i], gid, 0)->member;
    return p;
}

static void damage(struct sim *s, const struct plot *p, enum harm first, enum harm second)
{
    const enum harm harms[] = {first, second};
    for (unsigned i = 0; i < 2 && !s->failed; i++) {
        struct sim_machine *m = &s->machines[p->machines[i]];
        sickness_damage_rows(s, m, p->gid, harms[i] == HALTS ? s->bed->keys[0].name : "no such row");
        stored_on(s, m->index, p->gid, 0)->damage.fails_scrub = true;
        if (harms[i] == CANNOT_OPEN && sickness_damage_table(s, m, p->gid))
            machine_down(s, m->index);
    }
    for (unsigned i = 0; i < 2; i++)
        machine_up(s, p->machines[i]);
}

static void damage_at_random(struct sim *s, const struct plot *p)
{
    enum harm first = draw(s, HARMS);
    damage(s, p, first, draw(s, HARMS));
    appenders_start(s, 500000);
    verify(s);
}

static void take_room(struct sim *s, const struct plot *p)
{
    for (unsigned i = 0; i < 2; i++)
        s->machines[p->machines[i]].is_nearly_full = true;
    pass(s, 3000); /* The nodes measure their disks, and report. */
}

static void crash_at_random(struct sim *s, const struct plot *p)
{
    for (unsigned round = 0; round < 6; round++) {
        pass_checked(s, p, draw(s, 1500));
        unsigned victim = draw(s, 4) ? p->whole / 3 * 3 + draw(s, 3) : leader_machine(s, 0);
        if (victim == UINT_MAX)
            continue;
        machine_down(s, victim);
        pass_checked(s, p, draw(s, 1500));
        machine_up(s, victim);
    }
}

static void end(struct sim *s, const struct plot *p)
{
    await_members(s, p, CTRL_MEMBER_IN, 3);
    expect_status(s, p, "sound: ");
    verify(s);
    check(s, s->failed || verification_record(s)->result == RESULT_AGREE, "all replicas agree afterwards");
    appenders_stop(s);
}

/* ---- the scenarios ---- */

static void both_keep_running(struct sim *s)
{
    struct plot p = begin(s, GROUP);
    damage(s, &p, KEEPS_RUNNING, KEEPS_RUNNING);
    appenders_start(s, 500000);
    verify(s);
    pass_checked(s, &p, 5000);
    check(s, whole_tables(s, &p) == 1, "without healing nothing happens");
    expect_status(s, &p, "rgkvfs repair\n");
    check(s, command(s, draw(s, 2) ? VERIFY_REPAIR : VERIFY_FORCE_REPAIR) == RGKV_OK, "the repair is accepted");
    end(s, &p);
    check(s, !stored_on(s, SPARE_MACHINE, GROUP, 0), "the spare is not used up");
}

static void crashes_meanwhile(struct sim *s)
{
    struct plot p = begin(s, GROUP);
    damage_at_random(s, &p);
    heal(s);
    crash_at_random(s, &p);
    end(s, &p);
}

/* If the whole member has led, its log ends with entries that were never committed. */
static void whole_member_lags(struct sim *s)
{
    struct plot p = begin(s, draw(s, 3) ? GROUP : 0);
    appenders_start(s, 200000);
    for (unsigned i = 0; i < 2; i++)
        machine_down(s, p.machines[i]);
    pass(s, 300);
    machine_down(s, p.whole);
    for (unsigned i = 0; i < 2; i++)
        machine_up(s, p.machines[i]);
    heal(s);
    appenders_progress(s, 20);
    damage(s, &p, CANNOT_OPEN, CANNOT_OPEN);
    machine_up(s, p.whole);
    if (draw(s, 2))
        crash_at_random(s, &p);
    end(s, &p);
}

static void only_a_spare_has_room(struct sim *s)
{
    struct plot p = begin(s, GROUP);
    take_room(s, &p);
    damage_at_random(s, &p);
    heal(s);
    crash_at_random(s, &p);
    end(s, &p);
    check(s, stored_on(s, SPARE_MACHINE, GROUP, 0), "the spare has a copy");
}

static void nobody_has_room(struct sim *s)
{
    struct plot p = begin(s, GROUP);
    take_room(s, &p);
    damage_at_random(s, &p);
    if (draw(s, 2))
        heal(s);
    expect_status(s, &p, "rgkvfs repair --force");
    check(s, command(s, VERIFY_REPAIR) == RGKV_CONFLICT, "a plain repair is refused");
    pass_checked(s, &p, 10000);
    check(s, old_tables(s, &p) == 2, "nothing is deleted");
    p.is_forced = true;
    check(s, command(s, VERIFY_FORCE_REPAIR) == RGKV_OK, "a forced repair is accepted");
    crash_at_random(s, &p);
    end(s, &p);
}

static void whole_member_dies(struct sim *s)
{
    struct plot p = begin(s, GROUP);
    damage(s, &p, CANNOT_OPEN, CANNOT_OPEN);
    appenders_start(s, 500000);
    appenders_progress(s, 20);
    heal(s);
    await_members(s, &p, CTRL_MEMBER_JOINING, 1);
    machine_down(s, p.whole);
    pass_checked(s, &p, 30000);
    check(s, old_tables(s, &p) == 2, "nothing is deleted while the whole member is away");
    expect_status(s, &p, "A member without its table cannot lead");
    machine_up(s, p.whole);
    end(s, &p);
}

static void successor_is_damaged(struct sim *s)
{
    struct plot p = begin(s, GROUP);
    damage(s, &p, CANNOT_OPEN, CANNOT_OPEN);
    appenders_start(s, 500000);
    heal(s);
    for (unsigned ms = 0; ms < RESCUE_MS && !s->failed && whole_tables(s, &p) < 2; ms++)
        pass(s, 1);
    damage(s, &p, CANNOT_OPEN, CANNOT_OPEN); /* That hits the newest copy of each machine. */
    check(s, s->damaged.n == 3, "the successor is damaged");
    end(s, &p);
}

/* That member cannot vote, so it must be replaced first. */
static void one_log_is_damaged_too(struct sim *s)
{
    struct plot p = begin(s, GROUP);
    struct sim_machine *m = &s->machines[p.machines[0]];
    char dir[96];
    if (s->failed)
        return;
    machine_down(s, m->index);
    disk_dir(sickness_strike(s, m, GROUP), dir, sizeof(dir));
    check(s, !m->disk->ops->remove_tree(m->disk, dir) && !vfs_sync_parent(m->disk, dir), "the log is removed");
    damage(s, &p, CANNOT_OPEN, draw(s, HARMS));
    appenders_start(s, 500000);
    heal(s);
    end(s, &p);
}

static void unreadable_blocks_pass(struct sim *s)
{
    struct plot p = begin(s, GROUP);
    for (unsigned i = 0; i < 2 && !s->failed; i++) {
        sickness_make_unreadable(s, &s->machines[p.machines[i]]);
        sickness_damage_table(s, &s->machines[p.machines[i]], GROUP);
        machine_down(s, p.machines[i]);
        machine_up(s, p.machines[i]);
    }
    appenders_start(s, 2000000);
    appenders_progress(s, 20);
    for (unsigned i = 0; i < 2; i++)
        sickness_cure(s, &s->machines[p.machines[i]]);
    pass_checked(s, &p, 120000);
    verify(s);
    expect_status(s, &p, "sound: ");
    check(s, old_tables(s, &p) == 2, "both members use their tables again");
    appenders_stop(s);
}

static void one_is_dead(struct sim *s)
{
    struct plot p = begin(s, GROUP);
    check(s, sickness_damage_table(s, &s->machines[p.machines[0]], GROUP), "a table is damaged");
    for (unsigned i = 0; i < 2; i++)
        machine_down(s, p.machines[i]);
    machine_up(s, p.machines[0]);
    appenders_start(s, 500000);
    appenders_progress(s, 20);
    heal(s);
    machine_up(s, p.machines[1]);
    end(s, &p);
}

#define LONG .extra_s = 300
const struct scenario scenarios_rescue[] = {
    {"RS1", "Two damaged members that run are replaced on their own disks", 7, 2000, SCRIPT(both_keep_running), LONG},
    {"RS2", "A rescue outlives halts, crashes and elections", 6, 2000, SCRIPT(crashes_meanwhile), LONG,
     .has_extents = true},
    {"RS3", "The whole member gets its missing entries from logs, also a controller", 6, 20000,
     SCRIPT(whole_member_lags), LONG},
    {"RS4", "Without room a rescue takes a spare", 7, 2000, SCRIPT(only_a_spare_has_room), LONG},
    {"RS5", "Without room or a spare only force deletes a table", 6, 2000, SCRIPT(nobody_has_room), LONG},
    {"RS6", "A rescue deletes nothing while the whole member is down", 6, 2000, SCRIPT(whole_member_dies), LONG},
    {"RS7", "A rescue gives a damaged successor up", 6, 2000, SCRIPT(successor_is_damaged), LONG},
    {"RS8", "A rescue needs the log of only one damaged member", 6, 2000, SCRIPT(one_log_is_damaged_too), LONG},
    {"RS9", "Log-only members return to tables that are readable again", 6, 2000, SCRIPT(unreadable_blocks_pass), LONG},
    {"RS10", "Beside a dead machine, a damaged member votes with its log", 6, 2000, SCRIPT(one_is_dead), LONG},
    {0},
};
