/* One member of three has a bad disk (P116 to P118). */
#include <limits.h>
#include <stdio.h>

#include "ctrl/repair/damages.h"
#include "ctrl/verify/record.h"
#include "store/wal/seal.h"
#include "tests/sim/bad_disks/bad_disks.h"
#include "tests/sim/bed.h"
#include "tests/sim/health/health.h"
#include "tests/sim/verification.h"

#define GROUP 100u
#define FIRST_MACHINE 3u /* Of GROUP. */
#define MEMBERS 3u
#define HEAL_MS 120000u

struct cast {
    uint64_t gid;
    struct sim_machine *bad, *whole, *absent;
    struct prng prng;
};

static bool is_sound(struct sim *s)
{
    return health_state(s)->state == CLUSTER_SOUND && health_state(s)->may_fail == 1 && members_settled(s);
}

static void becomes_sound(struct sim *s)
{
    pass(s, 1100); /* Each node reports, and the state is sampled. */
    if (!s->failed && !sim_until(s, s->now_us + HEAL_MS * 1000ull, is_sound) && text_has(s, CTRL_READ_STATUS, ""))
        sim_fail(s, "the cluster does not become sound: %s", buf_string(&s->bed->text));
}

static struct cast begin(struct sim *s, uint64_t gid)
{
    struct sim_machine *first = &s->machines[gid ? FIRST_MACHINE : 0];
    unsigned bad = draw(s, MEMBERS);
    s->health = health_new();
    join(s, GIDS(GROUP));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 300);
    return (struct cast){gid, first + bad, first + (bad + 1) % MEMBERS, first + (bad + 2) % MEMBERS,
                         sim_stream(s, "bad_disks", 0)};
}

static void set_healing(struct sim *s, uint32_t heal_s)
{
    struct ctrl_command k = {.op = CTRL_MACHINES, .machines = {.action = MACHINES_SET_HEAL, .heal_s = heal_s}};
    check(s, bed_command(s, &k) == RGKV_OK, "the healing time is set");
}

static void cut_off(struct sim *s, const struct sim_machine *m, bool is_cut)
{
    for (unsigned i = 0; i < ARRAY_LEN(s->network.cut); i++)
        s->network.cut[m->index][i] = s->network.cut[i][m->index] = is_cut && i != m->index;
}

static uint64_t last_write_us(const struct sim_machine *m)
{
    uint64_t us = 0;
    ARRAY_FOR_EACH(const struct sim_stored, st, m->stored, m->n_stored)
        us = MAX(us, st->written_us);
    return us;
}

/* Cuts the machine off, and returns when its logs have got no batch for `us`. */
static void outlast_writes(struct sim *s, const struct sim_machine *m, uint64_t us)
{
    cut_off(s, m, true);
    do
        pass(s, 10);
    while (!s->failed && s->now_us < last_write_us(m) + us);
}

static void crash_with_lost_tail(struct sim *s, const struct cast *c, uint64_t bytes)
{
    outlast_writes(s, c->bad, LAST_SECOND_US);
    machine_down(s, c->bad->index);
    cut_off(s, c->bad, false);
    check(s, s->failed || bad_disk_lose_tail(s, c->bad, &c->bad->stored[0], bytes), "the log has a tail");
}

static void works_without(struct sim *s, const struct sim_machine *m)
{
    machine_down(s, m->index);
    keys_check_append(s);
    machine_up(s, m->index);
}

/* ---- BD1: all strikes ---- */

static void fail_sync(struct sim *s, struct cast *c)
{
    vfs_mem_fail(c->bad->disk, VFS_MEM_SYNC, 1 + draw(s, 3), RGKV_IO);
    vfs_mem_fail(c->bad->disk, VFS_MEM_TRUNCATE, draw(s, 2), RGKV_IO);
    pass(s, draw(s, 2500));
}

/* The disk stops after the next write, which is one of the seal if the machine stays cut off. */
static void tear_next_write(struct sim *s, struct cast *c)
{
    vfs_mem_halt_after(c->bad->disk, 1);
    cut_off(s, c->bad, !draw(s, 4));
    for (unsigned ms = 0; ms < 600 && !vfs_mem_halted(c->bad->disk); ms++)
        pass(s, 1);
    vfs_mem_tear_blocks(c->bad->disk, bad_disk_block_bytes(&c->prng));
    machine_crash(s, c->bad);
}

/* Several strikes may hit a slot of the seal and the log, so they spare a second for each slot. */
static void strike_and_crash(struct sim *s, struct cast *c)
{
    unsigned strikes = draw(s, 3) ? 1 : 2 + draw(s, 3);
    uint64_t spared_us = (uint64_t)MIN(strikes, WAL_SEAL_SLOTS) * LAST_SECOND_US;
    sickness_strike(s, c->bad, c->gid);
    if (!draw(s, 5))
        fail_sync(s, c);
    for (; strikes && !draw(s, 3); strikes--) {
        bad_disk_strike(s, c->bad, c->gid, &c->prng);
        pass(s, draw(s, 600));
    }
    outlast_writes(s, c->bad, spared_us);
    if (strikes && !draw(s, 4)) {
        sickness_strike(s, c->bad, c->gid);
        tear_next_write(s, c);
        strikes--;
    }
    machine_down(s, c->bad->index);
    cut_off(s, c->bad, false);
    while (strikes--)
        bad_disk_strike(s, c->bad, c->gid, &c->prng);
}

/* The two machines that may lack a write start first. Then all three come and go. */
static void restart_in_disorder(struct sim *s, struct cast *c)
{
    struct sim_machine *all[MEMBERS] = {c->bad, c->whole, c->absent};
    if (draw(s, 3))
        machine_down(s, c->whole->index);
    machine_up(s, c->bad->index);
    machine_up(s, c->absent->index);
    for (unsigned n = draw(s, 6); pass(s, draw(s, 900)), n; n--) {
        struct sim_machine *m = all[draw(s, MEMBERS)];
        machine_down(s, m->index);
        if (draw(s, 4))
            machine_up(s, m->index);
    }
    for (unsigned i = 0; i < MEMBERS; i++)
        machine_up(s, all[i]->index);
}

static bool run_has_ended(struct sim *s) { return verification_record(s) && !verification_record(s)->running; }

/* Damage that nobody reads shows only in a verification. */
static void verify(struct sim *s)
{
    struct ctrl_command k = {.op = CTRL_VERIFY, .verify.action = VERIFY_START};
    check(s, bed_command(s, &k) == RGKV_OK, "verification starts");
    within(s, HEAL_MS, run_has_ended, "verification ends");
}

static void all_strikes(struct sim *s)
{
    struct cast c = begin(s, draw(s, 4) ? GROUP : 0);
    set_healing(s, HEAL_S_DEFAULT);
    if (draw(s, 3))
        machine_down(s, c.absent->index);
    for (unsigned n = 1 + draw(s, 8); n; n--)
        c.gid ? key_put(s, n, 1 + draw(s, 900)) : set_healing(s, HEAL_S_DEFAULT + n);
    appenders_start(s, 700000);
    if (!draw(s, 4))
        unreliable(s);
    if (s->failed)
        return;
    strike_and_crash(s, &c);
    restart_in_disorder(s, &c);
    reliable(s);
    appenders_stop(s);
    becomes_sound(s);
    verify(s);
    becomes_sound(s);
    machine_down(s, c.whole->index);
    set_healing(s, 0);
    works_without(s, c.whole);
}

/* ---- single rules ---- */

static void busy_log_is_sealed_in_time(struct sim *s)
{
    struct cast c = begin(s, GROUP);
    const struct sim_stored *st = &c.bad->stored[0];
    char dir[96];
    disk_dir(st, dir, sizeof(dir));
    appenders_start(s, 50000);
    for (unsigned round = 0; round < 3 && !s->failed; round++) {
        const struct wal_identity id = {node_cluster(c.bad->node), st->gid, st->incarnation, st->member};
        uint64_t last = st->durable.base + st->durable.n;
        struct seal seal;
        pass(s, LAST_SECOND_US / 1000);
        struct vfs *after_crash = vfs_mem_copy(c.bad->disk);
        check(s, !seal_open(&seal, after_crash, dir, &id) && seal.newer.last.index >= last, "the seal has the entry");
        check(s, seal.generation < WAL_SEAL_SLOTS + 2 * s->now_us / LAST_SECOND_US, "commits do not write the seal");
        seal_close(&seal, after_crash);
        vfs_mem_free(after_crash);
    }
    appenders_stop(s);
}

static void lost_write_is_awaited(struct sim *s)
{
    struct cast c = begin(s, GROUP);
    machine_down(s, c.absent->index);
    key_put(s, 0, 200);
    key_put(s, 1, 200);
    machine_down(s, c.whole->index);
    crash_with_lost_tail(s, &c, s->seed % 2 ? 100 : UINT32_MAX); /* Its log is then the longer one, or the shorter. */
    machine_up(s, c.absent->index);
    for (unsigned start = 0; start < 2; start++) {
        machine_down(s, c.bad->index);
        machine_up(s, c.bad->index);
        pass(s, 6000);
        check(s, leader_machine(s, GROUP) == UINT_MAX, "nobody leads without the write");
    }
    check(s, text_has(s, CTRL_READ_STATUS, "its log has lost entries"), "the state names the cause");
    machine_up(s, c.whole->index);
    becomes_sound(s);
    works_without(s, c.whole);
}

/* Drops all entries for one follower, which still answers heartbeats. */
static bool withholds_entries(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return to != s->bed->late.follower || p->msg.kind != MSG_RAFT || !raft_carries_entries(p->msg.raft.message.kind);
}

static bool none_may_fail(struct sim *s) { return health_state(s)->may_fail == 0; }

static struct sim_machine *follower(struct sim *s, const struct cast *c)
{
    return leader_machine(s, GROUP) == c->bad->index ? c->absent : c->bad;
}

static void member_without_entries_does_not_count(struct sim *s)
{
    struct cast c = begin(s, GROUP);
    becomes_sound(s);
    s->bed->late = (struct bed_late){withholds_entries, .follower = follower(s, &c)->index};
    key_put(s, 0, 200);
    within(s, NOTICED_US / 1000, none_may_fail, "no machine may fail");
    s->bed->late.passes = NULL;
    becomes_sound(s);
}

/* In a few seeds the table has flushed all entries by itself, so the lost tail loses nothing. */
static bool table_has_replaced_log(const struct sim_machine *m)
{
    struct node_replica_info info;
    struct raft_status status = {0};
    if (m->node && node_replica_info(m->node, 0, &info))
        raft_status(info.raft, &status);
    return status.first_index > 1 && !raft_lacks_entries(info.raft);
}

static void loss_outlasts_restarts(struct sim *s)
{
    struct cast c = begin(s, GROUP);
    crash_with_lost_tail(s, &c, 1000);
    s->bed->late = (struct bed_late){withholds_entries, .follower = c.bad->index};
    for (unsigned start = 0; start < 2; start++) {
        machine_down(s, c.bad->index);
        machine_up(s, c.bad->index);
        pass(s, 3000);
        if (!start && table_has_replaced_log(c.bad))
            break;
        check(s, none_may_fail(s), "no machine may fail");
    }
    s->bed->late.passes = NULL;
    becomes_sound(s);
    works_without(s, c.whole);
}

/* 0 if the machine's member does not run. */
static uint64_t term_of(const struct sim_machine *m)
{
    struct raft_status status = {0};
    struct node_replica_info info;
    if (m->node && node_replica_info(m->node, 0, &info) && info.raft)
        raft_status(info.raft, &status);
    return status.term;
}

/* The copy has the same boot epoch, and a seal that fits its log. The group is idle afterwards. */
static void recent_copy_catches_up(struct sim *s)
{
    struct cast c = begin(s, GROUP);
    struct sim_machine *m = follower(s, &c);
    struct sim_copy *copy = machine_copy(m);
    keys_put(s, 100);
    pass(s, 2000);
    uint64_t term = term_of(m);
    machine_crash(s, m);
    machine_set_back(m, copy);
    machine_up(s, m->index);
    pass(s, 500); /* The member opens its files. */
    within(s, 3000, truth_caught_up, "the member catches up");
    check(s, term_of(m) > term + RAFT_TERM_MARGIN, "the member skips the terms in which it may have voted");
    becomes_sound(s);
    works_without(s, c.whole);
}

/* The failed batch stays in the cache, because the truncation fails too. */
static void failed_sync_leaves_no_hole(struct sim *s)
{
    struct cast c = begin(s, GROUP);
    struct sim_machine *m = follower(s, &c);
    appenders_start(s, 50000);
    pass(s, draw(s, 500));
    vfs_mem_fail(m->disk, VFS_MEM_SYNC, 1, RGKV_IO);
    vfs_mem_fail(m->disk, VFS_MEM_TRUNCATE, 1, RGKV_IO);
    pass(s, 8000);
    appenders_stop(s);
    uint64_t term = term_of(m);
    cut_off(s, m, true);
    machine_crash(s, m);
    machine_up(s, m->index);
    pass(s, 1000);
    check(s, term && term_of(m) == term, "the log is whole after a crash");
    cut_off(s, m, false);
}

static void loss_without_seal_halts(struct sim *s)
{
    struct cast c = begin(s, GROUP);
    char dir[96], seal[VFS_PATH_BYTES];
    set_healing(s, HEAL_S_DEFAULT);
    sickness_strike(s, c.bad, GROUP);
    crash_with_lost_tail(s, &c, 100);
    disk_dir(&c.bad->stored[0], dir, sizeof(dir));
    vfs_path(seal, dir, WAL_SEAL_NAME);
    vfs_mem_damage(c.bad->disk, seal, DAMAGE_MISSING, 0, 0);
    cut_off(s, c.bad, true);
    machine_up(s, c.bad->index);
    pass(s, 1000);
    check(s, !term_of(c.bad), "the member takes no part");
    cut_off(s, c.bad, false);
    becomes_sound(s);
    works_without(s, c.whole);
}

const struct scenario scenarios_bad_disks[] = {
    {"BD1", "No fault of one disk loses a write, and the cluster becomes sound", 6, 6000, SCRIPT(all_strikes),
     .extra_s = 300, .reuses_segments = true, .has_extents = true},
    {"BD2", "A busy log is sealed within a second", 6, -1, SCRIPT(busy_log_is_sealed_in_time)},
    {"BD3", "A member that has lost a write waits for one that has it", 6, -1, SCRIPT(lost_write_is_awaited),
     .as_daemons = true}, /* Otherwise the write may survive in the table. */
    {"BD4", "A member that takes no entries does not count", 6, -1, SCRIPT(member_without_entries_does_not_count)},
    {"BD5", "A loss of entries outlasts restarts", 6, -1, SCRIPT(loss_outlasts_restarts)},
    {"BD6", "A data directory from a moment ago catches up", 6, -1, SCRIPT(recent_copy_catches_up)},
    {"BD7", "A failed sync leaves no hole in the log", 6, -1, SCRIPT(failed_sync_leaves_no_hole)},
    {"BD8", "A log without its seal is replaced", 6, -1, SCRIPT(loss_without_seal_halts)},
    {0},
};
