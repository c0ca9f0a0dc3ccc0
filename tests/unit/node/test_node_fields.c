/* Which shape of a poll and of a view a node sends (wire/disguises.h). */
#include "tests/unit/node_outside.h"

static struct {
    unsigned polls, views;
    bool has_fields; /* Of the last poll or changed view. */
    uint32_t format;
} seen;

static void watch_polls(struct outside *w, uint64_t conn, const struct msg *m)
{
    if (m->kind != MSG_POLL || !m->poll.has_report)
        return;
    seen.polls++;
    seen.has_fields = m->poll.fields;
    seen.format = m->poll.report.format;
}

static void watch_views(struct outside *w, uint64_t conn, const struct msg *m)
{
    if (m->kind != MSG_VIEW || !m->view.changed || conn != 9)
        return;
    seen.views++;
    seen.has_fields = m->view.fields;
}

static void a_node_sends_fields_once_the_cluster_has_their_format(void **state)
{
    struct outside w = member();
    struct ctrl_shard shards[4] = {0};
    start(&w);
    w.watch = watch_polls;
    for (uint32_t format = FORMAT_FLOOR; format <= FORMAT_NEWEST; format++) {
        answer_poll(&w, (struct ctrl_view){CLUSTER, .version = format, .format = format, .nshards = 4, shards});
        seen.polls = 0;
        ticks_for(&w, 200000);
        assert_int_not_equal(seen.polls, 0);
        assert_int_equal(seen.has_fields, format >= FORMAT_FIELDS);
        assert_int_equal(seen.format, FORMAT_NEWEST);
    }
    stop(&w);
}

static void a_view_has_the_shape_of_its_poll(void **state)
{
    struct outside w = lone_controller();
    start(&w);
    ticks_for(&w, 1000000);
    w.watch = watch_views;
    for (unsigned i = 0; i < 4; i++) {
        const struct msg_poll poll = {.hold_us = i / 2 * 1000000, .fields = i % 2};
        receive(&w, &(struct msg){.kind = MSG_POLL, .id = 5 + i, .cluster = CLUSTER, .poll = poll});
        ticks_for(&w, 100000);
        assert_int_equal(seen.views, i + 1);
        assert_int_equal(seen.has_fields, poll.fields);
    }
    stop(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_sends_fields_once_the_cluster_has_their_format),
        cmocka_unit_test(a_view_has_the_shape_of_its_poll),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
