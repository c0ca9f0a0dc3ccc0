/* Bytes, readers, errors: the bottom of everything. */
#include "tests/unit/unit.h"

#define XXH_INLINE_ALL
#define XXH_NO_INLINE_HINTS 1 /* With -Og, GCC cannot inline what xxHash demands. */
#define XXH_VECTOR XXH_SCALAR
#include <xxhash.h>

#include "base/bytes.h"
#include "base/hash_table.h"
#include "base/prng.h"
#include "tests/unit/colliding_names.h"

static void numbers_survive_a_round_trip_in_both_byte_orders(void **state)
{
    struct buf b = {0};
    buf_put_u8(&b, 0xab);
    buf_put_le16(&b, 0x1234);
    buf_put(&b, bytes_str("\x12\x34"));
    buf_put_le32(&b, 0xdeadbeef);
    buf_put(&b, bytes_str("\xde\xad\xbe\xef"));
    buf_put_le64(&b, UINT64_MAX - 1);
    buf_put(&b, bytes_str("\xff\xff\xff\xff\xff\xff\xff\xfe"));
    struct reader r = reader_of(buf_bytes(&b));
    assert_int_equal(read_u8(&r), 0xab);
    assert_int_equal(read_le16(&r), 0x1234);
    assert_int_equal(read_be16(&r), 0x1234);
    assert_int_equal(read_le32(&r), 0xdeadbeef);
    assert_int_equal(read_be32(&r), 0xdeadbeef);
    assert_true(read_le64(&r) == UINT64_MAX - 1);
    assert_true(read_be64(&r) == UINT64_MAX - 1);
    assert_true(r.ok);
    assert_int_equal(r.rest.len, 0);
    buf_release(&b);
}

static void a_reader_that_ran_dry_stays_false(void **state)
{
    struct reader r = reader_of(bytes_str("abc"));
    assert_int_equal(read_le64(&r), 0);
    assert_false(r.ok);
    assert_int_equal(read_u8(&r), 0);
    assert_false(r.ok);
}

static void a_prefix_sorts_before_what_it_begins(void **state)
{
    assert_true(bytes_cmp(bytes_str("ab"), bytes_str("abc")) < 0);
    assert_true(bytes_cmp(bytes_str("b"), bytes_str("abc")) > 0);
    assert_true(bytes_cmp(BYTES_EMPTY, BYTES_EMPTY) == 0);
    assert_true(bytes_starts(bytes_str("abc"), bytes_str("ab")));
    assert_false(bytes_starts(bytes_str("ab"), bytes_str("abc")));
}

static void text_is_appended_without_its_nul(void **state)
{
    struct buf b = {0};
    buf_printf(&b, "%d-%s", 42, "x");
    buf_printf(&b, "!");
    assert_true(bytes_eq(buf_bytes(&b), bytes_str("42-x!")));
    buf_release(&b);
}

static void every_error_has_a_name_and_a_sentence(void **state)
{
    for (int e = 0; e < RGKV_ERR_COUNT; e++) {
        assert_true(strlen(rgkv_err_name(e)) > 0);
        assert_true(strlen(rgkv_err_sentence(e)) > 0);
        assert_true((rgkv_err_errno(e) == 0) == (e == RGKV_OK));
    }
}

static void the_same_seed_gives_the_same_numbers(void **state)
{
    struct prng a, b;
    prng_init(&a, 7);
    prng_init(&b, 7);
    for (int i = 0; i < 1000; i++) {
        uint64_t x = prng_between(&a, 10, 20);
        assert_true(x >= 10 && x <= 20);
        assert_true(x == prng_between(&b, 10, 20));
    }
}

/* Stored checksums must not depend on the processor. This file compiles XXH3 without vector instructions. */
static void hashes_equal_those_of_scalar_code_at_any_length_and_alignment(void **state)
{
    static uint8_t data[1 << 20];
    struct prng prng;
    prng_init(&prng, 1);
    for (size_t i = 0; i < sizeof(data); i++)
        data[i] = (uint8_t)prng_next(&prng);
    for (size_t len = 0; len < sizeof(data) - 64; len += len < 2200 ? 1 : len / 2) {
        struct bytes b = bytes_of(data + prng_between(&prng, 0, 63), len);
        uint64_t seed = prng_next(&prng);
        assert_int_equal(hash64(b), XXH3_64bits(b.data, b.len));
        assert_int_equal(hash64_seeded(b, seed), XXH3_64bits_withSeed(b.data, b.len, seed));
    }
}

#define N_NAMES 1000u

static unsigned longest_chain_of_colliding_names(void)
{
    static struct item {
        char name[COLLIDING_NAME_BYTES];
        UT_hash_handle hh;
    } items[N_NAMES];
    struct item *table = NULL;
    unsigned longest = 0;
    for (unsigned i = 0; i < N_NAMES; i++) {
        colliding_name(i, items[i].name);
        HASH_ADD_STR(table, name, &items[i]);
    }
    for (unsigned i = 0; i < table->hh.tbl->num_buckets; i++)
        longest = MAX(longest, table->hh.tbl->buckets[i].count);
    HASH_CLEAR(hh, table);
    return longest;
}

static void a_secret_spreads_colliding_names_over_a_table(void **state)
{
    struct hash_secret secret;
    struct prng prng;
    prng_init(&prng, 1);
    for (size_t i = 0; i < sizeof(secret.random); i++)
        secret.random[i] = (uint8_t)prng_between(&prng, 0, UINT8_MAX);
    assert_int_equal(longest_chain_of_colliding_names(), N_NAMES);
    secret_hash_use(&secret);
    assert_in_range(longest_chain_of_colliding_names(), 1, 20);
    secret_hash_use(NULL);
}

struct tagged {
    int kind;
    union {
        uint8_t small;
        uint64_t large[3];
    };
};

static void assign_small(struct tagged *t)
{
    *t = (struct tagged){.kind = 1, .small = 0};
}

/* C does not require this, and GCC does it only with -fzero-init-padding-bits=unions, which configure adds. */
static void an_initializer_zeroes_the_rest_of_a_union(void **state)
{
    void (*volatile assign)(struct tagged *) = assign_small; /* The compiler must not see the old bytes. */
    struct tagged t = {.large = {UINT64_MAX, UINT64_MAX, UINT64_MAX}};
    assign(&t);
    assert_int_equal(t.large[0] | t.large[1] | t.large[2], 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers_survive_a_round_trip_in_both_byte_orders),
        cmocka_unit_test(a_reader_that_ran_dry_stays_false),
        cmocka_unit_test(a_prefix_sorts_before_what_it_begins),
        cmocka_unit_test(text_is_appended_without_its_nul),
        cmocka_unit_test(every_error_has_a_name_and_a_sentence),
        cmocka_unit_test(the_same_seed_gives_the_same_numbers),
        cmocka_unit_test(hashes_equal_those_of_scalar_code_at_any_length_and_alignment),
        cmocka_unit_test(a_secret_spreads_colliding_names_over_a_table),
        cmocka_unit_test(an_initializer_zeroes_the_rest_of_a_union),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
