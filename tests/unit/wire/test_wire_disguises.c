/* Pins the rows in which the previous release sends and expects facts (wire/disguises.h). Each test writes a message
 * once with its facts, and once with the literal rows of that release in their place. */
#include "tests/unit/unit.h"
#include "tests/unit/wire_random.h"

static struct buf encode(const struct msg *m)
{
    struct buf frame = {0};
    msg_encode(m, &frame);
    return frame;
}

static void assert_decodes_as(const struct msg *sent, const struct msg *expected)
{
    struct buf frame = encode(sent);
    struct arena a = {0};
    struct msg got;
    assert_int_equal(msg_decode(buf_bytes(&frame), &a, &got), RGKV_OK);
    assert_true(msg_eq(&got, expected));
    arena_release(&a);
    buf_release(&frame);
}

static void assert_disguised_as(const struct msg *facts, const struct msg *rows)
{
    struct buf of_facts = encode(facts), of_rows = encode(rows);
    assert_true(bytes_eq(buf_bytes(&of_facts), buf_bytes(&of_rows)));
    assert_decodes_as(rows, facts);
    buf_release(&of_facts);
    buf_release(&of_rows);
}

static struct msg poll_of(struct ctrl_report r)
{
    return (struct msg){.kind = MSG_POLL, .poll = {.has_report = true, .report = r}};
}

static void the_facts_of_a_view_are_these_tombstones(void **state)
{
    struct ctrl_tombstone rows[] = {
        {0, 39, 0, 0},
        {0, 0x7265636f76657231, 70, 0},
        {5, 0x7265636f76657230, 71, 0},
        {0, 0x6e6f6e766f746572, 2, 0},
        {5, 0x756e736f756e6420, 4, 0},
        {0, 0x666f756e64696e67, 24, 0},
        {5, 0x73686172696e6720, 3, 0},
        {5, 0x7061636564202020, 2, 0},
        {0, 0x6162616e646f6e20, 72, 0},
        {0, 0x62616c616e636520, 73, 0},
        {5, 1, 8, 9},
    };
    struct ctrl_group plain = {.gid = 5, .n = 3}, marked = plain;
    struct msg old = {.kind = MSG_VIEW, .view = {.changed = true, .view = {.n_controllers = 2, .n_groups = 1}}};
    struct msg facts = old;
    old.view.view.groups = &plain;
    old.view.view.tombstones = rows;
    old.view.view.n_tombstones = ARRAY_LEN(rows);
    struct ctrl_view *v = &facts.view.view;
    v->groups = &marked;
    v->tombstones = &rows[ARRAY_LEN(rows) - 1];
    v->n_tombstones = 1;
    v->format = 39;
    v->founding_format = 24;
    v->abandon_version = 72;
    v->balancing_target = 73;
    v->recovery.id = 70;
    v->controllers[1].non_voter = true;
    marked.recovery = (struct ctrl_recovery){.id = 71, .running = true};
    marked.members[2].unsound = marked.members[1].paced = true;
    marked.members[0].shares_machine = marked.members[1].shares_machine = true;
    assert_disguised_as(&facts, &old);
}

static void the_facts_of_a_node_are_these_metrics(void **state)
{
    static const struct ctrl_report_metric rows[] = {
        {0, 70, 0, 1},  {0, 70, 1, 2},  {0, 70, 2, 3},  {0, 70, 3, 4},  {0, 70, 4, 5}, {0, 70, 5, 6},
        {0, 70, 6, 7},  {0, 70, 7, 3},  {0, 15, 0, 39}, {0, 55, 0, 11}, {0, 51, 0, 1}, {0, 52, 0, 12},
        {0, 53, 0, 13}, {0, 65, 0, 14}, {0, 69, 0, 1},  {0, 64, 0, 15},
    };
    const struct msg old = poll_of((struct ctrl_report){.n_metrics = ARRAY_LEN(rows), .metrics = rows});
    const struct msg facts = poll_of((struct ctrl_report){
        .n_metrics = 1,
        .metrics = &(struct ctrl_report_metric){0, CTRL_METRIC_MENDED_ROWS, 0, 15},
        .format = 39,
        .machine_id = 11,
        .write_min_us = 12,
        .write_max_us = 13,
        .mended_boot = 14,
        .waits_for_read = true,
        .copies_on_write = true,
        .n_old_copies = 1,
        .old_copies = &(struct old_copy){.gid = 1,
                                         .incarnation = 2,
                                         .member = 3,
                                         .history = 4,
                                         .stamp = 5,
                                         .change_index = 6,
                                         .change_term = 7,
                                         .flags = OLD_COPY_INSPECTED | OLD_COPY_USABLE},
    });
    assert_disguised_as(&facts, &old);
}

static void the_facts_of_a_replica_are_these_metrics(void **state)
{
    static const struct ctrl_report_metric rows[] = {
        {2, 50, 0, 5},
        {2, 61, 0, 1},
        {2, 71, 0, 21},
        {2, 72, 0, 22},
        {2, 73, 0, 23},
        {2, 75, 0, 24},
        {2, 57, 0, 25},
        {2, 49, 0, 1},
        {2, 46, 0x732f76, 0},
        {2, 45, 90, 100},
        {2, 46, 0x6867666564636261, 0x706f6e6d6c6b6a69},
        {2, 46, 'q', 0},
        {2, 45, 99 | UINT64_C(1) << 63, 100},
        {2, 46, 'f', 0},
        {2, 59, 3, 26},
        {2, 46, 'l', 0},
        {2, 60, 0, 1},
        {2, 46, 'o', 0},
    };
    static const struct ctrl_report_directory directories[] = {
        {DIRECTORY_ROLLBACK, .name = "v", .snapshot = "s"},
        {DIRECTORY_NEAR_LIMIT, .used_bytes = 90, .limit_bytes = 100, .name = "abcdefghijklmnopq"},
        {DIRECTORY_FULL, .used_bytes = 99, .limit_bytes = 100, .name = "f"},
        {DIRECTORY_LARGEST, .shard = 3, .used_bytes = 26, .name = "l"},
        {DIRECTORY_SILENT_OWNER, .name = "o"},
    };
    static const struct ctrl_report_replica plain[2],
        with_facts[2] = {[1] = {.disk_flags = DISK_DAMAGED | DISK_READS_SLOW,
                                .awaits_space = true,
                                .fork = {21, 22, 23},
                                .dropped_epoch = 24,
                                .returning_stamp_us = 25,
                                .n_directories = ARRAY_LEN(directories),
                                .directories = directories}};
    const struct msg old = poll_of((struct ctrl_report){.n_replicas = 2, plain, .n_metrics = ARRAY_LEN(rows), rows});
    const struct msg facts = poll_of((struct ctrl_report){.n_replicas = 2, with_facts});
    assert_disguised_as(&facts, &old);
}

static void names_of_all_lengths_travel_in_rows(void **state)
{
    struct ctrl_report_directory d = {DIRECTORY_ROLLBACK};
    const struct ctrl_report_replica replica = {.n_directories = 1, .directories = &d};
    const struct msg m = poll_of((struct ctrl_report){.n_replicas = 1, &replica});
    for (size_t i = 0; i < 2 * KEY_COMPONENT_BYTES_MAX - 1; i++) {
        d.name[(i + 1) / 2] = (char)(255 - i % 200);
        d.name[0] = 'v';
        d.snapshot[i / 2] = (char)(i % 255 + 1);
        assert_decodes_as(&m, &m);
    }
}

static void a_full_table_drops_directories_before_metrics_and_keeps_the_format(void **state)
{
    static struct ctrl_report_metric metrics[METRICS_PER_REPORT_MAX];
    struct ctrl_report_replica replica = {.n_directories = 1,
                                          .directories =
                                              &(struct ctrl_report_directory){DIRECTORY_SILENT_OWNER, .name = "o"}};
    const struct ctrl_report_replica without_directory = {0};
    struct msg sent = poll_of((struct ctrl_report){.n_replicas = 1, &replica, .metrics = metrics, .format = 40});
    sent.poll.report.n_metrics = METRICS_PER_REPORT_MAX - 3;
    assert_decodes_as(&sent, &sent);
    for (unsigned n = METRICS_PER_REPORT_MAX - 2; n <= METRICS_PER_REPORT_MAX; n++) {
        sent.poll.report.n_metrics = n;
        struct msg expected = sent;
        expected.poll.report.replicas = &without_directory;
        expected.poll.report.n_metrics = MIN(n, METRICS_PER_REPORT_MAX - 1);
        assert_decodes_as(&sent, &expected);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_facts_of_a_view_are_these_tombstones),
        cmocka_unit_test(the_facts_of_a_node_are_these_metrics),
        cmocka_unit_test(the_facts_of_a_replica_are_these_metrics),
        cmocka_unit_test(names_of_all_lengths_travel_in_rows),
        cmocka_unit_test(a_full_table_drops_directories_before_metrics_and_keeps_the_format),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
