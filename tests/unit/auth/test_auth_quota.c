/* The account of a directory with a limit: what is admitted, what waits, and what is refused. */
#include "tests/unit/unit.h"

#include "auth/quota.h"

#define LIMIT 1000000U
#define SECOND 1000000ULL

/* The directory has one file, "old". */
struct world {
    struct quota quota;
    struct quota_leader leader;
    struct kv_attr old;
    uint64_t evicted; /* The last upload that the account has had evicted. */
};

static bool stat_old(void *arg, const struct kv_request *q, struct kv_attr *ret_a)
{
    const struct world *w = arg;
    *ret_a = w->old;
    return bytes_eq(q->key, bytes_str("old"));
}

static void note_eviction(void *arg, uint32_t shard, uint64_t id) { ((struct world *)arg)->evicted = id; }

static void count(struct world *w, uint64_t bytes)
{
    quota_begin(&w->quota, true, w->leader.now_us);
    quota_counted(&w->quota, bytes, w->leader.now_us);
}

static int setup(void **state)
{
    struct world *w = mem_zalloc(sizeof(*w));
    w->leader = (struct quota_leader){.now_us = 100 * SECOND, .stat = stat_old, .evict = note_eviction, .arg = w};
    w->old = (struct kv_attr){.type = KV_FILE, .ino = 7, .version = 3, .size = 600000};
    count(w, 900000);
    *state = w;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    quota_release(&w->quota);
    mem_free(w);
    return 0;
}

static uint8_t zeros[2 * LIMIT];

/* An admitted request stays in the log until apply(). */
static enum quota_verdict send(struct world *w, const struct kv_request *q)
{
    enum quota_verdict verdict = quota_charge(&w->quota, LIMIT, q, &w->leader);
    w->leader.last_index += verdict == QUOTA_FITS || verdict == QUOTA_SEEMS_TO_FIT;
    return verdict;
}

static void apply(struct world *w) { w->leader.applied = w->leader.last_index; }

static enum quota_verdict send_op(struct world *w, enum kv_op op, const char *key, size_t len)
{
    return send(w, &(struct kv_request){.op = op, .key = bytes_str(key), .data = bytes_of(zeros, len)});
}

/* Writes the last byte before `end`. The id is that of an upload or of a file. */
static enum quota_verdict write_to(struct world *w, enum kv_op op, const char *key, uint64_t id, uint64_t end)
{
    struct kv_range range = {end - 1, 1};
    struct kv_request q = {
        .op = op, .key = bytes_str(key), .upload.id = id, .data = bytes_of(zeros, 1), .n_ranges = 1, .ranges = &range};
    q.flags = op == KV_PATCH ? KV_IF_INO : 0;
    q.ino = id;
    return send(w, &q);
}

static enum quota_verdict commit(struct world *w, const char *key, uint64_t id, uint64_t length)
{
    return send(w, &(struct kv_request){.op = KV_PUT,
                                        .flags = KV_UPLOADED,
                                        .key = bytes_str(key),
                                        .upload = {.id = id, .length = length}});
}

static enum quota_verdict clone_old(struct world *w, uint64_t version)
{
    return send(w, &(struct kv_request){.op = KV_PUT,
                                        .flags = KV_CLONE,
                                        .key = bytes_str("copy"),
                                        .key2 = bytes_str("old"),
                                        .clone = {.ino = 7, .version = version}});
}

static void a_new_leader_counts_before_anything_grows(void **state)
{
    struct world *w = *state;
    quota_forget(&w->quota);
    assert_int_equal(send_op(w, KV_DELETE, "old", 0), QUOTA_FITS);
    assert_int_equal(send_op(w, KV_PUT, "new", 1), QUOTA_COUNT);
    quota_begin(&w->quota, true, w->leader.now_us);
    assert_int_equal(send_op(w, KV_PUT, "new", 1), QUOTA_WAIT);
    quota_counted(&w->quota, 0, w->leader.now_us);
    assert_int_equal(send_op(w, KV_PUT, "new", 1), QUOTA_FITS);
}

static void the_last_byte_fits_and_the_next_does_not(void **state)
{
    assert_int_equal(send_op(*state, KV_PUT, "new", 100001 - USAGE_NAME_BYTES), QUOTA_OVER);
    assert_int_equal(send_op(*state, KV_PUT, "new", 100000 - USAGE_NAME_BYTES), QUOTA_FITS);
    assert_int_equal(send_op(*state, KV_APPEND, "old", 1), QUOTA_COUNT);
}

static void every_new_name_is_charged(void **state)
{
    static const enum kv_op ops[] = {KV_PUT, KV_APPEND, KV_MKDIR, KV_SYMLINK, KV_HARD_LINK};
    count(*state, LIMIT - USAGE_NAME_BYTES + 1);
    for (unsigned i = 0; i < ARRAY_LEN(ops); i++)
        assert_int_equal(send_op(*state, ops[i], "new", 0), QUOTA_OVER);
}

static void a_refusal_after_a_deletion_or_a_pause_needs_a_new_count(void **state)
{
    struct world *w = *state;
    w->leader.now_us += 2 * SECOND;
    assert_int_equal(send_op(w, KV_PUT, "new", 200000), QUOTA_COUNT);
    count(w, 900000);
    assert_int_equal(send_op(w, KV_PUT, "new", 200000), QUOTA_OVER);
    assert_int_equal(send_op(w, KV_DELETE, "old", 0), QUOTA_FITS);
    assert_int_equal(send_op(w, KV_PUT, "new", 200000), QUOTA_COUNT);
}

static void a_file_that_does_not_grow_can_be_written_above_the_limit(void **state)
{
    struct world *w = *state;
    count(w, LIMIT + 1);
    assert_int_equal(write_to(w, KV_PATCH, "old", 7, 600001), QUOTA_OVER);
    assert_int_equal(write_to(w, KV_PATCH, "old", 7, 600000), QUOTA_FITS);
    assert_int_equal(send_op(w, KV_PUT, "old", 500000), QUOTA_FITS);
}

static void a_patch_by_number_gets_no_credit_for_the_file_at_its_key(void **state)
{
    assert_int_equal(write_to(*state, KV_PATCH, "old", 8, 600000), QUOTA_OVER);
}

static void a_name_gives_no_credit_while_a_rename_is_in_the_log(void **state)
{
    struct world *w = *state;
    assert_int_equal(send_op(w, KV_RENAME, "old", 0), QUOTA_FITS);
    assert_int_equal(send_op(w, KV_PUT, "old", 600000), QUOTA_WAIT);
    assert_int_equal(write_to(w, KV_PATCH, "old", 7, 600000), QUOTA_FITS);
    apply(w);
    assert_int_equal(send_op(w, KV_PUT, "old", 600000), QUOTA_FITS);
}

static void an_upload_must_fit_in_place_of_its_file(void **state)
{
    struct world *w = *state;
    assert_int_equal(write_to(w, KV_UPLOAD_WRITE, "new", 1, 100001), QUOTA_OVER);
    assert_int_equal(write_to(w, KV_UPLOAD_WRITE, "old", 2, 700001), QUOTA_OVER);
    assert_int_equal(write_to(w, KV_UPLOAD_WRITE, "old", 2, 700000), QUOTA_FITS);
    assert_int_equal(commit(w, "new", 2, 700000), QUOTA_OVER);
    assert_int_equal(commit(w, "old", 2, 700000), QUOTA_FITS);
    assert_int_equal(quota_used(&w->quota), LIMIT);
}

static void all_uploads_together_stay_within_the_limit(void **state)
{
    struct world *w = *state;
    assert_int_equal(write_to(w, KV_UPLOAD_WRITE, "old", 1, 600000), QUOTA_FITS);
    assert_int_equal(write_to(w, KV_UPLOAD_WRITE, "old", 1, 600000), QUOTA_FITS); /* a second copy */
    assert_int_equal(write_to(w, KV_UPLOAD_WRITE, "old", 2, 600000), QUOTA_OVER);
    assert_int_equal(send(w, &(struct kv_request){.op = KV_UPLOAD_DROP, .upload.id = 1}), QUOTA_FITS);
    assert_int_equal(write_to(w, KV_UPLOAD_WRITE, "old", 2, 600000), QUOTA_FITS);
    w->leader.now_us += UPLOAD_KEPT_US;
    assert_int_equal(write_to(w, KV_UPLOAD_WRITE, "old", 3, 600000), QUOTA_FITS);
    assert_int_equal(w->evicted, 0); /* Upload 2 has expired. */
}

/* Each upload has its own client. */
static enum quota_verdict upload_to(struct world *w, uint64_t id, uint32_t end)
{
    return send(w, &(struct kv_request){.op = KV_UPLOAD_WRITE,
                                        .client = id,
                                        .key = bytes_str("old"),
                                        .upload.id = id,
                                        .n_ranges = 1,
                                        .ranges = &(struct kv_range){end - 1, 1}});
}

static void a_piece_waits_for_a_silent_upload_and_evicts_the_largest_idle_one(void **state)
{
    struct world *w = *state;
    assert_int_equal(upload_to(w, 1, 100000), QUOTA_FITS);
    assert_int_equal(upload_to(w, 2, 600000), QUOTA_FITS);
    w->leader.now_us += SECOND;
    assert_int_equal(upload_to(w, 3, 600000), QUOTA_WAIT);
    assert_int_equal(upload_to(w, 2, 600000), QUOTA_FITS);
    assert_int_equal(upload_to(w, 3, 600000), QUOTA_OVER);
    w->leader.now_us += UPLOAD_IDLE_US - 1;
    assert_int_equal(upload_to(w, 3, 600000), QUOTA_WAIT);
    assert_int_equal(w->evicted, 0);
    w->leader.now_us += 36000 * SECOND;
    count(w, 900000);
    assert_int_equal(upload_to(w, 3, 800000), QUOTA_OVER); /* It would not fit in place of its file. */
    assert_int_equal(w->evicted, 0);
    assert_int_equal(upload_to(w, 3, 600000), QUOTA_FITS);
    assert_int_equal(w->evicted, 2);
    assert_int_equal(w->quota.n_uploads, 2);
}

static void a_full_list_of_uploads_loses_an_idle_one(void **state)
{
    struct world *w = *state;
    uint64_t id = 1;
    w->leader.evict = note_eviction;
    while (upload_to(w, id, 1) == QUOTA_FITS)
        id++;
    assert_int_equal(w->evicted, 0);
    w->leader.now_us += UPLOAD_IDLE_US;
    assert_int_equal(upload_to(w, id, 1), QUOTA_FITS);
    assert_int_not_equal(w->evicted, 0);
}

static void a_clone_costs_the_size_of_its_source(void **state)
{
    struct world *w = *state;
    assert_int_equal(clone_old(w, 3), QUOTA_OVER);
    count(w, 0);
    assert_int_equal(clone_old(w, 4), QUOTA_STALE);
    assert_int_equal(clone_old(w, 3), QUOTA_FITS);
    assert_int_equal(quota_used(&w->quota), 600000 + USAGE_NAME_BYTES);
}

static void writes_during_a_count_are_added_to_its_result(void **state)
{
    struct world *w = *state;
    quota_begin(&w->quota, false, w->leader.now_us);
    assert_int_equal(send_op(w, KV_APPEND, "old", 5), QUOTA_FITS);
    quota_counted(&w->quota, 100, w->leader.now_us);
    assert_int_equal(quota_used(&w->quota), 105);
}

static void a_rename_cannot_hide_files_from_a_count(void **state)
{
    struct world *w = *state;
    quota_begin(&w->quota, false, w->leader.now_us);
    assert_int_equal(send_op(w, KV_RENAME, "old", 0), QUOTA_FITS);
    quota_counted(&w->quota, 300000, w->leader.now_us);
    assert_int_equal(quota_used(&w->quota), 900000);
    quota_begin(&w->quota, true, w->leader.now_us);
    assert_int_equal(send_op(w, KV_RENAME, "old", 0), QUOTA_WAIT);
}

static void a_slow_count_is_followed_by_a_pause(void **state)
{
    struct world *w = *state;
    quota_begin(&w->quota, true, w->leader.now_us);
    w->leader.now_us += SECOND;
    quota_failed(&w->quota, w->leader.now_us);
    assert_false(quota_stale(&w->quota, w->leader.now_us));
    assert_int_equal(send_op(w, KV_PUT, "new", 200000), QUOTA_OVER); /* No count would end in time. */
    w->leader.now_us += 4 * SECOND - USAGE_WAIT_US / 2;
    assert_int_equal(send_op(w, KV_PUT, "new", 200000), QUOTA_WAIT);
    w->leader.now_us += USAGE_WAIT_US / 2;
    assert_true(quota_stale(&w->quota, w->leader.now_us));
    assert_int_equal(send_op(w, KV_PUT, "new", 200000), QUOTA_COUNT);
}

static void growing_a_file_costs_its_new_size(void **state)
{
    struct kv_request q = {.op = KV_PATCH, .flags = KV_GROW, .key = bytes_str("old"), .large = true, .span.to = 700001};
    assert_int_equal(send(*state, &q), QUOTA_OVER);
    q.span.to--;
    assert_int_equal(send(*state, &q), QUOTA_FITS);
}

static void linking_a_nameless_file_costs_its_size(void **state)
{
    struct kv_request q = {.op = KV_HARD_LINK, .flags = KV_IF_INO | KV_NAMELESS, .key = bytes_str("old"), .ino = 7};
    assert_int_equal(send(*state, &q), QUOTA_OVER);
}

static void wait_in_vain(struct world *w)
{
    quota_begin(&w->quota, true, w->leader.now_us);
    assert_int_equal(send_op(w, KV_PUT, "new", LIMIT), QUOTA_WAIT);
    w->leader.now_us += USAGE_WAIT_US;
}

static void after_a_long_wait_the_estimate_decides(void **state)
{
    struct world *w = *state;
    wait_in_vain(w);
    assert_int_equal(send_op(w, KV_PUT, "new", 200000), QUOTA_OVER);
    assert_int_equal(send_op(w, KV_DELETE, "old", 0), QUOTA_FITS);
    assert_int_equal(send_op(w, KV_PUT, "new", 700001), QUOTA_OVER);
    assert_int_equal(send_op(w, KV_PUT, "new", 700000), QUOTA_SEEMS_TO_FIT);
    assert_int_equal(send_op(w, KV_RENAME, "new", 0), QUOTA_FITS);
}

static void only_the_request_that_has_waited_gets_the_estimate(void **state)
{
    struct world *w = *state;
    struct kv_request q = {.op = KV_APPEND, .key = bytes_str("old"), .data = bytes_of(zeros, 200000)};
    for (q.seq = 1; q.seq <= 9; q.seq++, w->leader.now_us += USAGE_WAIT_US / 4) {
        count(w, 900000);
        assert_int_equal(send_op(w, KV_DELETE, "old", 0), QUOTA_FITS);
        assert_int_equal(send(w, &q), QUOTA_COUNT);
    }
    q.seq = 1;
    assert_int_equal(send(w, &q), QUOTA_SEEMS_TO_FIT);
}

static void a_directory_beyond_its_limit_gets_no_credit(void **state)
{
    struct world *w = *state;
    count(w, LIMIT + 1);
    wait_in_vain(w);
    assert_int_equal(send_op(w, KV_DELETE, "old", 0), QUOTA_FITS);
    assert_int_equal(send_op(w, KV_PUT, "new", 1), QUOTA_OVER);
}

static void a_new_leader_with_a_slow_count_admits_the_limit_once(void **state)
{
    struct world *w = *state;
    quota_forget(&w->quota);
    wait_in_vain(w);
    assert_int_equal(send_op(w, KV_PUT, "new", 600000), QUOTA_SEEMS_TO_FIT);
    assert_int_equal(send_op(w, KV_PUT, "next", 600000), QUOTA_OVER);
}

static void a_count_from_before_a_change_of_leaders_is_dropped(void **state)
{
    struct world *w = *state;
    quota_begin(&w->quota, true, w->leader.now_us);
    quota_forget(&w->quota);
    quota_counted(&w->quota, 0, w->leader.now_us);
    assert_int_equal(send_op(w, KV_PUT, "new", 1), QUOTA_COUNT);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

static void acknowledged_writes_exceed_the_limit_by_the_overdraft_at_most(void **state)
{
    struct world *w = *state;
    struct kv_range range = {w->old.size + LIMIT - quota_used(&w->quota) + OVERDRAFT_BYTES, 1};
    struct kv_request q = {.op = KV_PATCH, .key = bytes_str("old"), .data = bytes_of(zeros, 1), .acknowledged = true};
    q.ranges = &range;
    q.n_ranges = 1;
    assert_false(quota_has_margin(&w->quota, LIMIT));
    assert_true(quota_has_margin(&w->quota, LIMIT + MARGIN_SHARES * MARGIN_BYTES_MAX));
    assert_int_equal(send(w, &q), QUOTA_OVER);
    range.offset--;
    assert_int_equal(send(w, &q), QUOTA_FITS);
}

static void an_upload_lowers_the_margin_and_its_acknowledged_commit_is_charged_once(void **state)
{
    struct world *w = *state;
    const uint64_t roomy = quota_used(&w->quota) + MARGIN_SHARES * MARGIN_BYTES_MAX;
    const uint64_t length = LIMIT - quota_used(&w->quota) + OVERDRAFT_BYTES - USAGE_NAME_BYTES;
    struct kv_range range = {length + USAGE_NAME_BYTES, 1};
    struct kv_request q = {.op = KV_UPLOAD_WRITE, .key = bytes_str("new"), .upload.id = 1, .acknowledged = true};
    q.data = bytes_of(zeros, 1);
    q.ranges = &range;
    q.n_ranges = 1;
    assert_int_equal(send(w, &q), QUOTA_OVER);
    assert_true(quota_has_margin(&w->quota, roomy));
    range.offset = length - 1;
    assert_int_equal(send(w, &q), QUOTA_FITS);
    assert_false(quota_has_margin(&w->quota, roomy));
    assert_int_equal(commit(w, "new", 1, length), QUOTA_OVER);
    q = (struct kv_request){.op = KV_PUT, .flags = KV_UPLOADED, .key = q.key, .upload = {.id = 1, .length = length}};
    q.acknowledged = true;
    assert_int_equal(send(w, &q), QUOTA_FITS);
    assert_int_equal(quota_used(&w->quota), LIMIT + OVERDRAFT_BYTES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_new_leader_counts_before_anything_grows),
        TEST(the_last_byte_fits_and_the_next_does_not),
        TEST(every_new_name_is_charged),
        TEST(a_refusal_after_a_deletion_or_a_pause_needs_a_new_count),
        TEST(a_file_that_does_not_grow_can_be_written_above_the_limit),
        TEST(a_patch_by_number_gets_no_credit_for_the_file_at_its_key),
        TEST(a_name_gives_no_credit_while_a_rename_is_in_the_log),
        TEST(an_upload_must_fit_in_place_of_its_file),
        TEST(all_uploads_together_stay_within_the_limit),
        TEST(a_piece_waits_for_a_silent_upload_and_evicts_the_largest_idle_one),
        TEST(a_full_list_of_uploads_loses_an_idle_one),
        TEST(a_clone_costs_the_size_of_its_source),
        TEST(writes_during_a_count_are_added_to_its_result),
        TEST(a_rename_cannot_hide_files_from_a_count),
        TEST(a_slow_count_is_followed_by_a_pause),
        TEST(growing_a_file_costs_its_new_size),
        TEST(linking_a_nameless_file_costs_its_size),
        TEST(after_a_long_wait_the_estimate_decides),
        TEST(only_the_request_that_has_waited_gets_the_estimate),
        TEST(an_upload_lowers_the_margin_and_its_acknowledged_commit_is_charged_once),
        TEST(acknowledged_writes_exceed_the_limit_by_the_overdraft_at_most),
        TEST(a_directory_beyond_its_limit_gets_no_credit),
        TEST(a_new_leader_with_a_slow_count_admits_the_limit_once),
        TEST(a_count_from_before_a_change_of_leaders_is_dropped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
