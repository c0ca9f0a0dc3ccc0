/* A group of three in which one disk is short of room: whose room counts (V12), who gets entries, and how the member
 * comes back (P95). Also the room that extents take in its logs (P114). */
#include "kv/machine.h"
#include "tests/unit/node_outside.h"

#define MIB (1ull << 20)
#define DISK_BYTES (1024 * MIB)
#define AMPLE_BYTES (500 * MIB)
#define TERM 8u
#define BEAT_US 50000u

static struct outside node;
static unsigned appends_to_small, rooms_to_small, wishes, must_go, handovers;
static uint64_t reported_log_bytes;

static void count(struct outside *w, uint64_t conn, const struct msg *m)
{
    appends_to_small += m->kind == MSG_RAFT && m->raft.envelope.to == 2 && m->raft.message.kind == RAFT_APPEND;
    rooms_to_small += m->kind == MSG_ROOM && m->room.envelope.to == 2 && !m->room.fits;
    handovers += m->kind == MSG_RAFT && m->raft.message.kind == RAFT_TIMEOUT_NOW;
    wishes += m->kind == MSG_ROOM && m->room.fits;
    if (m->kind == MSG_POLL && m->poll.has_report)
        must_go = ctrl_report_metric(&m->poll.report, 1, CTRL_METRIC_COPY_MUST_GO);
    if (m->kind == MSG_POLL && m->poll.has_report && m->poll.report.n_replicas)
        reported_log_bytes = m->poll.report.replicas[0].disk_bytes;
}

static struct replica *replica(void) { return node.n->replicas[0]; }

static void own_disk_has(uint64_t free_bytes)
{
    step(&node, (struct node_input){.kind = NODE_DISK_SPACE, .disk_free = free_bytes, .disk_total = DISK_BYTES});
}

static int setup(void **state)
{
    node = member_of_three();
    node.watch = count;
    appends_to_small = rooms_to_small = wishes = must_go = handovers = 0;
    start(&node);
    own_disk_has(AMPLE_BYTES);
    one_entry_is_committed(&node);
    return 0;
}

static int teardown(void **state)
{
    stop(&node);
    return 0;
}

/* ---- the leader; member 2 has the small disk ---- */

static void reports(uint64_t member, uint64_t free_bytes, uint64_t index)
{
    struct msg m = {.kind = MSG_RAFT, .cluster = CLUSTER};
    m.raft = (struct msg_raft){.envelope = {3, 1, member, 1},
                               .full = free_bytes < DISK_LOW_WATER_BYTES,
                               .disk = {free_bytes, DISK_BYTES},
                               .message = {RAFT_APPEND_REPLY, member, 1, TERM, index, TERM}};
    receive(&node, &m);
}

static uint64_t last_index(void)
{
    struct raft_status s;
    raft_status(replica()->raft, &s);
    return s.last_index;
}

/* Member 2 has only the leader's first entry. */
static void beat(uint64_t us, uint64_t small_free_bytes, bool third_lives)
{
    for (uint64_t passed = 0; passed < us; passed += BEAT_US) {
        reports(2, small_free_bytes, 2);
        if (third_lives)
            reports(3, AMPLE_BYTES, last_index());
        tick(&node, BEAT_US);
    }
}

static void beside_a_dead_machine_the_smaller_disk_decides(void **state)
{
    lead_after(&node, TERM - 1);
    beat(1000000, DISK_LOW_WATER_BYTES + MIB, true);
    assert_true(member_disks_room(node.n, replica(), MARK_LOW_WATER) > 400 * MIB);
    beat(3000000, DISK_LOW_WATER_BYTES + MIB, false);
    assert_in_range(member_disks_room(node.n, replica(), MARK_LOW_WATER), 1, MIB);
    assert_in_range(member_disks_promise(node.n, replica()), 1, MIB);
    beat(BEAT_US, DISK_LOW_WATER_BYTES + MIB, true);
    assert_true(member_disks_room(node.n, replica(), MARK_LOW_WATER) > 400 * MIB);
}

static void a_leader_flushes_its_log_when_the_smaller_disk_fills(void **state)
{
    node.n->options.snapshot_bytes = 64 * MIB;
    if (node.asked[NODE_FLUSH])
        step(&node, (struct node_input){.kind = NODE_FLUSHED, .replica = 1});
    unsigned flushes = node.asked[NODE_FLUSH];
    lead_after(&node, TERM - 1);
    beat(3000000, AMPLE_BYTES, false);
    static const uint8_t zeros[MIB]; /* These entries are never committed. */
    for (uint64_t bytes = 0; bytes <= LOGS_ON_FULL_DISK_BYTES; bytes += MIB)
        assert_int_equal(replica_propose(node.n, replica(), blob_new(bytes_of(zeros, MIB)), 0, 0), RGKV_OK);
    beat(1000000, AMPLE_BYTES, false);
    assert_int_equal(node.asked[NODE_FLUSH], flushes);
    beat(1000000, DISK_LOW_WATER_BYTES + MIB, false);
    assert_int_equal(node.asked[NODE_FLUSH], flushes + 1);
}

static void a_new_leader_neither_refuses_nor_admits_growth_before_it_has_heard_the_third(void **state)
{
    lead_after(&node, TERM - 1);
    reports(2, MIB, 2);
    assert_int_equal(leadership_room(node.n, replica()), RGKV_BUSY);
    reports(3, AMPLE_BYTES, 2);
    assert_int_equal(leadership_room(node.n, replica()), RGKV_OK);
}

static void a_member_without_room_gets_entries_only_while_it_is_needed(void **state)
{
    lead_after(&node, TERM - 1);
    beat(1500000, MIB, true);
    appends_to_small = 0;
    propose(&node, 1);
    beat(1000000, MIB, true);
    assert_int_equal(appends_to_small, 0);
    assert_true(rooms_to_small > 0);
    beat(3000000, MIB, false);
    assert_true(appends_to_small > 0);
}

static void a_member_that_has_room_again_gets_entries(void **state)
{
    lead_after(&node, TERM - 1);
    beat(1000000, MIB, true);
    propose(&node, 1);
    appends_to_small = 0;
    beat(2 * BEAT_US, AMPLE_BYTES, true);
    assert_true(appends_to_small > 0);
}

static void a_member_whose_disk_fits_the_data_gets_a_snapshot(void **state)
{
    const struct msg fits = {.kind = MSG_ROOM, .cluster = CLUSTER, .room = {{3, 1, 2, 1}, .fits = true}};
    lead_after(&node, TERM - 1);
    beat(1000000, MIB, true);
    propose(&node, 1);
    beat(BEAT_US, MIB, true);
    assert_null(replica()->passes);
    receive(&node, &fits);
    receive(&node, &fits);
    assert_non_null(replica()->passes);
}

static void a_full_member_above_the_lowest_mark_gets_a_snapshot_unless_it_is_needed(void **state)
{
    const struct msg fits = {.kind = MSG_ROOM, .cluster = CLUSTER, .room = {{3, 1, 2, 1}, .fits = true}};
    lead_after(&node, TERM - 1);
    propose(&node, 1);
    beat(1000000, 20 * MIB, true);
    for (int third_lives = 0; third_lives < 2; third_lives++) {
        beat(3000000, 20 * MIB, third_lives);
        receive(&node, &fits);
        receive(&node, &fits);
        assert_int_equal(replica()->passes != NULL, third_lives);
    }
}

/* ---- the follower, whose files take 200 MiB ---- */

static void leader_has(uint64_t data_bytes, uint64_t us)
{
    for (uint64_t passed = 0; passed < us; passed += 2 * BEAT_US) {
        other_says(&node, (struct raft_message){.kind = RAFT_HEARTBEAT, .term = 7});
        receive(&node, &(struct msg){.kind = MSG_ROOM, .cluster = CLUSTER, .room = {{3, 1, 2, 1}, data_bytes}});
        tick(&node, 2 * BEAT_US);
    }
}

static void fill(bool to_the_last_byte)
{
    struct raft_entry e = {.index = 2, .term = 7, .kind = RAFT_NOOP};
    node.hangs = to_the_last_byte;
    other_says(&node, (struct raft_message){RAFT_APPEND, .term = 7, 1, 7, .n_entries = 1, .entries = &e});
    for (unsigned slot = 0; !to_the_last_byte && slot < WAL_SEAL_SLOTS; slot++)
        tick(&node, 1000000); /* The log's seal reports the size of the log. */
    while (replica()->trim.running)
        step(&node, (struct node_input){.kind = NODE_TRIMMED, .replica = 1});
    replica()->disk_bytes = 200 * MIB;
    own_disk_has(to_the_last_byte ? 0 : MIB);
    if (to_the_last_byte)
        step(&node, (struct node_input){.kind = NODE_COMMITTED, .replica = 1, .err = RGKV_NO_SPACE});
}

static void a_follower_wants_a_snapshot_once_the_data_fits(void **state)
{
    fill(false);
    leader_has(190 * MIB, 2 * SHORTAGE_STUCK_US);
    assert_int_equal(wishes, 0);
    leader_has(50 * MIB, 5000000);
    assert_true(wishes > 0);
    assert_int_equal(must_go, 0);
}

/* The follower has 201 MiB. A copy needs 17/16 of its data plus 64 MiB, so 128 MiB fit and 130 do not. */
static void P126_a_follower_needs_the_room_of_a_new_copy(void **state)
{
    fill(false);
    leader_has(130 * MIB, 2 * SHORTAGE_STUCK_US);
    assert_int_equal(wishes, 0);
    leader_has(128 * MIB, 5000000);
    assert_true(wishes > 0);
}

static void a_marked_follower_wants_its_next_pass(void **state)
{
    fill(false);
    for (enum rebuild_phase phase = REBUILD_REPLACING; phase <= REBUILD_WAITING; phase++) {
        replica()->rebuild.phase = phase;
        wishes = 0;
        leader_has(190 * MIB, 1000000);
        assert_true(wishes > 0);
    }
}

static void a_copy_without_a_free_byte_must_go_once_the_data_fits(void **state)
{
    fill(true);
    leader_has(190 * MIB, 2 * SHORTAGE_STUCK_US);
    assert_int_equal(must_go, 0);
    leader_has(50 * MIB, 5000000);
    assert_int_equal(must_go, 1);
    assert_int_equal(wishes, 0);
}

static void a_copy_is_deleted_although_its_write_waits_for_space(void **state)
{
    const struct msg order = {.kind = MSG_RETIRE, .cluster = CLUSTER, .retire = {3, 1, 1}};
    struct ctrl_shard shards[4] = {{0}};
    struct ctrl_group group = group_here(3, 1, 1); /* Without a view, the node cannot rule out a recovery (P146). */
    answer_poll(&node,
                (struct ctrl_view){
                    .cluster = CLUSTER, .version = 9, .nshards = 4, .shards = shards, .n_groups = 1, .groups = &group});
    fill(true);
    for (unsigned i = 0; i < 3; i++) {
        receive(&node, &order);
        ticks_for(&node, 500000);
    }
    assert_int_equal(node.asked[NODE_DELETE_REPLICA], 1);
    unsigned commits = node.asked[NODE_COMMIT];
    step(&node, (struct node_input){.kind = NODE_COMMITTED, .replica = 1}); /* The last try to commit found space. */
    step(&node, (struct node_input){.kind = NODE_REPLICA_DELETED, .replica = 1});
    collect(&node);
    assert_int_equal(node.asked[NODE_COMMIT], commits);
    assert_false(node.failed);
}

/* The table refuses a save, and as many rows have come together again. So the committed entry 2 cannot be applied. */
static void fill_table(uint64_t free_bytes)
{
    fill(false);
    own_disk_has(free_bytes);
    table_mem_refuse(node.tables[0], true);
    save_is_due(&node);
    collect(&node);
    save_is_due(&node);
    other_says(&node, (struct raft_message){RAFT_APPEND, .term = 7, 2, 7, .commit = 2});
    assert_true(replica()->save.table_full);
    assert_int_equal(replica()->to_apply.n, 1);
}

static void leader_begins_a_pass(void)
{
    struct buf applied = {0};
    struct msg m = {.kind = MSG_RANGE, .cluster = CLUSTER};
    applied_row_encode(&applied, 9, 7, raft_config(replica()->raft));
    m.range = (struct msg_range){.envelope = {3, 1, 2, 1},
                                 .header = {RAFT_SNAPSHOT, 2, 1, 7, 9, 7},
                                 .pass = 1,
                                 .step = RANGE_STEP_PROBE,
                                 .number = 1,
                                 .data = buf_bytes(&applied)};
    receive(&node, &m);
    buf_release(&applied);
}

static void a_rebuild_does_not_wait_for_entries_that_a_full_table_holds_up(void **state)
{
    fill_table(20 * MIB);
    leader_has(190 * MIB, 2 * SHORTAGE_STUCK_US);
    leader_has(50 * MIB, 5000000);
    assert_true(wishes > 0);
    assert_int_equal(must_go, 0);
    leader_begins_a_pass();
    leader_has(50 * MIB, 1000000);
    assert_int_equal(replica()->rebuild.phase, REBUILD_MARKING);
    assert_int_equal(replica()->to_apply.n, 0);
    table_mem_refuse(node.tables[0], false); /* The mark needs far less room than the save. */
    leader_has(50 * MIB, 2 * SHORTAGE_STUCK_US);
    assert_int_equal(replica()->rebuild.phase, REBUILD_REPLACING);
    assert_int_equal(must_go, 0);
}

static void a_copy_whose_table_has_no_room_for_the_mark_must_go(void **state)
{
    fill_table(MIB);
    leader_begins_a_pass();
    leader_has(50 * MIB, 2 * SHORTAGE_STUCK_US);
    assert_int_equal(must_go, 1);
}

/* The log takes every entry, so the leader has no snapshot to offer. But the deletions are never applied. */
static void a_copy_with_room_for_its_log_but_not_for_its_table_must_go_once_the_data_fits(void **state)
{
    fill_table(20 * MIB);
    leader_has(190 * MIB, 2 * SHORTAGE_STUCK_US);
    assert_int_equal(must_go, 0);
    leader_has(50 * MIB, 2 * SHORTAGE_STUCK_US);
    assert_int_equal(must_go, 1);
}

/* ---- extents in a log of 200 MiB (P114) ---- */

static struct {
    uint64_t live_bytes, dead_bytes;
    unsigned flushes; /* Those that have ended. */
} logged;

static uint64_t logged_live_bytes(struct table *t) { return logged.live_bytes; }
static uint64_t logged_dead_bytes(struct table *t) { return logged.dead_bytes; }
static uint64_t range_bytes(struct table *t, struct bytes from, struct bytes to) { return logged.live_bytes; }
static bool has_garbage(struct table *t) { return logged.dead_bytes; }

static void log_has_extents(uint64_t live_bytes, uint64_t dead_bytes)
{
    static struct table_ops ops;
    ops = *node.tables[0]->ops;
    ops.logged_live_bytes = logged_live_bytes;
    ops.logged_garbage_bytes = logged_dead_bytes;
    ops.range_bytes = range_bytes;
    ops.has_garbage = has_garbage;
    node.tables[0]->ops = &ops;
    node.n->options.snapshot_bytes = 64 * MIB;
    replica()->disk_bytes = node.log_bytes = 200 * MIB;
    if (replica()->compact.flushing)
        step(&node, (struct node_input){.kind = NODE_FLUSHED, .replica = 1});
    logged.live_bytes = live_bytes;
    logged.dead_bytes = dead_bytes;
    logged.flushes = 0;
}

enum third { THIRD_FOLLOWS, THIRD_LAGS, THIRD_IS_ABSENT };

/* Leads for so many seconds, with so many entries in each. Unless it follows, member 3 has only the first entries. */
static void lead_for(unsigned seconds, unsigned entries, enum third third)
{
    if (!replica_is_leader(replica())) {
        lead_after(&node, TERM - 1);
        reports(3, AMPLE_BYTES, last_index());
    }
    for (unsigned i = 0, beats = 1000000 / BEAT_US; i < seconds * beats; i++) {
        if (i % beats < entries)
            propose(&node, 1);
        reports(2, AMPLE_BYTES, last_index());
        if (third != THIRD_IS_ABSENT)
            reports(3, AMPLE_BYTES, third == THIRD_LAGS ? 2 : last_index());
        logged.flushes += replica()->compact.flushing;
        if (replica()->compact.flushing)
            step(&node, (struct node_input){.kind = NODE_FLUSHED, .replica = 1});
        tick(&node, BEAT_US);
    }
}

static bool keeps_flushed_entries(void)
{
    struct raft_status s;
    raft_status(replica()->raft, &s);
    return s.kept_index + 1 < s.first_index;
}

static void an_idle_log_is_flushed_for_dead_extents_and_not_for_live_ones(void **state)
{
    log_has_extents(199 * MIB, MIB - 1);
    lead_for(200, 0, THIRD_FOLLOWS);
    assert_int_equal(logged.flushes, 0);
    lead_for(1, 1, THIRD_FOLLOWS);
    unsigned compactions = node.asked[NODE_COMPACT];
    log_has_extents(190 * MIB, 9 * MIB);
    lead_for(5, 0, THIRD_FOLLOWS);
    assert_int_equal(logged.flushes, 1);
    assert_int_equal(node.asked[NODE_COMPACT], compactions + 1);
}

static void dead_extents_among_many_other_rows_wait_for_a_pause(void **state)
{
    log_has_extents(0, 20 * MIB);
    lead_for(300, 1, THIRD_FOLLOWS);
    assert_int_equal(logged.flushes, 0);
    lead_for(91, 0, THIRD_FOLLOWS);
    assert_int_equal(logged.flushes, 1);
}

static void dead_extents_need_no_pause_on_a_short_disk(void **state)
{
    log_has_extents(0, 20 * MIB);
    own_disk_has(100 * MIB);
    lead_for(3, 10, THIRD_FOLLOWS);
    assert_in_range(logged.flushes, 1, 3);
}

static void keep_log_for(enum third third)
{
    log_has_extents(0, 0);
    lead_for(30, 1, third);
    log_has_extents(0, 199 * MIB);
    lead_for(30, 1, third);
    assert_int_equal(logged.flushes, 1);
}

static void a_log_that_a_lagging_member_needs_is_flushed_again_when_it_has_caught_up(void **state)
{
    keep_log_for(THIRD_LAGS);
    lead_for(5, 0, THIRD_FOLLOWS);
    assert_int_equal(logged.flushes, 2);
}

static void live_extents_are_no_reason_to_drop_the_log_of_an_absent_member(void **state)
{
    keep_log_for(THIRD_IS_ABSENT);
    log_has_extents(199 * MIB, 0);
    own_disk_has(150 * MIB);
    lead_for(3, 0, THIRD_IS_ABSENT);
    assert_true(keeps_flushed_entries());
    log_has_extents(100 * MIB, 99 * MIB);
    lead_for(3, 0, THIRD_IS_ABSENT);
    assert_false(keeps_flushed_entries());
}

static void the_log_of_a_lagging_member_goes_before_writes_lack_room(void **state)
{
    keep_log_for(THIRD_IS_ABSENT);
    log_has_extents(160 * MIB, 40 * MIB);
    lead_for(3, 0, THIRD_LAGS);
    own_disk_has(DISK_LOW_WATER_BYTES + 45 * MIB);
    lead_for(3, 0, THIRD_LAGS);
    assert_true(keeps_flushed_entries());
    own_disk_has(DISK_LOW_WATER_BYTES + 35 * MIB);
    lead_for(3, 0, THIRD_LAGS);
    assert_false(keeps_flushed_entries());
}

static uint64_t stored_bytes;
static uint64_t stored_range_bytes(struct table *t, struct bytes from, struct bytes to) { return stored_bytes; }

static struct table *without_extents(struct table *t)
{
    static const struct table_ops ops = {.range_bytes = stored_range_bytes};
    static struct table stored = {&ops};
    return &stored;
}

/* The group has 1000 MiB of data, of which `table_bytes` are in no extent. */
static bool keeps_log_after(uint64_t hours, uint64_t live_bytes, uint64_t table_bytes)
{
    log_has_extents(live_bytes, 0);
    const struct table_ops *plain = node.tables[0]->ops;
    struct table_ops ops = *plain;
    ops.unresolved = without_extents;
    node.tables[0]->ops = &ops;
    stored_bytes = table_bytes;
    replica()->kv->shards[0].bytes = 1000 * MIB;
    node.n->options.snapshot_bytes = MIB;
    node.n->now_us = node.now_us + hours * 3600 * 1000000;
    compact_files(node.n, replica());
    node.n->now_us = node.now_us;
    node.tables[0]->ops = plain;
    return keeps_flushed_entries();
}

static void overwrites_are_kept_for_a_day_and_new_files_for_longer(void **state)
{
    keep_log_for(THIRD_IS_ABSENT);
    assert_true(keeps_log_after(23, 0, 20 * MIB));
    assert_true(keeps_log_after(25, 182 * MIB, 20 * MIB));
    assert_true(keeps_log_after(25, 0, 300 * MIB));
    assert_false(keeps_log_after(25, 0, 20 * MIB));
}

static void extents_in_the_log_count_once(void **state)
{
    fill(false);
    log_has_extents(190 * MIB, 0);
    leader_has(190 * MIB, 2 * SHORTAGE_STUCK_US);
    assert_int_equal(wishes, 0);
    assert_int_equal(reported_log_bytes, 10 * MIB);
}

static void a_full_table_frees_its_dead_extents(void **state)
{
    fill_table(MIB);
    log_has_extents(0, 0);
    while (replica()->trim.running)
        step(&node, (struct node_input){.kind = NODE_TRIMMED, .replica = 1});
    logged.dead_bytes = MIB;
    leader_has(190 * MIB, 5000000);
    assert_true(replica()->trim.running);
    assert_int_equal(trim_pressure(node.n, replica()), TABLE_REFUSES_WRITES);
}

static void a_rebuild_first_drops_the_log_that_was_kept_for_others(void **state)
{
    other_says(&node, (struct raft_message){.kind = RAFT_HEARTBEAT, .term = 7, .position = {3 + 1, 1}});
    log_has_extents(0, 199 * MIB);
    tick(&node, BEAT_US);
    log_has_extents(199 * MIB, 0);
    assert_true(keeps_flushed_entries());
    while (replica()->trim.running)
        step(&node, (struct node_input){.kind = NODE_TRIMMED, .replica = 1});
    leader_begins_a_pass();
    tick(&node, BEAT_US);
    assert_int_equal(replica()->state, REPLICA_REBUILDING);
    assert_false(keeps_flushed_entries());
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(beside_a_dead_machine_the_smaller_disk_decides),
        TEST(a_leader_flushes_its_log_when_the_smaller_disk_fills),
        TEST(a_new_leader_neither_refuses_nor_admits_growth_before_it_has_heard_the_third),
        TEST(a_member_without_room_gets_entries_only_while_it_is_needed),
        TEST(a_member_that_has_room_again_gets_entries),
        TEST(a_member_whose_disk_fits_the_data_gets_a_snapshot),
        TEST(a_full_member_above_the_lowest_mark_gets_a_snapshot_unless_it_is_needed),
        TEST(a_follower_wants_a_snapshot_once_the_data_fits),
        TEST(P126_a_follower_needs_the_room_of_a_new_copy),
        TEST(a_marked_follower_wants_its_next_pass),
        TEST(a_copy_without_a_free_byte_must_go_once_the_data_fits),
        TEST(a_copy_is_deleted_although_its_write_waits_for_space),
        TEST(a_rebuild_does_not_wait_for_entries_that_a_full_table_holds_up),
        TEST(a_copy_whose_table_has_no_room_for_the_mark_must_go),
        TEST(a_copy_with_room_for_its_log_but_not_for_its_table_must_go_once_the_data_fits),
        TEST(an_idle_log_is_flushed_for_dead_extents_and_not_for_live_ones),
        TEST(dead_extents_among_many_other_rows_wait_for_a_pause),
        TEST(dead_extents_need_no_pause_on_a_short_disk),
        TEST(a_log_that_a_lagging_member_needs_is_flushed_again_when_it_has_caught_up),
        TEST(live_extents_are_no_reason_to_drop_the_log_of_an_absent_member),
        TEST(the_log_of_a_lagging_member_goes_before_writes_lack_room),
        TEST(overwrites_are_kept_for_a_day_and_new_files_for_longer),
        TEST(extents_in_the_log_count_once),
        TEST(a_full_table_frees_its_dead_extents),
        TEST(a_rebuild_first_drops_the_log_that_was_kept_for_others),
    };
    return cmocka_run_group_tests_name("node shortage", tests, NULL, NULL);
}
