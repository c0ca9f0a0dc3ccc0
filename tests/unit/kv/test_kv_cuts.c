/* The collector's work after truncations and holes is linear in the number of calls. */
#include "tests/unit/kv_snapshot_help.h"

#define CHUNK ((uint64_t)VALUE_CHUNK_BYTES)
#define SPAN (4096 * CHUNK)
#define CALLS 400u
#define STEPS_PER_CALL_MAX 16u

static const struct table_ops *plain;
static struct table_ops counting;
static uint64_t steps; /* Iterator steps in scans over data rows. */

static bool next_counted(struct table_iter *i)
{
    bool some = plain->iter_next(i);
    steps += some && plain->iter_key(i).len > 2 && plain->iter_key(i).data[2] == ROW_DATA;
    return some;
}

static void change(struct rig *r, struct kv_request q)
{
    q.large = true;
    r->time_us += 1000;
    assert_int_equal(rig_do(r, q), RGKV_OK);
}

static void write_at(struct rig *r, uint64_t offset)
{
    struct kv_request q = ask(KV_PATCH, "d/f");
    q.ranges = &(struct kv_range){offset, 1};
    q.n_ranges = 1;
    q.data = bytes_str("x");
    change(r, q);
}

static void resize(struct rig *r, uint64_t size)
{
    struct kv_request q = ask(KV_PATCH, "d/f");
    q.flags = KV_TRUNCATE;
    q.new_size = size;
    change(r, q);
}

static void punch(struct rig *r, uint64_t from, uint64_t to)
{
    struct kv_request q = ask(KV_PATCH, "d/f");
    q.flags = KV_PUNCH;
    q.span = (struct kv_span){from, to};
    change(r, q);
}

static struct rig *with_sparse_file(void)
{
    struct rig *r = rig_new(1);
    on(r, KV_MKDIR, "d");
    put(r, "d/f", "");
    write_at(r, SPAN);
    return r;
}

static void assert_collected_linearly(struct rig *r)
{
    rig_reopen(r);
    plain = r->table->ops;
    counting = *plain;
    counting.iter_next = next_counted;
    r->table->ops = &counting;
    steps = 0;
    collect_all(r);
    r->table->ops = plain;
    assert_in_range(steps, CALLS / 2, CALLS * STEPS_PER_CALL_MAX);
}

static void assert_no_garbage(struct rig *r)
{
    rig_save(r);
    assert_data_rows_live(r, 0);
    rig_free(r);
}

static void write_and_truncate(struct rig *r, unsigned calls_per_snapshot)
{
    struct prng p;
    prng_init(&p, 1);
    for (unsigned i = 0; i < CALLS; i++) {
        write_at(r, prng_between(&p, CHUNK, SPAN));
        if (calls_per_snapshot && i % calls_per_snapshot == 0)
            assert_int_equal(take(r, 1 + i / calls_per_snapshot), RGKV_OK);
        resize(r, prng_between(&p, CHUNK, SPAN));
    }
}

static void truncations_do_not_walk_over_later_writes(void **state)
{
    struct rig *r = with_sparse_file();
    write_and_truncate(r, 0);
    assert_collected_linearly(r);
    assert_no_garbage(r);
}

static void holes_do_not_walk_over_later_writes(void **state)
{
    struct rig *r = with_sparse_file();
    for (unsigned i = 0; i < CALLS; i++) {
        write_at(r, (1 + i * 10) * CHUNK);
        punch(r, 0, SPAN);
    }
    assert_collected_linearly(r);
    assert_no_garbage(r);
}

static void the_same_holds_under_snapshots(void **state)
{
    struct rig *r = with_sparse_file();
    write_and_truncate(r, CALLS / 8);
    assert_collected_linearly(r);
    for (uint64_t id = 1; id <= 8; id++)
        drop(r, id);
    collect_all(r);
    assert_no_garbage(r);
}

static void the_same_holds_after_a_pin(void **state)
{
    struct rig *r = with_sparse_file();
    struct kv_request pin = ask(KV_PIN, "d/f");
    pin.version = version_of(r, "d/f");
    pin.ino = r->reply.attr.ino;
    pin.flags = KV_IF_INO | KV_MUST_EXIST | KV_NAMELESS | KV_IF_VERSION;
    write_and_truncate(r, 0);
    change(r, pin);
    clock_to(r, r->time_us + OLD_VERSION_TTL_US + SECOND);
    assert_true(rows_of_kind(r, ROW_DATA) > CALLS);
    uint8_t target[2 * sizeof(uint64_t)];
    le_write(target, pin.ino, sizeof(uint64_t));
    le_write(target + sizeof(uint64_t), pin.version, sizeof(uint64_t));
    change(r, (struct kv_request){.op = KV_UNPIN, .data = bytes_of(target, sizeof(target))});
    assert_collected_linearly(r);
    assert_no_garbage(r);
}

/* The log's beginning becomes a hole, and its end is cut and written again. */
static void a_log_that_is_cut_again_and_again_is_collected_linearly(void **state)
{
    static const uint8_t record[2 * VALUE_CHUNK_BYTES] = {1};
    struct rig *r = rig_new(1);
    on(r, KV_MKDIR, "d");
    for (uint64_t i = 1; i <= CALLS; i++) {
        assert_int_equal(append(r, "d/f", bytes_of(record, sizeof(record))), RGKV_OK);
        resize(r, i * CHUNK);
        if (i > 1)
            punch(r, 0, (i - 1) * CHUNK);
    }
    assert_collected_linearly(r);
    assert_no_garbage(r);
}

static void a_cut_of_many_extents_queues_a_bounded_number_of_items(void **state)
{
    struct rig *r = with_sparse_file();
    for (uint64_t chunk = 0; chunk < 2000; chunk += 2)
        write_at(r, chunk * CHUNK);
    collect_all(r);
    resize(r, CHUNK);
    assert_in_range(rows_of_kind(r, ROW_QUEUE), 2, 400);
    collect_all(r);
    assert_no_garbage(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(truncations_do_not_walk_over_later_writes),
        cmocka_unit_test(holes_do_not_walk_over_later_writes),
        cmocka_unit_test(the_same_holds_under_snapshots),
        cmocka_unit_test(the_same_holds_after_a_pin),
        cmocka_unit_test(a_log_that_is_cut_again_and_again_is_collected_linearly),
        cmocka_unit_test(a_cut_of_many_extents_queues_a_bounded_number_of_items),
    };
    return cmocka_run_group_tests_name("cuts", tests, NULL, NULL);
}
