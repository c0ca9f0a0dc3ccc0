/* Below the floor a replica only replays and replicates its log (P153). The test plays the other members, the
 * controller and the clients. In a group of three, member 3 is dead. */
#include "tests/unit/node_outside.h"

#define SHARDS 4u
#define OLD_TERM 7u
#define TERM 8u
#define OLD_FORMAT (FORMAT_FLOOR - 1)
#define NO_REPLY RGKV_ERR_COUNT
#define KEY bytes_str("k")
#define ENTRIES_MAX 16u

static struct outside node;
static struct {
    enum rgkv_err err; /* Of the last reply to request(). */
    uint64_t id;
    bool reports_leader;  /* In the last report. */
    uint32_t view_format; /* Of the last view that the node has given out. */
    /* The commands that the node has sent to member 2, by their index. A kind of 0 stands for none. */
    struct logged {
        unsigned kind;
        uint64_t epoch;
    } log[ENTRIES_MAX];
} seen;

static struct replica *replica(void) { return node.n->replicas[0]; }

static uint64_t last_index(void)
{
    struct raft_status s;
    raft_status(replica()->raft, &s);
    return s.last_index;
}

/* ---- what the node sends ---- */

static struct logged decode(struct bytes payload)
{
    struct arena arena = {};
    struct kv_command kv = {};
    struct ctrl_command ctrl = {};
    assert_int_equal(replica()->kv ? kv_command_decode(payload, &arena, &kv)
                                   : ctrl_command_decode(payload, &arena, &ctrl),
                     RGKV_OK);
    arena_release(&arena);
    return replica()->kv ? (struct logged){kv.kind, kv.epoch} : (struct logged){ctrl.op, ctrl.epoch};
}

static enum rgkv_err error_of(const struct msg *m)
{
    switch ((int)m->kind) {
    case MSG_KV_REPLY:
        return m->kv_reply.err;
    case MSG_PULL_REPLY:
        return m->pull_reply.err;
    case MSG_VIEW:
        return m->view.err;
    case MSG_ADMIN_REPLY:
        return m->admin_reply.result.err;
    case MSG_CTRL_TEXT:
        return m->ctrl_text.err;
    default:
        return RGKV_PROTOCOL;
    }
}

static void watch(struct outside *w, uint64_t conn, const struct msg *m)
{
    if (conn && m->id == seen.id)
        seen.err = error_of(m);
    if (m->kind == MSG_VIEW && m->view.changed)
        seen.view_format = m->view.view.format;
    if (m->kind == MSG_POLL && m->poll.report.n_replicas)
        seen.reports_leader = m->poll.report.replicas[0].leader;
    if (m->kind != MSG_RAFT)
        return;
    ARRAY_FOR_EACH(const struct raft_entry, e, m->raft.message.entries, m->raft.message.n_entries)
        if (e->kind == RAFT_COMMAND && e->index < ENTRIES_MAX)
            seen.log[e->index] = decode(blob_bytes(e->payload));
}

/* ---- member 2 ---- */

static void other_has(uint64_t index)
{
    other_says(&node,
               (struct raft_message){.kind = RAFT_APPEND_REPLY, .term = TERM, .log_index = index, .log_term = TERM});
}

static void other_confirms_leader(void)
{
    other_says(&node, (struct raft_message){.kind = RAFT_HEARTBEAT_REPLY, .term = TERM, .round = UINT32_MAX});
}

/* Lets a second pass, in which member 2 replies to heartbeats, but acknowledges no entry. */
static void other_lags(void)
{
    for (unsigned i = 0; i < 20; i++) {
        tick(&node, 50000);
        other_confirms_leader();
    }
}

/* As the leader of OLD_TERM, member 2 sends the next entry, and does not say that it is committed. */
static void other_appends(struct kv_command c)
{
    const uint64_t after = last_index();
    struct raft_entry e = {after + 1, OLD_TERM, RAFT_COMMAND, kv_command_encode(&c)};
    other_says(&node, (struct raft_message){.kind = RAFT_APPEND,
                                            .term = OLD_TERM,
                                            .log_index = after,
                                            .log_term = after ? OLD_TERM : 0,
                                            .n_entries = 1,
                                            .entries = &e});
    blob_unref(e.payload);
}

/* Returns the error of the reply. Member 2 acknowledges entries only if the request may succeed. */
static enum rgkv_err request(struct msg m, bool commits)
{
    m.id = ++seen.id;
    m.cluster = CLUSTER;
    seen.err = NO_REPLY;
    receive(&node, &m);
    for (unsigned i = 0; i < 10 && seen.err == NO_REPLY; i++) {
        if (commits)
            other_has(last_index());
        other_confirms_leader();
        tick(&node, TICK_US);
    }
    return seen.err;
}

static void begin(struct outside w)
{
    node = w;
    node.is_below_floor = true;
    node.watch = watch;
    seen = (typeof(seen)){.id = 100};
    start(&node);
}

static int teardown(void **state)
{
    stop(&node);
    return 0;
}

/* ---- a shard group ---- */

static uint32_t shard(void) { return kv_key_shard(KEY, SHARDS); }

/* The node leads, and has an uncommitted log of an old release, in which the group has stored a file. */
static void lead_old_log(uint32_t logged_format)
{
    begin(member_of_three());
    other_appends((struct kv_command){.kind = KV_FORMAT, .epoch = OLD_FORMAT});
    other_appends((struct kv_command){.kind = KV_IMPORT, .shard = shard(), .epoch = 1});
    other_appends((struct kv_command){.kind = KV_ACTIVATE, .shard = shard(), .epoch = 1});
    other_appends((struct kv_command){
        .kind = KV_REQUEST,
        .request = {.op = KV_PUT, .client = 1, .seq = 1, .floor = 1, .shard = shard(), .key = KEY, .mode = 0644}});
    other_appends((struct kv_command){.kind = KV_FORMAT, .epoch = logged_format});
    lead_after(&node, OLD_TERM);
}

/* In this view the shard is about to move to group 4. */
static void take_view(uint32_t format)
{
    struct ctrl_shard shards[SHARDS] = {};
    struct ctrl_group group = group_here(3, 1, 1);
    group.members[group.n++] = (struct ctrl_member){.id = 2, .node = 6, .founding = true, .addr = OTHER};
    group.members[group.n++] = (struct ctrl_member){.id = 3, .node = 7, .founding = true, .addr = THIRD};
    shards[shard()] = (struct ctrl_shard){.holder = 3, .target = 4, .epoch = 2};
    answer_poll(&node, (struct ctrl_view){.cluster = CLUSTER,
                                          .version = 2,
                                          .format = format,
                                          .nshards = SHARDS,
                                          .shards = shards,
                                          .n_groups = 1,
                                          .groups = &group});
}

/* The node has applied the old log, and has proposed the floor. */
static int setup_old_leader(void **state)
{
    lead_old_log(OLD_FORMAT);
    const uint64_t tail = last_index();
    take_view(FORMAT_FLOOR);
    other_has(tail);
    other_lags();
    assert_int_equal(kv_format(replica()->kv), OLD_FORMAT);
    assert_int_equal(status_of(&node, shard()).keys, 1);
    return 0;
}

/* The leader refuses the request without logging it, and serves it once member 2 has the last entry. */
static void assert_served_only_at_floor(struct msg m)
{
    const uint64_t index = last_index();
    assert_int_equal(request(m, false), RGKV_NOT_LEADER);
    assert_true(replica_is_leader(replica()));
    assert_int_equal(last_index(), index);
    other_has(index);
    assert_int_equal(request(m, true), RGKV_OK);
}

static struct msg kv_msg(struct kv_request q)
{
    q.shard = shard();
    q.key = KEY;
    return (struct msg){.kind = MSG_KV_REQUEST, .kv_request = {.gid = 3, .request = q}};
}

/* Otherwise the controller would learn of a new group's leader only with the next periodic report, a second later. */
static void a_leader_reports_itself_as_soon_as_it_has_the_floor(void **state)
{
    take_view(FORMAT_FLOOR);
    node.n->poll.deadline_us = UINT64_MAX;
    other_lags();
    assert_false(seen.reports_leader);
    other_has(last_index());
    assert_true(seen.reports_leader || node.n->report_due);
}

static void a_read_is_served_only_at_the_floor(void **state)
{
    assert_served_only_at_floor(kv_msg((struct kv_request){.op = KV_STAT}));
}

static void a_change_is_served_only_at_the_floor(void **state)
{
    assert_served_only_at_floor(kv_msg((struct kv_request){.op = KV_DELETE, .client = 1, .seq = 2, .floor = 2}));
}

static void a_local_read_is_served_only_at_the_floor(void **state)
{
    struct buf out = {};
    struct kv_reply file;
    assert_int_equal(kv_read(replica()->kv, &(struct kv_request){.op = KV_STAT, .shard = shard(), .key = KEY}, &out,
                             &file),
                     RGKV_OK);
    buf_release(&out);
    assert_served_only_at_floor(kv_msg((struct kv_request){
        .op = KV_GET, .flags = KV_IF_INO, .ino = file.attr.ino, .length = 1, .local.version = file.attr.version}));
}

static void a_step_of_a_rename_is_served_only_at_the_floor(void **state)
{
    const struct kv_range range = {};
    assert_served_only_at_floor(kv_msg((struct kv_request){.op = KV_RENAME_TARGET,
                                                           .intent = {.source = (shard() + 1) % SHARDS, .number = 1},
                                                           .target = {.type = KV_FILE, .ino = 1000},
                                                           .mode = 0644,
                                                           .n_ranges = 1,
                                                           .ranges = &range}));
}

static void a_pull_is_served_only_at_the_floor(void **state)
{
    assert_served_only_at_floor(
        (struct msg){.kind = MSG_PULL,
                     .pull = {.gid = 3, .incarnation = 1, .shard = shard(), .epoch = 2, .granted = 1}});
}

static void no_part_of_the_leader_proposes_below_the_floor(void **state)
{
    const uint64_t index = last_index();
    struct blob *clock = kv_command_encode(&(struct kv_command){.kind = KV_CLOCK, .time_us = 1});
    assert_int_equal(replica_propose(node.n, replica(), clock, 0, 0), RGKV_NOT_LEADER);
    assert_int_equal(last_index(), index);
}

/* `view_format` is 0 if no controller replies. */
static void assert_logs_format_once(uint32_t view_format, uint32_t logged_format)
{
    lead_old_log(OLD_FORMAT);
    if (view_format)
        take_view(view_format);
    const uint64_t tail = last_index();
    other_lags();
    assert_int_equal(last_index(), tail);
    other_has(tail);
    other_lags();
    assert_int_equal(last_index(), tail + 1);
    assert_int_equal(seen.log[tail + 1].kind, KV_FORMAT);
    assert_int_equal(seen.log[tail + 1].epoch, logged_format);
    assert_int_equal(kv_format(replica()->kv), OLD_FORMAT);
    other_has(tail + 1);
    other_lags();
    assert_int_equal(kv_format(replica()->kv), logged_format);
    for (uint64_t i = tail + 2; i < ENTRIES_MAX; i++)
        assert_int_not_equal(seen.log[i].kind, KV_FORMAT);
}

static void a_leader_logs_the_floor_once_after_its_old_tail_and_needs_no_view(void **state)
{
    assert_logs_format_once(0, FORMAT_FLOOR);
}

static void a_leader_with_a_view_goes_straight_to_the_clusters_format(void **state)
{
    assert_logs_format_once(FORMAT_NEWEST, FORMAT_NEWEST);
}

static void a_leader_whose_tail_has_the_floor_does_not_log_it_again(void **state)
{
    lead_old_log(FORMAT_FLOOR);
    const uint64_t tail = last_index();
    other_lags();
    other_has(tail);
    other_lags();
    assert_int_equal(kv_format(replica()->kv), FORMAT_FLOOR);
    assert_int_equal(last_index(), tail);
}

static void a_shard_group_ignores_a_chunk_of_a_whole_table(void **state)
{
    for (unsigned is_controller = 0; is_controller < 2; is_controller++) {
        begin(is_controller ? as_controller(member()) : member());
        const struct msg_snapshot_chunk chunk = {
            .envelope = envelope_from(&node, 2),
            .header = {.kind = RAFT_SNAPSHOT, .from = 2, .to = 1, .term = OLD_TERM, .log_index = 50, .log_term = 6},
            .snapshot_id = 1,
            .boot = 1};
        receive(&node, &(struct msg){.kind = MSG_SNAPSHOT_CHUNK, .cluster = CLUSTER, .snapshot_chunk = chunk});
        assert_int_equal(node.asked[NODE_SNAPSHOT_OPEN], is_controller);
        assert_int_equal(node.snapshot_acks, 0);
        stop(&node);
    }
}

/* ---- a new controller ---- */

enum { NOOP_INDEX = 1, FIRST_COMMAND_INDEX, FLOOR_INDEX };

static void lead_new_controller(void)
{
    struct outside w = as_controller(member_of_three());
    const struct raft_config *founders = &w.manifest.replicas[0].founding;
    w.manifest.founding = (typeof(w.manifest.founding)){.cluster = CLUSTER, .nshards = SHARDS, .n = founders->n};
    memcpy(w.manifest.founding.members, founders->members, founders->n * sizeof(*founders->members));
    begin(w);
    other_says(&node, (struct raft_message){.kind = RAFT_APPEND, .term = OLD_TERM});
    lead_after(&node, OLD_TERM);
}

static struct msg poll_msg(uint64_t hold_us) { return (struct msg){.kind = MSG_POLL, .poll.hold_us = hold_us}; }

static void a_new_controller_logs_its_first_command_and_the_floor_before_any_view(void **state)
{
    lead_new_controller();
    for (uint64_t index = NOOP_INDEX; index <= FLOOR_INDEX; index++) {
        other_lags();
        assert_int_equal(last_index(), index);
        assert_int_equal(request(poll_msg(1000000), false), RGKV_NOT_LEADER);
        assert_int_equal(seen.view_format, 0);
        other_has(index);
    }
    assert_int_equal(seen.log[FIRST_COMMAND_INDEX].kind, CTRL_INIT);
    assert_int_equal(seen.log[FLOOR_INDEX].kind, CTRL_FORMAT);
    assert_int_equal(seen.log[FLOOR_INDEX].epoch, FORMAT_FLOOR);
    assert_int_equal(request(poll_msg(1000000), false), RGKV_OK);
    assert_int_equal(seen.view_format, FORMAT_FLOOR);
}

/* The controller has applied its first command, and has proposed the floor. */
static int setup_new_controller(void **state)
{
    lead_new_controller();
    other_has(NOOP_INDEX);
    other_has(FIRST_COMMAND_INDEX);
    other_lags();
    assert_true(ctrl_initialised(replica()->ctrl));
    return 0;
}

static void a_poll_that_is_not_held_is_served_only_at_the_floor(void **state)
{
    assert_served_only_at_floor(poll_msg(0));
}

static void a_read_of_the_controller_is_served_only_at_the_floor(void **state)
{
    assert_served_only_at_floor((struct msg){.kind = MSG_CTRL_READ, .ctrl_read.what = CTRL_READ_SHARDS});
}

static void an_administrator_is_served_only_at_the_floor(void **state)
{
    struct ctrl_join_group g = {.gid = 101, .n = 1, .addrs = {OTHER}};
    assert_served_only_at_floor(
        (struct msg){.kind = MSG_ADMIN_REQUEST,
                     .admin_request.command = {.op = CTRL_JOIN, .client = 1, .seq = 1, .n_groups = 1, .groups = &g}});
}

static void a_controller_below_the_floor_does_not_count_as_leading(void **state)
{
    assert_false(replica_leads(node.n, replica()));
    other_has(FLOOR_INDEX);
    assert_true(replica_leads(node.n, replica()));
}

/* ---- the node ---- */

static void a_view_below_the_floor_is_ignored(void **state)
{
    begin(member_of_three());
    take_view(OLD_FORMAT);
    assert_int_equal(node_view(node.n)->version, 0);
    take_view(FORMAT_FLOOR);
    assert_int_equal(node_view(node.n)->version, 2);
}

static void a_view_that_stays_below_the_floor_is_logged_once(void **state)
{
    begin(member_of_three());
    take_view(OLD_FORMAT);
    assert_int_equal(node.told_to_upgrade, 0);
    for (unsigned i = 0; i < 10; i++) {
        ticks_for(&node, 1000000);
        take_view(OLD_FORMAT);
    }
    assert_int_equal(node.told_to_upgrade, 1);
}

static void an_old_manifest_is_raised_and_saved_before_a_replica_opens(void **state)
{
    struct outside w = member();
    w.manifest.format = OLD_FORMAT;
    w.saves_hang = true;
    begin(w);
    ticks_for(&node, 1000000);
    assert_int_equal(node.asked[NODE_SAVE_MANIFEST], 1);
    assert_int_equal(node.saved_format, FORMAT_FLOOR);
    assert_int_equal(node.asked[NODE_OPEN_REPLICA], 0);
    node.saves_hang = false;
    step(&node, (struct node_input){.kind = NODE_MANIFEST_SAVED});
    collect(&node);
    assert_int_equal(node.asked[NODE_OPEN_REPLICA], 1);
}

static void a_newer_manifest_keeps_its_format(void **state)
{
    struct outside w = member();
    w.manifest.format = FORMAT_NEWEST;
    begin(w);
    assert_int_equal(node.saved_format, FORMAT_NEWEST);
}

#define TEST(f) cmocka_unit_test_teardown(f, teardown)
#define OLD_LEADER_TEST(f) cmocka_unit_test_setup_teardown(f, setup_old_leader, teardown)
#define NEW_CONTROLLER_TEST(f) cmocka_unit_test_setup_teardown(f, setup_new_controller, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        OLD_LEADER_TEST(a_leader_reports_itself_as_soon_as_it_has_the_floor),
        OLD_LEADER_TEST(a_read_is_served_only_at_the_floor),
        OLD_LEADER_TEST(a_change_is_served_only_at_the_floor),
        OLD_LEADER_TEST(a_local_read_is_served_only_at_the_floor),
        OLD_LEADER_TEST(a_step_of_a_rename_is_served_only_at_the_floor),
        OLD_LEADER_TEST(a_pull_is_served_only_at_the_floor),
        OLD_LEADER_TEST(no_part_of_the_leader_proposes_below_the_floor),
        TEST(a_leader_logs_the_floor_once_after_its_old_tail_and_needs_no_view),
        TEST(a_leader_with_a_view_goes_straight_to_the_clusters_format),
        TEST(a_leader_whose_tail_has_the_floor_does_not_log_it_again),
        cmocka_unit_test(a_shard_group_ignores_a_chunk_of_a_whole_table),
        TEST(a_new_controller_logs_its_first_command_and_the_floor_before_any_view),
        NEW_CONTROLLER_TEST(a_poll_that_is_not_held_is_served_only_at_the_floor),
        NEW_CONTROLLER_TEST(a_read_of_the_controller_is_served_only_at_the_floor),
        NEW_CONTROLLER_TEST(an_administrator_is_served_only_at_the_floor),
        NEW_CONTROLLER_TEST(a_controller_below_the_floor_does_not_count_as_leading),
        TEST(a_view_below_the_floor_is_ignored),
        TEST(a_view_that_stays_below_the_floor_is_logged_once),
        TEST(an_old_manifest_is_raised_and_saved_before_a_replica_opens),
        TEST(a_newer_manifest_keeps_its_format),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
