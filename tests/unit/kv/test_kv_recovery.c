/* A shard that is suspended and revived after a lost majority (P34). */
#include "base/history_id.h"
#include "kv/expiry/state.h"
#include "kv/lock/state.h"
#include "tests/unit/kv_help.h"

#define MANY_FILES 1500u /* More than one KV_REVIVE renumbers. */

static struct kv_shard_status status_of(struct rig *r)
{
    struct kv_shard_status s;
    kv_shard_status(r->kv, 0, &s);
    return s;
}

static void recover(struct rig *r, uint64_t id)
{
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_RECOVER, .recovery_id = id}), RGKV_OK);
}

/* The machine restarts after each command. Returns their number. */
static unsigned revive(struct rig *r, uint64_t epoch, bool renumber)
{
    unsigned commands = 0;
    for (; status_of(r).state != KV_PREPARED; commands++) {
        struct kv_command c = {.kind = KV_REVIVE, .epoch = epoch, .renumber = renumber};
        assert_int_equal(rig_apply(r, &c), RGKV_OK);
        rig_reopen(r);
    }
    assert_int_equal(rig_shard(r, KV_ACTIVATE, 0, epoch, 0), RGKV_OK);
    return commands;
}

static struct kv_attr attr_of(struct rig *r, const char *key)
{
    assert_int_equal(rig_read(r, ask(KV_STAT, key)), RGKV_OK);
    return r->reply.attr;
}

/* A request of the shard's present life. */
static enum rgkv_err run(struct rig *r, struct kv_request q)
{
    struct kv_command c = {.kind = KV_REQUEST, .request = q};
    c.request.client = r->client;
    c.request.seq = c.request.floor = ++r->seq;
    c.request.born_us = status_of(r).time_us;
    return rig_apply(r, &c);
}

static void set(struct rig *r, const char *key, const char *name, const char *value)
{
    struct kv_request q = ask(KV_XATTR_SET, key);
    q.xattr_name = bytes_str(name);
    q.data = bytes_str(value);
    assert_int_equal(run(r, q), RGKV_OK);
}

static struct rig *rig_with_file(void)
{
    struct rig *r = rig_new(1);
    assert_int_equal(on(r, KV_MKDIR, "d"), RGKV_OK);
    assert_int_equal(put(r, "d/f", "x"), RGKV_OK);
    return r;
}

static unsigned count_due(struct rig *r, uint64_t after_us)
{
    struct due_file files[4];
    return kv_due_files(r->kv, r->time_us + after_us, files, ARRAY_LEN(files));
}

static void no_command_of_a_move_ends_a_suspension(void **state)
{
    struct rig *r = rig_with_file();
    recover(r, 5);
    rig_reopen(r);
    const enum kv_command_kind kinds[] = {KV_IMPORT, KV_FREEZE, KV_ACTIVATE, KV_THAW, KV_DROP, KV_COPY};
    for (unsigned i = 0; i < ARRAY_LEN(kinds); i++)
        for (uint64_t epoch = 1; epoch <= 2; epoch++)
            assert_int_equal(rig_shard(r, kinds[i], 0, epoch, 0), RGKV_STALE);
    assert_int_equal(put(r, "d/f", "y"), RGKV_MOVING);
    assert_int_equal(kv_recovery_id(r->kv), 5);
    assert_int_equal(rig_shard(r, KV_DISCARD, 0, 1, 0), RGKV_STALE);
    assert_int_equal(rig_shard(r, KV_DISCARD, 0, 2, 0), RGKV_OK);
    assert_int_equal(status_of(r).state, KV_NONE);
    rig_free(r);
}

static void two_survivors_at_one_epoch_give_out_different_versions(void **state)
{
    uint64_t versions[2];
    for (unsigned i = 0; i < 2; i++) {
        struct rig *r = rig_with_file();
        recover(r, 100 + i);
        revive(r, 2, false);
        assert_int_equal(run(r, ask(KV_PUT, "d/f")), RGKV_OK);
        versions[i] = attr_of(r, "d/f").version;
        rig_free(r);
    }
    assert_true(MAX(versions[0], versions[1]) - MIN(versions[0], versions[1]) > 1000000);
}

static void two_survivors_at_one_epoch_give_out_different_inode_numbers_below_2_to_the_53(void **state)
{
    uint64_t numbers[2];
    for (uint32_t i = 0; i < 2; i++) {
        struct rig *r = rig_with_file();
        recover(r, history_next(0, 0, i));
        revive(r, 2, false);
        assert_int_equal(run(r, ask(KV_PUT, "d/g")), RGKV_OK);
        numbers[i] = attr_of(r, "d/g").ino;
        assert_true(kv_ino_shown(numbers[i], 1) < UINT64_C(1) << 51);
        rig_free(r);
    }
    assert_true(MAX(numbers[0], numbers[1]) - MIN(numbers[0], numbers[1]) > 1000000);
}

/* The node chose the second id before it had applied the first one, and its clock is behind. */
static void an_id_that_is_raised_keeps_its_random_bits(void **state)
{
    struct rig *r = rig_with_file();
    const uint64_t first = history_next(0, 2000000000, 7);
    recover(r, first);
    recover(r, history_next(0, 1900000000, 12345));
    assert_true(kv_recovery_id(r->kv) > first);
    assert_int_equal((uint32_t)kv_recovery_id(r->kv), 12345);
    rig_free(r);
}

static void ids_rise_and_are_random_whatever_the_clock_says(void **state)
{
    const uint64_t clocks_s[] = {0, 1, 1800000000, UINT32_MAX, UINT64_MAX / 1000000};
    for (unsigned i = 0; i < ARRAY_LEN(clocks_s) * ARRAY_LEN(clocks_s); i++) {
        const uint64_t clock_id = clocks_s[i / ARRAY_LEN(clocks_s)], wall_s = clocks_s[i % ARRAY_LEN(clocks_s)];
        const uint64_t first = history_next(clock_id, wall_s, UINT32_MAX), second = history_next(first, wall_s, 0);
        assert_true(!history_is_random(clock_id) && history_is_random(first));
        assert_true(clock_id < first && first < second);
    }
}

static void a_ttl_keeps_the_time_that_it_had_left(void **state)
{
    struct rig *r = rig_with_file();
    set(r, "d/f", LIFETIME_TTL_XATTR, "100");
    r->time_us += 40 * SECOND;
    recover(r, 1);
    revive(r, 2, true);
    assert_int_equal(count_due(r, 59 * SECOND), 0);
    assert_int_equal(count_due(r, 61 * SECOND), 1);
    rig_free(r);
}

static void sessions_end_and_their_ephemeral_files_become_due(void **state)
{
    struct rig *r = rig_with_file();
    set(r, "d/f", LIFETIME_OWNER_XATTR, LIFETIME_OWNER_VALUE);
    assert_int_equal(kv_lock_counts(r->kv).sessions, 1);
    recover(r, 1);
    revive(r, 2, true);
    assert_int_equal(kv_lock_counts(r->kv).sessions, 0);
    assert_int_equal(count_due(r, 0), 1);
    rig_free(r);
}

static void every_file_is_renumbered_once_and_keeps_its_version(void **state)
{
    struct rig *r = rig_with_file();
    struct kv_attr dir = attr_of(r, "d"), before[MANY_FILES];
    char name[16];
    for (unsigned i = 0; i < MANY_FILES; i++) {
        snprintf(name, sizeof(name), "d/%04u", i);
        assert_int_equal(put(r, name, name), RGKV_OK);
        before[i] = attr_of(r, name);
    }
    recover(r, 1);
    assert_true(revive(r, 2, true) > 1);
    uint64_t first = attr_of(r, "d/0000").ino;
    assert_true(first > before[MANY_FILES - 1].ino);
    for (unsigned i = 0; i < MANY_FILES; i++) {
        snprintf(name, sizeof(name), "d/%04u", i);
        assert_int_equal(attr_of(r, name).ino, first + i);
        assert_int_equal(attr_of(r, name).version, before[i].version);
    }
    assert_int_equal(attr_of(r, "d").ino, dir.ino);
    rig_free(r);
}

static void inode_numbers_grow_when_the_bits_of_the_life_wrap_around(void **state)
{
    struct rig *r = rig_with_file();
    uint64_t old = attr_of(r, "d/f").ino;
    recover(r, 1);
    revive(r, 2049, false);
    assert_int_equal(run(r, ask(KV_PUT, "d/g")), RGKV_OK);
    assert_true(attr_of(r, "d/g").ino > old + 1000000);
    assert_int_equal(attr_of(r, "d/f").ino, old);
    rig_free(r);
}

static void inode_numbers_grow_through_more_recoveries_than_the_lives_last_for(void **state)
{
    struct rig *r = rig_with_file();
    uint64_t last = attr_of(r, "d/f").ino;
    for (uint64_t epoch = 2; epoch < 120; epoch++) {
        recover(r, epoch);
        revive(r, epoch, true);
        const uint64_t ino = attr_of(r, "d/f").ino;
        assert_true(ino > last + 1000000 && ino >> INO_SHARD_BIT == 1);
        last = ino;
    }
    rig_free(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_command_of_a_move_ends_a_suspension),
        cmocka_unit_test(two_survivors_at_one_epoch_give_out_different_versions),
        cmocka_unit_test(two_survivors_at_one_epoch_give_out_different_inode_numbers_below_2_to_the_53),
        cmocka_unit_test(an_id_that_is_raised_keeps_its_random_bits),
        cmocka_unit_test(ids_rise_and_are_random_whatever_the_clock_says),
        cmocka_unit_test(a_ttl_keeps_the_time_that_it_had_left),
        cmocka_unit_test(sessions_end_and_their_ephemeral_files_become_due),
        cmocka_unit_test(every_file_is_renumbered_once_and_keeps_its_version),
        cmocka_unit_test(inode_numbers_grow_when_the_bits_of_the_life_wrap_around),
        cmocka_unit_test(inode_numbers_grow_through_more_recoveries_than_the_lives_last_for),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
