/* Which rows are found in the entries of a log, and which kinds of data are left to the table's compression. */
#include "tests/unit/unit.h"

#include "store/extents/match.h"
#include "tests/sim/extents/rig.h"

#define ROW_BYTES 16384u
#define ROWS 64u
#define PAYLOAD_OFFSET 1000u

static struct bytes row_at(const struct buf *b, size_t offset) { return bytes_of(b->data + offset, ROW_BYTES); }

static void rows_are_found_in_any_order_and_at_any_offset(void **state)
{
    struct buf payloads[2] = {{0}};
    struct matcher *m = matcher_new(ROW_BYTES);
    struct wal_payload_place place;
    const size_t distance = ROW_BYTES + 17;
    for (unsigned i = 0; i < 2; i++) {
        rig_put_noise(&payloads[i], i, (ROWS - 1) * distance + ROW_BYTES);
        matcher_add(m, buf_bytes(&payloads[i]), (struct wal_payload_place){i, PAYLOAD_OFFSET});
    }
    for (unsigned i = 0; i < 2 * ROWS; i++) {
        size_t offset = i / 2 * 37 % ROWS * distance;
        assert_true(matcher_find(m, row_at(&payloads[i % 2], offset), &place));
        assert_int_equal(place.segment, i % 2);
        assert_int_equal(place.offset, PAYLOAD_OFFSET + offset);
    }
    matcher_free(m);
    buf_release(&payloads[0]);
    buf_release(&payloads[1]);
}

static void equal_rows_get_a_place_each_until_none_is_left(void **state)
{
    struct buf payload = {0};
    struct matcher *m = matcher_new(ROW_BYTES);
    struct wal_payload_place place;
    for (unsigned i = 0; i < ROWS; i++)
        rig_put_noise(&payload, 1, ROW_BYTES);
    matcher_add(m, buf_bytes(&payload), (struct wal_payload_place){0});
    for (unsigned i = 0; i < ROWS; i++) {
        assert_true(matcher_find(m, row_at(&payload, 0), &place));
        assert_int_equal(place.offset, i * ROW_BYTES);
    }
    assert_false(matcher_find(m, row_at(&payload, 0), &place));
    matcher_free(m);
    buf_release(&payload);
}

static void a_row_that_differs_in_one_bit_or_exceeds_the_payload_is_not_found(void **state)
{
    struct buf payload = {0}, rows = {0};
    struct matcher *m = matcher_new(ROW_BYTES);
    struct wal_payload_place place;
    rig_put_noise(&payload, 1, 2 * ROW_BYTES);
    rig_put_noise(&rows, 1, 2 * ROW_BYTES);
    assert_false(matcher_find(m, row_at(&rows, 0), &place));
    matcher_add(m, bytes_of(payload.data, payload.len - 1), (struct wal_payload_place){0});
    assert_false(matcher_find(m, row_at(&rows, ROW_BYTES), &place));
    for (size_t at = 0; at < ROW_BYTES; at += 127) {
        rows.data[at] ^= 1;
        assert_false(matcher_find(m, row_at(&rows, 0), &place));
        rows.data[at] ^= 1;
    }
    assert_true(matcher_find(m, row_at(&rows, 0), &place));
    matcher_free(m);
    buf_release(&payload);
    buf_release(&rows);
}

/* ---- kinds of data: each function appends the record with this number ---- */

static void put_zeros(struct buf *b, size_t len) { memset(buf_grow(b, len), 0, len); }
static void ciphertext(struct buf *b, unsigned i) { rig_put_noise(b, i, 4096); }
static void zeros(struct buf *b, unsigned i) { put_zeros(b, 4096); }
static void counters(struct buf *b, unsigned i) { buf_put_le32(b, i * 7); }
static void all_bytes_in_turn(struct buf *b, unsigned i) { buf_put_u8(b, (uint8_t)i); }
static void one_repeated_page(struct buf *b, unsigned i) { rig_put_noise(b, 1, 4096); }
static void log_lines(struct buf *b, unsigned i) { buf_printf(b, "%u GET /item/%x 200\n", i, i * 2654435761u); }

static void video_packets(struct buf *b, unsigned i)
{
    buf_put_le32(b, 0x10000147u | i % 16 << 24);
    rig_put_noise(b, i, 184);
}

static void floating_point_numbers(struct buf *b, unsigned i)
{
    rig_put_noise(b, i, 7);
    buf_put_u8(b, 0x3f);
}

static void half_empty_pages(struct buf *b, unsigned i)
{
    rig_put_noise(b, i, 4096);
    put_zeros(b, 4096);
}

static void padded_records(struct buf *b, unsigned i)
{
    rig_put_noise(b, i, 160);
    put_zeros(b, 96);
}

static unsigned incompressible_rows(void (*put)(struct buf *b, unsigned i))
{
    struct buf data = {0};
    unsigned n = 0;
    for (unsigned i = 0; data.len < ROWS * ROW_BYTES; i++)
        put(&data, i);
    for (unsigned i = 0; i < ROWS; i++)
        n += looks_incompressible(row_at(&data, i * ROW_BYTES));
    buf_release(&data);
    return n;
}

static void encrypted_data_and_video_look_incompressible(void **state)
{
    assert_int_equal(incompressible_rows(ciphertext), ROWS);
    assert_int_equal(incompressible_rows(video_packets), ROWS);
    assert_int_equal(incompressible_rows(floating_point_numbers), ROWS);
}

static void text_sparse_pages_and_patterns_look_compressible(void **state)
{
    assert_int_equal(incompressible_rows(zeros), 0);
    assert_int_equal(incompressible_rows(log_lines), 0);
    assert_int_equal(incompressible_rows(counters), 0);
    assert_int_equal(incompressible_rows(half_empty_pages), 0);
    assert_int_equal(incompressible_rows(padded_records), 0);
    assert_int_equal(incompressible_rows(all_bytes_in_turn), 0);
    assert_int_equal(incompressible_rows(one_repeated_page), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rows_are_found_in_any_order_and_at_any_offset),
        cmocka_unit_test(equal_rows_get_a_place_each_until_none_is_left),
        cmocka_unit_test(a_row_that_differs_in_one_bit_or_exceeds_the_payload_is_not_found),
        cmocka_unit_test(encrypted_data_and_video_look_incompressible),
        cmocka_unit_test(text_sparse_pages_and_patterns_look_compressible),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
