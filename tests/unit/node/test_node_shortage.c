/* A group of three in which one disk is short of room: whose room counts (V12), who gets entries, and how the member
 * comes back (P95). */
#include "tests/unit/node_outside.h"

#define MIB (1ull << 20)
#define DISK_BYTES (1024 * MIB)
#define AMPLE_BYTES (500 * MIB)
#define TERM 8u
#define BEAT_US 50000u

static struct outside node;
static unsigned appends_to_small, rooms_to_small, wishes, must_go, handovers;

static void count(struct outside *w, uint64_t conn, const struct msg *m)
{
    appends_to_small += m->kind == MSG_RAFT && m->raft.envelope.to == 2 && m->raft.message.kind == RAFT_APPEND;
    rooms_to_small += m->kind == MSG_ROOM && m->room.envelope.to == 2 && !m->room.fits;
    handovers += m->kind == MSG_RAFT && m->raft.message.kind == RAFT_TIMEOUT_NOW;
    wishes += m->kind == MSG_ROOM && m->room.fits;
    if (m->kind == MSG_POLL && m->poll.has_report)
        must_go = ctrl_report_metric(&m->poll.report, 1, CTRL_METRIC_COPY_MUST_GO);
}

static struct replica *replica(void) { return node.n->replicas[0]; }

static void own_disk_has(uint64_t free_bytes)
{
    step(&node, (struct node_input){.kind = NODE_DISK_SPACE, .disk_free = free_bytes, .disk_total = DISK_BYTES});
}

static void start_in_format(uint32_t format)
{
    node = member_of_three();
    node.manifest.format = format;
    node.watch = count;
    appends_to_small = rooms_to_small = wishes = must_go = handovers = 0;
    start(&node);
    own_disk_has(AMPLE_BYTES);
    one_entry_is_committed(&node);
}

static int setup(void **state)
{
    start_in_format(FORMAT_NEWEST);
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

/* No member completes a handover here. The old format pauses for 30 s after an attempt, and the new one for 5 s. */
static void a_full_leader_hands_over_again_soon_after_an_upgrade(void **state)
{
    stop(&node);
    start_in_format(FORMAT_BOOT_EPOCHS - 1);
    lead_after(&node, TERM - 1);
    beat(1000000, AMPLE_BYTES, true);
    own_disk_has(MIB);
    beat(1000000, AMPLE_BYTES, true);
    assert_true(handovers > 0);
    handovers = 0;
    beat(10000000, AMPLE_BYTES, true);
    assert_int_equal(handovers, 0);
    view_learn_format(node.n, FORMAT_NEWEST);
    beat(6000000, AMPLE_BYTES, true);
    assert_true(handovers > 0);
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
    if (!to_the_last_byte)
        tick(&node, 1000000); /* The log's seal reports the size of the log. */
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
        TEST(a_full_leader_hands_over_again_soon_after_an_upgrade),
        TEST(a_follower_wants_a_snapshot_once_the_data_fits),
        TEST(a_marked_follower_wants_its_next_pass),
        TEST(a_copy_without_a_free_byte_must_go_once_the_data_fits),
        TEST(a_copy_is_deleted_although_its_write_waits_for_space),
        TEST(a_rebuild_does_not_wait_for_entries_that_a_full_table_holds_up),
        TEST(a_copy_whose_table_has_no_room_for_the_mark_must_go),
        TEST(a_copy_with_room_for_its_log_but_not_for_its_table_must_go_once_the_data_fits),
    };
    return cmocka_run_group_tests_name("node shortage", tests, NULL, NULL);
}
