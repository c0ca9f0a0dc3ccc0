/* Recovery range by range (P63 to P67). Group 100 has the machines 3, 4 and 5, and 5 is the one that rebuilds. Each
 * file is about one range. The end of every scenario compares the replicas row by row. */
#include <limits.h>
#include <stdio.h>

#include "ctrl/verify/record.h"
#include "node/internal.h"
#include "rows/extent.h"
#include "store/extents/extent_table.h"
#include "tests/sim/bed.h"
#include "tests/sim/extents/rig.h"
#include "tests/sim/extents/tables.h"
#include "tests/sim/verification.h"
#include "tests/sim/vfs_mem.h"

#define GROUP 100u
#define OTHER_GROUP 101u
#define MEMBER 5u
#define SNAPSHOT_BYTES 20000u
#define FILES 400u
#define FILE_BYTES 700u
#define FILLER_BYTES 10000u
#define PHOTOS 8u
#define CLIPS 150u /* Photos that are enough garbage for a pass to yield. */
#define PHOTO_BYTES 9000u

static struct {
    uint64_t end;    /* Ranges from this number on are lost. 0: probes are lost, too. */
    bool reached;    /* One was. */
    uint64_t lowest; /* The lowest number of a range that was sent. */
    unsigned deaf;   /* This machine hears of no commit beyond `commit`. 0: none. */
    uint64_t commit;
    uint64_t sent[RANGE_STEP_LIST + 1]; /* Messages of each step that have passed. */
    uint64_t wide_replies;
    bool loses_rows;
    uint64_t pass, n_passes;
    unsigned largest_batch; /* Of the member's writes. */
} gate;

/* A member replies after it has begun its next job. */
static void note_wide_reply(const struct node *n)
{
    gate.wide_replies++;
    if (n && n->n_replicas && n->replicas[0]->rebuild.job.work == RANGE_REPLACE)
        gate.largest_batch = MAX(gate.largest_batch, n->replicas[0]->rebuild.job.n_batch);
}

static bool passes(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    const struct msg *m = &p->msg;
    if (m->kind == MSG_RAFT && gate.deaf && to == gate.deaf)
        return m->raft.message.commit <= gate.commit;
    if (m->kind == MSG_RANGE_WIDE_REPLY)
        note_wide_reply(s->machines[from].node);
    if (m->kind != MSG_RANGE)
        return true;
    gate.n_passes += m->range.pass != gate.pass;
    gate.pass = m->range.pass;
    if (m->range.step == RANGE_STEP_PROBE)
        return gate.end != 0;
    if (m->range.step == RANGE_STEP_ROWS && gate.loses_rows)
        return false;
    gate.reached |= m->range.number >= gate.end;
    gate.lowest = MIN(gate.lowest, m->range.number);
    gate.sent[m->range.step] += m->range.number < gate.end;
    return m->range.number < gate.end;
}

static void set_gate(uint64_t end)
{
    gate.end = end;
    gate.reached = false;
    gate.lowest = UINT64_MAX;
}

static struct node_replica_info replica_on(const struct sim *s, unsigned machine)
{
    struct node_replica_info i = {0};
    if (machine != UINT_MAX && s->machines[machine].node)
        node_replica_info(s->machines[machine].node, 0, &i);
    return i;
}

static bool is_marked(struct sim *s) { return replica_on(s, MEMBER).raft && !replica_on(s, MEMBER).kv; }
static bool is_at_gate(struct sim *s) { return gate.reached; }
static bool is_back(struct sim *s) { return replica_on(s, MEMBER).kv && truth_caught_up(s); }
static bool has_leader(struct sim *s) { return leader_machine(s, GROUP) != UINT_MAX; }
static unsigned follower(const struct sim *s) { return leader_machine(s, GROUP) == 3 ? 4 : 3; }

static void put_files(struct sim *s, unsigned step, uint8_t content)
{
    char name[16];
    uint8_t data[FILE_BYTES];
    memset(data, content, sizeof(data));
    for (unsigned i = 0; i < FILES && !s->failed; i += step) {
        snprintf(name, sizeof(name), "file%u", i);
        struct kv_request q = {.op = KV_PUT, .key = bytes_str(name), .data = bytes_of(data, sizeof(data))};
        check(s, bed_request(s, 0, &q) == RGKV_OK, "a file is stored");
    }
}

static void fill(struct sim *s, const uint64_t *gids)
{
    memset(&gate, 0, sizeof(gate));
    set_gate(UINT64_MAX);
    s->bed->late.passes = passes;
    s->chunk_bytes = FILE_BYTES;
    group_crash(s, GIDS(GROUP));
    group_start(s, GIDS(GROUP));
    join(s, gids);
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 100);
    put_files(s, 1, 'a');
    pass(s, 500);
}

static void outrun_log(struct sim *s)
{
    for (unsigned i = 0; i < 5 * FILES * FILE_BYTES / FILLER_BYTES; i++)
        key_put(s, i % s->bed->n_keys, FILLER_BYTES);
    keys_put(s, 100);
    pass(s, OLD_VERSION_TTL_US / 1000 + 5000);
}

/* The member misses a change of one file in `step`, and more log than the others keep. */
static void miss(struct sim *s, unsigned step)
{
    machine_down(s, MEMBER);
    put_files(s, step, 'b');
    outrun_log(s);
}

static void fall_behind(struct sim *s, const uint64_t *gids, unsigned step)
{
    fill(s, gids);
    miss(s, step);
}

static void run_until(struct sim *s, uint64_t range)
{
    set_gate(range);
    if (!s->machines[MEMBER].node)
        machine_up(s, MEMBER);
    within(s, 30000, is_at_gate, "the pass reaches the gate");
    pass(s, 500);
    check(s, s->failed || is_marked(s), "the member has no state machine");
}

static void finish(struct sim *s)
{
    set_gate(UINT64_MAX);
    within(s, 60000, is_back, "the member catches up");
}

static void continues(struct sim *s)
{
    fall_behind(s, GIDS(GROUP), 10);
    run_until(s, 300);
    machine_down(s, MEMBER);
    pass(s, 1000);
    run_until(s, 350);
    check(s, gate.lowest >= 256, "a restarted member continues from its cursor");
    check(s, s->counts.ranges_skipped > s->counts.ranges_replaced, "most ranges cost only their digest");
    put_files(s, 40, 'c');
    check(s, transfer(s, GROUP, replica_on(s, follower(s)).member) == RGKV_OK, "leadership is transferred");
    uint64_t replaced = s->counts.ranges_replaced;
    run_until(s, 350);
    check(s, s->counts.ranges_replaced - replaced < replaced, "a new leader sends only what has changed since");
    finish(s);
}

static void upgrade(struct sim *s, unsigned machine)
{
    machine_down(s, machine);
    s->machines[machine].installed = RELEASE_THIS;
    machine_up(s, machine);
    pass(s, 2000);
}

static bool has_switched(struct sim *s)
{
    for (unsigned machine = 3; machine <= MEMBER; machine++)
        if (machine_manifest_format(&s->machines[machine]) < FORMAT_NEWEST)
            return false;
    return true;
}

static void pass_and_switch(struct sim *s)
{
    fall_behind(s, GIDS(GROUP), 10);
    for (unsigned machine = 0; machine < MEMBER; machine++)
        upgrade(s, machine);
    run_until(s, 100);
    upgrade(s, MEMBER);
    within(s, 60000, has_switched, "the cluster switches its format");
    run_until(s, 200);
    if (draw(s, 2))
        check(s, transfer(s, GROUP, replica_on(s, follower(s)).member) == RGKV_OK, "leadership is transferred");
    pass(s, 1000);
    finish(s);
}

static void restart_survivors(struct sim *s)
{
    for (unsigned machine = 3; machine < MEMBER; machine++) {
        machine_down(s, machine);
        machine_up(s, machine);
    }
}

/* Each row is a range, so the pass goes round its window. */
static void lists_survive_losses(struct sim *s)
{
    char name[16];
    fill(s, GIDS(GROUP));
    for (unsigned i = 0; i < RANGE_WINDOW && !s->failed; i++) {
        snprintf(name, sizeof(name), "empty%u", i);
        check(s, !bed_request(s, 0, &(struct kv_request){.op = KV_PUT, .key = bytes_str(name)}), "a file is stored");
    }
    miss(s, 10);
    s->chunk_bytes = 20;
    restart_survivors(s);
    gate.loses_rows = true; /* The leader then repeats them all at once. */
    machine_up(s, MEMBER);
    within(s, 30000, is_marked, "a pass begins");
    pass(s, 5000);
    gate.loses_rows = false;
    run_until(s, RANGE_WINDOW);
    check(s, gate.sent[RANGE_STEP_ROWS] < RANGE_WINDOW / 4, "only the rows that differ are sent");
    unreliable(s);
    finish(s);
    reliable(s);
    check(s, gate.wide_replies, "the lists run ahead of the rows");
    check(s, gate.largest_batch > 1, "ranges that arrive together are written together");
}

static void change_photos(struct sim *s, enum kv_op op, unsigned n)
{
    char name[16];
    for (unsigned i = 0; i < n; i++) {
        struct buf data = {0};
        snprintf(name, sizeof(name), "photo%u", i);
        if (op == KV_PUT)
            rig_put_noise(&data, i, PHOTO_BYTES);
        struct kv_request q = {.op = op, .key = bytes_str(name), .data = buf_bytes(&data)};
        check(s, bed_request(s, 0, &q) == RGKV_OK, "a photo is stored or deleted");
        buf_release(&data);
        pass(s, 200);
    }
}

static struct sim_stored *copy_on(struct sim *s, unsigned machine)
{
    return disk_stored(&s->machines[machine], replica_on(s, machine).replica);
}

static void flip_all_extents(struct sim *s, unsigned machine)
{
    struct sim_machine *m = &s->machines[machine];
    struct table *t = stored_table(copy_on(s, machine));
    const struct table_ops *ops = table_unresolved(t)->ops;
    struct table_iter *i = range_stored_iter(t, NULL, BYTES_EMPTY, BYTES_EMPTY);
    char path[VFS_PATH_BYTES];
    unsigned flipped = 0;
    for (struct extent e; ops->iter_next(i);) {
        if (!extent_decode(ops->iter_key(i), ops->iter_value(i), &e) || e.len != PHOTO_BYTES)
            continue;
        extent_table_path(t, e.segment, path);
        flipped += vfs_mem_corrupt(m->disk, path, e.offset, 0);
    }
    ops->iter_free(i);
    copy_on(s, machine)->has_bad_rows = true;
    check(s, flipped > PHOTOS / 2, "most photos have extents");
}

/* The leader's photos are damaged, and with `are_lost` also the follower's. A restart empties the caches of rows. */
static void miss_damaged_photos(struct sim *s, bool are_lost)
{
    fill(s, GIDS(GROUP));
    machine_down(s, MEMBER);
    change_photos(s, KV_PUT, PHOTOS);
    outrun_log(s);
    restart_survivors(s);
    within(s, 20000, has_leader, "the group has a leader");
    if (s->failed)
        return;
    flip_all_extents(s, leader_machine(s, GROUP));
    if (are_lost)
        flip_all_extents(s, follower(s));
    machine_up(s, MEMBER);
    within(s, 30000, is_marked, "a pass begins");
}

/* The checks at the scenario's end read all extents again. */
static void finish_without_bad_rows(struct sim *s)
{
    finish(s);
    for (unsigned machine = 3; machine < MEMBER && !s->failed; machine++)
        copy_on(s, machine)->has_bad_rows = false;
}

static void continues_after_mends(struct sim *s)
{
    miss_damaged_photos(s, false);
    finish_without_bad_rows(s);
    check(s, gate.n_passes == 1, "one pass is enough");
}

static void waits_for_lost_rows(struct sim *s)
{
    miss_damaged_photos(s, true);
    pass(s, 20000);
    uint64_t read = s->counts.ranges_read;
    pass(s, 150000);
    check(s, is_marked(s) && s->counts.ranges_read == read, "nothing is read while the row is lost");
    change_photos(s, KV_DELETE, PHOTOS);
    pass(s, OLD_VERSION_TTL_US / 1000 + 5000);
    finish_without_bad_rows(s);
}

static uint64_t leaders_garbage(struct sim *s)
{
    return has_leader(s) ? table_returning_bytes(stored_table(copy_on(s, leader_machine(s, GROUP)))) : UINT64_MAX;
}

static bool has_yielded(struct sim *s) { return gate.n_passes > 1 && leaders_garbage(s) < CLIPS * PHOTO_BYTES / 4; }

/* The leader begins to measure only a larger backlog of a voter, but it continues any measurement. */
static uint64_t bytes_left(struct sim *s)
{
    if (!has_leader(s))
        return 0;
    struct node *n = s->machines[leader_machine(s, GROUP)].node;
    struct replica *r = node_group(n, GROUP);
    r->backlogs = (struct backlogs){.n = raft_config(r->raft)->n};
    for (unsigned i = 0; i < r->backlogs.n; i++)
        r->backlogs.items[i].member = raft_config(r->raft)->members[i].id;
    backlog_tick(n, r);
    return r->backlogs.items[0].progress.total_bytes;
}

static void yields_to_deletions(struct sim *s)
{
    fall_behind(s, GIDS(GROUP), 10);
    change_photos(s, KV_PUT, CLIPS);
    run_until(s, 100);
    const uint64_t left = bytes_left(s);
    change_photos(s, KV_DELETE, CLIPS);
    check(s, bytes_left(s) > left - left / 8, "deleted files that the pass still sends do not count as copied");
    run_until(s, 200);
    pass(s, OLD_VERSION_TTL_US / 1000 + 10000);
    check(s, leaders_garbage(s) > CLIPS * PHOTO_BYTES / 2 && gate.n_passes == 1, "with ample room the pass goes on");
    s->machines[3].is_nearly_full = s->machines[4].is_nearly_full = true;
    within(s, 15000, has_yielded, "the space returns, and another pass begins");
    pass(s, 20000);
    check(s, gate.n_passes == 2, "a pass that keeps no garbage goes on");
    check(s, text_has(s, CTRL_READ_STATUS, "gives way to programs"), "status says why the copy has paused");
    finish(s);
    s->machines[3].is_nearly_full = s->machines[4].is_nearly_full = false;
}

static void survives_faults(struct sim *s)
{
    fall_behind(s, GIDS(GROUP, OTHER_GROUP), 3);
    appenders_start(s, 20000);
    for (uint32_t round = 0; round < 6 && !s->failed; round++) {
        run_until(s, 10 + 10 * round);
        move(s, round, round % 2 ? GROUP : OTHER_GROUP);
        unsigned victim = round % 3 || !has_leader(s) ? MEMBER : leader_machine(s, GROUP);
        disk_flush_by_itself(s, &s->machines[MEMBER]);
        machine_down(s, victim);
        pass(s, draw(s, 1000));
        set_gate(0);
        machine_up(s, victim);
        pass(s, 500);
        check(s, s->failed || is_marked(s), "the mark outlasts a restart");
    }
    unreliable(s);
    finish(s);
    reliable(s);
    appenders_stop(s);
}

/* The survivor has the mark's entry, but does not know that it is committed, and cannot commit anything alone. */
static void votes(struct sim *s)
{
    struct raft_status status = {0};
    fall_behind(s, GIDS(GROUP), 10);
    unsigned leader = leader_machine(s, GROUP);
    if (s->failed)
        return;
    raft_status(replica_on(s, leader).raft, &status);
    gate.deaf = follower(s);
    gate.commit = status.last_index;
    key_put(s, 0, 2 * SNAPSHOT_BYTES); /* The leader saves its table after this entry. */
    pass(s, 50);
    run_until(s, 20);
    machine_down(s, leader);
    gate.deaf = 0;
    finish(s);
    keys_check_append(s);
    machine_up(s, leader);
}

static void never_leads(struct sim *s)
{
    fall_behind(s, GIDS(GROUP), 10);
    run_until(s, 20);
    machine_down(s, 3);
    machine_down(s, 4);
    for (unsigned i = 0; i < 100 && !s->failed; i++) {
        struct raft_status status;
        pass(s, 20);
        raft_status(replica_on(s, MEMBER).raft, &status);
        check(s, status.role == RAFT_FOLLOWER, "the member does not campaign");
    }
    machine_up(s, 3);
    finish(s);
    machine_up(s, 4);
}

static bool df_skips_member(struct sim *s)
{
    const struct bytes text = text_read(s, CTRL_READ_NODES, CTRL_READ_WITH_STAMPS), field = bytes_str(" filling=100:2");
    return text.len && memmem(text.data, text.len, field.data, field.len);
}

static void has_no_spare(struct sim *s)
{
    fall_behind(s, GIDS(GROUP), 10);
    run_until(s, 20);
    pass(s, 3000);
    check(s, text_has(s, CTRL_READ_LOSSES, "survives 100 0"), "the group can lose no member");
    check(s, df_skips_member(s), "df does not count the member's disk");
    finish(s);
    pass(s, 3000);
    check(s, text_has(s, CTRL_READ_LOSSES, "survives 100 1"), "the group can lose a member again");
    check(s, !df_skips_member(s), "df counts the member's disk again");
}

static uint64_t needed_member; /* The follower without which nothing is committed during the rebuild. */

static bool is_verified(struct sim *s) { return verification_record(s) && !verification_record(s)->running; }

static bool has_left(struct sim *s)
{
    const struct ctrl_group *g = ctrl_view_group(caller_newest_view(s), GROUP);
    return !ctrl_member_find(g->members, g->n, needed_member);
}

static void leaves_afterwards(struct sim *s, const struct ctrl_command *order)
{
    run_until(s, 20);
    pass(s, 3000);
    check(s, bed_command(s, order) == RGKV_OK, "the order is accepted");
    pass(s, 3000);
    keys_check_append(s);
    finish(s);
    within(s, 60000, has_left, "the follower leaves after the rebuild");
}

static void removal_waits(struct sim *s)
{
    fall_behind(s, GIDS(GROUP), 10);
    needed_member = replica_on(s, follower(s)).member;
    struct ctrl_command remove = {.op = CTRL_REMOVE_MEMBER, .gid = GROUP, .member = needed_member};
    leaves_afterwards(s, &remove);
}

static void repair_waits(struct sim *s)
{
    fill(s, GIDS(GROUP));
    needed_member = s->damaged_member = replica_on(s, follower(s)).member;
    check(s, bed_command(s, &(struct ctrl_command){.op = CTRL_VERIFY, .verify.action = VERIFY_START}) == RGKV_OK,
          "verification starts");
    within(s, 120000, is_verified, "verification ends");
    miss(s, 10);
    leaves_afterwards(s, &(struct ctrl_command){.op = CTRL_VERIFY, .verify.action = VERIFY_REPAIR});
}

static void lacks_room(struct sim *s)
{
    struct vfs *disk = s->machines[MEMBER].disk;
    fall_behind(s, GIDS(GROUP), 4);
    run_until(s, 100);
    vfs_mem_set_capacity(disk, vfs_mem_used(disk) + 100);
    pass(s, 2000);
    set_gate(UINT64_MAX);
    pass(s, 2500);
    check(s, s->counts.ranges_emptied && is_marked(s), "the member empties ranges, and stays marked");
    check(s, text_has(s, CTRL_READ_STATUS, "cannot catch up"), "status says that room is missing");
    uint64_t read = s->counts.ranges_read;
    pass(s, 2000);
    check(s, s->counts.ranges_read == read, "the next pass waits");
    vfs_mem_set_capacity(disk, UINT64_MAX);
    disk_tables_refuse(&s->machines[MEMBER], true);
    finish(s);
}

static bool is_short_of_room(struct sim *s) { return text_has(s, CTRL_READ_STATUS, "cannot catch up"); }

/* Between two passes the leader sends no snapshot, and it may not know of the mark. */
static void removal_waits_for_room(struct sim *s)
{
    struct vfs *disk = s->machines[MEMBER].disk;
    fall_behind(s, GIDS(GROUP), 4);
    run_until(s, 100);
    vfs_mem_set_capacity(disk, vfs_mem_used(disk) + 100);
    pass(s, 2000);
    set_gate(UINT64_MAX);
    within(s, 30000, is_short_of_room, "status says that room is missing");
    needed_member = replica_on(s, follower(s)).member;
    struct ctrl_command remove = {.op = CTRL_REMOVE_MEMBER, .gid = GROUP, .member = needed_member};
    check(s, bed_command(s, &remove) == RGKV_OK, "the order is accepted");
    pass(s, 20000);
    keys_check_append(s);
    vfs_mem_set_capacity(disk, UINT64_MAX);
    finish(s);
    within(s, 60000, has_left, "the follower leaves after the rebuild");
}

const struct scenario scenarios_rebuild[] = {
    {"P63", "a rebuild survives kills, moves and lost messages under writes", 9, SNAPSHOT_BYTES,
     SCRIPT(survives_faults), .extra_s = 200},
    {"P64", "a rebuild skips equal ranges, also after a restart or a new leader", 6, SNAPSHOT_BYTES, SCRIPT(continues),
     .extra_s = 200},
    {"P65", "a marked member elects a leader, which needs no third member", 6, SNAPSHOT_BYTES, SCRIPT(votes),
     .extra_s = 200},
    {"P65-alone", "a marked member does not campaign", 6, SNAPSHOT_BYTES, SCRIPT(never_leads), .extra_s = 200},
    {"P65-spare", "a marked member is no spare member", 6, SNAPSHOT_BYTES, SCRIPT(has_no_spare), .extra_s = 200},
    {"P65-remove", "a removal does not rely on a marked member", 6, SNAPSHOT_BYTES, SCRIPT(removal_waits),
     .extra_s = 200},
    {"P65-repair", "a repair does not rely on a marked member", 6, SNAPSHOT_BYTES, SCRIPT(repair_waits),
     .extra_s = 300},
    {"P67", "a member without room waits, says so, and continues", 6, SNAPSHOT_BYTES, SCRIPT(lacks_room),
     .extra_s = 200},
    {"P67-remove", "a removal does not rely on a member without room", 6, SNAPSHOT_BYTES,
     SCRIPT(removal_waits_for_room), .extra_s = 200},
    {"P129", "a pass of more ranges than its window survives lost messages", 6, SNAPSHOT_BYTES,
     SCRIPT(lists_survive_losses), .extra_s = 300},
    {"P129-upgrade", "a pass outlasts a rolling upgrade", 6, SNAPSHOT_BYTES, SCRIPT(pass_and_switch), .extra_s = 300,
     .previous_release = true},
    {"P129-mend", "a pass continues after the mend of a bad row", 6, SNAPSHOT_BYTES, SCRIPT(continues_after_mends),
     .extra_s = 300, .has_extents = true},
    {"P129-lost", "a pass waits for the deletion of a lost row", 6, SNAPSHOT_BYTES, SCRIPT(waits_for_lost_rows),
     .extra_s = 600, .has_extents = true},
    {"P139", "a pass yields when a short disk needs the space of deleted files", 6, SNAPSHOT_BYTES,
     SCRIPT(yields_to_deletions), .extra_s = 600, .has_extents = true},
    {0},
};
