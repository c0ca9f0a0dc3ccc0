/* Bytes that a recovery has given up are never returned, whatever changes their file (P135). */
#include "tests/unit/kv_help.h"

#include "rows/bad_rows.h"

#define CHUNK ((size_t)VALUE_CHUNK_BYTES)
#define LOST 0xee /* The value of each lost byte, in the rows and in the model. No write has it. */

static uint8_t model[3 * CHUNK];

static enum rgkv_err get_range(struct rig *r, size_t offset, size_t len)
{
    struct kv_request q = ask(KV_GET, "f");
    q.offset = offset;
    q.length = len;
    return rig_read(r, q);
}

/* Puts a file of three chunks, and gives up the row of one chunk as the mender does. */
static struct rig *with_lost_chunk(struct rig *r, uint32_t chunk)
{
    struct kv_request q = ask(KV_PUT, "f");
    struct buf row = {0};
    q.data = bytes_of(memset(model, 1, sizeof(model)), sizeof(model));
    assert_int_equal(rig_do(r, q), RGKV_OK);
    const uint64_t version = version_of(r, "f");
    const struct rowkey key = row_data(0, version, chunk, version);
    rig_save(r);
    buf_put_le32(&row, DATA_IS_LOST);
    buf_put(&row, bytes_of(memset(model + chunk * CHUNK, LOST, CHUNK), CHUNK));
    const struct table_change change = {TABLE_PUT, rowkey_bytes(&key), buf_bytes(&row)};
    assert_int_equal(table_write(r->table, &change, 1), RGKV_OK);
    buf_release(&row);
    rig_reopen(r);
    return r;
}

static void write_at(struct rig *r, size_t offset, size_t len, uint8_t value)
{
    assert_int_equal(patch(r, "f", offset, bytes_of(memset(model + offset, value, len), len)), RGKV_OK);
}

static void punch(struct rig *r, size_t offset, size_t len)
{
    struct kv_request q = ask(KV_PATCH, "f");
    q.flags = KV_PUNCH;
    q.large = true;
    q.span = (struct kv_span){offset, offset + len};
    memset(model + offset, 0, len);
    assert_int_equal(rig_do(r, q), RGKV_OK);
}

static void assert_reads(struct rig *r, size_t offset, size_t len)
{
    assert_int_equal(get_range(r, offset, len), RGKV_OK);
    assert_int_equal(r->reply.data.len, len);
    assert_memory_equal(r->reply.data.data, model + offset, len);
}

static void only_a_read_that_includes_a_lost_byte_fails(void **state)
{
    struct rig *r = with_lost_chunk(rig_new(1), 1);
    assert_reads(r, 0, CHUNK);
    assert_reads(r, 2 * CHUNK, CHUNK);
    assert_int_equal(get_range(r, 0, CHUNK + 1), RGKV_DAMAGED);
    assert_int_equal(r->reply.data.len, 0);
    assert_int_equal(get_range(r, 2 * CHUNK - 1, 2), RGKV_DAMAGED);
    rig_free(r);
}

/* The number of writes is high enough to make the store rewrite the chunk several times. */
static void small_writes_from_both_ends_repair_exactly_their_bytes(void **state)
{
    struct rig *r = with_lost_chunk(rig_new(1), 1);
    for (size_t done = 256; done <= CHUNK / 2; done += 256) {
        assert_int_equal(get_range(r, CHUNK + done - 256, 1), RGKV_DAMAGED);
        assert_int_equal(get_range(r, 2 * CHUNK - done + 255, 1), RGKV_DAMAGED);
        write_at(r, CHUNK + done - 256, 256, 2);
        write_at(r, 2 * CHUNK - done, 256, 3);
        assert_reads(r, CHUNK, done);
        assert_reads(r, 2 * CHUNK - done, done);
    }
    assert_reads(r, 0, sizeof(model));
    rig_free(r);
}

static void a_file_that_is_cut_to_a_few_lost_bytes_stays_unreadable(void **state)
{
    struct rig *r = with_lost_chunk(rig_new(1), 0);
    assert_int_equal(truncate_to(r, "f", 100), RGKV_OK);
    assert_int_equal(get(r, "f"), RGKV_DAMAGED);
    punch(r, 0, 50);
    assert_reads(r, 0, 50);
    assert_int_equal(append(r, "f", bytes_of(memset(model + 100, 2, 10), 10)), RGKV_OK);
    assert_reads(r, 100, 10);
    assert_int_equal(get(r, "f"), RGKV_DAMAGED);
    write_at(r, 50, 50, 3);
    assert_reads(r, 0, 110);
    rig_free(r);
}

/* Members of older releases know no lost bytes, and all members must store the same rows. */
static void before_the_switch_a_change_stores_lost_bytes_as_older_members_do(void **state)
{
    struct rig *r = rig_new_first(1);
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_HISTORIES - 1}), RGKV_OK);
    rig_serve_all(r);
    assert_int_equal(get(with_lost_chunk(r, 0), "f"), RGKV_DAMAGED);
    assert_int_equal(truncate_to(r, "f", 100), RGKV_OK);
    assert_reads(r, 0, 100);
    rig_free(r);
}

static void change_at_random(struct rig *r, struct prng *p)
{
    const size_t offset = prng_below(p, sizeof(model) - 3000), len = 1 + prng_below(p, 3000);
    const uint64_t kind = prng_below(p, 200);
    if (kind >= 30) {
        write_at(r, offset, len, (uint8_t)(kind % 8));
    } else if (kind) {
        punch(r, offset, len);
    } else {
        memset(model + offset, 0, sizeof(model) - offset);
        assert_int_equal(truncate_to(r, "f", offset), RGKV_OK);
        assert_int_equal(truncate_to(r, "f", sizeof(model)), RGKV_OK);
    }
}

/* A read may fail only if it includes a lost byte, or a byte that lay between two lost ones when it was written. */
static void no_sequence_of_changes_lets_a_read_return_a_lost_byte(void **state)
{
    for (uint64_t seed = 0; seed < 12; seed++) {
        const size_t lost = seed % 3;
        struct rig *r = with_lost_chunk(rig_new(1), (uint32_t)lost);
        struct prng p;
        prng_init(&p, seed);
        for (unsigned i = 0; i < 3000; i++) {
            const size_t len = 1 + prng_below(&p, 1000), offset = prng_below(&p, sizeof(model) - len);
            if (i % 10 == 0)
                change_at_random(r, &p);
            if (memchr(model + offset, LOST, len))
                assert_int_equal(get_range(r, offset, len), RGKV_DAMAGED);
            else if (offset >= (lost + 1) * CHUNK || offset + len <= lost * CHUNK || !get_range(r, offset, len))
                assert_reads(r, offset, len);
        }
        write_at(r, lost * CHUNK, CHUNK, 9);
        assert_reads(r, 0, sizeof(model));
        rig_free(r);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_read_that_includes_a_lost_byte_fails),
        cmocka_unit_test(small_writes_from_both_ends_repair_exactly_their_bytes),
        cmocka_unit_test(a_file_that_is_cut_to_a_few_lost_bytes_stays_unreadable),
        cmocka_unit_test(before_the_switch_a_change_stores_lost_bytes_as_older_members_do),
        cmocka_unit_test(no_sequence_of_changes_lets_a_read_return_a_lost_byte),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
