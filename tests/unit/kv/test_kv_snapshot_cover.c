/* Snapshots that cover one shard, and scheduled ones that leave shards out. */
#include "tests/unit/kv_snapshot_help.h"

#include "kv/snapshot/off.h"
#include "kv/usage/usage_rows.h"

#define SHARD_A 1u
#define SHARD_B 2u

static enum rgkv_err barrier(struct rig *r, uint64_t id, enum kv_cover cover, uint32_t shard)
{
    return rig_apply(r, &(struct kv_command){.kind = KV_BARRIER, .fs_snapshot = id, .cover = cover, .shard = shard});
}

/* Takes a scheduled snapshot. True: it has left the shard out. */
static bool leaves_out(struct rig *r, uint64_t id, uint32_t shard)
{
    assert_int_equal(barrier(r, id, KV_COVER_SCHEDULED, 0), RGKV_OK);
    assert_true(kv_fs_snapshot_in_shard(r->kv, shard, id));
    struct kv_request q = ask(KV_XATTR_GET, "any");
    q.xattr_name = bytes_str(FS_SNAPSHOT_LEFT_OUT_XATTR);
    return read_in(r, id, shard, q) == RGKV_OK;
}

static struct kv_request setting(enum kv_op op, const char *dir, const char *value)
{
    struct kv_request q = ask(op, dir);
    q.xattr_name = bytes_str(USAGE_SNAPSHOTS_XATTR);
    q.data = bytes_str(value);
    return q;
}

static void set_off(struct rig *r, const char *dir)
{
    assert_int_equal(follow(r, setting(KV_XATTR_SET, dir, "off")), RGKV_OK);
}

static uint64_t ino_of(struct rig *r, const char *key)
{
    assert_int_equal(go(r, KV_STAT, key), RGKV_OK);
    return r->reply.attr.ino;
}

/* The directories A and B have a file "f" each. */
static struct rig *rig_with_dirs(void)
{
    struct rig *r = rig_with_names();
    for (unsigned i = SHARD_A; i <= SHARD_B; i++) {
        assert_int_equal(go(r, KV_MKDIR, names[i]), RGKV_OK);
        assert_int_equal(write_to(r, path(names[i], "f"), "old"), RGKV_OK);
    }
    return r;
}

static void overwrite_both(struct rig *r)
{
    assert_int_equal(write_to(r, path(A, "f"), "new"), RGKV_OK);
    assert_int_equal(write_to(r, path(B, "f"), "new"), RGKV_OK);
    collect_all(r);
}

static const char *other_name_in(uint32_t shard)
{
    static char name[16];
    for (unsigned i = 0;; i++) {
        (void)snprintf(name, sizeof name, ".hidden%u", i);
        if (kv_key_shard(bytes_str(name), SHARDS) == shard)
            return name;
    }
}

static void assert_conflict(struct rig *r, uint32_t shard, const char *off, const char *neighbour)
{
    struct off_conflict c;
    assert_int_equal(kv_off_conflict(r->kv, shard, &c, NULL), RGKV_OK);
    assert_string_equal(c.off, off);
    assert_string_equal(c.neighbour, neighbour);
}

static void a_snapshot_of_one_shard_holds_nothing_of_the_others(void **state)
{
    struct rig *r = rig_with_dirs();
    set_off(r, A);
    assert_int_equal(barrier(r, 1, KV_COVER_SHARD, SHARD_A), RGKV_OK);
    overwrite_both(r);
    rig_reopen(r);
    assert_true(kv_fs_snapshots_held_bytes(r->kv, SHARD_A) > 0);
    assert_int_equal(kv_fs_snapshots_held_bytes(r->kv, SHARD_B), 0);
    struct kv_request q = ask(KV_GET, path(A, "f"));
    q.length = 10;
    assert_int_equal(read_in(r, 1, SHARD_A, q), RGKV_OK);
    assert_true(bytes_eq(r->reply.data, bytes_str("old")));
    assert_int_equal(read_in(r, 1, SHARD_B, ask(KV_STAT, B)), RGKV_STALE);
    assert_int_equal(barrier(r, 1, KV_COVER_SHARD, SHARD_A), RGKV_STALE);
    drop(r, 1);
    assert_null(kv_fs_snapshot_at(r->kv, 0));
    rig_free(r);
}

static void a_confined_reader_finds_no_neighbour_in_a_snapshot_of_one_shard(void **state)
{
    struct rig *r = rig_with_dirs();
    const char *neighbour = other_name_in(SHARD_A);
    uint8_t room[KEY_NUMBER_BYTES];
    assert_int_equal(go(r, KV_MKDIR, neighbour), RGKV_OK);
    struct kv_request q = {.op = KV_LIST, .key = key_for_ino(ino_of(r, A), room), .within = ino_of(r, A)};
    assert_int_equal(barrier(r, 1, KV_COVER_SHARD, SHARD_A), RGKV_OK);
    assert_int_equal(read_in(r, 1, SHARD_A, q), RGKV_OK);
    q.within = ino_of(r, neighbour);
    assert_int_equal(read_in(r, 1, SHARD_A, q), RGKV_NOT_FOUND);
    rig_free(r);
}

static void only_a_schedule_leaves_a_shard_out(void **state)
{
    struct rig *r = rig_with_dirs();
    set_off(r, A);
    rig_reopen(r);
    assert_true(leaves_out(r, 1, SHARD_A));
    assert_false(leaves_out(r, 2, SHARD_B));
    overwrite_both(r);
    assert_int_equal(kv_fs_snapshots_held_bytes(r->kv, SHARD_A), 0);
    assert_true(kv_fs_snapshots_held_bytes(r->kv, SHARD_B) > 0);
    assert_int_equal(take(r, 3), RGKV_OK);
    assert_true(leaves_out(r, 4, SHARD_A));
    assert_int_equal(go(r, KV_DELETE, path(A, "f")), RGKV_OK);
    collect_all(r);
    drop(r, 4);
    assert_int_equal(read_in(r, 3, SHARD_A, ask(KV_STAT, path(A, "f"))), RGKV_OK);
    rig_free(r);
}

static void left_out_is_not_empty_and_dropped_is_stale(void **state)
{
    struct rig *r = rig_with_dirs();
    uint8_t room[KEY_NUMBER_BYTES];
    struct kv_request by_number = {.op = KV_LIST, .key = key_for_ino(ino_of(r, A), room)}, confined = by_number;
    confined.within = ino_of(r, A);
    set_off(r, A);
    assert_true(leaves_out(r, 1, SHARD_A));
    rig_reopen(r);
    struct tree t = tree_read(r, 1);
    assert_int_equal(t.n, 2);
    assert_string_equal(t.entries[0].path, B);
    tree_release(&t);
    assert_int_equal(read_in(r, 1, 0, (struct kv_request){.op = KV_LIST, .flags = KV_ALL_SHARDS}), RGKV_OK);
    assert_int_equal(read_in(r, 1, SHARD_A, ask(KV_LIST, A)), RGKV_NOT_FOUND);
    assert_int_equal(read_in(r, 1, SHARD_A, by_number), RGKV_NOT_FOUND);
    assert_int_equal(read_in(r, 1, SHARD_A, confined), RGKV_NOT_FOUND);
    drop(r, 1);
    assert_int_equal(read_in(r, 1, SHARD_A, ask(KV_LIST, "")), RGKV_STALE);
    assert_int_equal(rows_of_kind(r, ROW_FS_SNAPSHOT), 0);
    rig_free(r);
}

static void any_other_name_prevents_it_and_is_named(void **state)
{
    struct rig *r = rig_with_dirs();
    const char *neighbour = other_name_in(SHARD_A);
    assert_int_equal(write_to(r, neighbour, "a file"), RGKV_OK);
    assert_conflict(r, SHARD_A, "", "");
    set_off(r, A);
    assert_false(leaves_out(r, 1, SHARD_A));
    assert_conflict(r, SHARD_A, A, neighbour);
    assert_int_equal(go(r, KV_DELETE, neighbour), RGKV_OK);
    assert_int_equal(go(r, KV_MKDIR, neighbour), RGKV_OK);
    assert_false(leaves_out(r, 2, SHARD_A));
    set_off(r, neighbour);
    assert_true(leaves_out(r, 3, SHARD_A));
    assert_conflict(r, SHARD_A, "", "");
    rig_free(r);
}

static void the_setting_follows_a_rename_and_ends_with_its_directory(void **state)
{
    struct rig *r = rig_with_dirs();
    set_off(r, A);
    assert_int_equal(renamed(r, A, C, 0), RGKV_OK);
    assert_int_equal(follow(r, setting(KV_XATTR_GET, C, "")), RGKV_OK);
    assert_true(bytes_eq(r->reply.data, bytes_str("off")));
    assert_true(leaves_out(r, 1, SHARD_A));
    assert_int_equal(go(r, KV_DELETE, path(C, "f")), RGKV_OK);
    assert_int_equal(go(r, KV_RMDIR, C), RGKV_OK);
    carry_out(r);
    assert_false(leaves_out(r, 2, SHARD_A));
    rig_save(r);
    assert_int_equal(rows_of_table(r, (const char[]){0, SHARD_A, ROW_USAGE, USAGE_OFF}, 4), 0);
    rig_free(r);
}

static void the_setting_is_off_or_on_and_only_for_unconfined_senders(void **state)
{
    struct rig *r = rig_with_dirs();
    uint8_t room[KEY_NUMBER_BYTES];
    struct kv_request confined = setting(KV_XATTR_SET, A, "off");
    confined.within = ino_of(r, A);
    confined.key = key_for_ino(confined.within, room);
    assert_int_equal(follow(r, confined), RGKV_NOT_PERMITTED);
    assert_int_equal(follow(r, setting(KV_XATTR_SET, path(A, "f"), "off")), RGKV_NOT_PERMITTED);
    assert_int_equal(follow(r, setting(KV_XATTR_SET, A, "0")), RGKV_INVALID);
    assert_int_equal(follow(r, setting(KV_XATTR_REMOVE, A, "")), RGKV_NO_DATA);
    set_off(r, A);
    assert_int_equal(go(r, KV_XATTR_LIST, A), RGKV_OK);
    assert_int_equal(r->reply.data.len, 0);
    assert_int_equal(follow(r, setting(KV_XATTR_SET, A, "on")), RGKV_OK);
    assert_int_equal(follow(r, setting(KV_XATTR_GET, A, "")), RGKV_NO_DATA);
    assert_false(leaves_out(r, 1, SHARD_A));
    rig_free(r);
}

/* With a single shard, the shard that is left out also holds the root's attributes. */
static void the_setting_and_the_ids_move_with_the_shard(void **state)
{
    struct rig *from = rig_new(1), *to = rig_new_blank(1);
    assert_int_equal(on(from, KV_MKDIR, "cam"), RGKV_OK);
    assert_int_equal(rig_do(from, setting(KV_XATTR_SET, "cam", "off")), RGKV_OK);
    assert_true(leaves_out(from, 1, 0));
    move(from, to, 2);
    assert_true(kv_fs_snapshot_in_shard(to->kv, 0, 1));
    assert_int_equal(kv_fs_snapshot_at(to->kv, 0)->id, 1);
    assert_int_equal(read_in(to, 1, 0, ask(KV_STAT, "")), RGKV_OK);
    assert_int_equal(take(to, 1), RGKV_STALE);
    assert_true(leaves_out(to, 2, 0));
    drop(to, 1);
    drop(to, 2);
    assert_int_equal(rows_of_kind(to, ROW_FS_SNAPSHOT) + rows_of_kind(to, ROW_OLD_ROOT), 0);
    rig_free(from);
    rig_free(to);
}

static void an_older_format_has_neither(void **state)
{
    struct rig *r = rig_new_first(1);
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_ROLLBACK - 1}), RGKV_OK);
    rig_serve_all(r);
    assert_int_equal(barrier(r, 1, KV_COVER_SHARD, 0), RGKV_INVALID);
    assert_int_equal(barrier(r, 1, KV_COVER_SCHEDULED, 0), RGKV_INVALID);
    struct kv_request q = setting(KV_XATTR_SET, "cam", "off");
    assert_int_equal(kv_may_propose(r->kv, &q), RGKV_MOVING);
    rig_free(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_snapshot_of_one_shard_holds_nothing_of_the_others),
        cmocka_unit_test(a_confined_reader_finds_no_neighbour_in_a_snapshot_of_one_shard),
        cmocka_unit_test(only_a_schedule_leaves_a_shard_out),
        cmocka_unit_test(left_out_is_not_empty_and_dropped_is_stale),
        cmocka_unit_test(any_other_name_prevents_it_and_is_named),
        cmocka_unit_test(the_setting_follows_a_rename_and_ends_with_its_directory),
        cmocka_unit_test(the_setting_is_off_or_on_and_only_for_unconfined_senders),
        cmocka_unit_test(the_setting_and_the_ids_move_with_the_shard),
        cmocka_unit_test(an_older_format_has_neither),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
