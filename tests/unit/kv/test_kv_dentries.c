/* Files and directories keep their numbers, and a directory's contents keep their keys when it is renamed (dentry.c).
 * */
#include "tests/unit/kv_move_help.h"

static char number_key[64];

/* "/number" or "/number/name" of what is at the key. */
static const char *by_number(struct rig *r, const char *key, const char *name)
{
    assert_int_equal(stat_of(r, key), RGKV_OK);
    snprintf(number_key, sizeof(number_key), "/%016lx%s%s", r->reply.attr.ino, *name ? "/" : "", name);
    return number_key;
}

/* Does not count the row that marks the shard as indexed. */
static uint64_t index_rows(struct rig *r) { return rows_of_table(r, "\0\0n", 3) + rows_of_table(r, "\0\0b", 3) - 1; }

static void a_rename_of_a_directory_writes_little_whatever_is_below(void **state)
{
    struct rig *r = rig_new(1);
    char key[64];
    r->batch = 500;
    on(r, KV_MKDIR, "a");
    for (unsigned k = 0; k < 20000; k++) {
        snprintf(key, sizeof(key), "a/%u", k);
        assert_int_equal(put(r, key, key), RGKV_OK);
    }
    rig_save(r);
    kv_full_at(r->kv, 2000); /* bytes of rows that are not in the table yet */
    assert_int_equal(rename_to(r, KV_RENAME, "a", "b", 0), RGKV_OK);
    rig_finish(r);
    assert_false(kv_full(r->kv));
    assert_value(r, "b/19999", "a/19999");
    rig_free(r);
}

static void a_plain_key_has_no_row_more_than_before(void **state)
{
    struct rig *r = rig_new(1);
    put(r, "f", "1");
    append(r, "g", bytes_str("1"));
    assert_int_equal(index_rows(r), 0);
    rename_to(r, KV_RENAME, "f", "h", 0);
    assert_int_equal(index_rows(r), 1);
    on(r, KV_DELETE, "h");
    assert_int_equal(index_rows(r), 0);
    rig_free(r);
}

static void old_directories_keep_what_they_hold_under_any_name(void **state)
{
    struct rig *r = rig_new_first(1);
    rig_serve_all(r);
    on(r, KV_MKDIR, "a");
    on(r, KV_MKDIR, "a/b");
    put(r, "a/b/f", "old");
    rig_format(r);
    assert_int_equal(rename_to(r, KV_RENAME, "a/b", "c", 0), RGKV_OK);
    assert_int_equal(on(r, KV_MKDIR, "a/b"), RGKV_OK); /* another one of that name */
    assert_int_equal(stat_of(r, "a/b/f"), RGKV_NOT_FOUND);
    put(r, "a/b/f", "new");
    assert_int_equal(rename_to(r, KV_RENAME, "a", "c/a", 0), RGKV_OK);
    assert_value(r, "c/f", "old");
    assert_value(r, "c/a/b/f", "new");
    assert_int_equal(rename_to(r, KV_RENAME, "c", "c/a/x", 0), RGKV_LOOP);
    assert_int_equal(rename_to(r, KV_RENAME, "c", "c/a/b/x", 0), RGKV_LOOP);
    assert_int_equal(rename_to(r, KV_EXCHANGE, "c", "c/a/b", 0), RGKV_LOOP);
    rig_reopen(r);
    assert_value(r, "c/a/b/f", "new");
    const char *all[] = {"c/a/b/f", "c/a/b", "c/a", "c/f", "c"};
    for (unsigned i = 0; i < ARRAY_LEN(all); i++)
        assert_int_equal(on(r, strlen(all[i]) % 2 && strchr(all[i], 'f') ? KV_DELETE : KV_RMDIR, all[i]), RGKV_OK);
    assert_int_equal(index_rows(r), 0);
    rig_free(r);
}

static void what_is_open_is_found_wherever_it_was_renamed_to(void **state)
{
    struct rig *r = rig_new(1);
    on(r, KV_MKDIR, "d");
    put(r, "d/f", "0123456789");
    stat_of(r, "d/f");
    uint64_t ino = r->reply.attr.ino, version = r->reply.attr.version;
    rename_to(r, KV_RENAME, "d/f", "g", 0);
    put(r, "d/f", "another");
    struct kv_range range = {3, 3};
    struct kv_request q = ask(KV_PATCH, "d/f");
    q.flags = KV_IF_INO;
    q.ino = ino;
    q.data = bytes_str("abc");
    q.n_ranges = 1;
    q.ranges = &range;
    assert_int_equal(get_of(r, "d/f", ino, version, 0, 10), RGKV_OK);
    assert_int_equal(rig_do(r, q), RGKV_OK);
    assert_value(r, "g", "012abc6789");
    assert_value(r, "d/f", "another");
    struct kv_request x = ask(KV_XATTR_SET, "d/f");
    x.flags = KV_IF_INO;
    x.ino = ino;
    x.key2 = bytes_str("user.a");
    x.data = bytes_str("1");
    assert_int_equal(rig_do(r, x), RGKV_OK);
    x = ask(KV_XATTR_GET, "g");
    x.key2 = bytes_str("user.a");
    assert_int_equal(rig_read(r, x), RGKV_OK);
    struct kv_request more = ask(KV_APPEND, "d/f"), stat = ask(KV_STAT, "d/f");
    more.flags = stat.flags = KV_IF_INO;
    more.ino = stat.ino = ino;
    more.data = bytes_str("+");
    assert_int_equal(rig_do(r, more), RGKV_OK);
    assert_value(r, "g", "012abc6789+");
    assert_int_equal(rig_read(r, stat), RGKV_OK);
    assert_true(r->reply.attr.ino == ino);
    on(r, KV_DELETE, "g");
    q.key = bytes_str("d/f");
    assert_int_equal(rig_do(r, q), RGKV_NOT_FOUND);
    assert_int_equal(rig_do(r, more), RGKV_OK); /* its file is gone: the name has another one */
    assert_value(r, "d/f", "another+");
    rig_free(r);
}

static void who_must_stay_here_reaches_no_file_elsewhere_by_its_number(void **state)
{
    struct rig *r = rig_new(1);
    on(r, KV_MKDIR, "mine");
    on(r, KV_MKDIR, "secret");
    put(r, "secret/f", "before");
    stat_of(r, "secret/f");
    uint64_t ino = r->reply.attr.ino, version = r->reply.attr.version;
    static const enum kv_op writes[] = {KV_PATCH, KV_APPEND, KV_SETATTR, KV_XATTR_SET},
                            reads[] = {KV_STAT, KV_GET, KV_XATTR_LIST};
    for (unsigned i = 0; i < ARRAY_LEN(writes); i++) {
        struct kv_request q = ask(writes[i], "mine/none");
        q.flags = KV_IF_INO | KV_HERE | (writes[i] == KV_APPEND ? KV_MUST_EXIST : 0);
        q.key2 = bytes_str(writes[i] == KV_XATTR_SET ? "user.a" : "");
        q.ino = ino;
        assert_int_equal(rig_do(r, q), RGKV_NOT_FOUND);
        q.flags &= ~(uint32_t)KV_HERE;
        assert_int_equal(rig_do(r, q), RGKV_OK); /* anybody else */
    }
    for (unsigned i = 0; i < ARRAY_LEN(reads); i++) {
        struct kv_request q = ask(reads[i], "mine/none");
        q.flags = KV_IF_INO | KV_HERE;
        q.ino = ino;
        assert_int_equal(rig_read(r, q), RGKV_NOT_FOUND);
    }
    struct kv_request old = ask(KV_GET, "mine/none");
    old.flags = KV_IF_INO | KV_IF_VERSION | KV_HERE;
    old.ino = ino;
    old.version = version;
    assert_int_equal(rig_read(r, old), RGKV_NOT_FOUND);
    rig_free(r);
}

static void a_directory_is_worked_in_by_its_number(void **state)
{
    struct rig *r = rig_new(1);
    char d[64], sub[64];
    on(r, KV_MKDIR, "d");
    on(r, KV_MKDIR, "d/sub");
    strcpy(d, by_number(r, "d", ""));
    strcpy(sub, by_number(r, "d/sub", ""));
    rename_to(r, KV_RENAME, "d", "e", 0);
    assert_int_equal(put(r, by_number(r, "e/sub", "f"), "1"), RGKV_OK);
    assert_value(r, "e/sub/f", "1");
    assert_value(r, by_number(r, "e", "sub/f"), "1");
    assert_value(r, by_number(r, "e/sub/f", ""), "1");
    assert_int_equal(rig_read(r, ask(KV_LIST, sub)), RGKV_OK);
    assert_true(r->reply.data.len > 0);
    stat_of(r, "e/sub");
    assert_true(r->reply.attr.mtime_ns == 1001); /* The creation came at the time that the directory already had. */
    assert_int_equal(rename_to(r, KV_RENAME, d, by_number(r, "e/sub", "x"), 0), RGKV_LOOP);
    assert_int_equal(on(r, KV_DELETE, by_number(r, "e/sub", "f")), RGKV_OK);
    assert_int_equal(on(r, KV_RMDIR, sub), RGKV_OK);
    assert_int_equal(put(r, number_key, "2"), RGKV_NOT_FOUND); /* in a directory that is gone */
    assert_int_equal(stat_of(r, "/0008000000000abc"), RGKV_NOT_FOUND);
    assert_int_equal(stat_of(r, "/0008000000000ABC"), RGKV_INVALID);
    rig_free(r);
}

static void files_of_older_formats_are_indexed(void **state)
{
    struct rig *r = rig_new_first(1);
    char key[64];
    rig_serve_all(r);
    on(r, KV_MKDIR, "d");
    on(r, KV_MKDIR, "d/e");
    for (unsigned i = 0; i < 1500; i++) {
        snprintf(key, sizeof(key), i % 3 ? "d/e/%u" : "%u", i);
        assert_int_equal(put(r, key, key), RGKV_OK);
    }
    unsigned applied = (unsigned)r->applied;
    rig_format(r);
    assert_true(r->applied - applied > 5); /* some at a time */
    assert_int_equal(index_rows(r), 2 + 1000);
    assert_value(r, by_number(r, "d/e/1", ""), "d/e/1");
    assert_value(r, by_number(r, "d", "e/1499"), "d/e/1499");
    assert_false(kv_clock_due(r->kv, r->time_us, 0));
    rig_free(r);
}

static void a_path_may_be_longer_than_a_key(void **state)
{
    struct rig *r = rig_new(1);
    char at[64] = "d", name[256];
    memset(name, 'x', 255);
    name[255] = 0;
    on(r, KV_MKDIR, "d");
    for (unsigned i = 0; i < 20; i++) {
        char key[400];
        stat_of(r, at);
        snprintf(at, sizeof(at), "/%016lx", r->reply.attr.ino);
        snprintf(key, sizeof(key), "%s/%s", at, name);
        assert_int_equal(on(r, KV_MKDIR, key), RGKV_OK);
        snprintf(at, sizeof(at), "/%016lx", r->last.reply.attr.ino);
    }
    char key[80];
    snprintf(key, sizeof(key), "%s/f", at);
    assert_int_equal(put(r, key, "deep"), RGKV_OK);
    assert_value(r, key, "deep");
    rig_free(r);
}

static void a_shard_moves_with_its_directory_prefixes(void **state)
{
    struct rig *from = rig_new_first(1), *to = rig_new_first(1);
    rig_serve_all(from);
    on(from, KV_MKDIR, "old");
    put(from, "old/f", "1");
    rig_format(from);
    on(from, KV_MKDIR, "new");
    put(from, "new/f", "2");
    rename_to(from, KV_RENAME, "old", "new/old", 0);
    assert_int_equal(rig_shard(to, KV_IMPORT, 0, 2, 1), RGKV_OK);
    struct buf rows = {0};
    struct kv_pulled p = {0};
    struct kv_pull q = {.epoch = 2, .bytes_max = 100000, .calm = true};
    rig_copy_advance(from, &q);
    assert_int_equal(kv_pull(from->kv, &q, &rows, &p), RGKV_OK);
    assert_int_equal(import_piece(to, 2, 0, BYTES_EMPTY, buf_bytes(&rows), p.done),
                     RGKV_INVALID); /* it has not switched yet */
    buf_release(&rows);
    rig_format(to);
    copy_rows(from, to, 2);
    assert_int_equal(rig_shard(to, KV_ACTIVATE, 0, 2, 0), RGKV_OK);
    assert_value(to, "new/old/f", "1");
    assert_value(to, "new/f", "2");
    rig_free(from);
    rig_free(to);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_rename_of_a_directory_writes_little_whatever_is_below),
        cmocka_unit_test(a_plain_key_has_no_row_more_than_before),
        cmocka_unit_test(old_directories_keep_what_they_hold_under_any_name),
        cmocka_unit_test(what_is_open_is_found_wherever_it_was_renamed_to),
        cmocka_unit_test(who_must_stay_here_reaches_no_file_elsewhere_by_its_number),
        cmocka_unit_test(a_directory_is_worked_in_by_its_number),
        cmocka_unit_test(files_of_older_formats_are_indexed),
        cmocka_unit_test(a_path_may_be_longer_than_a_key),
        cmocka_unit_test(a_shard_moves_with_its_directory_prefixes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
