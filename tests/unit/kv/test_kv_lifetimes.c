/* Files with a TTL or an owner, in the state machine. */
#include "kv/expiry/state.h"
#include "kv/txn/txn.h"
#include "tests/unit/kv_help.h"

#define TTL LIFETIME_TTL_XATTR
#define OWNER LIFETIME_OWNER_XATTR
#define DUE_MAX 16u

static struct kv_request attribute(enum kv_op op, const char *key, const char *name)
{
    struct kv_request q = ask(op, key);
    q.xattr_name = bytes_str(name);
    return q;
}

static enum rgkv_err set(struct rig *r, const char *key, const char *name, const char *value)
{
    struct kv_request q = attribute(KV_XATTR_SET, key, name);
    q.data = bytes_str(value);
    return rig_do(r, q);
}

static enum rgkv_err expire(struct rig *r, struct due_file file)
{
    struct kv_command c = {.kind = KV_REQUEST,
                           .request = {.op = KV_EXPIRE, .flags = KV_IF_INO, .shard = file.shard, .ino = file.ino}};
    return rig_apply(r, &c);
}

/* The leader's part, after so much time. */
static void pass(struct rig *r, uint64_t us)
{
    struct due_file files[DUE_MAX];
    r->time_us += us;
    for (unsigned n; (n = kv_due_files(r->kv, r->time_us, files, DUE_MAX));)
        for (unsigned i = 0; i < n; i++)
            expire(r, files[i]);
}

static struct rig *rig_with(const char *name, const char *value)
{
    struct rig *r = rig_new(1);
    assert_int_equal(on(r, KV_MKDIR, "d"), RGKV_OK);
    assert_int_equal(put(r, "d/f", "x"), RGKV_OK);
    assert_int_equal(set(r, "d/f", name, value), RGKV_OK);
    return r;
}

static void end_client(struct rig *r, uint64_t client)
{
    struct buf data = {0};
    lock_target_put(&data, &(struct lock_target){.client = client});
    assert_int_equal(rig_do(r, (struct kv_request){.op = KV_LOCK_END, .key = bytes_str(""), .data = buf_bytes(&data)}),
                     RGKV_OK);
    buf_release(&data);
}

static void a_file_goes_when_its_ttl_has_passed_since_its_last_change(void **state)
{
    struct rig *r = rig_with(TTL, "30");
    pass(r, 29 * SECOND);
    assert_int_equal(append(r, "d/f", bytes_str("y")), RGKV_OK);
    rig_reopen(r);
    pass(r, 30 * SECOND + LIFETIME_GRACE_US - 1);
    assert_int_equal(stat_of(r, "d/f"), RGKV_OK);
    uint64_t dir_version = version_of(r, "d");
    pass(r, 1);
    assert_int_equal(stat_of(r, "d/f"), RGKV_NOT_FOUND);
    assert_true(version_of(r, "d") > dir_version);
    assert_false(kv_has_ttl(r->kv));
    rig_free(r);
}

static void assert_remaining(struct rig *r, const char *seconds)
{
    assert_int_equal(rig_read(r, attribute(KV_XATTR_GET, "d/f", LIFETIME_REMAINING_XATTR)), RGKV_OK);
    assert_true(bytes_eq(r->reply.data, bytes_str(seconds)));
}

static void a_renewal_restarts_the_ttl_without_a_change_and_fails_after_the_expiry(void **state)
{
    struct rig *r = rig_with(TTL, "30");
    uint64_t version = version_of(r, "d/f");
    assert_remaining(r, "30");
    pass(r, 20 * SECOND + SECOND / 2);
    assert_int_equal(put(r, "d/tick", ""), RGKV_OK);
    assert_remaining(r, "9");
    assert_int_equal(set(r, "d/f", TTL, "renew"), RGKV_OK);
    rig_reopen(r);
    assert_remaining(r, "30");
    assert_int_equal(version_of(r, "d/f"), version);
    pass(r, 30 * SECOND + LIFETIME_GRACE_US - 1);
    assert_int_equal(put(r, "d/tick", ""), RGKV_OK);
    assert_remaining(r, "0");
    pass(r, SECOND);
    assert_int_equal(set(r, "d/f", TTL, "renew"), RGKV_NOT_FOUND);
    rig_free(r);
}

static void only_a_ttl_can_be_renewed_and_the_remaining_time_is_read_only(void **state)
{
    struct rig *r = rig_with(OWNER, "mount");
    assert_int_equal(set(r, "d/f", TTL, "renew"), RGKV_NO_DATA);
    assert_int_equal(set(r, "d/f", OWNER, "renew"), RGKV_INVALID);
    assert_int_equal(rig_read(r, attribute(KV_XATTR_GET, "d/f", LIFETIME_REMAINING_XATTR)), RGKV_NO_DATA);
    assert_int_equal(set(r, "d/f", TTL, "30"), RGKV_OK);
    assert_int_equal(set(r, "d/f", LIFETIME_REMAINING_XATTR, "5"), RGKV_NOT_PERMITTED);
    assert_int_equal(rig_do(r, attribute(KV_XATTR_REMOVE, "d/f", LIFETIME_REMAINING_XATTR)), RGKV_NOT_PERMITTED);
    assert_remaining(r, "30");
    rig_free(r);
}

static void a_group_with_an_older_format_refuses_a_renewal(void **state)
{
    struct rig *r = rig_new_first(1);
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_KEYS - 1}), RGKV_OK);
    rig_serve_all(r);
    assert_int_equal(put(r, "f", "x"), RGKV_OK);
    assert_int_equal(set(r, "f", TTL, "30"), RGKV_OK);
    assert_int_equal(set(r, "f", TTL, "renew"), RGKV_INVALID);
    assert_int_equal(rig_read(r, attribute(KV_XATTR_GET, "f", LIFETIME_REMAINING_XATTR)), RGKV_NO_DATA);
    rig_free(r);
}

static void a_change_overtakes_a_proposed_removal(void **state)
{
    struct rig *r = rig_with(TTL, "1");
    struct due_file file;
    r->time_us += 2 * SECOND;
    assert_int_equal(kv_due_files(r->kv, r->time_us, &file, 1), 1);
    assert_int_equal(on(r, KV_SETATTR, "d/f"), RGKV_OK);
    assert_int_equal(expire(r, file), RGKV_STALE);
    assert_int_equal(stat_of(r, "d/f"), RGKV_OK);
    rig_free(r);
}

static void a_file_that_replaces_another_does_not_inherit_its_lifetime(void **state)
{
    struct rig *r = rig_with(TTL, "1");
    assert_int_equal(put(r, "d/new", "y"), RGKV_OK);
    assert_int_equal(rename_to(r, KV_RENAME, "d/new", "d/f", 0), RGKV_OK);
    assert_false(kv_has_ttl(r->kv));
    pass(r, 5 * SECOND);
    assert_int_equal(stat_of(r, "d/f"), RGKV_OK);
    rig_free(r);
}

static void all_names_of_a_file_go_together(void **state)
{
    struct rig *r = rig_with(TTL, "1");
    assert_int_equal(rename_to(r, KV_HARD_LINK, "d/f", "d/g", 0), RGKV_OK);
    assert_int_equal(rename_to(r, KV_HARD_LINK, "d/f", "d/h", 0), RGKV_OK);
    struct due_file file = {.ino = r->last.reply.attr.ino};
    r->time_us += 2 * SECOND;
    assert_int_equal(expire(r, file), RGKV_OK);
    assert_int_equal(set(r, "d/h", TTL, "3600"), RGKV_NOT_FOUND);
    assert_int_equal(on(r, KV_RMDIR, "d"), RGKV_OK);
    assert_false(kv_has_ttl(r->kv));
    rig_free(r);
}

static void a_group_of_0_8_0_removes_one_name_with_each_entry(void **state)
{
    struct rig *r = rig_new_first(1);
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_WATCHES}), RGKV_OK);
    rig_serve_all(r);
    assert_int_equal(on(r, KV_MKDIR, "d"), RGKV_OK);
    assert_int_equal(put(r, "d/f", "x"), RGKV_OK);
    assert_int_equal(rename_to(r, KV_HARD_LINK, "d/f", "d/g", 0), RGKV_OK);
    assert_int_equal(set(r, "d/f", TTL, "1"), RGKV_OK);
    r->time_us += 2 * SECOND;
    assert_int_equal(expire(r, (struct due_file){.ino = r->last.reply.attr.ino}), RGKV_OK);
    assert_int_equal(stat_of(r, "d/f"), RGKV_NOT_FOUND);
    assert_int_equal(stat_of(r, "d/g"), RGKV_OK);
    pass(r, 0);
    assert_int_equal(on(r, KV_RMDIR, "d"), RGKV_OK);
    rig_free(r);
}

static const struct txn_caller user = {.uid = 1000, .gid = 1000, .checks_modes = true, .root_mode = 0755};

static void set_mode(struct rig *r, const char *key, uint32_t mode)
{
    struct kv_request q = ask(KV_SETATTR, key);
    q.set = KV_SET_MODE;
    q.mode = mode;
    assert_int_equal(rig_do(r, q), RGKV_OK);
}

/* Everybody may change d/f, d/a/b/g and their directories. The two are one file. */
static struct rig *rig_with_link(void)
{
    static const char *const keys[] = {"d", "d/a", "d/a/b", "d/f"};
    struct rig *r = rig_with(TTL, "1000");
    assert_int_equal(on(r, KV_MKDIR, "d/a"), RGKV_OK);
    assert_int_equal(on(r, KV_MKDIR, "d/a/b"), RGKV_OK);
    for (unsigned i = 0; i < ARRAY_LEN(keys); i++)
        set_mode(r, keys[i], 0777);
    assert_int_equal(rename_to(r, KV_HARD_LINK, "d/f", "d/a/b/g", 0), RGKV_OK);
    return r;
}

/* An ordinary request and a transaction must both have this outcome. */
static void user_sets_ttl(struct rig *r, enum rgkv_err outcome)
{
    struct buf data = {0};
    struct kv_request q = attribute(KV_XATTR_SET, "d/f", TTL);
    buf_put(&data, bytes_of("5", 2));
    txn_caller_put(&data, &user);
    q.data = buf_bytes(&data);
    assert_int_equal(rig_do(r, q), outcome);
    buf_clear(&data);
    txn_caller_put(&data, &user);
    struct txn_line line = {.verb = TXN_SET_XATTR, .number = 1, .key = q.key, .data = bytes_str("5")};
    line.xattr_name = q.xattr_name;
    txn_line_put(&data, &line);
    q = (struct kv_request){.op = KV_TXN, .key = bytes_str(""), .data = buf_bytes(&data)};
    assert_int_equal(rig_do(r, q), outcome);
    buf_release(&data);
}

static void a_user_must_be_able_to_remove_each_name(void **state)
{
    struct rig *r = rig_with_link();
    set_mode(r, "d/a/b", 0755);
    user_sets_ttl(r, RGKV_DENIED);
    set_mode(r, "d/a/b", 01777);
    user_sets_ttl(r, RGKV_NOT_PERMITTED);
    set_mode(r, "d/a/b", 0777);
    set_mode(r, "d/a", 0700);
    user_sets_ttl(r, RGKV_DENIED);
    pass(r, 10 * SECOND);
    set_mode(r, "d/a", 0711);
    user_sets_ttl(r, RGKV_OK);
    pass(r, 10 * SECOND);
    assert_int_equal(stat_of(r, "d/a/b/g"), RGKV_NOT_FOUND);
    rig_free(r);
}

static void a_credential_must_reach_each_name(void **state)
{
    struct rig *r = rig_with_link();
    struct kv_request q = attribute(KV_XATTR_SET, "d/a/b/g", OWNER);
    assert_int_equal(stat_of(r, "d/a"), RGKV_OK);
    q.within = r->reply.attr.ino;
    q.data = bytes_str("mount");
    assert_int_equal(rig_do(r, q), RGKV_NOT_PERMITTED);
    assert_int_equal(rename_to(r, KV_RENAME, "d/f", "d/a/f", 0), RGKV_OK);
    assert_int_equal(rig_do(r, q), RGKV_OK);
    rig_free(r);
}

static void a_shard_that_is_copied_removes_files_and_takes_the_others_along(void **state)
{
    struct rig *from = rig_with(TTL, "1"), *to = rig_new_blank(1);
    assert_int_equal(put(from, "later", "x"), RGKV_OK);
    assert_int_equal(set(from, "later", TTL, "10"), RGKV_OK);
    assert_int_equal(rig_apply(from, &(struct kv_command){.kind = KV_COPY, .epoch = 2, .round = 1}), RGKV_OK);
    pass(from, 2 * SECOND);
    assert_int_equal(stat_of(from, "d/f"), RGKV_NOT_FOUND);
    to->time_us = 1000 * SECOND;
    assert_int_equal(rig_shard(to, KV_IMPORT, 0, 2, 1), RGKV_OK);
    rig_copy(from, to, 2, 200);
    assert_int_equal(rig_shard(to, KV_ACTIVATE, 0, 2, 0), RGKV_OK);
    pass(to, 8 * SECOND);
    assert_int_equal(stat_of(to, "later"), RGKV_OK);
    pass(to, LIFETIME_GRACE_US);
    assert_int_equal(stat_of(to, "later"), RGKV_NOT_FOUND);
    rig_free(from);
    rig_free(to);
}

static void the_files_of_an_ended_session_go_also_after_a_restart(void **state)
{
    struct rig *r = rig_with(OWNER, "mount host");
    end_client(r, r->client + 1);
    pass(r, 3600 * SECOND);
    assert_int_equal(stat_of(r, "d/f"), RGKV_OK);
    end_client(r, r->client);
    assert_int_equal(put(r, "d/next", "x"), RGKV_OK);
    assert_int_equal(set(r, "d/next", OWNER, "mount"), RGKV_OK);
    rig_reopen(r);
    pass(r, 0);
    assert_int_equal(stat_of(r, "d/f"), RGKV_NOT_FOUND);
    assert_int_equal(stat_of(r, "d/next"), RGKV_OK);
    rig_free(r);
}

static void each_attribute_is_removed_by_itself(void **state)
{
    struct rig *r = rig_with(OWNER, "mount");
    assert_int_equal(rig_do(r, attribute(KV_XATTR_REMOVE, "d/f", TTL)), RGKV_NO_DATA);
    assert_int_equal(set(r, "d/f", TTL, "5"), RGKV_OK);
    assert_int_equal(rig_do(r, attribute(KV_XATTR_REMOVE, "d/f", OWNER)), RGKV_OK);
    end_client(r, r->client);
    pass(r, SECOND);
    assert_int_equal(rig_read(r, attribute(KV_XATTR_GET, "d/f", TTL)), RGKV_OK);
    assert_true(bytes_eq(r->reply.data, bytes_str("5")));
    assert_int_equal(rig_do(r, attribute(KV_XATTR_REMOVE, "d/f", TTL)), RGKV_OK);
    pass(r, 60 * SECOND);
    assert_int_equal(stat_of(r, "d/f"), RGKV_OK);
    rig_free(r);
}

static void bad_values_and_other_types_are_refused(void **state)
{
    static const char *const bad[] = {"", "0", "-1", "1 ", "1s", "315360001", "18446744073709551617"};
    struct rig *r = rig_with(TTL, "315360000");
    for (unsigned i = 0; i < ARRAY_LEN(bad); i++)
        assert_int_equal(set(r, "d/f", TTL, bad[i]), RGKV_INVALID);
    assert_int_equal(set(r, "d/f", OWNER, "mounted"), RGKV_INVALID);
    assert_int_equal(set(r, "d", TTL, "1"), RGKV_IS_DIR);
    struct kv_request q = attribute(KV_XATTR_SET, "d/f", TTL);
    q.data = bytes_str("1");
    q.flags = KV_CREATE_ONLY;
    assert_int_equal(rig_do(r, q), RGKV_EXISTS);
    rig_free(r);
}

static void attributes_from_before_the_format_remove_nothing(void **state)
{
    struct rig *r = rig_new_first(1);
    rig_serve_all(r);
    assert_int_equal(put(r, "f", "x"), RGKV_OK);
    assert_int_equal(set(r, "f", TTL, "1"), RGKV_OK);
    assert_int_equal(set(r, "f", OWNER, "mount"), RGKV_OK);
    rig_format(r);
    assert_int_equal(append(r, "f", bytes_str("y")), RGKV_OK);
    rig_reopen(r);
    end_client(r, r->client);
    pass(r, 60 * SECOND);
    assert_int_equal(stat_of(r, "f"), RGKV_OK);
    assert_int_equal(rig_read(r, attribute(KV_XATTR_GET, "f", TTL)), RGKV_NO_DATA);
    rig_free(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_goes_when_its_ttl_has_passed_since_its_last_change),
        cmocka_unit_test(a_renewal_restarts_the_ttl_without_a_change_and_fails_after_the_expiry),
        cmocka_unit_test(only_a_ttl_can_be_renewed_and_the_remaining_time_is_read_only),
        cmocka_unit_test(a_group_with_an_older_format_refuses_a_renewal),
        cmocka_unit_test(a_change_overtakes_a_proposed_removal),
        cmocka_unit_test(a_file_that_replaces_another_does_not_inherit_its_lifetime),
        cmocka_unit_test(all_names_of_a_file_go_together),
        cmocka_unit_test(a_group_of_0_8_0_removes_one_name_with_each_entry),
        cmocka_unit_test(a_user_must_be_able_to_remove_each_name),
        cmocka_unit_test(a_credential_must_reach_each_name),
        cmocka_unit_test(a_shard_that_is_copied_removes_files_and_takes_the_others_along),
        cmocka_unit_test(the_files_of_an_ended_session_go_also_after_a_restart),
        cmocka_unit_test(each_attribute_is_removed_by_itself),
        cmocka_unit_test(bad_values_and_other_types_are_refused),
        cmocka_unit_test(attributes_from_before_the_format_remove_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
