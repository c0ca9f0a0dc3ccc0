/* The queue of a volume's owner, against replies that the tests make up. */
#include "client/volume/queue.h"
#include "tests/unit/unit.h"

#define KIB 1024u
#define FIRST_INO 5000u
#define PLENTY BATCH_ROOM_BYTES_MAX

static uint8_t filler[CHANGE_DATA_BYTES_MAX];
static struct queue *queue;
static uint64_t now_us;

struct sent {
    uint64_t id;
    struct batch_head head;
    unsigned n_changes;
    struct change first; /* Without its bytes. */
    size_t data_bytes;
};

static bool try_send(struct sent *ret_s)
{
    struct queue_request r;
    struct batch_reader b;
    if (!queue_next(queue, now_us, &r))
        return false;
    assert_true(batch_request_valid(&r.kv) && batch_open(r.kv.data, &b) && r.kv.data.len <= DATA_BYTES_MAX);
    *ret_s = (struct sent){.id = r.id, .head = b.head};
    for (struct change c; change_next(&b.changes, &c); ret_s->data_bytes += c.data.len)
        if (!ret_s->n_changes++)
            ret_s->first = c;
    return true;
}

static struct sent send_now(void)
{
    struct sent s = {0};
    queue_flush(queue, queue_newest(queue));
    assert_true(try_send(&s));
    return s;
}

static void assert_nothing_leaves(void) { assert_false(try_send(&(struct sent){0})); }

static void executed_with(struct sent s, enum rgkv_err err, struct batch_reply room)
{
    uint8_t disk[sizeof(uint64_t)];
    le_write(disk, room.disk_bytes, sizeof disk);
    const struct kv_reply r = {.err = err,
                               .has_attr = true,
                               .attr = batch_reply_attr(&room, 1),
                               .data = bytes_of(disk, sizeof disk)};
    queue_replied(queue, s.id, &(struct client_effect){.err = err, .reply = &r}, now_us);
}

static void executed(struct sent s, enum rgkv_err err)
{
    executed_with(s, err, (struct batch_reply){PLENTY, PLENTY, FIRST_INO});
}

static void refused(struct sent s, enum rgkv_err err)
{
    queue_replied(queue, s.id, &(struct client_effect){.err = err, .reply = &(struct kv_reply){.err = err}}, now_us);
}

static void unanswered(struct sent s)
{
    queue_replied(queue, s.id, &(struct client_effect){.err = RGKV_UNKNOWN}, now_us);
}

static struct sent sent_again(void)
{
    now_us = MAX(now_us, queue_deadline_us(queue));
    return send_now();
}

static struct queue_ticket offer(struct change c) { return queue_offer(queue, &(struct queue_offer){c}, now_us); }

/* It appends. */
static enum queue_verdict write_at(uint64_t ino, uint64_t offset, size_t len)
{
    const struct queue_offer o = {{.kind = CHANGE_WRITE, .ino = ino, .offset = offset, .data = bytes_of(filler, len)},
                                  .file.size = offset};
    return queue_offer(queue, &o, now_us).verdict;
}

static struct change named(enum change_kind kind) { return (struct change){.kind = kind, .name = bytes_str("n")}; }

static void set_room(uint64_t room_bytes, uint64_t disk_bytes)
{
    offer(named(CHANGE_RMDIR));
    executed_with(send_now(), RGKV_OK, (struct batch_reply){room_bytes, disk_bytes, FIRST_INO});
}

static void assert_checked(enum rgkv_err expected)
{
    enum rgkv_err err;
    assert_true(queue_checked(queue, &err));
    assert_int_equal(err, expected);
}

static int setup(void **state)
{
    now_us = 1000000;
    queue = queue_new(1, 2);
    assert_int_equal(write_at(1, 0, 1), QUEUE_WAIT);
    executed(send_now(), RGKV_OK);
    return 0;
}

static int teardown(void **state)
{
    queue_free(queue);
    return 0;
}

/* ---- when batches leave ---- */

static void a_steady_writer_does_not_delay_its_batch(void **state)
{
    uint64_t due_us = now_us + QUEUE_DELAY_US, offset = 0;
    struct sent s = {0};
    for (; now_us < due_us; now_us += 1000) {
        assert_int_equal(write_at(1, offset++, 1), QUEUE_ADDED);
        assert_int_equal(queue_deadline_us(queue), due_us);
        assert_nothing_leaves();
    }
    assert_true(try_send(&s));
    assert_true(s.n_changes == 1 && s.data_bytes == offset);
    assert_int_equal(queue_stored(queue), 0);
    executed(s, RGKV_OK);
    assert_int_equal(queue_stored(queue), offset);
    assert_true(queue_is_idle(queue) && !queue_bytes(queue));
}

static void a_sync_hurries_only_the_changes_that_it_needs(void **state)
{
    write_at(1, 0, 1);
    send_now();
    write_at(2, 0, 1);
    queue_flush(queue, 1);
    assert_nothing_leaves();
    send_now();
}

static void a_full_queue_stops_large_writes_before_small_ones(void **state)
{
    uint64_t offset = 0, ino = 2;
    while (write_at(1, offset, CHANGE_DATA_BYTES_MAX) == QUEUE_ADDED)
        offset += CHANGE_DATA_BYTES_MAX;
    while (write_at(ino, 0, 8 * KIB) == QUEUE_ADDED)
        ino++;
    assert_true(ino > 2 && queue_bytes(queue) <= QUEUE_BYTES_MAX);
    for (struct sent s; try_send(&s);)
        executed(s, RGKV_OK);
    assert_true(queue_is_idle(queue));
}

static void a_write_of_the_largest_size_is_stored_with_its_last_part(void **state)
{
    const uint64_t start = 1000;
    unsigned parts = 0;
    for (int i = 0; i < 12; i++) { /* Late replies shrink the window. */
        write_at(2, 0, CHANGE_DATA_BYTES_MAX - 1);
        now_us += 100000;
        executed(send_now(), RGKV_OK);
    }
    uint64_t stored = queue_stored(queue);
    write_at(1, start, CHANGE_DATA_BYTES_MAX);
    for (uint64_t offset = start; offset < start + CHANGE_DATA_BYTES_MAX; parts++) {
        struct sent s = send_now();
        assert_int_equal(s.first.offset, offset);
        assert_int_equal(queue_stored(queue), stored);
        executed(s, RGKV_OK);
        offset += s.data_bytes;
    }
    assert_true(parts > 1 && queue_stored(queue) == stored + 1 && queue_is_idle(queue));
    write_at(1, 0, CHANGE_DATA_BYTES_MAX - 1);
    assert_int_equal(send_now().data_bytes, CHANGE_DATA_BYTES_MAX - 1);
}

/* Returns the longest time that a change needed to be stored, after the first seconds. */
static uint64_t write_steadily(uint64_t store_bytes_per_s, uint64_t *ret_bytes)
{
    uint64_t offered_us[4096], worst_us = 0, start_us = now_us;
    for (*ret_bytes = 0; now_us < start_us + 4000000;) {
        while (write_at(1, *ret_bytes, 128 * KIB) == QUEUE_ADDED) {
            offered_us[queue_newest(queue) % ARRAY_LEN(offered_us)] = now_us;
            *ret_bytes += 128 * KIB;
        }
        uint64_t oldest_us = offered_us[(queue_stored(queue) + 1) % ARRAY_LEN(offered_us)];
        struct sent s = send_now();
        now_us += s.data_bytes * 1000000 / store_bytes_per_s;
        executed(s, RGKV_OK);
        worst_us = now_us > start_us + 2000000 ? MAX(worst_us, now_us - oldest_us) : 0;
    }
    return worst_us;
}

static void a_slow_store_gets_a_queue_that_it_stores_within_100_ms(void **state)
{
    uint64_t bytes;
    assert_in_range(write_steadily(10 << 20, &bytes), 1, 100000);
    assert_in_range(write_steadily(300 << 20, &bytes), 1, 100000);
    assert_true(queue_bytes(queue) > 2 * DATA_BYTES_MAX);
}

/* Writes to file 1 until the queue is full, and returns the bytes in the queue. */
static uint64_t fill(size_t write_bytes)
{
    for (uint64_t offset = 0; write_at(1, offset, write_bytes) == QUEUE_ADDED;)
        offset += write_bytes;
    return queue_bytes(queue);
}

/* Sends all batches, and stores them after `us`. */
static void store_all_after(uint64_t us)
{
    struct sent sent[128];
    unsigned n = 0;
    queue_flush(queue, queue_newest(queue));
    while (n < ARRAY_LEN(sent) && try_send(&sent[n]))
        n++;
    now_us += us;
    for (unsigned i = 0; i < n; i++)
        executed(sent[i], RGKV_OK);
    assert_true(queue_is_idle(queue));
}

static void one_stall_does_not_empty_the_pipeline(void **state)
{
    for (unsigned i = 0; i < 10; i++) {
        fill(512 * KIB);
        store_all_after(1000);
    }
    uint64_t before = fill(512 * KIB);
    store_all_after(300000);
    assert_in_range(fill(512 * KIB), before * 2 / 3, before - 1);
}

static void a_copy_has_a_short_queue_while_another_file_is_synced(void **state)
{
    const size_t sizes[] = {128 * KIB, 8 * KIB};
    for (unsigned i = 0; i < ARRAY_LEN(sizes); i++) {
        assert_true(fill(sizes[i]) > 1024 * KIB);
        store_all_after(10000);
        queue_note_sync(queue, 2, now_us);
        assert_in_range(fill(sizes[i]), 128 * KIB, 300 * KIB);
        assert_int_equal(write_at(2, 0, 64 * KIB), QUEUE_ADDED);
        assert_int_equal(write_at(3, 0, KIB), QUEUE_ADDED);
        assert_int_equal(write_at(4, 0, 64 * KIB), QUEUE_WAIT);
        store_all_after(10000);
        now_us += 250000;
    }
}

static void a_copy_does_not_yield_to_its_own_syncs(void **state)
{
    fill(128 * KIB);
    store_all_after(10000);
    queue_note_sync(queue, 1, now_us);
    assert_true(fill(128 * KIB) > 1024 * KIB);
}

static void small_changes_do_not_use_up_the_short_queue(void **state)
{
    fill(128 * KIB);
    store_all_after(10000);
    queue_note_sync(queue, 2, now_us);
    for (uint64_t ino = 10; ino < 60; ino++)
        assert_int_equal(write_at(ino, 0, 8 * KIB), QUEUE_ADDED);
    assert_int_equal(write_at(1, 0, 128 * KIB), QUEUE_ADDED);
}

static void write_back_does_not_yield(void **state)
{
    queue_note_sync(queue, 2, now_us);
    fill(128 * KIB);
    const struct queue_offer o = {{.kind = CHANGE_WRITE, .ino = 1, .data = bytes_of(filler, KIB)}, .writes_back = true};
    assert_int_equal(queue_offer(queue, &o, now_us).verdict, QUEUE_ADDED);
}

static void the_short_queue_grows_on_a_long_line(void **state)
{
    queue_free(queue);
    queue = queue_new(1, 2);
    store_all_after(20000);
    for (unsigned i = 0; i < 40; i++) {
        queue_note_sync(queue, 2, now_us);
        fill(128 * KIB);
        store_all_after(25000);
    }
    assert_true(fill(128 * KIB) > 1024 * KIB);
}

static void creations_wait_for_new_numbers(void **state)
{
    uint64_t ino = FIRST_INO;
    for (; ino < FIRST_INO + BATCH_NUMBERS; ino++) {
        assert_int_equal(offer(named(CHANGE_CREATE)).ino, ino);
        if (ino % 100 == 0)
            executed(send_now(), RGKV_OK);
    }
    assert_int_equal(offer(named(CHANGE_CREATE)).verdict, QUEUE_WAIT);
    struct sent s = {0};
    assert_true(try_send(&s));
    executed_with(s, RGKV_OK, (struct batch_reply){PLENTY, PLENTY, 2 * ino});
    assert_int_equal(offer(named(CHANGE_CREATE)).ino, 2 * ino);
}

static void a_release_cancels_a_hold_unless_the_file_has_changed_since(void **state)
{
    const struct change release = {.kind = CHANGE_RELEASE, .ino = 7};
    struct change unlink = named(CHANGE_UNLINK);
    unlink.flags = CHANGE_HOLDS;
    unlink.ino = release.ino;
    offer(unlink);
    write_at(8, 0, 1);
    offer(release);
    struct sent s = send_now();
    assert_true(s.n_changes == 2 && !s.first.flags);
    offer(unlink);
    write_at(release.ino, 0, 1);
    offer(release);
    s = send_now();
    assert_true(s.n_changes == 3 && s.first.flags == CHANGE_HOLDS);
}

/* ---- refusals ---- */

static void refusals_for_space_or_a_key_are_sent_again_in_order(void **state)
{
    const enum rgkv_err refusals[] = {RGKV_NO_SPACE, RGKV_NOT_PERMITTED, RGKV_NOT_FOUND};
    write_at(1, 0, 1);
    struct sent first = send_now();
    write_at(2, 0, 1);
    struct sent second = send_now();
    refused(second, RGKV_VERSION);
    for (size_t i = 0; i < ARRAY_LEN(refusals); i++) {
        refused(first, refusals[i]);
        assert_int_equal(queue_trouble(queue), refusals[i]);
        assert_nothing_leaves();
        first = sent_again();
        assert_int_equal(first.head.number, second.head.number - 1);
        assert_nothing_leaves();
    }
    executed(first, RGKV_OK);
    assert_int_equal(send_now().head.number, second.head.number);
}

static void a_failed_change_ends_the_queue(void **state)
{
    write_at(1, 0, 1);
    executed(send_now(), RGKV_NOT_FOUND);
    assert_int_equal(queue_failure(queue), RGKV_NOT_FOUND);
    assert_int_equal(queue_stored(queue), 0);
    assert_int_equal(write_at(1, 0, 1), QUEUE_WAIT);
    assert_false(queue_is_idle(queue));
}

static void a_store_that_has_lost_a_confirmed_batch_ends_the_queue(void **state)
{
    write_at(1, 0, 1);
    refused(send_now(), RGKV_VERSION);
    assert_int_equal(queue_failure(queue), RGKV_DISOWNED);
}

static void a_lost_volume_ends_the_check(void **state)
{
    set_room(0, PLENTY);
    write_at(1, 0, 1);
    refused(send_now(), RGKV_DISOWNED);
    assert_checked(RGKV_DISOWNED);
    assert_int_equal(queue_deadline_us(queue), UINT64_MAX);
}

/* ---- room ---- */

static void a_change_beyond_the_room_waits_for_the_store_alone(void **state)
{
    set_room(10 * KIB, PLENTY);
    assert_int_equal(write_at(1, 0, 10 * KIB), QUEUE_ADDED);
    assert_int_equal(offer(named(CHANGE_UNLINK)).verdict, QUEUE_ADDED);
    assert_int_equal(write_at(1, 10 * KIB, 1), QUEUE_CHECKING);
    assert_int_equal(offer(named(CHANGE_UNLINK)).verdict, QUEUE_WAIT);
    struct sent queued = send_now();
    assert_nothing_leaves();
    executed(queued, RGKV_OK);
    struct sent checked = send_now();
    assert_true(checked.head.checked && checked.data_bytes == 1);
    executed(checked, RGKV_QUOTA);
    assert_checked(RGKV_QUOTA);
    assert_int_equal(write_at(1, 10 * KIB, 1), QUEUE_ADDED);
}

static void the_queue_never_holds_more_than_the_promised_disk_room(void **state)
{
    set_room(PLENTY, 100 * KIB);
    assert_int_equal(write_at(1, 0, 60 * KIB), QUEUE_ADDED);
    assert_int_equal(write_at(2, 0, 60 * KIB), QUEUE_WAIT);
    queue_set_disk_room(queue, 0);
    assert_int_equal(write_at(2, 0, 1), QUEUE_CHECKING);
}

static void the_reason_for_a_lost_token_may_arrive_after_later_refusals(void **state)
{
    const struct queue_offer page = {{.kind = CHANGE_WRITE, .ino = 1, .data = bytes_of(filler, KIB)},
                                     .writes_back = true};
    struct sent sent[2];
    set_room(0, PLENTY);
    for (unsigned i = 0; i < ARRAY_LEN(sent); i++) {
        assert_int_equal(queue_offer(queue, &page, now_us).verdict, QUEUE_ADDED);
        sent[i] = send_now();
    }
    refused(sent[1], RGKV_DISOWNED);
    assert_nothing_leaves();
    executed(sent[0], RGKV_QUOTA);
    assert_int_equal(queue_failure(queue), RGKV_QUOTA);
}

static void a_batch_that_finds_no_room_for_a_minute_ends_the_queue(void **state)
{
    uint64_t end_us = now_us + QUEUE_NO_SPACE_US;
    write_at(1, 0, 1);
    for (refused(send_now(), RGKV_NO_SPACE); now_us < end_us; refused(sent_again(), RGKV_NO_SPACE))
        assert_int_equal(queue_failure(queue), RGKV_OK);
    assert_int_equal(queue_failure(queue), RGKV_NO_SPACE);
}

static void a_full_disk_fails_the_call_and_frees_its_numbers(void **state)
{
    set_room(PLENTY, 0);
    assert_int_equal(offer(named(CHANGE_CREATE)).verdict, QUEUE_CHECKING);
    struct sent s = send_now();
    refused(s, RGKV_NO_SPACE);
    assert_checked(RGKV_NO_SPACE);
    assert_int_equal(offer(named(CHANGE_MKDIR)).ino, FIRST_INO);
    assert_int_equal(send_now().head.number, s.head.number);
}

static void a_refused_change_with_another_copy_under_way_is_withdrawn(void **state)
{
    const enum rgkv_err outcomes[][2] = {{RGKV_FULL, RGKV_NO_SPACE}, {RGKV_OK, RGKV_OK}};
    for (size_t i = 0; i < ARRAY_LEN(outcomes); i++) {
        enum rgkv_err err;
        set_room(PLENTY, 0);
        write_at(1, 0, 1);
        unanswered(send_now());
        struct sent copy = sent_again();
        refused(copy, RGKV_NO_SPACE);
        assert_false(queue_checked(queue, &err));
        struct sent withdrawal = sent_again();
        assert_true(withdrawal.head.withdraws && withdrawal.head.number == copy.head.number);
        executed(withdrawal, outcomes[i][0]);
        assert_checked(outcomes[i][1]);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_steady_writer_does_not_delay_its_batch),
        TEST(a_sync_hurries_only_the_changes_that_it_needs),
        TEST(a_full_queue_stops_large_writes_before_small_ones),
        TEST(a_write_of_the_largest_size_is_stored_with_its_last_part),
        TEST(a_slow_store_gets_a_queue_that_it_stores_within_100_ms),
        TEST(one_stall_does_not_empty_the_pipeline),
        TEST(a_copy_has_a_short_queue_while_another_file_is_synced),
        TEST(a_copy_does_not_yield_to_its_own_syncs),
        TEST(small_changes_do_not_use_up_the_short_queue),
        TEST(write_back_does_not_yield),
        TEST(the_short_queue_grows_on_a_long_line),
        TEST(creations_wait_for_new_numbers),
        TEST(a_release_cancels_a_hold_unless_the_file_has_changed_since),
        TEST(refusals_for_space_or_a_key_are_sent_again_in_order),
        TEST(a_failed_change_ends_the_queue),
        TEST(a_store_that_has_lost_a_confirmed_batch_ends_the_queue),
        TEST(a_lost_volume_ends_the_check),
        TEST(a_change_beyond_the_room_waits_for_the_store_alone),
        TEST(the_queue_never_holds_more_than_the_promised_disk_room),
        TEST(the_reason_for_a_lost_token_may_arrive_after_later_refusals),
        TEST(a_batch_that_finds_no_room_for_a_minute_ends_the_queue),
        TEST(a_full_disk_fails_the_call_and_frees_its_numbers),
        TEST(a_refused_change_with_another_copy_under_way_is_withdrawn),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
