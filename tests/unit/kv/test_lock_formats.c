/* Range sets and trees against arrays, and the encodings of updates, statuses and fences. */
#include "base/prng.h"
#include "kv/lock/fence.h"
#include "kv/lock/tree.h"
#include "tests/unit/unit.h"

/* A model has one type for each of the first and last positions, and one for all between them. */
#define CELLS 9u
#define MIDDLE 4u

static struct prng prng;

static unsigned below(unsigned n) { return (unsigned)prng_below(&prng, n); }

static struct lock_range cells_range(unsigned first, unsigned last, enum lock_type type)
{
    return (struct lock_range){first <= MIDDLE ? first : LOCK_FLOCK - (CELLS - 1 - first),
                               last < MIDDLE ? last : LOCK_FLOCK - (CELLS - 1 - last), type};
}

static void assert_matches(const struct range_set *s, const enum lock_type model[CELLS])
{
    struct lock_range ranges[CELLS];
    struct range_set expected = {.ranges = ranges};
    for (unsigned first = 0, last = 0; first < CELLS; first = ++last) {
        while (last + 1 < CELLS && model[last + 1] == model[first])
            last++;
        if (model[first])
            ranges[expected.n++] = cells_range(first, last, model[first]);
    }
    assert_true(range_set_equal(s, &expected));
}

static void change_at_random(struct range_set *s, enum lock_type model[CELLS])
{
    unsigned first = below(CELLS), last = first + below(CELLS - first);
    enum lock_type type = (enum lock_type)below(3);
    bool raises = below(2), covered = true, conflicts = false;
    struct lock_range range = cells_range(first, last, type);
    for (unsigned i = first; i <= last; i++) {
        covered &= model[i] >= type;
        conflicts |= model[i] && type && (model[i] == LOCK_EXCLUSIVE || type == LOCK_EXCLUSIVE);
        model[i] = raises ? MAX(model[i], type) : MIN(model[i], type);
    }
    assert_int_equal(range_set_covers(s, range), covered);
    assert_int_equal(range_set_conflict(s, range) != NULL, conflicts);
    (raises ? range_set_raise : range_set_lower)(s, range);
    assert_matches(s, model);
}

static void a_range_set_behaves_like_an_array_of_types(void **state)
{
    struct range_set a = {0}, b = {0};
    enum lock_type model_a[CELLS] = {0}, model_b[CELLS] = {0};
    prng_init(&prng, 1);
    for (unsigned step = 0; step < 20000; step++) {
        change_at_random(&a, model_a);
        change_at_random(&b, model_b);
        if (below(8))
            continue;
        range_set_intersect(&a, &b);
        for (unsigned i = 0; i < CELLS; i++)
            model_a[i] = MIN(model_a[i], model_b[i]);
        assert_matches(&a, model_a);
    }
    range_set_release(&a);
    range_set_release(&b);
}

static void a_tree_behaves_like_an_array_of_flags(void **state)
{
    enum { KEYS = 64 };
    struct tree_node nodes[KEYS], *root = NULL;
    bool present[KEYS] = {0};
    prng_init(&prng, 1);
    for (unsigned step = 0; step < 20000; step++) {
        unsigned i = below(KEYS), next = i + 1;
        struct tree_key key = {i / 8, i % 8};
        while (next < KEYS && !present[next])
            next++;
        assert_ptr_equal(tree_find(root, key), present[i] ? &nodes[i] : NULL);
        assert_ptr_equal(tree_after(root, key), next < KEYS ? &nodes[next] : NULL);
        if (present[i])
            tree_remove(&root, &nodes[i]);
        else
            tree_insert(&root, &nodes[i], key);
        present[i] = !present[i];
    }
}

static struct lock_range two_ranges[] = {{1, 2, LOCK_SHARED}, {LOCK_FLOCK, LOCK_FLOCK, LOCK_EXCLUSIVE}};

static struct lock_update an_update(void)
{
    return (struct lock_update){.ino = 1,
                                .token = 2,
                                .serial = 3,
                                .seen = 4,
                                .root_epoch = 5,
                                .host = bytes_str("host"),
                                .holdings = {two_ranges, 2},
                                .n_wants = 2,
                                .wants = {{6, two_ranges[0], WANT_TEST}, {7, two_ranges[1], WANT_WHOLE}}};
}

/* True if the bytes parse. They must then be encoded to the same bytes again. */
static bool is_update(struct bytes in)
{
    struct lock_update u;
    struct buf again = {0};
    bool valid = lock_update_parse(in, &u);
    if (valid)
        lock_update_put(&again, &u);
    assert_true(!valid || bytes_eq(buf_bytes(&again), in));
    range_set_release(&u.holdings);
    buf_release(&again);
    return valid;
}

static bool is_status(struct bytes in)
{
    struct lock_status s;
    struct buf again = {0};
    struct reader r = reader_of(in);
    lock_status_read(&r, &s);
    bool valid = r.ok && !r.rest.len;
    if (valid)
        lock_status_put(&again, &s);
    assert_true(!valid || bytes_eq(buf_bytes(&again), in));
    range_set_release(&s.holdings);
    buf_release(&again);
    return valid;
}

static void assert_only_the_whole_parses(struct buf *out, bool (*parses)(struct bytes))
{
    size_t whole = out->len;
    buf_put_u8(out, 0);
    for (size_t len = 0; len <= out->len; len++)
        assert_int_equal(parses(bytes_of(out->data, len)), len == whole);
    buf_release(out);
}

static void an_update_and_a_status_parse_only_at_their_length(void **state)
{
    struct buf out = {0};
    struct lock_update u = an_update();
    lock_update_put(&out, &u);
    assert_only_the_whole_parses(&out, is_update);
    lock_status_put(&out, &(struct lock_status){.ino = 1,
                                                .shard = 2,
                                                .token = 3,
                                                .dir = 4,
                                                .revision = 5,
                                                .serial = 6,
                                                .must_ack = true,
                                                .holdings = {two_ranges, 2},
                                                .n_wants = 2,
                                                .wants = {{7, WANT_BLOCKED, two_ranges[0]}, {8, WANT_QUEUED, {0}}},
                                                .n_recalls = 1,
                                                .recalls = {two_ranges[1]}});
    assert_only_the_whole_parses(&out, is_status);
}

static void an_update_with_a_bad_range_or_order_is_malformed(void **state)
{
    struct lock_range unordered[] = {two_ranges[1], two_ranges[0]};
    struct lock_update bad[] = {an_update(), an_update(), an_update(), an_update(),
                                an_update(), an_update(), an_update()};
    bad[0].holdings.ranges = unordered;
    bad[1].wants[1].id = bad[1].wants[0].id;
    bad[2].wants[0].range.first = 3;
    bad[3].wants[0].range.last = LOCK_FLOCK + 1;
    bad[4].wants[0].range.type = LOCK_NONE;
    bad[5].wants[0].flags = WANT_FLAGS_ALL + 1;
    bad[6].flags = UPDATE_FLAGS_ALL + 1;
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        struct buf out = {0};
        lock_update_put(&out, &bad[i]);
        assert_false(is_update(buf_bytes(&out)));
        buf_release(&out);
    }
}

static void a_narrowed_fence_has_the_entries_of_one_shard(void **state)
{
    struct buf whole = {0}, part = {0};
    struct fence f;
    struct fence_entry e;
    fence_put(&whole, &(struct fence){.client = 7});
    for (uint32_t i = 0; i < 4; i++)
        fence_entry_put(&whole, &(struct fence_entry){i % 2, 10 + i, 20 + i});
    assert_false(fence_parse(bytes_of(whole.data, whole.len - 1), &f));
    fence_narrow(buf_bytes(&whole), 2, &part);
    assert_int_equal(part.len, 0);
    fence_narrow(buf_bytes(&whole), 1, &part);
    assert_true(fence_parse(buf_bytes(&part), &f) && f.client == 7);
    assert_true(fence_next(&f, &e) && e.shard == 1 && e.token == 11 && e.dir == 21);
    assert_true(fence_next(&f, &e) && e.token == 13);
    assert_false(fence_next(&f, &e));
    buf_release(&whole);
    buf_release(&part);
}

static void a_narrowed_fence_keeps_its_root_epoch_and_file_token(void **state)
{
    const struct fence heads[] = {{.client = 7, .root_epoch = 3}, {.client = 7, .file_token = 4}};
    for (size_t i = 0; i < ARRAY_LEN(heads); i++) {
        struct buf whole = {0}, part = {0};
        fence_put(&whole, &heads[i]);
        fence_narrow(buf_bytes(&whole), 0, &part);
        assert_true(bytes_eq(buf_bytes(&whole), buf_bytes(&part)));
        buf_release(&whole);
        buf_release(&part);
    }
}

#define TEST(f) cmocka_unit_test(f)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_range_set_behaves_like_an_array_of_types),
        TEST(a_tree_behaves_like_an_array_of_flags),
        TEST(an_update_and_a_status_parse_only_at_their_length),
        TEST(an_update_with_a_bad_range_or_order_is_malformed),
        TEST(a_narrowed_fence_has_the_entries_of_one_shard),
        TEST(a_narrowed_fence_keeps_its_root_epoch_and_file_token),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
