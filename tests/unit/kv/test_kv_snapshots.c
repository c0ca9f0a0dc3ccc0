/* Snapshots in the shards of one group. test_kv_snapshots_random.c compares whole trees. */
#include "tests/unit/kv_snapshot_help.h"

#include "kv/root.h"

#define LARGE (4u * VALUE_CHUNK_BYTES)

static uint8_t large[LARGE + 256];

static void write_large(struct rig *r, const char *key, unsigned variant)
{
    struct kv_request q = ask(KV_PUT, key);
    for (size_t i = 0; i < sizeof(large); i++)
        large[i] = (uint8_t)(i * 7 + i / 256);
    q.data = bytes_of(large + variant, LARGE);
    assert_int_equal(follow(r, q), RGKV_OK);
}

static struct rig *with_dir(void)
{
    struct rig *r = rig_with_names();
    assert_int_equal(go(r, KV_MKDIR, A), RGKV_OK);
    return r;
}

static struct tree_entry entry_of(struct rig *r, uint64_t id, const char *key)
{
    struct tree_entry e = {.shard = kv_key_shard(bytes_str(key), SHARDS)};
    snprintf(e.path, sizeof(e.path), "%s", key);
    assert_int_equal(read_in(r, id, e.shard, ask(KV_STAT, key)), RGKV_OK);
    e.attr = r->reply.attr;
    entry_complete(r, id, &e);
    return e;
}

static void assert_about(uint64_t bytes, uint64_t data_bytes) { assert_in_range(bytes, data_bytes, data_bytes + 2000); }

/* ---- taking and dropping ---- */

static void a_late_or_repeated_barrier_changes_nothing(void **state)
{
    struct rig *r = with_dir();
    assert_int_equal(take(r, 5), RGKV_OK);
    write_to(r, path(A, "f"), "later");
    assert_int_equal(take(r, 5), RGKV_STALE);
    assert_int_equal(take(r, 4), RGKV_STALE);
    assert_int_equal(read_in(r, 5, 1, ask(KV_STAT, path(A, "f"))), RGKV_NOT_FOUND);
    assert_int_equal(read_in(r, 4, 1, ask(KV_STAT, A)), RGKV_STALE);
    assert_true(kv_fs_snapshot_at(r->kv, 0)->shards == SHARDS && !kv_fs_snapshot_at(r->kv, 1));
    rig_free(r);
}

static void a_frozen_shard_gets_no_snapshot_and_keeps_those_that_it_has(void **state)
{
    struct rig *r = with_dir();
    take(r, 1);
    assert_int_equal(rig_shard(r, KV_FREEZE, 1, 2, 0), RGKV_OK);
    take(r, 2);
    drop(r, 1);
    assert_true(kv_fs_snapshot_in_shard(r->kv, 0, 2) && !kv_fs_snapshot_in_shard(r->kv, 1, 1));
    assert_int_equal(kv_fs_snapshot_at(r->kv, 0)->id, 2);
    assert_int_equal(rig_shard(r, KV_THAW, 1, 3, 0), RGKV_OK);
    assert_true(kv_fs_snapshot_in_shard(r->kv, 1, 1) && !kv_fs_snapshot_in_shard(r->kv, 1, 2));
    assert_true(kv_fs_snapshot_at(r->kv, 0)->id == 1 && kv_fs_snapshot_at(r->kv, 0)->shards == 1);
    assert_int_equal(read_in(r, 2, 0, (struct kv_request){.op = KV_LIST, .flags = KV_ALL_SHARDS}), RGKV_STALE);
    rig_free(r);
}

static void a_group_of_an_older_format_takes_no_snapshot_and_none_of_their_rows(void **state)
{
    struct rig *r = rig_new(1), *old = rig_new_first(1);
    struct buf rows = {0};
    struct kv_pulled pulled;
    rig_apply(old, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_SNAPSHOTS - 1});
    assert_int_equal(take(old, 1), RGKV_INVALID);
    take(r, 1);
    rig_shard(r, KV_FREEZE, 0, 2, 0);
    pull_all(r, 2, &rows, &pulled);
    assert_false(kv_takes_rows(old->kv, &(struct kv_command){.kind = KV_CHUNK, .rows = buf_bytes(&rows)}));
    buf_release(&rows);
    rig_free(r);
    rig_free(old);
}

static void an_abandoned_shard_is_empty_in_older_snapshots(void **state)
{
    struct rig *r = with_dir();
    take(r, 1);
    rig_shard(r, KV_FREEZE, 1, 2, 0);
    rig_shard(r, KV_IMPORT, 1, 3, 0);
    rig_shard(r, KV_ACTIVATE, 1, 3, 0);
    assert_int_equal(go(r, KV_MKDIR, A), RGKV_OK);
    take(r, 2);
    rig_reopen(r);
    assert_true(kv_fs_snapshot_lost(r->kv, 1, 1) && !kv_fs_snapshot_lost(r->kv, 1, 2));
    assert_tree(r, 1, &(struct tree){0});
    assert_int_equal(read_in(r, 2, 1, ask(KV_STAT, A)), RGKV_OK);
    drop(r, 2);
    assert_int_equal(read_in(r, 2, 1, ask(KV_STAT, A)), RGKV_STALE);
    rig_free(r);
}

/* ---- space ---- */

static void only_the_first_change_after_a_snapshot_keeps_rows(void **state)
{
    struct rig *r = with_dir();
    write_large(r, path(A, "f"), 0);
    take(r, 1);
    assert_int_equal(held_bytes(r, 1), 0);
    for (unsigned i = 1; i < 5; i++)
        write_large(r, path(A, "f"), i);
    collect_all(r);
    assert_about(held_bytes(r, 1), LARGE);
    assert_true(rows_of_kind(r, ROW_OLD) == 1 && rows_of_kind(r, ROW_HOLD) == 2 && rows_of_kind(r, ROW_DATA) == 8);
    rig_free(r);
}

static void dropping_a_snapshot_in_the_middle_frees_what_only_it_held(void **state)
{
    struct rig *r = with_dir();
    write_large(r, path(A, "both"), 0);
    take(r, 1);
    write_large(r, path(A, "second"), 1);
    take(r, 2);
    go(r, KV_DELETE, path(A, "both"));
    go(r, KV_DELETE, path(A, "second"));
    take(r, 3);
    assert_about(held_bytes(r, 2), 2 * LARGE);
    drop(r, 2);
    collect_all(r);
    assert_about(held_bytes(r, 1), LARGE);
    assert_true(held_bytes(r, 3) == 0 && rows_of_kind(r, ROW_DATA) == 4);
    rig_free(r);
}

static void a_file_that_is_changed_in_place_holds_only_the_old_chunks_once(void **state)
{
    struct rig *r = with_dir();
    const char *key = path(A, "f");
    write_large(r, key, 0);
    take(r, 1);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(truncate_to(r, key, 2 * VALUE_CHUNK_BYTES), RGKV_OK);
        assert_int_equal(patch(r, key, 2 * VALUE_CHUNK_BYTES, bytes_of(large + i, VALUE_CHUNK_BYTES)), RGKV_OK);
    }
    collect_all(r);
    assert_about(held_bytes(r, 1), 2 * VALUE_CHUNK_BYTES);
    take(r, 2);
    assert_int_equal(truncate_to(r, key, 2 * VALUE_CHUNK_BYTES), RGKV_OK);
    collect_all(r);
    assert_about(held_bytes(r, 2), VALUE_CHUNK_BYTES);
    rig_free(r);
}

static void a_reader_keeps_its_old_version_although_the_snapshot_is_dropped_at_once(void **state)
{
    struct rig *r = with_dir();
    write_large(r, path(A, "f"), 0);
    struct tree_entry e = entry_of(r, 0, path(A, "f"));
    take(r, 1);
    write_large(r, e.path, 1);
    drop(r, 1);
    clock_to(r, r->time_us + OLD_VERSION_TTL_US / 2);
    assert_int_equal(get_of(r, e.path, e.attr.ino, e.attr.version, 0, LARGE), RGKV_OK);
    assert_true(hash64(r->reply.data) == e.contents);
    rig_free(r);
}

static void make_many(struct rig *r, enum kv_op op, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        char name[16];
        snprintf(name, sizeof(name), "%05u", i);
        assert_int_equal(go(r, op, path(A, name)), RGKV_OK);
    }
}

static void a_long_hold_list_is_released_in_steps_also_on_a_full_disk(void **state)
{
    struct rig *r = with_dir();
    make_many(r, KV_PUT, 1000);
    take(r, 1);
    make_many(r, KV_DELETE, 1000);
    drop(r, 1);
    rig_apply(r, &(struct kv_command){.kind = KV_CLOCK});
    assert_in_range(rows_of_kind(r, ROW_OLD), 700, 999);
    rig_reopen(r);
    rig_full(r, true);
    clock_to(r, r->time_us);
    rig_settle(r);
    rig_full(r, false);
    rig_save(r);
    assert_int_equal(rows_of_kind(r, ROW_OLD) + rows_of_kind(r, ROW_HOLD), 0);
    rig_free(r);
}

/* ---- reads ---- */

static void names_of_other_snapshots_end_a_page(void **state)
{
    struct rig *r = with_dir();
    write_to(r, path(A, "z"), "");
    take(r, 1);
    struct tree copy = tree_read(r, 0);
    make_many(r, KV_PUT, 5000);
    assert_int_equal(read_in(r, 1, 1, ask(KV_LIST, A)), RGKV_OK);
    assert_true(r->reply.more && r->reply.data.len < 1000);
    assert_tree(r, 1, &copy);
    tree_release(&copy);
    rig_free(r);
}

static void each_of_many_snapshots_has_its_own_version(void **state)
{
    struct rig *r = with_dir();
    struct tree copies[40];
    write_large(r, path(A, "b"), 0);
    for (unsigned i = 0; i < ARRAY_LEN(copies); i++) {
        write_to(r, path(A, "a"), names[i % SHARDS]);
        patch(r, path(A, "b"), VALUE_CHUNK_BYTES, bytes_of(large + i, 2 * VALUE_CHUNK_BYTES));
        go(r, i % 2 ? KV_RMDIR : KV_MKDIR, path(A, "c"));
        copies[i] = tree_read(r, 0);
        take(r, i + 1);
    }
    collect_all(r);
    for (unsigned i = 0; i < ARRAY_LEN(copies); i++) {
        assert_tree(r, i + 1, &copies[i]);
        tree_release(&copies[i]);
    }
    rig_free(r);
}

static void a_top_level_name_is_found_in_whichever_shard_had_it(void **state)
{
    struct rig *r = with_dir();
    struct kv_request q = {.op = KV_LIST, .flags = KV_ALL_SHARDS | KV_ONLY_NAME, .list_after = bytes_str(B)};
    struct kv_part part;
    assert_int_equal(renamed(r, A, B, 0), RGKV_OK);
    write_to(r, C, "another name");
    take(r, 1);
    assert_int_equal(renamed(r, B, D, 0), RGKV_OK);
    assert_int_equal(read_in(r, 1, 0, q), RGKV_OK);
    struct reader parts = reader_of(r->reply.data);
    for (uint32_t shard = 0; shard < SHARDS; shard++)
        assert_true(kv_part_next(&parts, &part) && part.shard == shard && !part.names.len == (shard != 1));
    rig_free(r);
}

static unsigned shards_with(struct rig *r, uint64_t id, const char *key)
{
    unsigned n = 0;
    for (uint32_t shard = 0; shard < SHARDS; shard++)
        n += read_in(r, id, shard, ask(KV_STAT, key)) == RGKV_OK;
    return n;
}

/* Snapshot 1 follows the intent, snapshot 2 the target's entry, and snapshot 3 the end of the rename. */
static void take_at_each_step(struct rig *r, const char *from, const char *to)
{
    struct buf data = {0};
    struct kv_range range;
    struct kv_request q;
    assert_int_equal(begin_rename(r, from, to, 0), RGKV_PENDING);
    take(r, 1);
    rig_finish(r);
    assert_int_equal(kv_rename_target_request(r->kv, kv_intent_at(r->kv, 0), 0, LARGE, &data, &range, &q), RGKV_OK);
    assert_int_equal(between(r, q), RGKV_OK);
    take(r, 2);
    carry_out(r);
    take(r, 3);
    collect_all(r);
    buf_release(&data);
}

static void a_file_is_whole_in_a_snapshot_at_each_step_of_a_rename_to_another_shard(void **state)
{
    struct rig *r = rig_with_names();
    write_large(r, A, 0);
    uint64_t contents = entry_of(r, 0, A).contents;
    take_at_each_step(r, A, B);
    for (uint64_t id = 1; id <= 3; id++) {
        assert_int_equal(shards_with(r, id, A), id <= 2);
        assert_int_equal(shards_with(r, id, B), id >= 2);
        assert_true(entry_of(r, id, id == 1 ? A : B).contents == contents);
    }
    assert_true(entry_of(r, 2, A).contents == contents);
    rig_free(r);
}

static void a_directory_has_one_name_in_a_snapshot_at_each_step_of_a_rename_to_another_shard(void **state)
{
    struct rig *r = with_dir();
    write_to(r, path(A, "f"), "inside");
    take_at_each_step(r, A, B);
    for (uint64_t id = 1; id <= 3; id++) {
        assert_int_equal(shards_with(r, id, path(A, "f")), id <= 2);
        assert_int_equal(shards_with(r, id, path(B, "f")), id == 3);
    }
    rig_free(r);
}

/* Its bytes would select the old rows of the name before the NUL, past the node's guard of the list of credentials. */
static void a_name_with_a_nul_finds_nothing(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_request q = {.op = KV_LIST,
                           .fs_snapshot = 1,
                           .flags = KV_ALL_SHARDS | KV_ONLY_NAME,
                           .list_after = bytes_of("f\0\0", 3)};
    struct kv_part part;
    put(r, "f", "old");
    take(r, 1);
    put(r, "f", "new");
    assert_int_equal(rig_read(r, q), RGKV_OK);
    struct reader parts = reader_of(r->reply.data);
    assert_true(kv_part_next(&parts, &part) && !part.names.len);
    rig_free(r);
}

static void a_path_continues_in_the_data_and_may_begin_with_a_number(void **state)
{
    struct rig *r = with_dir();
    uint8_t room[KEY_NUMBER_BYTES];
    go(r, KV_MKDIR, path(A, "d"));
    write_to(r, path(A, "d/f"), "old");
    take(r, 1);
    go(r, KV_DELETE, path(A, "d/f"));
    go(r, KV_RMDIR, path(A, "d"));
    struct tree_entry top = entry_of(r, 1, A);
    struct kv_request q = {.op = KV_GET, .key = key_for_ino(top.attr.ino, room), .length = 9};
    assert_true(top.attr.indexed);
    assert_int_equal(read_in(r, 1, 1, q), RGKV_INVALID);
    q.data = bytes_str("d/f");
    assert_true(read_in(r, 1, 1, q) == RGKV_OK && bytes_eq(r->reply.data, bytes_str("old")));
    q.data = bytes_str("d/f/g");
    assert_int_equal(read_in(r, 1, 1, q), RGKV_NOT_DIR);
    q.data = bytes_str("d//f");
    assert_int_equal(read_in(r, 1, 1, q), RGKV_INVALID);
    rig_free(r);
}

static enum rgkv_err stat_within(struct rig *r, uint64_t id, uint64_t within, uint64_t dir, const char *name)
{
    uint8_t room[KEY_NUMBER_BYTES];
    struct kv_request q = {.op = KV_STAT, .within = within, .key = key_for_ino(dir, room), .data = bytes_str(name)};
    return read_in(r, id, 1, q);
}

static void a_confined_read_sees_only_the_directory_that_has_the_number_today(void **state)
{
    struct rig *r = with_dir();
    uint64_t top = entry_of(r, 0, A).attr.ino;
    go(r, KV_MKDIR, path(A, "t"));
    write_to(r, path(A, "t/f"), "first tenant");
    uint64_t first = entry_of(r, 0, path(A, "t")).attr.ino;
    take(r, 1);
    assert_int_equal(stat_within(r, 1, first, first, "f"), RGKV_OK);
    assert_true(stat_within(r, 1, first, first, "") == RGKV_OK && !r->reply.attr.indexed);
    assert_int_equal(stat_within(r, 1, first, top, "t"), RGKV_NOT_FOUND);
    assert_int_equal(read_in(r, 1, 1, (struct kv_request){.op = KV_LIST, .within = first}), RGKV_NOT_FOUND);
    assert_int_equal(read_in(r, 1, 1, (struct kv_request){.op = KV_STAT, .within = first, .key = bytes_str(A)}),
                     RGKV_NOT_FOUND);
    go(r, KV_DELETE, path(A, "t/f"));
    go(r, KV_RMDIR, path(A, "t"));
    go(r, KV_MKDIR, path(A, "t"));
    uint64_t second = entry_of(r, 0, path(A, "t")).attr.ino;
    assert_int_equal(stat_within(r, 1, second, second, "f"), RGKV_NOT_FOUND);
    assert_int_equal(stat_within(r, 1, second, first, "f"), RGKV_NOT_FOUND);
    assert_int_equal(stat_within(r, 1, first, first, "f"), RGKV_NOT_FOUND);
    write_to(r, path(A, "t/g"), "second tenant");
    take(r, 2);
    renamed(r, path(A, "t"), path(A, "renamed"), 0);
    assert_int_equal(stat_within(r, 2, second, second, "g"), RGKV_OK);
    assert_int_equal(stat_within(r, 1, second, second, "g"), RGKV_NOT_FOUND);
    assert_true(stat_within(r, 1, second, second, "") == RGKV_OK && r->reply.attr.ino == second);
    rig_free(r);
}

static void a_snapshot_keeps_the_attributes_of_the_root(void **state)
{
    struct rig *r = with_dir();
    struct kv_root_attrs attrs;
    change_at(r, (struct kv_request){.op = KV_SETATTR, .set = KV_SET_MODE, .mode = 0700}, KV_ROOT_SHARD);
    take(r, 1);
    change_at(r, (struct kv_request){.op = KV_SETATTR, .set = KV_SET_MODE, .mode = 0777}, KV_ROOT_SHARD);
    assert_int_equal(read_in(r, 1, KV_ROOT_SHARD, ask(KV_STAT, "")), RGKV_OK);
    struct reader data = reader_of(r->reply.data);
    kv_root_attrs_decode(&data, &attrs);
    assert_true(data.ok && attrs.set == KV_SET_MODE && attrs.mode == 0700);
    rig_free(r);
}

/* ---- restoring ---- */

static void assert_cloned(struct rig *r, const struct tree_entry *from, const char *to)
{
    uint64_t rows = rows_of_kind(r, ROW_DATA);
    assert_int_equal(restore(r, 1, from, to), RGKV_OK);
    assert_int_equal(rows_of_kind(r, ROW_DATA), rows);
    assert_true(entry_of(r, 0, to).contents == from->contents);
}

static void removed_replaced_renamed_and_unchanged_files_are_cloned(void **state)
{
    struct rig *r = with_dir();
    const char *const files[] = {"removed", "replaced", "renamed", "unchanged"};
    struct tree_entry e[ARRAY_LEN(files)];
    for (unsigned i = 0; i < ARRAY_LEN(files); i++) {
        write_large(r, path(A, files[i]), i);
        e[i] = entry_of(r, 0, path(A, files[i]));
    }
    take(r, 1);
    go(r, KV_DELETE, e[0].path);
    write_large(r, e[1].path, 9);
    renamed(r, e[2].path, path(A, "elsewhere"), 0);
    collect_all(r);
    for (unsigned i = 0; i < ARRAY_LEN(files); i++)
        assert_cloned(r, &e[i], e[i].path);
    drop(r, 1);
    collect_all(r);
    for (unsigned i = 0; i < ARRAY_LEN(files); i++)
        assert_true(entry_of(r, 0, e[i].path).contents == e[i].contents);
    assert_int_equal(restore(r, 1, &e[0], e[0].path), RGKV_STALE);
    rig_free(r);
}

static void a_file_that_was_changed_in_place_is_not_cloned(void **state)
{
    struct rig *r = with_dir();
    write_large(r, path(A, "f"), 0);
    struct tree_entry e = entry_of(r, 0, path(A, "f"));
    take(r, 1);
    patch(r, e.path, 5, bytes_str("changed"));
    assert_int_equal(restore(r, 1, &e, path(A, "g")), RGKV_STALE);
    go(r, KV_DELETE, e.path);
    assert_int_equal(restore(r, 1, &e, path(A, "g")), RGKV_STALE);
    rig_free(r);
}

/* The held reference is older than the second snapshot, which needs the rows for the restored file. */
static void shared_rows_stay_for_the_sharer_that_ended_last(void **state)
{
    struct rig *r = with_dir();
    write_large(r, path(A, "f"), 0);
    struct tree_entry e = entry_of(r, 0, path(A, "f"));
    take(r, 1);
    go(r, KV_DELETE, e.path);
    assert_cloned(r, &e, e.path);
    take(r, 2);
    go(r, KV_DELETE, e.path);
    collect_all(r);
    drop(r, 1);
    collect_all(r);
    assert_true(entry_of(r, 2, e.path).contents == e.contents);
    rig_free(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_late_or_repeated_barrier_changes_nothing),
        cmocka_unit_test(a_frozen_shard_gets_no_snapshot_and_keeps_those_that_it_has),
        cmocka_unit_test(a_group_of_an_older_format_takes_no_snapshot_and_none_of_their_rows),
        cmocka_unit_test(an_abandoned_shard_is_empty_in_older_snapshots),
        cmocka_unit_test(only_the_first_change_after_a_snapshot_keeps_rows),
        cmocka_unit_test(dropping_a_snapshot_in_the_middle_frees_what_only_it_held),
        cmocka_unit_test(a_file_that_is_changed_in_place_holds_only_the_old_chunks_once),
        cmocka_unit_test(a_reader_keeps_its_old_version_although_the_snapshot_is_dropped_at_once),
        cmocka_unit_test(a_long_hold_list_is_released_in_steps_also_on_a_full_disk),
        cmocka_unit_test(names_of_other_snapshots_end_a_page),
        cmocka_unit_test(each_of_many_snapshots_has_its_own_version),
        cmocka_unit_test(a_top_level_name_is_found_in_whichever_shard_had_it),
        cmocka_unit_test(a_file_is_whole_in_a_snapshot_at_each_step_of_a_rename_to_another_shard),
        cmocka_unit_test(a_directory_has_one_name_in_a_snapshot_at_each_step_of_a_rename_to_another_shard),
        cmocka_unit_test(a_name_with_a_nul_finds_nothing),
        cmocka_unit_test(a_path_continues_in_the_data_and_may_begin_with_a_number),
        cmocka_unit_test(a_confined_read_sees_only_the_directory_that_has_the_number_today),
        cmocka_unit_test(a_snapshot_keeps_the_attributes_of_the_root),
        cmocka_unit_test(removed_replaced_renamed_and_unchanged_files_are_cloned),
        cmocka_unit_test(a_file_that_was_changed_in_place_is_not_cloned),
        cmocka_unit_test(shared_rows_stay_for_the_sharer_that_ended_last),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
