/* A reply leaves out the runs of zeros in a file's bytes, if the request has allowed that. */
#include "tests/unit/unit.h"

#include "base/prng.h"
#include "tests/unit/wire_frame.h"
#include "wire/msg.h"
#include "wire/zeros.h"

static uint8_t file[DATA_BYTES_MAX];

static void encode(size_t len, bool omits_zeros, struct buf *frame)
{
    struct msg m = {.kind = MSG_KV_REPLY, .kv_reply = {.data = bytes_of(file, len), .omits_zeros = omits_zeros}};
    buf_clear(frame);
    msg_encode(&m, frame);
}

/* True if the frame decodes. The reply must then have the first `len` bytes of the file. */
static bool decodes(const struct buf *frame, size_t len)
{
    struct arena arena = {0};
    struct msg m;
    frame_reseal(frame->data, frame->len);
    bool ok = !msg_decode(buf_bytes(frame), &arena, &m);
    assert_true(!ok || bytes_eq(m.kv_reply.data, bytes_of(file, len)));
    arena_release(&arena);
    return ok;
}

static void a_hole_takes_eight_bytes_and_only_a_new_client_gets_that(void **state)
{
    struct buf empty = {0}, frame = {0};
    memset(file, 0, sizeof file);
    encode(0, true, &empty);
    encode(sizeof file, true, &frame);
    assert_int_equal(frame.len, empty.len + sizeof(uint64_t));
    assert_true(decodes(&frame, sizeof file));
    encode(sizeof file, false, &frame);
    assert_int_equal(frame.len, empty.len + sizeof file);
    buf_release(&empty);
    buf_release(&frame);
}

static void single_bytes_at_the_edges_of_slices_arrive(void **state)
{
    struct buf frame = {0};
    struct prng p;
    prng_init(&p, 1);
    for (unsigned round = 0; round < 200; round++) {
        size_t len = round % 4 ? 1 + prng_below(&p, sizeof file >> round % 12) : sizeof file, n = prng_below(&p, 4);
        memset(file, 0, sizeof file);
        for (size_t i = 0; i < n; i++)
            file[(prng_below(&p, 65) * ZEROS_SLICE_BYTES + len - prng_below(&p, 2) - len * (round % 2)) % len] = 1;
        encode(len, true, &frame);
        assert_true(decodes(&frame, len));
        assert_in_range(frame.len, 0, 512 + n * ZEROS_SLICE_BYTES);
    }
    buf_release(&frame);
}

static void a_mask_that_does_not_fit_the_data_is_refused(void **state)
{
    const size_t len = 2ul * ZEROS_SLICE_BYTES;
    struct buf frame = {0};
    memset(file, 0, sizeof file);
    file[0] = 1;
    encode(len, true, &frame);
    uint8_t *slice = frame.data + frame.len - ZEROS_SLICE_BYTES, *mask = slice - sizeof(uint64_t);
    assert_int_equal(*mask, 2);
    for (unsigned wrong = 0; wrong < 8; wrong++) {
        *mask = (uint8_t)wrong;
        assert_true(wrong == 1 || decodes(&frame, len) == (wrong == 2));
    }
    *mask = 2;
    *slice = 0;
    assert_false(decodes(&frame, len));
    buf_release(&frame);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_hole_takes_eight_bytes_and_only_a_new_client_gets_that),
        cmocka_unit_test(single_bytes_at_the_edges_of_slices_arrive),
        cmocka_unit_test(a_mask_that_does_not_fit_the_data_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
