/* The write buffer. A model holds the value as a plain array; buffer and model must agree. */
#include "tests/unit/unit.h"

#include <stdlib.h>

#include "base/prng.h"
#include "fuse/shared/open/write_buffer.h"

static struct bytes text(const char *s) { return bytes_str(s); }

static void put(struct write_buffer *s, uint64_t offset, const char *t)
{
    assert_int_equal(write_buffer_write(s, offset, text(t)), RGKV_OK);
}

static struct kv_request request(struct write_buffer *s)
{
    struct kv_request q = {0};
    write_buffer_request(s, &q);
    return q;
}

static void only_short_writes_that_end_off_a_block_commit_at_once(void **state)
{
    assert_true(write_buffer_is_short_write(0, 6));
    assert_true(write_buffer_is_short_write(4090, 7));
    assert_false(write_buffer_is_short_write(4090, 6)); /* ends at 4096 */
    assert_false(write_buffer_is_short_write(0, 4096));
    assert_false(write_buffer_is_short_write(1, 4096));
    assert_false(write_buffer_is_short_write(0, 1 << 20));
    assert_true(write_buffer_is_short_write(4096, 4095));
}

static void a_patch_touches_only_its_ranges_unless_it_resizes(void **state)
{
    struct write_buffer s = {0};
    put(&s, 20, "ab");
    put(&s, 10, "cd");
    assert_false(write_buffer_touches(&s, 12, 8));
    assert_true(write_buffer_touches(&s, 11, 1) && write_buffer_touches(&s, 12, 9) && write_buffer_touches(&s, 0, 30));
    assert_int_equal(write_buffer_resize(&s, 5), RGKV_OK);
    assert_true(write_buffer_touches(&s, 12, 8));
    write_buffer_clear(&s);
    assert_true(write_buffer_touches(&s, 12, 8));
    write_buffer_release(&s);
}

static void a_truncated_file_is_sent_as_one_put(void **state)
{
    struct write_buffer s = {0};
    write_buffer_clear(&s);
    assert_false(s.written);
    put(&s, 0, "hello ");
    put(&s, 6, "world");
    struct kv_request q = request(&s);
    assert_int_equal(q.op, KV_PUT);
    assert_int_equal(q.flags, 0);
    assert_true(bytes_eq(q.data, text("hello world")));
    assert_true(s.written);
    write_buffer_release(&s);
    assert_true(write_buffer_empty(&s));
}

static void holes_of_a_put_are_zeros(void **state)
{
    struct write_buffer s = {0};
    write_buffer_clear(&s);
    put(&s, 3, "x");
    struct kv_request q = request(&s);
    assert_true(bytes_eq(q.data, bytes_of("\0\0\0x", 4)));
    write_buffer_release(&s);
}

static void a_creation_without_truncation_is_put_only_if_there_is_nothing(void **state)
{
    struct write_buffer s = {0};
    write_buffer_create(&s, false);
    put(&s, 0, "ab");
    struct kv_request q = request(&s);
    assert_int_equal(q.op, KV_PUT);
    assert_int_equal(q.flags, KV_IF_EMPTY);
    assert_int_equal(write_buffer_size(&s, 0), 2);
    assert_int_equal(write_buffer_size(&s, 10), 10); /* somebody was faster */
    write_buffer_lost_race(&s);
    assert_int_equal(write_buffer_size(&s, 10), 10);
    q = request(&s);
    assert_int_equal(q.op, KV_PATCH);
    assert_int_equal(q.n_ranges, 1);
    assert_int_equal(q.flags, 0);
    write_buffer_release(&s);
}

static void a_lost_race_without_data_leaves_nothing_to_send(void **state)
{
    struct write_buffer s = {0};
    write_buffer_create(&s, false);
    write_buffer_lost_race(&s);
    assert_true(write_buffer_empty(&s));
    write_buffer_release(&s);
}

static void writes_into_a_value_travel_as_ranges(void **state)
{
    struct write_buffer s = {0};
    put(&s, 100, "ab");
    put(&s, 102, "cd"); /* goes on: one range */
    put(&s, 7, "z");
    struct kv_request q = request(&s);
    assert_int_equal(q.op, KV_PATCH);
    assert_int_equal(q.n_ranges, 2);
    assert_int_equal(q.ranges[0].offset, 100);
    assert_int_equal(q.ranges[0].len, 4);
    assert_true(bytes_eq(q.data, text("abcdz")));
    assert_int_equal(q.flags & KV_TRUNCATE, 0);
    assert_int_equal(write_buffer_size(&s, 50), 104);
    assert_int_equal(write_buffer_size(&s, 500), 500);
    write_buffer_release(&s);
}

static void a_put_over_the_limit_asks_to_be_taken_first_and_nothing_is_kept_beyond_the_largest_value(void **state)
{
    struct write_buffer s = {0};
    write_buffer_clear(&s);
    put(&s, 0, "abc");
    assert_int_equal(write_buffer_write(&s, DATA_BYTES_MAX - 1, text("xy")), RGKV_BUSY);
    assert_int_equal(s.length, 3);
    assert_int_equal(write_buffer_write(&s, DATA_BYTES_MAX - 1, text("x")), RGKV_OK);
    assert_int_equal(write_buffer_write(&s, UINT64_MAX - 1, text("x")), RGKV_TOO_LARGE);
    assert_int_equal(write_buffer_resize(&s, DATA_BYTES_MAX + 1), RGKV_BUSY);
    assert_int_equal(write_buffer_resize(&s, VALUE_BYTES_MAX + 1), RGKV_TOO_LARGE);
    write_buffer_release(&s);
}

static void what_was_taken_goes_on_as_ranges_on_top_of_it(void **state)
{
    struct write_buffer s = {0};
    struct kv_request q = {0};
    struct kv_range *ranges;
    struct buf data;
    write_buffer_clear(&s);
    put(&s, 2, "cd");
    put(&s, 0, "ab");
    write_buffer_take(&s, &q, &ranges, &data);
    assert_int_equal(q.n_ranges, 1);
    assert_true(bytes_eq(q.data, text("abcd")));
    assert_int_equal(q.flags, 0);
    mem_free(ranges);
    buf_release(&data);
    assert_true(s.multipart && !write_buffer_empty(&s) && s.written);
    put(&s, 6, "x");
    assert_int_equal(write_buffer_resize(&s, 5), RGKV_OK);
    assert_int_equal(write_buffer_size(&s, 4), 5);
    assert_int_equal(write_buffer_write(&s, 4, text("e")), RGKV_OK);
    q = (struct kv_request){0};
    write_buffer_take(&s, &q, &ranges, &data);
    assert_int_equal(q.flags, KV_TRUNCATE);
    assert_int_equal(q.new_size, 5);
    assert_true(bytes_eq(q.data, text("e")));
    mem_free(ranges);
    buf_release(&data);
    assert_int_equal(write_buffer_resize(&s, 0), RGKV_OK);
    assert_true(s.whole && !s.multipart);
    write_buffer_release(&s);
}

static void a_full_patch_asks_to_be_committed_first(void **state)
{
    struct write_buffer s = {0};
    char *big = mem_zalloc(DATA_BYTES_MAX);
    assert_int_equal(write_buffer_write(&s, 0, bytes_of(big, DATA_BYTES_MAX)), RGKV_OK);
    assert_int_equal(write_buffer_write(&s, DATA_BYTES_MAX, text("x")), RGKV_BUSY);
    write_buffer_release(&s);
    for (unsigned i = 0; i < PATCH_RANGES_MAX; i++)
        put(&s, i * 10, "x");
    assert_int_equal(write_buffer_write(&s, 1 << 20, text("x")), RGKV_BUSY);
    write_buffer_release(&s);
    mem_free(big);
}

static void a_value_written_over_and_over_stays_bounded(void **state)
{
    struct write_buffer s = {0};
    char *big = mem_zalloc(DATA_BYTES_MAX);
    write_buffer_clear(&s);
    for (int i = 0; i < 20; i++) {
        big[0] = (char)i;
        assert_int_equal(write_buffer_write(&s, 0, bytes_of(big, DATA_BYTES_MAX)), RGKV_OK);
        assert_true(s.data.len <= 4u * DATA_BYTES_MAX);
    }
    assert_int_equal(request(&s).data.len, DATA_BYTES_MAX);
    assert_int_equal(request(&s).data.data[0], 19);
    write_buffer_release(&s);
    mem_free(big);
}

static void a_failed_write_is_taken_back(void **state)
{
    struct write_buffer s = {0};
    write_buffer_clear(&s);
    put(&s, 0, "kept");
    struct write_buffer_mark mark = write_buffer_mark(&s);
    put(&s, 4, "failed");
    put(&s, 100, "x");
    write_buffer_undo(&s, &mark);
    assert_true(bytes_eq(request(&s).data, text("kept")));
    write_buffer_release(&s);
}

static void an_undone_write_keeps_no_memory(void **state)
{
    static const uint8_t large[512 << 10];
    struct write_buffer s = {0};
    assert_int_equal(write_buffer_write(&s, 0, bytes_str("kept")), RGKV_OK);
    struct write_buffer_mark mark = write_buffer_mark(&s);
    assert_int_equal(write_buffer_write(&s, 100, bytes_of(large, sizeof large)), RGKV_OK);
    write_buffer_undo(&s, &mark);
    assert_in_range(s.data.cap, 4, 4096);
    assert_memory_equal(s.data.data, "kept", 4);
    write_buffer_release(&s);
}

static void an_undone_first_write_leaves_a_truncation_without_data(void **state)
{
    struct write_buffer s = {0};
    write_buffer_clear(&s);
    struct write_buffer_mark mark = write_buffer_mark(&s);
    put(&s, 0, "x");
    write_buffer_undo(&s, &mark);
    assert_false(s.written);
    assert_int_equal(s.length, 0);
    write_buffer_release(&s);
}

/* ---- against a model ---- */

#define MODEL_BYTES 300u

static void model_write(uint8_t *v, uint64_t *size, uint64_t offset, uint32_t len, uint8_t fill)
{
    memset(v + offset, fill, len);
    *size = MAX(*size, offset + len);
}

static void model_resize(uint8_t *v, uint64_t *size, uint64_t length)
{
    memset(v + MIN(*size, length), 0, MODEL_BYTES - MIN(*size, length));
    *size = length;
}

static void step(struct prng *p, struct write_buffer *s, uint8_t *v, uint64_t *size)
{
    uint64_t offset = prng_below(p, 200);
    uint32_t len = (uint32_t)prng_between(p, 1, 60);
    if (prng_chance(p, 1, 8)) {
        assert_int_equal(write_buffer_resize(s, offset), RGKV_OK);
        model_resize(v, size, offset);
        return;
    }
    uint8_t fill[60];
    memset(fill, (int)prng_between(p, 1, 255), sizeof fill);
    assert_int_equal(write_buffer_write(s, offset, bytes_of(fill, len)), RGKV_OK);
    model_write(v, size, offset, len, fill[0]);
}

static void pad_with_zeros(struct buf *value, uint64_t size)
{
    while (value->len < size)
        buf_put_u8(value, 0);
}

/* A Patch as the store does it: the size first, then the ranges. */
static void apply_patch(const struct kv_request *q, struct buf *value)
{
    const uint8_t *data = q->data.data;
    if (q->flags & KV_TRUNCATE) {
        pad_with_zeros(value, q->new_size);
        value->len = q->new_size;
    }
    for (unsigned i = 0; i < q->n_ranges; i++) {
        pad_with_zeros(value, q->ranges[i].offset + q->ranges[i].len);
        memcpy(value->data + q->ranges[i].offset, data, q->ranges[i].len);
        data += q->ranges[i].len;
    }
}

static void commit(struct write_buffer *s, struct buf *value)
{
    struct kv_request q = request(s);
    if (q.op == KV_PUT) {
        buf_clear(value);
        buf_put(value, q.data);
    } else
        apply_patch(&q, value);
}

/* ---- a truncated file that others changed before the commit ---- */

#define FILE_INO 77u

static const struct truncated_file old_value = {.known = true, .version = 10, .ino = FILE_INO, .size = 4};

static struct kv_attr grown(uint64_t version, uint64_t size)
{
    return (struct kv_attr){.type = KV_FILE, .version = version, .base = 9, .ino = FILE_INO, .size = size};
}

static bool meet(struct write_buffer *s, const struct kv_attr *a, const char *appended)
{
    bool done;
    assert_int_equal(write_buffer_reconcile(s, a, text(appended), &done), RGKV_OK);
    return done;
}

static void a_file_that_is_only_emptied_keeps_what_others_append(void **state)
{
    struct write_buffer s = {0};
    write_buffer_truncate(&s, &old_value);
    struct kv_request q = request(&s);
    assert_int_equal(q.flags, KV_IF_VERSION);
    assert_int_equal(q.version, 10);
    struct kv_attr a = grown(12, 9), more = grown(13, 11);
    assert_false(meet(&s, &a, "line\n"));
    q = request(&s);
    assert_int_equal(q.version, 12);
    assert_true(bytes_eq(q.data, text("line\n")));
    assert_false(meet(&s, &more, "line\n2\n"));
    q = request(&s);
    assert_int_equal(q.version, 13);
    assert_true(bytes_eq(q.data, text("line\n2\n")));
    write_buffer_release(&s);
}

static void a_changed_mode_is_no_other_value(void **state)
{
    struct write_buffer s = {0};
    write_buffer_truncate(&s, &old_value);
    struct kv_attr a = grown(11, 4);
    assert_false(meet(&s, &a, ""));
    struct kv_request q = request(&s);
    assert_int_equal(q.version, 11);
    assert_int_equal(q.data.len, 0);
    assert_false(s.written);
    write_buffer_release(&s);
}

static void a_newer_value_stays_if_nothing_was_written_here(void **state)
{
    struct write_buffer s = {0};
    struct kv_attr another = {.type = KV_FILE, .version = 12, .base = 12, .ino = FILE_INO, .size = 9};
    write_buffer_truncate(&s, &old_value);
    assert_true(meet(&s, &another, "newer"));
    write_buffer_release(&s);
}

static void a_value_that_is_written_anew_replaces_whatever_is_there(void **state)
{
    struct write_buffer s = {0};
    write_buffer_truncate(&s, &old_value);
    put(&s, 0, "mine");
    struct kv_request q = request(&s);
    assert_int_equal(q.op, KV_PUT);
    assert_int_equal(q.flags, 0);
    write_buffer_release(&s);
}

static void more_than_a_request_holds_is_refused_and_nothing_changes(void **state)
{
    struct write_buffer s = {0};
    bool done;
    struct kv_attr a = grown(12, 4 + DATA_BYTES_MAX + 1);
    write_buffer_truncate(&s, &old_value);
    assert_int_equal(write_buffer_reconcile(&s, &a, text("the first of it"), &done), RGKV_CONFLICT);
    assert_int_equal(s.truncated.version, 10);
    write_buffer_release(&s);
}

static void any_sequence_of_writes_and_truncations_sends_the_value_that_was_written(void **state)
{
    for (uint64_t seed = 1; seed <= 400; seed++) {
        struct prng p;
        struct write_buffer s = {0};
        struct buf value = {0}, applied = {0};
        uint8_t model[MODEL_BYTES] = {0};
        prng_init(&p, seed);
        uint64_t size = prng_below(&p, 100);
        memset(model, 'o', size);
        buf_put(&value, bytes_of(model, size));
        buf_put(&applied, bytes_of(model, size));
        for (int i = 0; i < 12; i++)
            step(&p, &s, model, &size);
        assert_int_equal(write_buffer_size(&s, value.len), size);
        write_buffer_apply(&s, &applied);
        commit(&s, &value);
        assert_int_equal(value.len, size);
        assert_memory_equal(value.data ? value.data : model, model, size);
        assert_int_equal(applied.len, size);
        assert_memory_equal(applied.data ? applied.data : model, model, size);
        write_buffer_release(&s);
        buf_release(&value);
        buf_release(&applied);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_short_writes_that_end_off_a_block_commit_at_once),
        cmocka_unit_test(a_patch_touches_only_its_ranges_unless_it_resizes),
        cmocka_unit_test(a_truncated_file_is_sent_as_one_put),
        cmocka_unit_test(holes_of_a_put_are_zeros),
        cmocka_unit_test(a_creation_without_truncation_is_put_only_if_there_is_nothing),
        cmocka_unit_test(a_lost_race_without_data_leaves_nothing_to_send),
        cmocka_unit_test(writes_into_a_value_travel_as_ranges),
        cmocka_unit_test(a_put_over_the_limit_asks_to_be_taken_first_and_nothing_is_kept_beyond_the_largest_value),
        cmocka_unit_test(what_was_taken_goes_on_as_ranges_on_top_of_it),
        cmocka_unit_test(a_full_patch_asks_to_be_committed_first),
        cmocka_unit_test(a_value_written_over_and_over_stays_bounded),
        cmocka_unit_test(a_failed_write_is_taken_back),
        cmocka_unit_test(an_undone_write_keeps_no_memory),
        cmocka_unit_test(an_undone_first_write_leaves_a_truncation_without_data),
        cmocka_unit_test(a_file_that_is_only_emptied_keeps_what_others_append),
        cmocka_unit_test(a_changed_mode_is_no_other_value),
        cmocka_unit_test(a_newer_value_stays_if_nothing_was_written_here),
        cmocka_unit_test(a_value_that_is_written_anew_replaces_whatever_is_there),
        cmocka_unit_test(more_than_a_request_holds_is_refused_and_nothing_changes),
        cmocka_unit_test(any_sequence_of_writes_and_truncations_sends_the_value_that_was_written),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
