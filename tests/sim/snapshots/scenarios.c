/* The hard cases of snapshots. The writers' files are in both groups. Each scenario ends by reading every snapshot,
 * dropping them all, and looking for dead rows. */
#include <limits.h>

#include "tests/sim/bed.h"
#include "tests/sim/snapshots/tenant.h"

#define FIRST_GROUP 100u
#define SECOND_GROUP 101u
#define PROMPT_US 100000u
#define FIRST_PAUSE_US 100000u
#define WITHOUT_END UINT_MAX

/* ---- steps, which do nothing after a failure ---- */

static bool mover_exists(struct sim *s) { return s->snapshots->writers.mover_exists; }

static struct sim_snapshots *begin(struct sim *s)
{
    join(s, GIDS(FIRST_GROUP, SECOND_GROUP));
    move(s, 0, FIRST_GROUP);
    move(s, s->nshards - 1, SECOND_GROUP);
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 3000);
    snapshots_new(s, true);
    within(s, 5000, mover_exists, "the writers begin");
    pass(s, 500);
    return s->snapshots;
}

static void take_begin(struct sim *s, unsigned name)
{
    if (s->failed)
        return;
    writers_hurry(s, WITHOUT_END);
    pass(s, draw(s, 20));
    s->snapshots->writers.longest_us = 0;
    snapshots_command(s, CTRL_SNAPSHOT_TAKE, name);
}

static void expect(struct sim *s, enum rgkv_err err, const char *words)
{
    const struct ctrl_result *r = &s->snapshots->result;
    snapshots_await(s);
    s->snapshots->writers.hurried = 0;
    if (r->err != err || !strstr(r->why, words))
        sim_fail(s, "expected %s \"%s\", not %s \"%s\"", rgkv_err_name(err), words, rgkv_err_name(r->err), r->why);
}

static void take(struct sim *s, unsigned name)
{
    take_begin(s, name);
    expect(s, RGKV_OK, "");
}

static void drop(struct sim *s, unsigned name)
{
    if (!s->failed)
        snapshots_command(s, CTRL_SNAPSHOT_DROP, name);
    expect(s, RGKV_OK, "");
}

static bool barrier_passes(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    struct script *script = &s->snapshots->script;
    if (p->msg.kind != MSG_FS_SNAPSHOT || p->msg.fs_snapshot.step != FS_SNAPSHOT_BARRIER)
        return true;
    script->pause_us = p->msg.fs_snapshot.pause_us;
    return p->msg.fs_snapshot.gid != script->blocked_gid;
}

static void block_barriers(struct sim *s, uint64_t gid)
{
    s->snapshots->script = (struct script){.blocked_gid = gid};
    s->bed->late.passes = barrier_passes;
}

static void await_barrier(struct sim *s, uint64_t pause_us)
{
    for (unsigned ms = 0; ms < 5000 && s->snapshots->script.pause_us < pause_us; ms++)
        pass(s, 1);
    check(s, s->snapshots->script.pause_us >= pause_us, "the barriers are sent");
}

/* ---- one moment ---- */

static void healthy(struct sim *s)
{
    struct sim_snapshots *z = begin(s);
    for (unsigned i = 0; i < SNAPSHOT_NAMES; i++) {
        take(s, i);
        check(s, z->took_us < PROMPT_US, "a snapshot takes less than 100 ms");
        check(s, z->writers.longest_us < PROMPT_US / 2, "no writer waits long");
        keys_put(s, 3000);
    }
    drop(s, 1);
    take(s, 1);
    pass(s, 2500);
    snapshots_list(s);
    snapshots_await(s);
    check(s, z->n_listed && z->listed[0].held_bytes >= s->bed->n_keys * 2000ull, "the list has the space that is held");
    snapshots_end(s);
}

/* The first group pauses through the short delays, and has resumed by itself after the long ones. */
static void late_barrier(struct sim *s)
{
    static const unsigned delays_ms[SNAPSHOT_NAMES] = {45, 45, 250, 250};
    struct sim_snapshots *z = begin(s);
    for (unsigned i = 0; i < SNAPSHOT_NAMES; i++) {
        block_barriers(s, i % 2 ? FIRST_GROUP : SECOND_GROUP);
        take_begin(s, i);
        await_barrier(s, FIRST_PAUSE_US);
        pass(s, delays_ms[i]);
        z->script.blocked_gid = 0;
        expect(s, RGKV_OK, "");
        check(s, z->writers.longest_us < 2 * FIRST_PAUSE_US, "a leader resumes by itself");
    }
    snapshots_end(s);
}

/* A paused leader hears only the controller, while its successor acknowledges writes. */
static void deposed_leader(struct sim *s)
{
    struct sim_snapshots *z = begin(s);
    unsigned leader = leader_machine(s, FIRST_GROUP);
    check(s, leader != UINT_MAX, "the group has a leader");
    if (s->failed)
        return;
    block_barriers(s, SECOND_GROUP);
    take_begin(s, 0);
    await_barrier(s, 2 * FIRST_PAUSE_US); /* The second attempt leaves time for an election. */
    pass(s, 15);
    machine_seems_ended(s, &s->machines[leader]);
    for (unsigned i = s->n_controllers; i < ARRAY_LEN(s->network.cut); i++)
        s->network.cut[i][leader] = s->network.cut[leader][i] = i != leader;
    caller_link_lost(s, z->caller, leader);
    pass(s, 130);
    z->script.blocked_gid = 0;
    expect(s, RGKV_OK, "");
    network_heal(s);
    snapshots_end(s);
}

static bool strike_at_step(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    struct script *script = &s->snapshots->script;
    bool is_step = p->msg.kind == MSG_FS_SNAPSHOT_REPLY || p->msg.kind == MSG_FS_SNAPSHOT;
    if (!is_step || !script->steps_left || --script->steps_left)
        return true;
    unsigned victim = leader_machine(s, script->victim_gid);
    if (victim != UINT_MAX)
        machine_end_soon(s, &s->machines[victim], draw(s, 2));
    return true;
}

static void kill_at_each_step(struct sim *s)
{
    static const uint64_t victims[] = {0, FIRST_GROUP};
    struct sim_snapshots *z = begin(s);
    s->bed->late.passes = strike_at_step;
    for (unsigned step = 1 + draw(s, 2); step <= 12; step += 2) { /* Three requests and replies for each group. */
        for (unsigned i = 0; i < ARRAY_LEN(victims); i++) {
            z->script = (struct script){.steps_left = step, .victim_gid = victims[i]};
            take(s, i);
            check(s, !z->script.steps_left, "the step has come");
            pass(s, 1500);
        }
        snapshots_inspect_all(s);
        drop(s, 0);
        drop(s, 1);
    }
    snapshots_end(s);
}

static void slow_disks(struct sim *s)
{
    begin(s);
    for (unsigned i = 0; i < 3; i++)
        for (unsigned k = 0; k < 3; k++) /* A log write of the first group outlasts the first pause. */
            s->network.slow_us[3 + i][3 + k] = i == k ? 0 : 70000;
    for (unsigned i = 0; i < 6; i++)
        s->machines[i].slow_disk = true;
    take(s, 0);
    take(s, 1);
    faults_end(s);
    snapshots_end(s);
}

/* ---- moves ---- */

static bool shard_0_is(struct sim *s, bool frozen)
{
    struct node_replica_info r;
    struct kv_shard_status status = {0};
    unsigned leader = leader_machine(s, FIRST_GROUP);
    if (leader != UINT_MAX && node_replica_info(s->machines[leader].node, 0, &r) && r.kv)
        kv_shard_status(r.kv, 0, &status);
    return frozen ? status.state == KV_FROZEN : status.state == KV_SERVING && status.copy_epoch;
}

static bool shard_0_is_frozen(struct sim *s) { return shard_0_is(s, true); }
static bool shard_0_is_copied(struct sim *s) { return shard_0_is(s, false); }

/* The move gets no piece. It freezes the small shard until it is aborted, and the next attempt copies first. */
static void long_move(struct sim *s)
{
    struct sim_snapshots *z = begin(s);
    s->pieces_damaged = true;
    lie_to_group(s, SECOND_GROUP, LIE_NO_PIECES);
    move(s, 0, SECOND_GROUP);
    within(s, 5000, shard_0_is_frozen, "the shard is frozen");
    take(s, 0);
    within(s, 20000, shard_0_is_copied, "the shard is copied");
    take(s, 1);
    check(s, z->took_us < PROMPT_US && shard_0_is_copied(s), "a snapshot does not wait for a copy");
    lie_to_group(s, SECOND_GROUP, LIE_NONE);
    settled(s);
    snapshots_end(s);
}

static void constant_moves(struct sim *s)
{
    begin(s);
    for (unsigned i = 0; i < 2 * SNAPSHOT_NAMES; i++) {
        if (i % 2)
            join(s, GIDS(SECOND_GROUP));
        else
            leave(s, GIDS(SECOND_GROUP));
        pass(s, draw(s, 60));
        if (i >= SNAPSHOT_NAMES)
            drop(s, i % SNAPSHOT_NAMES);
        take(s, i % SNAPSHOT_NAMES);
        keys_put(s, 3000);
    }
    settled(s);
    snapshots_end(s);
}

/* ---- late messages ---- */

static bool record_step(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    struct bed_late *late = &s->bed->late;
    if (p->msg.kind != MSG_FS_SNAPSHOT || p->msg.fs_snapshot.step != s->snapshots->script.recorded_step || late->parcel)
        return true;
    p->refs++;
    *late = (struct bed_late){.parcel = p, .from = from, .to = to};
    return true;
}

static void deliver_late(struct sim *s, enum fs_snapshot_step step, unsigned name)
{
    struct bed_late *late = &s->bed->late;
    s->snapshots->script.recorded_step = step;
    late->passes = record_step;
    take(s, name);
    drop(s, name);
    keys_put(s, 3000);
    take(s, name);
    check(s, late->parcel, "a frame was recorded");
    if (s->failed)
        return;
    sim_at(s, 1, (struct sim_event){.kind = SIM_FRAME, .who = late->to, .from = late->from, .parcel = late->parcel});
    late->parcel = NULL;
    pass(s, 100);
}

static void late_messages(struct sim *s)
{
    begin(s);
    deliver_late(s, FS_SNAPSHOT_BARRIER, 0);
    deliver_late(s, FS_SNAPSHOT_SYNC, 1);
    snapshots_end(s);
}

/* ---- garbage collection ---- */

static enum rgkv_err change(struct sim *s, const char *path, struct kv_request q)
{
    q.key = bytes_str(path);
    q.mode = 0755;
    return bed_request(s, 1, &q);
}

/* A put or a patch of the file's first two chunks. */
static void fill(struct sim *s, enum kv_op op, const char *path, char letter)
{
    static char data[2 * VALUE_CHUNK_BYTES];
    struct kv_range all = {.len = sizeof(data)};
    struct kv_request q = {.op = op, .n_ranges = op == KV_PATCH, .ranges = &all};
    q.data = bytes_of(memset(data, letter, sizeof(data)), sizeof(data));
    check(s, !change(s, path, q), "a file is written");
}

/* A clone from a snapshot may be refused, but never has other content. Returns false if it is refused. */
static bool check_restore(struct sim *s, uint64_t id, const char *path)
{
    struct buf wanted = {0}, seen = {0};
    struct kv_reply source = copies_read(s, id, path, &wanted);
    struct kv_request q = {.op = KV_PUT, .flags = KV_CLONE, .fs_snapshot = id, .key2 = bytes_str(path)};
    q.clone = (struct kv_clone){source.attr.ino, source.attr.version};
    enum rgkv_err err = change(s, "d/restored", q);
    check(s, !source.err && (err == RGKV_STALE || bytes_eq(copies_read(s, 0, "d/restored", &seen).data, source.data)),
          "a restored file has the snapshot's content");
    buf_release(&wanted);
    buf_release(&seen);
    return !err;
}

/* Ordinary runs end before the garbage collector gets to their old data. */
static void old_data(struct sim *s)
{
    struct sim_snapshots *z = begin(s);
    struct buf room = {0};
    check(s, !change(s, "d", (struct kv_request){.op = KV_MKDIR}), "a directory is made");
    fill(s, KV_PUT, "d/patched", 'a');
    fill(s, KV_PUT, "d/replaced", 'b');
    take(s, 0);
    take(s, 1);
    uint64_t older = z->listed[0].snapshot.id, newer = z->listed[1].snapshot.id;
    fill(s, KV_PATCH, "d/patched", 'c');
    fill(s, KV_PUT, "d/replaced", 'd');
    check_restore(s, older, "d/patched");
    check_restore(s, older, "d/replaced");
    drop(s, 1);
    take(s, 2); /* It needs the rows that the clone shares, also when the oldest snapshot is gone. */
    check(s, !change(s, "d/restored", (struct kv_request){.op = KV_DELETE}), "the clone is removed");
    z->caller->idle = true;
    pass(s, OLD_VERSION_TTL_US / 1000 + 3000);
    check(s, copies_read(s, newer, "d/replaced", &room).err == RGKV_STALE, "a dropped snapshot cannot be read");
    buf_release(&room);
    snapshots_inspect_all(s);
    drop(s, 0);
    pass(s, 2000);
    snapshots_end(s);
}

/* Each shared generation of the file is a whole copy, because each round overwrites the file. */
static void repeated_restores(struct sim *s)
{
    struct sim_snapshots *z = begin(s);
    unsigned shared = 0;
    check(s, !change(s, "d", (struct kv_request){.op = KV_MKDIR}), "a directory is made");
    fill(s, KV_PUT, "d/restored", 'a');
    for (unsigned round = 0; round < 4 && !s->failed; round++) {
        take(s, 0);
        check(s, !change(s, "d/restored", (struct kv_request){.op = KV_DELETE}), "the file is removed");
        if (check_restore(s, z->listed[0].snapshot.id, "d/restored"))
            shared++;
        else
            fill(s, KV_PUT, "d/restored", 'a');
        fill(s, KV_PATCH, "d/restored", (char)('b' + round));
        drop(s, 0);
        check(s, copies_most_shared_generations(s) <= 1, "a restored file keeps at most one further copy");
    }
    check(s, shared == 2, "a file that shares no rows is restored without a copy");
    snapshots_end(s);
}

/* ---- refusals and losses ---- */

static void group_down(struct sim *s)
{
    struct sim_snapshots *z = begin(s);
    take(s, 0);
    take(s, 1);
    group_crash(s, GIDS(SECOND_GROUP));
    block_barriers(s, 0);
    take_begin(s, 2);
    expect(s, RGKV_NO_GROUP, "group 101 did not answer");
    check(s, !z->script.pause_us, "the healthy group is never paused");
    drop(s, 1);
    group_start(s, GIDS(SECOND_GROUP));
    take(s, 2);
    snapshots_end(s);
}

static void full_disk(struct sim *s)
{
    begin(s);
    take(s, 0);
    keys_put(s, 3000);
    for (unsigned i = 3; i < 6; i++)
        vfs_mem_set_capacity(s->machines[i].disk, vfs_mem_used(s->machines[i].disk) + DISK_LOW_WATER_BYTES / 2);
    pass(s, 2500);
    take_begin(s, 1);
    expect(s, RGKV_FULL, "group 100");
    snapshots_end(s);
}

static void abandoned(struct sim *s)
{
    struct sim_snapshots *z = begin(s);
    take(s, 0);
    z->writers.in_doubt = true; /* Their files will be lost. */
    pass(s, 200);
    unsigned lost = shards_at(s, SECOND_GROUP);
    group_crash(s, GIDS(SECOND_GROUP));
    pass(s, 4000);
    check(s, abandon(s, SECOND_GROUP) == RGKV_OK, "the group is abandoned");
    for (unsigned shard = 0; shard < s->nshards; shard++)
        if (lost >> shard & 1)
            key_lost(s, shard);
    take(s, 1);
    keys_put(s, 3000);
    check(s, z->n_listed == 2 && z->listed[0].snapshot.incomplete && !z->listed[1].snapshot.incomplete,
          "only the older snapshot is incomplete");
    check(s, text_has(s, CTRL_READ_STATUS, "1 of 2 snapshots is incomplete"), "status says so");
    snapshots_end(s);
}

static void schedule(struct sim *s)
{
    struct sim_snapshots *z = begin(s);
    take(s, 0);
    if (!s->failed)
        snapshots_schedule(s, "every 1s keep 3");
    expect(s, RGKV_OK, "");
    pass(s, 2000);
    unsigned leader = leader_machine(s, 0);
    check(s, leader != UINT_MAX, "the controller has a leader");
    machine_down(s, leader);
    pass(s, 5000);
    machine_up(s, leader);
    snapshots_list(s);
    snapshots_await(s);
    check(s, z->n_listed == 4, "the schedule keeps three snapshots, and the one that was taken by hand");
    check(s, z->listed[3].snapshot.time_s - z->listed[1].snapshot.time_s == 2, "it takes one each second");
    check(s, z->listed[1].snapshot.time_s > z->listed[0].snapshot.time_s + 2, "the new leader follows it, too");
    snapshots_end(s);
}

static bool all_but_puts_pass(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return p->msg.kind != MSG_KV_REQUEST || p->msg.kv_request.request.op != KV_PUT;
}

/* A tenant may set a schedule before the writers have made their files. */
static void older_than_the_files(struct sim *s)
{
    join(s, GIDS(FIRST_GROUP, SECOND_GROUP));
    settled(s);
    s->bed->late.passes = all_but_puts_pass;
    snapshots_new(s, true);
    snapshots_schedule(s, "every 1s keep 9");
    expect(s, RGKV_OK, "");
    pass(s, 2000);
    check(s, !mover_exists(s) && s->snapshots->n_copies, "a snapshot is taken before the mover's file is made");
    s->bed->late.passes = NULL;
    within(s, 20000, mover_exists, "the writers begin");
    writers_hurry(s, WITHOUT_END);
    pass(s, 2000);
    snapshots_end(s);
}

/* ---- a tenant ---- */

static bool has_seen_all(const struct sim_counts *c)
{
    return c->shards_left_out && c->dropped_reads && c->rollbacks > 2 && c->rollback_kills && c->mark_refusals &&
           c->marked_snapshots;
}

/* The tenant has a shard of its own, which moves all the time, and whose leader dies. Odd seeds also lose frames. */
static void tenant_on_the_move(struct sim *s)
{
    uint32_t shard = s->nshards / 2;
    join(s, GIDS(FIRST_GROUP, SECOND_GROUP));
    settled(s);
    snapshots_new(s, true);
    within(s, 5000, mover_exists, "the writers begin");
    tenant_begin(s, shard, false);
    for (unsigned round = 0; round < 200 && !s->failed && (round < 9 || !has_seen_all(&s->counts)); round++) {
        uint64_t gid = round % 2 ? FIRST_GROUP : SECOND_GROUP;
        (s->seed % 2 && round >= 2 && round < 8 ? unreliable : reliable)(s);
        move(s, shard, gid);
        pass(s, draw(s, 600));
        if (!s->counts.shards_left_out && !s->failed)
            snapshots_inspect_all(s);
        unsigned leader = round % 3 ? UINT_MAX : leader_machine(s, draw(s, 2) ? gid : 0);
        if (leader != UINT_MAX)
            machine_down(s, leader);
        pass(s, 500);
        if (leader != UINT_MAX)
            machine_up(s, leader);
    }
    check(s, has_seen_all(&s->counts), "a shard is left out, and rollbacks are killed, refuse others, and end");
    tenant_run(s, 0);
    settled(s);
    snapshots_end(s);
}

const struct scenario scenarios_snapshots[] = {
    {"N1", "A snapshot is quick, hardly delays writers, and reports its space", 9, -1, SCRIPT(healthy), true},
    {"N2", "A group pauses until the last barrier is logged, or the attempt fails", 9, -1, SCRIPT(late_barrier), true},
    {"N3", "A deposed leader does not confirm its barrier", 9, -1, SCRIPT(deposed_leader), true},
    {"N4", "A snapshot is taken although a leader dies at any step", 9, 4000, SCRIPT(kill_at_each_step), true},
    {"N5", "A snapshot is taken although one group is much slower", 9, -1, SCRIPT(slow_disks), true},
    {"N6", "A snapshot waits for a frozen shard, and not for a copy", 9, -1, SCRIPT(long_move), true},
    {"N7", "Snapshots are taken and dropped during constant moves", 9, 4000, SCRIPT(constant_moves)},
    {"N8", "A late barrier and a late list do no harm", 9, -1, SCRIPT(late_messages), true},
    {"N9", "A group that is down is named, and drops its snapshots later", 9, -1, SCRIPT(group_down), true},
    {"N10", "A full disk refuses new snapshots, and drops old ones", 9, -1, SCRIPT(full_disk), true},
    {"N11", "Snapshots are incomplete after their group is abandoned", 9, -1, SCRIPT(abandoned), true},
    {"N12", "A schedule goes on under a new leader, and keeps what it should", 9, -1, SCRIPT(schedule), true},
    {"N13", "A snapshot outlives the collection of old data, and the drop of a newer one", 9, -1, SCRIPT(old_data),
     true},
    {"N14", "A moving directory is left out and rolled back", 9, 4000, SCRIPT(tenant_on_the_move), .extra_s = 200},
    {"N15", "A snapshot that is older than a file lacks it, and newer ones have it", 9, -1,
     SCRIPT(older_than_the_files), true},
    {"N16", "A file that is removed and restored again and again keeps one old copy", 9, -1, SCRIPT(repeated_restores),
     true},
    {0},
};
