/* Directed runs with two or three mounts, for the moments that random faults rarely meet. All checks of the random runs
 * apply. Most scenarios lock a file in a directory or in the root, as the seed draws it. */
#include "tests/sim/bed.h"
#include "tests/sim/locks/model.h"

#include <errno.h>
#include <limits.h>

#define FIRST_GROUP 100u
#define SECOND_GROUP 101u
#define TAKEOVER_MS 10000u
#define PROMPT_MS 1000u
#define SOFT_TIMEOUT_US SECOND_US
#define NEVER_US (1000 * SECOND_US)

static const struct span FLOCK = {POSITION_FLOCK, POSITION_FLOCK, LOCK_EXCLUSIVE};
static const struct span UNLOCK = {POSITION_FLOCK, POSITION_FLOCK, LOCK_NONE};

struct cast {
    struct name name;
    struct program *holder, *rival; /* On two mounts. Both have the file open. */
    struct program *bystander;      /* On the holder's mount. */
};

/* ---- steps, which do nothing after a failure ---- */

static void await(struct program *p, uint64_t ms, const char *what)
{
    struct sim *s = p->mount->sim;
    mount_drain(p->mount);
    for (uint64_t end_us = s->now_us + ms * 1000; !s->failed && program_is_busy(p) && s->now_us < end_us;)
        pass(s, 1);
    if (program_is_busy(p))
        sim_fail(s, "%s: not within %llu ms", what, (unsigned long long)ms);
}

static void open_file(struct program *p, struct name name)
{
    if (p->mount->sim->failed)
        return;
    program_open(p, name);
    await(p, 5 * PROMPT_MS, "a file is opened");
    check(p->mount->sim, p->file, "the file is open");
}

static void call_begin(struct program *p, enum lock_call_kind kind, struct span span)
{
    if (p->mount->sim->failed)
        return;
    program_call(p, kind, span);
    mount_drain(p->mount);
}

static void call_ends(struct program *p, uint64_t ms, int err, const char *what)
{
    await(p, ms, what);
    check(p->mount->sim, p->call_err == err, what);
}

static void lock(struct program *p, struct span span)
{
    call_begin(p, LOCK_CALL_WAIT, span);
    call_ends(p, 3 * PROMPT_MS, 0, "a free lock is granted");
}

static void unlock(struct program *p) { call_begin(p, LOCK_CALL_TRY, UNLOCK); }

static const struct write *write_begin(struct program *p, struct change change, uint64_t delay_us)
{
    static const struct write none;
    if (p->mount->sim->failed)
        return &none;
    const struct write *w = program_write(p, change, delay_us);
    mount_drain(p->mount);
    return w;
}

static void write_ends(struct program *p, struct change change, enum rgkv_err err, const char *what)
{
    write_begin(p, change, 0);
    await(p, 5 * PROMPT_MS, what);
    check(p->mount->sim, p->err == err, what);
}

static void read_slots(struct program *p)
{
    if (!p->mount->sim->failed)
        program_read(p);
    await(p, PROMPT_MS, "a read");
    check(p->mount->sim, !p->err, "the holder reads the file");
}

static struct change slot_of(const struct cast *c)
{
    return (struct change){.kind = WRITE_SLOT, .to = c->name, .position = POSITION_FLOCK};
}

static struct change neighbour(enum dir dir, unsigned number)
{
    return (struct change){.kind = WRITE_NEIGHBOUR, .to = {dir, number}};
}

/* ---- the cluster ---- */

static uint32_t shard_of(const struct sim *s, struct name name, bool is_neighbour)
{
    char path[PATH_BYTES];
    return kv_key_shard(name_path(s->locks, name, is_neighbour, path), s->nshards);
}

static uint64_t group_of(const struct sim *s, uint32_t shard)
{
    return shards_at(s, FIRST_GROUP) >> shard & 1 ? FIRST_GROUP : SECOND_GROUP;
}

static uint64_t other_group(uint64_t gid) { return gid == FIRST_GROUP ? SECOND_GROUP : FIRST_GROUP; }
static uint32_t machines_of(uint64_t gid) { return 7u << (3 + 3 * (gid - FIRST_GROUP)); }
static uint32_t locked_shard(const struct cast *c) { return shard_of(c->holder->mount->sim, c->name, false); }
static uint64_t locked_group(const struct cast *c) { return group_of(c->holder->mount->sim, locked_shard(c)); }

static enum dir draw_dir(struct sim *s) { return draw(s, 2) ? DIR_ROOT : DIR_A; }

/* DIR_C is in another group than the file. The holder has locked the file, and has written and read it. */
static struct cast begin(struct sim *s, enum dir dir, uint64_t timeout_us)
{
    join(s, GIDS(FIRST_GROUP, SECOND_GROUP));
    settled(s);
    mounts_new(s);
    struct sim_mount *first = mount_new(s, timeout_us), *second = mount_new(s, 0);
    struct cast c = {{dir, 0}, &first->programs[0], &second->programs[0], &first->programs[1]};
    uint32_t far_shard = shard_of(s, (struct name){DIR_C, 0}, false);
    if (far_shard == locked_shard(&c))
        c.name.number = 1;
    while (far_shard == locked_shard(&c)) /* Each name in the root has a shard of its own. */
        s->locks->dir_names[DIR_ROOT][0]++;
    if (group_of(s, far_shard) == locked_group(&c))
        move(s, far_shard, other_group(locked_group(&c)));
    settled(s);
    for (enum dir new = DIR_A; new < DIRS; new ++)
        write_ends(c.rival, (struct change){.kind = WRITE_MKDIR, .to.dir = new}, RGKV_OK, "a directory is made");
    open_file(c.rival, c.name);
    open_file(c.holder, c.name);
    lock(c.rival, FLOCK);
    read_slots(c.rival);
    unlock(c.rival);
    lock(c.holder, FLOCK);
    write_ends(c.holder, slot_of(&c), RGKV_OK, "the holder writes the file");
    pass(s, 500 + draw(s, 1000));
    return c;
}

static void take_over(const struct cast *c)
{
    call_begin(c->rival, LOCK_CALL_WAIT, FLOCK);
    call_ends(c->rival, TAKEOVER_MS, 0, "the lock of a silent mount passes on");
    read_slots(c->rival);
}

static void hand_over(const struct cast *c)
{
    struct sim *s = c->holder->mount->sim;
    check(s, program_is_busy(c->rival), "the rival still waits");
    write_ends(c->holder, slot_of(c), RGKV_OK, "the holder still has its lock");
    unlock(c->holder);
    call_ends(c->rival, PROMPT_MS, 0, "the rival gets the released lock");
    read_slots(c->rival);
}

/* ---- losses ---- */

static void dead_holder(struct sim *s)
{
    struct cast c = begin(s, draw_dir(s), 0);
    outage_kill(s, c.holder->mount->caller);
    take_over(&c);
    mounts_end(s);
}

static void frozen_holder(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    const struct write *slot = write_begin(c.holder, slot_of(&c), SECOND_US);
    const struct write *journal = write_begin(c.holder, neighbour(DIR_A, 0), SECOND_US);
    const struct write *last = write_begin(c.holder, neighbour(DIR_A, 1), NEVER_US);
    write_ends(c.bystander, neighbour(DIR_C, 0), RGKV_OK, "a file is written");
    mount_freeze(c.holder->mount, TAKEOVER_MS * 1000);
    take_over(&c);
    pass(s, 3000);
    check(s, slot->refusal == RGKV_FENCED && journal->refusal == RGKV_FENCED, "the buffered writes are fenced");
    write_ends(c.holder, neighbour(DIR_A, 2), RGKV_FENCED, "a new file in the directory is fenced");
    write_ends(c.holder, (struct change){WRITE_PUBLISH, {DIR_C, 0}, {DIR_A, 3}}, RGKV_FENCED,
               "a rename from another shard into the directory is fenced");
    write_ends(c.bystander, neighbour(DIR_B, 0), RGKV_OK, "another directory of the shard still works");
    unlock(c.holder);
    mount_send_buffers(c.holder->mount);
    write_ends(c.holder, neighbour(DIR_A, 2), RGKV_OK, "the directory works again after the release");
    pass(s, 100);
    check(s, last->refusal == RGKV_FENCED, "a write that is sent after the release is fenced");
    mounts_end(s);
}

static void late_writes_in_all_shards(struct sim *s)
{
    struct cast c = begin(s, DIR_ROOT, 0);
    const struct write *writes[DIRS];
    outage_hold_frames(s, c.holder->mount->caller, ALL_MACHINES, TAKEOVER_MS * 1000);
    for (enum dir dir = DIR_ROOT; dir < DIRS; dir++)
        writes[dir] = write_begin(c.holder, neighbour(dir, 0), 1);
    take_over(&c);
    pass(s, 4000);
    for (enum dir dir = DIR_ROOT; dir < DIRS; dir++)
        check(s, writes[dir]->refusal == RGKV_FENCED, "a late write is fenced in every shard");
    write_ends(c.bystander, neighbour(DIR_C, 0), RGKV_FENCED, "the whole mount fails");
    unlock(c.holder);
    unlock(c.rival);
    lock(c.holder, FLOCK);
    write_ends(c.holder, neighbour(DIR_C, 0), RGKV_OK, "a new lock in the root fences nothing");
    mounts_end(s);
}

/* The recall is lost, so the mount still has its delegation. */
static void stale_delegation(struct sim *s)
{
    struct cast c = begin(s, draw_dir(s), 0);
    struct sim_mount *m = c.holder->mount;
    unlock(c.holder);
    outage_cut(s, m->caller, ALL_MACHINES, ALL_MACHINES);
    if (draw(s, 2)) /* A frozen mount still has its holdings when it wakes up. One that runs has given them up. */
        mount_freeze(m, TAKEOVER_MS * 1000);
    take_over(&c);
    while (!s->failed && !mount_is_running(m))
        pass(s, 1);
    call_begin(c.holder, LOCK_CALL_TRY, FLOCK);
    outage_cut(s, m->caller, 0, 0);
    call_ends(c.holder, 5 * PROMPT_MS, EAGAIN, "the mount finds out that the lock is taken");
    mounts_end(s);
}

static void lost_reply(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    outage_cut(s, c.holder->mount->caller, 0, ALL_MACHINES);
    const struct write *w = write_begin(c.holder, slot_of(&c), 0);
    pass(s, 100);
    check(s, w->order && program_is_busy(c.holder), "the write is applied, and its reply is lost");
    outage_cut(s, c.holder->mount->caller, ALL_MACHINES, ALL_MACHINES);
    take_over(&c);
    outage_cut(s, c.holder->mount->caller, 0, 0);
    await(c.holder, 5 * PROMPT_MS, "the write ends");
    check(s, !c.holder->err, "the write has its recorded result");
    mounts_end(s);
}

static void operator_ends(struct sim *s)
{
    struct cast c = begin(s, draw_dir(s), 0);
    const struct write *w = write_begin(c.holder, neighbour(c.name.dir, 0), NEVER_US);
    mount_end_locks_of(c.rival->mount, c.holder->mount);
    lock(c.rival, FLOCK);
    write_ends(c.holder, slot_of(&c), RGKV_FENCED, "the old holder is fenced");
    mounts_end(s);
    check(s, w->refusal == RGKV_FENCED, "its buffered write is fenced");
}

/* ---- leaders and moves ---- */

/* The holder is silent for less than a lease, but the new leader or group has never heard from it. */
static void silence_around(struct sim *s, const struct cast *c, void (*change)(struct sim *s, const struct cast *c))
{
    pass(s, TAKEOVER_MS);
    outage_cut(s, c->holder->mount->caller, ALL_MACHINES, ALL_MACHINES);
    change(s, c);
    pass(s, 5000);
    outage_cut(s, c->holder->mount->caller, 0, 0);
    pass(s, 4000);
}

static void replace_leader(struct sim *s, const struct cast *c)
{
    unsigned leader = leader_machine(s, locked_group(c));
    check(s, leader != UINT_MAX, "the group has a leader");
    machine_down(s, leader);
    pass(s, 1000);
    machine_up(s, leader);
}

static void move_shard(struct sim *s, const struct cast *c)
{
    move(s, locked_shard(c), other_group(locked_group(c)));
    settled(s);
}

static void lock_survives(struct sim *s, void (*change)(struct sim *s, const struct cast *c))
{
    struct cast c = begin(s, draw_dir(s), 0);
    call_begin(c.rival, LOCK_CALL_WAIT, FLOCK);
    silence_around(s, &c, change);
    change(s, &c);
    hand_over(&c);
    mounts_end(s);
}

/* The mount cannot hear that an operator has ended its locks, and grants one from its holdings. If the file left its
 * directory by then, no fence would cover the program's writes beside the new name. */
static void operator_ends_deaf_mount(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    unlock(c.holder);
    outage_cut(s, c.holder->mount->caller, 0, ALL_MACHINES);
    mount_end_locks_of(c.rival->mount, c.holder->mount);
    mount_drain(c.rival->mount);
    pass(s, PROMPT_MS / 2);
    const struct write *rename = write_begin(c.rival, (struct change){WRITE_RENAME, c.name, {DIR_B, 0}}, 0);
    pass(s, PROMPT_MS);
    lock(c.holder, FLOCK);
    check(s, !rename->order, "the file stays in the fenced directory while the mount grants locks");
    if (s->seed % 3)
        (s->seed % 3 == 1 ? replace_leader : move_shard)(s, &c);
    await(c.rival, TAKEOVER_MS, "the rename");
    check(s, rename->order, "the file moves when the lease has run out");
    outage_cut(s, c.holder->mount->caller, 0, 0);
    write_ends(c.holder, slot_of(&c), RGKV_FENCED, "the old holder is fenced");
    mounts_end(s);
}

static void lock_and_election(struct sim *s) { lock_survives(s, replace_leader); }
static void lock_and_move(struct sim *s) { lock_survives(s, move_shard); }

static void dead_holder_and(struct sim *s, void (*change)(struct sim *s, const struct cast *c))
{
    struct cast c = begin(s, DIR_A, 0);
    uint64_t died_us = s->now_us;
    outage_kill(s, c.holder->mount->caller);
    pass(s, draw(s, 7000));
    change(s, &c);
    call_begin(c.rival, LOCK_CALL_WAIT, FLOCK);
    call_ends(c.rival, TAKEOVER_MS - MIN(TAKEOVER_MS, (s->now_us - died_us) / 1000), 0, "the lock passes on in time");
    mounts_end(s);
}

static void dead_holder_and_leader(struct sim *s) { dead_holder_and(s, replace_leader); }
static void dead_holder_and_move(struct sim *s) { dead_holder_and(s, move_shard); }

/* The log has the silence, and then its end. The lease that is confirmed afterwards must last under the next leader. */
static void ended_silence(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    call_begin(c.rival, LOCK_CALL_WAIT, FLOCK);
    mount_freeze(c.holder->mount, 7 * SECOND_US);
    pass(s, 7000 + draw(s, 300));
    outage_cut(s, c.holder->mount->caller, ALL_MACHINES, ALL_MACHINES);
    (draw(s, 2) ? replace_leader : move_shard)(s, &c);
    call_ends(c.rival, TAKEOVER_MS, 0, "the lock passes on");
    outage_cut(s, c.holder->mount->caller, 0, 0);
    mounts_end(s);
}

/* The old leader stands still through a whole lease, and wakes up to the holder's renewals and nothing else. */
static void deposed_renewer(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    unsigned leader = leader_machine(s, locked_group(&c));
    check(s, leader != UINT_MAX, "the group has a leader");
    if (s->failed)
        return;
    outage_cut(s, c.holder->mount->caller, ~(1u << leader), ~(1u << leader));
    for (unsigned i = 0; i < s->n_machines; i++)
        s->network.cut[i][leader] = s->network.cut[leader][i] = i != leader;
    machine_pause(s, &s->machines[leader], 12 * SECOND_US);
    pass(s, 1500);
    take_over(&c);
    pass(s, 2000);
    network_heal(s);
    outage_cut(s, c.holder->mount->caller, 0, 0);
    write_ends(c.holder, slot_of(&c), RGKV_FENCED, "the old holder is fenced");
    mounts_end(s);
}

/* The source learns of no end of a move, so its copy stays frozen. */
static bool source_gets_no_views(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    bool is_to_source = to < SIM_MACHINES_MAX && to / 3 == s->bed->late.leader / 3;
    for (uint32_t shard = 0; is_to_source && p->msg.kind == MSG_VIEW && shard < s->nshards; shard++)
        if (caller_newest_view(s)->shards[shard].epoch > s->bed->lied[shard].epoch)
            return caller_newest_view(s)->shards[shard].target;
    return true;
}

static void frozen_copy(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    uint64_t source = locked_group(&c);
    s->bed->late.leader = leader_machine(s, source);
    lie_about_now(s);
    s->bed->late.passes = source_gets_no_views;
    outage_cut(s, c.holder->mount->caller, ~machines_of(source), ~machines_of(source));
    move_shard(s, &c);
    take_over(&c);
    pass(s, 1000);
    s->bed->late.passes = NULL;
    outage_cut(s, c.holder->mount->caller, 0, 0);
    write_ends(c.holder, slot_of(&c), RGKV_FENCED, "the old holder is fenced");
    mounts_end(s);
}

/* ---- hand-overs ---- */

static void buffered_writes(struct sim *s)
{
    struct cast c = begin(s, draw_dir(s), 0);
    const struct write *slot = write_begin(c.holder, slot_of(&c), NEVER_US);
    const struct write *journal = write_begin(c.holder, neighbour(c.name.dir, 0), NEVER_US);
    unlock(c.holder);
    lock(c.rival, FLOCK);
    check(s, slot->order && journal->order, "the buffered writes are applied before the lock passes on");
    read_slots(c.rival);
    mounts_end(s);
}

static void timed_out_write(struct sim *s)
{
    struct cast c = begin(s, DIR_ROOT, SOFT_TIMEOUT_US);
    write_ends(c.holder, neighbour(DIR_C, 0), RGKV_OK, "a file in another group is written");
    outage_hold_frames(s, c.holder->mount->caller, machines_of(other_group(locked_group(&c))), 4 * SECOND_US);
    write_ends(c.holder, neighbour(DIR_C, 0), RGKV_UNKNOWN, "a write times out");
    unlock(c.holder);
    take_over(&c);
    pass(s, 4000);
    mounts_end(s);
}

/* The source has logged the rename, and cannot reach the target. */
static void timed_out_rename(struct sim *s)
{
    struct cast c = begin(s, DIR_A, SOFT_TIMEOUT_US);
    write_ends(c.holder, neighbour(DIR_C, 0), RGKV_OK, "a file in another group is written");
    for (unsigned i = 3; i < s->n_machines; i++)
        for (unsigned k = 3; k < s->n_machines; k++)
            s->network.cut[i][k] = i / 3 != k / 3;
    write_ends(c.holder, (struct change){WRITE_PUBLISH, {DIR_C, 0}, {DIR_A, 0}}, RGKV_UNKNOWN, "a rename times out");
    unlock(c.holder);
    call_begin(c.rival, LOCK_CALL_WAIT, FLOCK);
    pass(s, 2000);
    network_heal(s);
    call_ends(c.rival, TAKEOVER_MS, 0, "the lock passes on");
    pass(s, 3000);
    mounts_end(s);
}

static void cut_off_far_group(struct sim *s, const struct cast *c, bool is_cut)
{
    uint32_t machines = is_cut ? machines_of(other_group(locked_group(c))) : 0;
    outage_cut(s, c->holder->mount->caller, machines, machines);
}

/* The bystander's changes wait for the other group: a call, a buffered write, and a rename that has timed out. */
static void dead_group(struct sim *s)
{
    bool times_out = draw(s, 2);
    struct cast c = begin(s, times_out ? DIR_A : draw_dir(s), times_out ? SOFT_TIMEOUT_US : 0);
    write_ends(c.bystander, neighbour(DIR_C, 0), RGKV_OK, "a file in another group is written");
    if (times_out) {
        cut_off_far_group(s, &c, true);
        write_ends(c.bystander, (struct change){WRITE_PUBLISH, {DIR_C, 0}, {DIR_C, 1}}, RGKV_UNKNOWN,
                   "a rename times out");
    }
    unlock(c.holder);
    if (!times_out) {
        lock(c.rival, FLOCK);
        unlock(c.rival);
        cut_off_far_group(s, &c, true);
        write_begin(c.bystander, neighbour(DIR_C, 1), 1);
        pass(s, 4000);
    }
    write_begin(c.bystander, neighbour(DIR_C, 2), 0);
    lock(c.holder, FLOCK);
    unlock(c.holder);
    call_begin(c.rival, LOCK_CALL_WAIT, FLOCK);
    call_ends(c.rival, PROMPT_MS / 2, 0, "the lock passes on without the other group");
    cut_off_far_group(s, &c, false);
    mounts_end(s);
}

static void holder_writes_to_dead_group(struct sim *s)
{
    struct cast c = begin(s, draw_dir(s), 0);
    cut_off_far_group(s, &c, true);
    const struct write *w = write_begin(c.holder, neighbour(DIR_C, 0), 1);
    unlock(c.holder);
    call_begin(c.rival, LOCK_CALL_WAIT, FLOCK);
    pass(s, 6000);
    check(s, program_is_busy(c.rival), "the lock waits for the write of its holder");
    cut_off_far_group(s, &c, false);
    call_ends(c.rival, TAKEOVER_MS, 0, "the lock passes on");
    check(s, w->order, "the write is applied by then");
    mounts_end(s);
}

/* Two programs of one mount overlap their shared locks, so the file is never free. */
static void busy_mount(struct sim *s)
{
    struct cast c = begin(s, draw_dir(s), 0);
    struct program *readers[] = {c.holder, c.bystander};
    const struct span shared = {POSITION_FLOCK, POSITION_FLOCK, LOCK_SHARED};
    open_file(c.bystander, c.name);
    lock(c.holder, shared);
    call_begin(c.rival, LOCK_CALL_WAIT, FLOCK);
    for (unsigned turn = 1; turn < PROMPT_MS / 10 && !s->failed && program_is_busy(c.rival); turn++) {
        if (!program_is_busy(readers[turn % 2]))
            call_begin(readers[turn % 2], LOCK_CALL_WAIT, shared);
        pass(s, 10);
        if (program_holds(readers[(turn + 1) % 2]))
            unlock(readers[(turn + 1) % 2]);
    }
    call_ends(c.rival, 0, 0, "a busy mount lets another one in");
    mounts_end(s);
}

/* The mount has kept its delegation from before the rename. The new lock must fence the new directory. */
static void renamed_file(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    struct name to = {draw(s, 2) ? DIR_B : DIR_C, 0};
    unlock(c.holder);
    write_ends(draw(s, 2) ? c.rival : c.holder, (struct change){WRITE_RENAME, c.name, to}, RGKV_OK,
               "an unlocked file is renamed");
    lock(c.holder, FLOCK);
    const struct write *w = write_begin(c.holder, neighbour(to.dir, 0), SECOND_US);
    mount_freeze(c.holder->mount, TAKEOVER_MS * 1000);
    take_over(&c);
    pass(s, 3000);
    check(s, w->refusal == RGKV_FENCED, "a write to the new directory is fenced");
    mounts_end(s);
}

static void rename_of_locked_file(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    struct change rename = {WRITE_RENAME, c.name, {draw(s, 2) ? DIR_B : DIR_C, 0}};
    write_ends(c.rival, rename, RGKV_CROSS_SHARD, "a locked file stays in its directory");
    write_ends(c.holder, rename, RGKV_CROSS_SHARD, "its holder cannot move it either");
    /* The recall waits for a flush, and the flush for the rename, which was accepted under the lock. The flush begins
     * after the rename's recall, or before it. */
    write_begin(c.holder, rename, draw(s, 2) ? 1 : NEVER_US);
    unlock(c.holder);
    pass(s, 100);
    call_begin(c.rival, LOCK_CALL_WAIT, FLOCK);
    call_ends(c.rival, PROMPT_MS, 0, "a rename and a recall do not wait for each other");
    mounts_end(s);
}

static void renamed_directory(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    write_ends(c.rival, (struct change){.kind = WRITE_RENAME_DIR, .to.dir = DIR_A}, RGKV_OK, "a directory is renamed");
    const struct write *w = write_begin(c.holder, neighbour(DIR_A, 0), SECOND_US);
    mount_freeze(c.holder->mount, TAKEOVER_MS * 1000);
    take_over(&c);
    pass(s, 3000);
    check(s, w->refusal == RGKV_FENCED, "a write under the new name is fenced");
    mounts_end(s);
}

/* ---- new locks after a loss ---- */

static void lose_locks(struct sim *s, const struct cast *c)
{
    mount_end_locks_of(c->rival->mount, c->holder->mount);
    mount_drain(c->rival->mount);
    pass(s, PROMPT_MS);
}

/* Neither the directory of the lost session nor the token of the new one stands against the old write. */
static void lost_file_moves(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    struct name to = {s->seed % 2 ? DIR_C : DIR_B, 0};
    const struct write *w = write_begin(c.holder, slot_of(&c), NEVER_US);
    write_ends(c.rival, (struct change){.kind = WRITE_RENAME_DIR, .to.dir = DIR_A}, RGKV_OK, "the old path is gone");
    lose_locks(s, &c);
    take_over(&c);
    unlock(c.rival);
    unlock(c.holder);
    write_ends(c.rival, (struct change){WRITE_RENAME, c.name, to}, RGKV_OK, "the file leaves its directory");
    if (s->seed % 3) {
        lock(c.holder, FLOCK);
        write_ends(c.holder, slot_of(&c), RGKV_OK, "a write under the new lock succeeds");
    } else { /* The new claim is given back without a lock, and so without a flush. */
        take_over(&c);
        call_begin(c.holder, LOCK_CALL_TRY, FLOCK);
        call_ends(c.holder, PROMPT_MS, EAGAIN, "the lock is taken");
    }
    pass(s, PROMPT_MS);
    mount_upgrade(c.holder->mount);
    mounts_end(s);
    check(s, w->refusal == RGKV_FENCED, "the write under the lost lock is fenced");
}

static void bystander_fails_until_release(struct sim *s, const struct cast *c)
{
    call_ends(c->bystander, 3 * PROMPT_MS, EIO, "a new lock fails beside a lost one");
    unlock(c->holder);
    lock(c->bystander, FLOCK);
    write_ends(c->bystander, neighbour(DIR_A, 0), RGKV_OK, "the directory works again after the release");
    mounts_end(s);
}

/* The request has no fence, because the mount held no lock when it was sent. */
static void late_opening(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    open_file(c.bystander, (struct name){DIR_A, 1});
    unlock(c.holder);
    outage_hold_frames(s, c.holder->mount->caller, ALL_MACHINES, 2 * SECOND_US);
    call_begin(c.bystander, LOCK_CALL_WAIT, FLOCK);
    lock(c.holder, FLOCK);
    lose_locks(s, &c);
    bystander_fails_until_release(s, &c);
}

/* The request has the fence of the lost lock. Its refusal arrives when the mount works again. */
static void late_refusal(struct sim *s)
{
    struct cast c = begin(s, DIR_ROOT, 0);
    struct program *newcomer = &c.holder->mount->programs[2];
    open_file(c.bystander, (struct name){DIR_C, 0});
    open_file(newcomer, (struct name){DIR_C, 0});
    cut_off_far_group(s, &c, true);
    call_begin(c.bystander, LOCK_CALL_WAIT, FLOCK);
    lose_locks(s, &c);
    unlock(c.holder);
    lock(c.holder, FLOCK);
    pass(s, 100);
    call_begin(newcomer, LOCK_CALL_WAIT, FLOCK);
    cut_off_far_group(s, &c, false);
    call_ends(c.bystander, TAKEOVER_MS, EIO, "the call from before the loss fails");
    call_ends(newcomer, TAKEOVER_MS, 0, "the call from after the release succeeds");
    mounts_end(s);
}

/* The bystander's lock request is still unanswered when the mount loses its locks, which fails the bystander's call.
 * After an upgrade in place the new program repeats that request. The call must still end with EIO. */
static void upgrade_after_loss(struct sim *s)
{
    struct cast c = begin(s, DIR_ROOT, 0);
    open_file(c.bystander, (struct name){DIR_C, 0});
    cut_off_far_group(s, &c, true);
    call_begin(c.bystander, LOCK_CALL_WAIT, FLOCK);
    lose_locks(s, &c);
    if (s->failed)
        return;
    mount_upgrade(c.holder->mount);
    check(s, s->counts.mount_upgrades, "the mount is upgraded");
    pass(s, 100);
    cut_off_far_group(s, &c, false);
    call_ends(c.bystander, TAKEOVER_MS, EIO, "the call from before the loss fails");
    mounts_end(s);
}

/* Only the claim of another mount tells the shard where the file was. */
static void removed_neighbour(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    struct program *remover = &c.rival->mount->programs[1];
    const struct name name = {DIR_A, 1};
    open_file(c.bystander, name);
    open_file(remover, name);
    lock(remover, (struct span){0, 0, LOCK_SHARED});
    write_ends(remover, (struct change){.kind = WRITE_REMOVE, .to = name}, RGKV_OK, "a locked file is removed");
    write_ends(remover, (struct change){.kind = WRITE_RENAME_DIR, .to.dir = DIR_A}, RGKV_OK, "the old path is gone");
    lose_locks(s, &c);
    call_begin(c.bystander, LOCK_CALL_WAIT, FLOCK);
    bystander_fails_until_release(s, &c);
}

static void old_name_is_reused(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    write_ends(c.rival, (struct change){.kind = WRITE_RENAME_DIR, .to.dir = DIR_B}, RGKV_OK, "a directory is renamed");
    write_ends(c.rival, (struct change){.kind = WRITE_MKDIR, .to.dir = DIR_B}, RGKV_OK, "another one gets its name");
    open_file(c.bystander, (struct name){DIR_B, 0});
    lock(c.bystander, FLOCK);
    lose_locks(s, &c);
    write_ends(c.bystander, neighbour(DIR_B, 0), RGKV_FENCED, "a write to the renamed directory is fenced");
    mounts_end(s);
}

/* The mount's timeout ends before the second that the holder has for its reply. */
static void short_timeout(struct sim *s)
{
    struct cast c = begin(s, draw_dir(s), SOFT_TIMEOUT_US);
    unlock(c.holder);
    lock(c.rival, FLOCK);
    mount_freeze(c.rival->mount, 3 * SECOND_US);
    call_begin(c.holder, LOCK_CALL_TRY, FLOCK);
    call_ends(c.holder, 2 * PROMPT_MS, EAGAIN, "the lock counts as taken");
    pass(s, 3000);
    mounts_end(s);
}

/* The file's new shard also has the redirect of its old path, which leads back to the old shard. */
static void removed_behind_redirect(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    const struct name to = {DIR_C, 0};
    struct name path = c.name;
    for (; !s->failed && shard_of(s, path, false) != shard_of(s, to, false); path.dir_renames++)
        write_ends(c.rival, (struct change){.kind = WRITE_RENAME_DIR, .to.dir = DIR_A}, RGKV_OK, "a new name is tried");
    program_exit(c.rival);
    open_file(c.rival, c.name);
    unlock(c.holder);
    write_ends(c.rival, (struct change){WRITE_RENAME, c.name, to}, RGKV_OK, "the file goes to another shard");
    lock(c.holder, FLOCK);
    write_ends(c.rival, (struct change){.kind = WRITE_REMOVE, .to = to}, RGKV_OK, "the locked file is removed");
    call_begin(c.rival, LOCK_CALL_TRY, FLOCK);
    call_ends(c.rival, 3 * PROMPT_MS, EAGAIN, "its lock still excludes");
    mounts_end(s);
}

/* A scenario's cluster is not always ready that early, so the model's call is dated back. */
static void early_timeout(struct sim *s)
{
    struct cast c = begin(s, draw_dir(s), SOFT_TIMEOUT_US);
    unlock(c.holder);
    lock(c.rival, FLOCK);
    outage_hold_frames(s, c.holder->mount->caller, ALL_MACHINES, 2 * SECOND_US);
    call_begin(c.holder, LOCK_CALL_TRY, FLOCK);
    c.holder->call.began_us = RECOVERY_US - 1;
    call_ends(c.holder, 2 * PROMPT_MS, EHOSTDOWN, "a call whose request is held back times out");
    pass(s, 2000);
    mounts_end(s);
}

/* In odd seeds the first name then goes, while the mount keeps its claim. */
static void names_in_two_directories(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    const struct name second = {DIR_A, !c.name.number};
    unlock(c.holder);
    write_ends(c.rival, (struct change){WRITE_LINK, c.name, second}, RGKV_OK, "the file gets a second name");
    write_ends(c.rival, (struct change){WRITE_RENAME, second, {DIR_B, 0}}, RGKV_OK, "that name leaves the directory");
    lock(c.holder, FLOCK);
    const struct write *in_a = write_begin(c.holder, neighbour(DIR_A, 0), NEVER_US);
    if (s->seed % 2) {
        unlock(c.holder);
        write_ends(c.rival, (struct change){.kind = WRITE_REMOVE, .to = c.name}, RGKV_OK, "the first name is removed");
        lock(c.holder, FLOCK);
    }
    const struct write *in_b = write_begin(c.holder, neighbour(DIR_B, 0), NEVER_US);
    lose_locks(s, &c);
    take_over(&c);
    mounts_end(s);
    check(s, in_a->refusal == RGKV_FENCED && in_b->refusal == RGKV_FENCED, "both directories are fenced");
}

/* The name that stays is not the newest one. */
static void name_outside_goes(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    const struct name second = {DIR_A, !c.name.number}, outside = {DIR_B, 0};
    unlock(c.holder);
    write_ends(c.rival, (struct change){WRITE_LINK, c.name, second}, RGKV_OK, "the file gets a second name");
    write_ends(c.rival, (struct change){WRITE_RENAME, second, outside}, RGKV_OK, "that name leaves the directory");
    write_ends(c.rival, (struct change){.kind = WRITE_REMOVE, .to = outside}, RGKV_OK, "it is removed");
    lock(c.holder, FLOCK);
    lose_locks(s, &c);
    take_over(&c);
    write_ends(c.holder, neighbour(DIR_A, 0), RGKV_FENCED, "the file's directory is fenced");
    write_ends(c.holder, neighbour(DIR_B, 0), RGKV_OK, "the other directory keeps working");
    mounts_end(s);
}

/* The other group stands still for longer than a lock lease. */
static void rename_outlasts_lease(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    write_ends(c.holder, neighbour(DIR_A, 0), RGKV_OK, "a file is written");
    for (unsigned i = 0; i < s->n_machines; i++)
        if (machines_of(other_group(locked_group(&c))) >> i & 1)
            machine_pause(s, &s->machines[i], 13 * SECOND_US);
    const struct write *rename = write_begin(c.holder, (struct change){WRITE_PUBLISH, {DIR_A, 0}, {DIR_C, 0}}, 0);
    pass(s, 100);
    outage_kill(s, c.holder->mount->caller);
    call_begin(c.rival, LOCK_CALL_WAIT, FLOCK);
    call_ends(c.rival, 2 * TAKEOVER_MS, 0, "the lock passes on");
    check(s, rename->order, "the rename has ended by then");
    mounts_end(s);
}

/* A read carries the token of another program's lock. The file's next shard does not know that token. */
static void read_outlasts_lock(struct sim *s)
{
    struct cast c = begin(s, DIR_A, 0);
    struct sim_mount *m = c.holder->mount;
    open_file(c.bystander, c.name);
    if (s->failed)
        return;
    outage_cut(s, m->caller, ALL_MACHINES, 0);
    c.bystander->request = mount_read(m, c.bystander);
    mount_drain(m);
    pass(s, 50);
    outage_cut(s, m->caller, 0, 0);
    unlock(c.holder);
    write_ends(c.rival, (struct change){WRITE_RENAME, c.name, {DIR_C, 0}}, RGKV_OK, "the file leaves its shard");
    await(c.bystander, 5 * PROMPT_MS, "the read ends");
    check(s, !c.bystander->err, "the read succeeds");
    mounts_end(s);
}

/* ---- absences without a conflict ---- */

#define RECENT_MS 5500u /* A released lock no longer counts after 5 s, and the update that says so takes a moment. */
#define ABSENCE_MS 14000u

static struct span byte_at(unsigned position, enum lock_type type) { return (struct span){position, position, type}; }

/* The holder's mount is frozen or cut off, for longer than a lock lease. Returns when that has lasted 10 s. */
static void begin_absence(struct sim *s, const struct cast *c)
{
    if (draw(s, 2))
        mount_freeze(c->holder->mount, ABSENCE_MS * 1000);
    else
        outage_cut(s, c->holder->mount->caller, ALL_MACHINES, 0);
    pass(s, TAKEOVER_MS);
}

static void end_absence(struct sim *s, const struct cast *c)
{
    pass(s, ABSENCE_MS - TAKEOVER_MS);
    outage_cut(s, c->holder->mount->caller, 0, 0);
    pass(s, RECOVERY_US / 1000);
    write_ends(c->holder, slot_of(c), RGKV_OK, "the absent mount has kept its locks");
    mounts_end(s);
}

/* The calls are those of two guests with one template: shared locks, and tests for writers. */
static void reader_beside_absent_mount(struct sim *s)
{
    struct cast c = begin(s, draw_dir(s), 0);
    pass(s, RECENT_MS);
    lock(c.holder, byte_at(0, LOCK_SHARED));
    pass(s, draw(s, 2) * draw(s, RECENT_MS));
    begin_absence(s, &c);
    lock(c.rival, byte_at(0, LOCK_SHARED));
    call_begin(c.rival, LOCK_CALL_TEST, byte_at(1, LOCK_EXCLUSIVE));
    call_ends(c.rival, PROMPT_MS, 0, "a test is answered");
    lock(c.rival, byte_at(2, LOCK_EXCLUSIVE));
    end_absence(s, &c);
}

static void released_lock_of_absent_mount(struct sim *s)
{
    struct cast c = begin(s, draw_dir(s), 0);
    lock(c.holder, byte_at(0, LOCK_EXCLUSIVE));
    pass(s, draw(s, RECENT_MS));
    call_begin(c.holder, LOCK_CALL_TRY, byte_at(0, LOCK_NONE));
    pass(s, RECENT_MS);
    begin_absence(s, &c);
    lock(c.rival, byte_at(0, LOCK_EXCLUSIVE));
    end_absence(s, &c);
}

/* The awaited lock is released and taken again during the absence. */
static void absent_mount_waits(struct sim *s)
{
    struct cast c = begin(s, draw_dir(s), 0);
    const struct span wanted = byte_at(0, LOCK_EXCLUSIVE), released = byte_at(0, LOCK_NONE);
    open_file(c.bystander, c.name);
    lock(c.rival, wanted);
    call_begin(c.bystander, LOCK_CALL_WAIT, wanted);
    pass(s, RECENT_MS);
    begin_absence(s, &c);
    call_begin(c.rival, LOCK_CALL_TRY, released);
    pass(s, PROMPT_MS / 2);
    call_begin(c.rival, LOCK_CALL_TRY, wanted);
    call_ends(c.rival, PROMPT_MS / 2, 0, "an absent waiter delays nobody");
    call_begin(c.rival, LOCK_CALL_TRY, released);
    pass(s, ABSENCE_MS - TAKEOVER_MS);
    outage_cut(s, c.holder->mount->caller, 0, 0);
    call_ends(c.bystander, RECOVERY_US / 1000, 0, "the waiter gets the lock when its mount is back");
    end_absence(s, &c);
}

/* QEMU takes only shared locks, and finds the other users of an image with F_OFD_GETLK. */
static void test_meets_dead_reader(struct sim *s)
{
    struct cast c = begin(s, draw_dir(s), 0);
    lock(c.holder, byte_at(0, LOCK_SHARED));
    outage_kill(s, c.holder->mount->caller);
    pass(s, TAKEOVER_MS - PROMPT_MS / 2);
    call_begin(c.rival, LOCK_CALL_TEST, byte_at(0, LOCK_EXCLUSIVE));
    call_ends(c.rival, PROMPT_MS / 2, 0, "the test has ended the dead mount's session within 10 s");
    call_begin(c.rival, LOCK_CALL_TRY, FLOCK);
    call_ends(c.rival, PROMPT_MS / 2, 0, "the dead mount's other lock is free, too");
    mounts_end(s);
}

const struct scenario scenarios_locks[] = {
    {"K1", "The lock of a dead mount passes on within 10 s", 9, -1, SCRIPT(dead_holder), true},
    {"K2", "A frozen holder is fenced in its directory, and only there", 9, -1, SCRIPT(frozen_holder), true},
    {"K3", "A lost lock in the root fences late writes in all shards", 9, -1, SCRIPT(late_writes_in_all_shards), true},
    {"K4", "A cut-off mount grants no lock from its old delegation", 9, -1, SCRIPT(stale_delegation), true},
    {"K5", "A write that was applied before the loss succeeds", 9, -1, SCRIPT(lost_reply), true},
    {"K6", "An operator ends the locks of a mount", 9, -1, SCRIPT(operator_ends), true},
    {"K7", "A lock survives new leaders", 9, -1, SCRIPT(lock_and_election), true},
    {"K8", "A lock survives moves of its shard", 9, -1, SCRIPT(lock_and_move), true},
    {"K9", "A deposed leader renews no lease", 9, -1, SCRIPT(deposed_renewer), true},
    {"K10", "The frozen copy of a moved shard renews no lease", 9, -1, SCRIPT(frozen_copy), true},
    {"K11", "Buffered writes precede a hand-over", 9, -1, SCRIPT(buffered_writes), true},
    {"K12", "A write that timed out is not applied after a hand-over", 9, -1, SCRIPT(timed_out_write), true},
    {"K13", "A rename that timed out is not applied after a hand-over", 9, -1, SCRIPT(timed_out_rename), true},
    {"K14", "A busy mount starves nobody", 9, -1, SCRIPT(busy_mount), true},
    {"K15", "A lock on a renamed file fences its new directory", 9, -1, SCRIPT(renamed_file), true},
    {"K16", "A locked file does not leave its top-level directory", 9, -1, SCRIPT(rename_of_locked_file), true},
    {"K17", "A lock follows its renamed top-level directory", 9, -1, SCRIPT(renamed_directory), true},
    {"K18", "Another program's write to a dead group holds back no lock", 9, -1, SCRIPT(dead_group), true},
    {"K19", "The holder's write to a dead group precedes a hand-over", 9, -1, SCRIPT(holder_writes_to_dead_group),
     true},
    {"K20", "The lock of a dead mount passes on within 10 s under a new leader", 9, -1, SCRIPT(dead_holder_and_leader),
     true},
    {"K21", "The lock of a dead mount passes on within 10 s in a new group", 9, -1, SCRIPT(dead_holder_and_move), true},
    {"K22", "A silence that has ended shortens no later lease", 9, -1, SCRIPT(ended_silence), true},
    {"K23", "A new claim on a moved file revives no write of a lost lock", 9, -1, SCRIPT(lost_file_moves), true},
    {"K24", "A lock that was requested before a loss fails beside the lost one", 9, -1, SCRIPT(late_opening), true},
    {"K25", "A lock on a removed file fails beside a lost one", 9, -1, SCRIPT(removed_neighbour), true},
    {"K26", "A lock fences its directory although another one has the old name", 9, -1, SCRIPT(old_name_is_reused),
     true},
    {"K27", "A silent holder is not taken for a silent cluster", 9, -1, SCRIPT(short_timeout), true},
    {"K28", "A removed file is locked in the shard of its claims", 9, -1, SCRIPT(removed_behind_redirect), true},
    {"K29", "A call from the first seconds of a run may time out", 9, -1, SCRIPT(early_timeout), true},
    {"K30", "A file with names in two directories fences both", 9, -1, SCRIPT(names_in_two_directories), true},
    {"K31", "A removed name fences nothing", 9, -1, SCRIPT(name_outside_goes), true},
    {"K32", "A lost lock waits for a rename to another shard", 9, -1, SCRIPT(rename_outlasts_lease), true},
    {"K33", "The refusal of an old request fails no later lock call", 9, -1, SCRIPT(late_refusal), true},
    {"K34", "A mount with a lost lock is upgraded while a first claim is open", 9, -1, SCRIPT(upgrade_after_loss),
     true},
    {"K35", "A slow read survives the end of a lock and a rename", 9, -1, SCRIPT(read_outlasts_lock), true},
    {"K36", "An absent mount keeps its locks beside others that do not conflict", 9, -1,
     SCRIPT(reader_beside_absent_mount), true},
    {"K37", "A lock that was released 5 s ago does not end its mount's session", 9, -1,
     SCRIPT(released_lock_of_absent_mount), true},
    {"K38", "A test that meets the shared lock of a dead mount ends it in time", 9, -1, SCRIPT(test_meets_dead_reader),
     true},
    {"K39", "A lock that an absent mount only waits for does not end its session", 9, -1, SCRIPT(absent_mount_waits),
     true},
    {"K40", "The locks that an operator ends pass on only when their mount grants no more", 9, -1,
     SCRIPT(operator_ends_deaf_mount), true},
    {0},
};
