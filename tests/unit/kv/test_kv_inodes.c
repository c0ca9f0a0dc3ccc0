/* FORMAT_INODES: requests by number, small numbers, confinement, and the root's attributes. */
#include "kv/root.h"
#include "tests/unit/kv_follow_help.h"

static uint8_t large[20000];

static uint64_t ino_of(struct rig *r, const char *key)
{
    assert_int_equal(go(r, KV_STAT, key), RGKV_OK);
    return r->reply.attr.ino;
}

static const char *at(uint64_t ino, const char *name)
{
    static char keys[4][64];
    static unsigned next;
    char *to = keys[next++ % ARRAY_LEN(keys)];
    snprintf(to, sizeof(keys[0]), "/%016llx%s%s", (unsigned long long)ino, name[0] ? "/" : "", name);
    return to;
}

static struct kv_request by_number(enum kv_op op, const char *hint, uint64_t ino)
{
    struct kv_request q = ask(op, hint);
    q.flags = KV_IF_INO | KV_MUST_EXIST;
    q.ino = ino;
    if (op == KV_PUT || op == KV_APPEND)
        q.data = bytes_str("new");
    return q;
}

static struct kv_request with_key2(struct kv_request q, const char *key2)
{
    q.key2 = bytes_str(key2);
    return q;
}

static enum rgkv_err link_to(struct rig *r, const char *from, const char *to)
{
    return follow(r, with_key2(ask(KV_HARD_LINK, from), to));
}

static struct kv_attr put_large(struct rig *r, const char *key)
{
    struct kv_request q = ask(KV_PUT, key);
    q.data = bytes_of(large, sizeof(large));
    assert_int_equal(follow(r, q), RGKV_OK);
    return r->last.reply.attr;
}

static struct kv_request read_version(const char *hint, const struct kv_attr *a)
{
    struct kv_request q = by_number(KV_GET, hint, a->ino);
    q.flags |= KV_IF_VERSION;
    q.version = a->version;
    q.length = sizeof(large);
    return q;
}

static enum rgkv_err inside(struct rig *r, uint64_t dir, struct kv_request q)
{
    q.within = dir;
    return follow(r, q);
}

static void a_write_by_number_follows_its_file_over_shards_and_touches_no_other(void **state)
{
    struct rig *r = rig_with_names();
    write_to(r, A, "old");
    uint64_t ino = ino_of(r, A);
    assert_int_equal(renamed(r, A, B, 0), RGKV_OK);
    assert_int_equal(renamed(r, B, C, 0), RGKV_OK);
    write_to(r, A, "other");
    assert_int_equal(follow(r, by_number(KV_PUT, A, ino)), RGKV_OK);
    assert_int_equal(follow(r, by_number(KV_APPEND, A, ino)), RGKV_OK);
    assert_holds(r, C, "newnew");
    assert_int_equal(go(r, KV_DELETE, C), RGKV_OK);
    assert_int_equal(follow(r, by_number(KV_PUT, A, ino)), RGKV_NOT_FOUND);
    write_to(r, C, "third");
    assert_int_equal(follow(r, by_number(KV_APPEND, C, ino)), RGKV_NOT_FOUND);
    assert_int_equal(follow(r, by_number(KV_STAT, C, ino)), RGKV_NOT_FOUND);
    assert_holds(r, A, "other");
    assert_holds(r, C, "third");
    rig_free(r);
}

static void a_linked_file_crosses_with_its_last_name_and_is_locked_by_number(void **state)
{
    struct rig *r = rig_with_names();
    go(r, KV_MKDIR, A);
    write_to(r, path(A, "f"), "old");
    uint64_t ino = ino_of(r, path(A, "f"));
    assert_int_equal(link_to(r, path(A, "f"), path(A, "g")), RGKV_OK);
    assert_int_equal(go(r, KV_DELETE, at(ino, "")), RGKV_INVALID);
    assert_int_equal(go(r, KV_DELETE, path(A, "f")), RGKV_OK);
    assert_int_equal(follow(r, with_key2(by_number(KV_HARD_LINK, path(A, "f"), ino), path(A, "h"))), RGKV_OK);
    assert_int_equal(renamed(r, path(A, "h"), B, 0), RGKV_CROSS_SHARD);
    assert_int_equal(go(r, KV_DELETE, path(A, "g")), RGKV_OK);
    assert_int_equal(begin_rename(r, path(A, "h"), B, 0), RGKV_PENDING);
    assert_int_equal(follow(r, by_number(KV_PUT, path(A, "f"), ino)), RGKV_MOVING);
    carry_out(r);
    assert_holds(r, B, "old");
    assert_int_equal(ino_of(r, B), ino);
    assert_int_equal(rows_of_table(r, "\0\1a", 3), 0);
    rig_free(r);
}

static void a_file_comes_back_only_when_its_rename_away_is_settled(void **state)
{
    struct rig *r = rig_with_names();
    struct buf out = {0};
    struct kv_range range;
    struct kv_request landing;
    go(r, KV_MKDIR, A);
    uint64_t ino = put_large(r, path(A, "f")).ino;
    assert_int_equal(begin_rename(r, path(A, "f"), B, 0), RGKV_PENDING);
    assert_int_equal(kv_rename_target_request(r->kv, kv_intent_at(r->kv, 0), 0, sizeof(large), &out, &range, &landing),
                     RGKV_OK);
    assert_int_equal(between(r, landing), RGKV_OK);
    assert_int_equal(begin_rename(r, B, path(A, "g"), 0), RGKV_PENDING);
    assert_int_equal(kv_rename_target_request(r->kv, kv_intent_at(r->kv, 1), 0, sizeof(large), &out, &range, &landing),
                     RGKV_OK);
    assert_int_equal(between(r, landing), RGKV_MOVING);
    carry_out(r);
    assert_int_equal(follow(r, by_number(KV_PUT, B, ino)), RGKV_OK);
    assert_holds(r, path(A, "g"), "new");
    buf_release(&out);
    rig_free(r);
}

static void a_path_lookup_reports_the_file_behind_a_link(void **state)
{
    struct rig *r = rig_with_names();
    struct kv_dirent d;
    go(r, KV_MKDIR, A);
    put_large(r, path(A, "f"));
    assert_int_equal(link_to(r, path(A, "f"), path(A, "g")), RGKV_OK);
    struct kv_request q = ask(KV_LIST, path(A, "g"));
    q.flags = KV_PATH_LOOKUP;
    q.list.path_dirs = 1;
    assert_int_equal(follow(r, q), RGKV_NOT_DIR);
    struct reader way = reader_of(r->reply.data);
    assert_true(kv_dirent_next(&way, &d));
    assert_int_equal(d.attr.size, sizeof(large));
    rig_free(r);
}

static void versions_grow_across_shards_and_a_reader_goes_on(void **state)
{
    struct rig *r = rig_with_names();
    for (unsigned i = 0; i < 20; i++)
        put_large(r, A);
    struct kv_attr replaced = put_large(r, A), last = put_large(r, A);
    assert_int_equal(renamed(r, A, B, 0), RGKV_OK);
    ino_of(r, B);
    assert_true(r->reply.attr.version > last.version);
    assert_int_equal(r->reply.attr.base, last.base);
    assert_int_equal(follow(r, read_version(B, &last)), RGKV_OK);
    assert_int_equal(follow(r, read_version(A, &replaced)), RGKV_OK);
    assert_int_equal(r->reply.data.len, sizeof(large));
    rig_free(r);
}

static struct kv_attr attr_of_follower(struct rig *r, const char *key)
{
    struct kv_request q = ask(KV_STAT, key);
    q.follows = true;
    assert_int_equal(follow(r, q), RGKV_OK);
    return r->reply.attr;
}

static void change(struct rig *r, uint32_t flags, uint64_t at)
{
    struct kv_request q = ask(KV_PATCH, A);
    const struct kv_range range = {at, 1};
    q.flags = flags;
    q.new_size = flags & KV_TRUNCATE ? at : 0;
    q.n_ranges = !flags;
    q.ranges = &range;
    q.data = flags ? BYTES_EMPTY : bytes_str("x");
    assert_int_equal(follow(r, q), RGKV_OK);
}

static void the_origin_names_the_last_replacement(void **state)
{
    struct rig *r = rig_with_names();
    const struct kv_attr first = put_large(r, A);
    change(r, 0, sizeof(large));
    struct kv_attr a = attr_of_follower(r, A);
    assert_true(a.version > first.version && a.base == first.version && !a.origin);
    const uint64_t sizes[] = {9000, 100, 50, 30000}; /* Small values are rewritten as a whole. */
    for (unsigned i = 0; i < ARRAY_LEN(sizes); i++) {
        change(r, KV_TRUNCATE, sizes[i]);
        change(r, 0, 3);
        rig_reopen(r);
        a = attr_of_follower(r, A);
        assert_true(a.base == a.version && a.origin == first.version);
    }
    ino_of(r, A);
    assert_int_equal(r->reply.attr.origin, 0); /* An old client could not decode it. */
    assert_int_equal(renamed(r, A, B, 0), RGKV_OK);
    assert_int_equal(attr_of_follower(r, B).origin, first.version);
    assert_int_equal(renamed(r, B, A, 0), RGKV_OK);
    change(r, KV_TRUNCATE, 0);
    a = attr_of_follower(r, A);
    assert_int_equal(kv_attr_origin(&a), a.version);
    put_large(r, A);
    change(r, 0, 3);
    put_large(r, A);
    a = attr_of_follower(r, A);
    assert_int_equal(kv_attr_origin(&a), a.version);
    rig_free(r);
}

static void a_retry_learns_the_base_before_the_change(void **state)
{
    struct rig *r = rig_with_names();
    struct kv_attr before = put_large(r, A);
    struct kv_request q = by_number(KV_PUT, A, before.ino);
    q.flags |= KV_BASE_BEFORE;
    for (unsigned copy = 0; copy < 2; copy++, r->seq--) {
        assert_int_equal(follow(r, q), RGKV_OK);
        assert_int_equal(r->last.duplicate, copy);
        assert_int_equal(r->last.reply.base_before, before.base);
        rig_reopen(r);
    }
    rig_free(r);
}

static void shown_numbers_are_dense_and_never_come_again(void **state)
{
    struct rig *r = rig_new(1), *other = rig_new_blank(1);
    for (unsigned i = 0; i < 5; i++)
        put(r, "a", "x");
    assert_int_equal(kv_ino_shown(r->last.reply.attr.ino, 1), KV_INO_SHOWN_MIN);
    rig_reopen(r);
    move(r, other, 2);
    other->client++;
    put(other, "b", "x");
    assert_int_equal(kv_ino_shown(other->last.reply.attr.ino, 1), KV_INO_SHOWN_MIN + 1);
    assert_int_equal(rig_shard(r, KV_IMPORT, 0, 3, 0), RGKV_OK); /* given up */
    assert_int_equal(rig_shard(r, KV_ACTIVATE, 0, 3, 0), RGKV_OK);
    assert_int_equal(put(r, "c", "x"), RGKV_OK);
    assert_in_range(kv_ino_shown(r->last.reply.attr.ino, 1), 1ull << 50, (1ull << 51) - 1);
    assert_int_equal(kv_ino_shown(1ull << 51 | 7, 1), 1ull << 51 | 7);
    rig_free(r);
    rig_free(other);
}

static void a_shard_moves_with_the_rows_of_a_file_from_another_shard(void **state)
{
    struct rig *r = rig_with_names(), *other = rig_new_blank(SHARDS);
    put_large(r, A);
    go(r, KV_MKDIR, names[0]);
    assert_int_equal(renamed(r, A, path(names[0], "f"), 0), RGKV_OK);
    put_large(r, path(names[0], "f"));
    assert_int_equal(link_to(r, path(names[0], "f"), path(names[0], "g")), RGKV_OK);
    move(r, other, 2);
    assert_int_equal(ino_of(other, path(names[0], "g")), ino_of(other, path(names[0], "f")));
    rig_free(r);
    rig_free(other);
}

/* A/in is the directory of the confined client. */
static uint64_t make_confinement(struct rig *r)
{
    go(r, KV_MKDIR, A);
    go(r, KV_MKDIR, path(A, "in"));
    go(r, KV_MKDIR, path(A, "in/sub"));
    write_to(r, path(A, "in/sub/f"), "mine");
    write_to(r, path(A, "out"), "secret");
    return ino_of(r, path(A, "in"));
}

static void a_confined_request_finds_nothing_outside(void **state)
{
    struct rig *r = rig_with_names();
    uint64_t dir = make_confinement(r), out = ino_of(r, path(A, "out")), mine = ino_of(r, path(A, "in/sub/f"));
    struct kv_request parent = ask(KV_STAT, at(dir, "")), way = ask(KV_LIST, path(A, "in"));
    parent.flags = KV_PARENT;
    assert_int_equal(inside(r, dir, parent), RGKV_NOT_FOUND);
    way.flags = KV_PATH_LOOKUP;
    way.list.path_dirs = 2;
    assert_int_equal(inside(r, dir, way), RGKV_NOT_FOUND);
    assert_int_equal(r->reply.data.len, 0);
    assert_int_equal(read_at(r, (struct kv_request){.op = KV_LIST, .within = dir}, 1), RGKV_NOT_FOUND);
    assert_int_equal(inside(r, dir, ask(KV_STAT, path(A, "out/x"))), RGKV_NOT_FOUND);
    assert_int_equal(inside(r, dir, ask(KV_PUT, B)), RGKV_NOT_FOUND);
    assert_int_equal(inside(r, dir, by_number(KV_PUT, at(dir, "x"), out)), RGKV_NOT_FOUND);
    assert_int_equal(inside(r, dir, with_key2(ask(KV_RENAME, at(dir, "sub/f")), B)), RGKV_NOT_FOUND);
    assert_int_equal(inside(r, dir, with_key2(ask(KV_HARD_LINK, at(out, "")), at(dir, "l"))), RGKV_NOT_FOUND);
    assert_int_equal(inside(r, dir, ask(KV_RMDIR, at(dir, ""))), RGKV_NOT_PERMITTED);
    assert_int_equal(inside(r, dir, ask(KV_SETATTR, at(dir, ""))), RGKV_OK);
    assert_int_equal(renamed(r, path(A, "in"), C, 0), RGKV_OK);
    assert_int_equal(inside(r, dir, by_number(KV_PUT, at(dir, "stale"), mine)), RGKV_OK);
    assert_int_equal(renamed(r, at(dir, "sub/f"), D, 0), RGKV_OK);
    assert_int_equal(inside(r, dir, by_number(KV_STAT, at(dir, "sub/f"), mine)), RGKV_NOT_FOUND);
    rig_free(r);
}

static void a_file_that_was_linked_before_the_format_is_inside_while_one_name_is(void **state)
{
    rig_free(rig_with_names());
    struct rig *r = rig_new_first(SHARDS);
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_INODES - 1}), RGKV_OK);
    rig_serve_all(r);
    uint64_t dir = make_confinement(r), out = ino_of(r, path(A, "out"));
    assert_int_equal(link_to(r, path(A, "out"), path(A, "in/l")), RGKV_OK);
    rig_format(r);
    assert_int_equal(inside(r, dir, by_number(KV_STAT, at(dir, "stale"), out)), RGKV_OK);
    assert_int_equal(renamed(r, path(A, "in/l"), path(A, "l"), 0), RGKV_OK);
    assert_int_equal(inside(r, dir, by_number(KV_STAT, at(dir, "l"), out)), RGKV_NOT_FOUND);
    rig_free(r);
}

static void a_confined_reader_keeps_only_versions_that_were_removed_inside(void **state)
{
    struct rig *r = rig_with_names();
    uint64_t dir = make_confinement(r);
    struct kv_attr mine = put_large(r, path(A, "in/sub/f")), out = put_large(r, path(A, "out"));
    go(r, KV_DELETE, path(A, "in/sub/f"));
    go(r, KV_DELETE, path(A, "out"));
    assert_int_equal(inside(r, dir, read_version(at(dir, "x"), &mine)), RGKV_OK);
    assert_int_equal(inside(r, dir, read_version(at(dir, "x"), &out)), RGKV_NOT_FOUND);
    rig_free(r);
}

static uint64_t create_as(struct rig *r, uint64_t dir, const char *name, uint64_t ino)
{
    struct kv_request q = ask(KV_PUT, at(dir, name));
    q.flags = KV_AS_INO;
    q.new_ino = ino;
    assert_int_equal(inside(r, dir, q), RGKV_OK);
    return r->last.reply.attr.ino;
}

static void a_confined_client_uses_each_of_its_numbers_once_and_no_others(void **state)
{
    struct rig *r = rig_with_names();
    uint64_t dir = make_confinement(r), out = ino_of(r, path(A, "out"));
    struct kv_request numbers = ask(KV_NUMBERS, at(dir, ""));
    numbers.n_numbers = 10;
    assert_int_equal(inside(r, dir, numbers), RGKV_OK);
    uint64_t first = r->last.reply.attr.ino;
    assert_int_equal(create_as(r, dir, "a", first), first);
    assert_int_equal(create_as(r, dir, "b", first + 9), first + 9);
    assert_int_equal(create_as(r, dir, "c", first), first + 10);
    assert_int_equal(create_as(r, dir, "d", out), first + 11);
    rig_free(r);
}

static struct kv_attr root_now(struct rig *r, struct kv_root *root)
{
    assert_int_equal(read_at(r, kv_root_request(0), 0), RGKV_OK);
    assert_true(kv_root_add(root, r->reply.data));
    return kv_root_attr(root, &(struct kv_attr){.mode = 0755, .uid = 5, .gid = 6});
}

static void the_root_keeps_its_attributes_and_every_change_of_a_name_shows(void **state)
{
    struct rig *r = rig_with_names();
    struct kv_root root;
    kv_root_init(&root, SHARDS);
    go(r, KV_MKDIR, A);
    struct kv_attr before = root_now(r, &root);
    write_to(r, path(A, "f"), "x");
    assert_int_equal(root_now(r, &root).mtime_ns, before.mtime_ns);
    struct kv_request late = ask(KV_PUT, B),
                      set = {.set = KV_SET_GID | KV_SET_MTIME, .gid = 9, .mtime_ns = 3, .now_ns = 2000};
    late.now_ns = 1; /* a clock that is behind */
    follow(r, late);
    assert_true(root_now(r, &root).mtime_ns > before.mtime_ns);
    kv_root_setattr(&root, &set);
    assert_int_equal(change_at(r, set, set.shard), RGKV_OK);
    rig_reopen(r);
    struct kv_attr a = root_now(r, &root);
    assert_true(a.mode == 0755 && a.uid == 5 && a.gid == 9 && a.mtime_ns == 3);
    assert_int_equal(renamed(r, A, C, 0), RGKV_OK);
    assert_true(root_now(r, &root).mtime_ns > before.mtime_ns);
    assert_false(kv_root_add(&root, bytes_str("short")));
    kv_root_release(&root);
    rig_free(r);
}

static void a_root_change_moves_with_its_shard(void **state)
{
    struct rig *r = rig_new(1), *other = rig_new_blank(1);
    struct kv_root root;
    struct kv_request set = {.set = KV_SET_MODE, .mode = 0700};
    kv_root_init(&root, 1);
    fill(r);
    kv_root_setattr(&root, &set);
    assert_int_equal(rig_do(r, set), RGKV_OK);
    move(r, other, 2);
    struct kv_attr a = root_now(other, &root);
    assert_true(a.mode == 0700 && a.mtime_ns > 0);
    kv_root_release(&root);
    rig_free(r);
    rig_free(other);
}

static enum rgkv_err put_with_number(struct rig *r, const char *key, uint64_t ino)
{
    struct kv_request q = ask(KV_PUT, key);
    q.flags = KV_AS_INO;
    q.new_ino = ino;
    return follow(r, q);
}

static enum rgkv_err link_as(struct rig *r, const char *key, const char *key2)
{
    return rename_to(r, KV_HARD_LINK, key, key2, 0);
}

static void a_new_file_does_not_get_the_number_of_a_directory(void **state)
{
    struct rig *r = rig_with_names();
    go(r, KV_MKDIR, A);
    assert_int_equal(put_with_number(r, path(A, "f"), ino_of(r, A)), RGKV_OK);
    assert_int_not_equal(ino_of(r, path(A, "f")), ino_of(r, A));
    rig_free(r);
}

static void an_arriving_file_does_not_keep_a_number_that_is_taken(void **state)
{
    struct rig *r = rig_with_names();
    go(r, KV_MKDIR, A);
    go(r, KV_MKDIR, B);
    assert_int_equal(put_with_number(r, path(B, "f"), ino_of(r, A)), RGKV_OK);
    assert_int_equal(renamed(r, path(B, "f"), path(A, "f"), 0), RGKV_OK);
    assert_int_not_equal(ino_of(r, path(A, "f")), ino_of(r, A));
    rig_free(r);
}

static void a_rename_from_another_shard_cannot_replace_the_row_of_hard_links(void **state)
{
    struct rig *r = rig_with_names();
    char number[KEY_NUMBER_BYTES + 1] = "";
    go(r, KV_MKDIR, A);
    write_to(r, path(A, "f"), "linked");
    write_to(r, B, "other");
    assert_int_equal(link_as(r, path(A, "f"), path(A, "g")), RGKV_OK);
    key_for_ino(ino_of(r, path(A, "f")), (uint8_t *)number);
    assert_int_equal(renamed(r, B, number, 0), RGKV_INVALID);
    assert_holds(r, path(A, "g"), "linked");
    rig_free(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_write_by_number_follows_its_file_over_shards_and_touches_no_other),
        cmocka_unit_test(a_linked_file_crosses_with_its_last_name_and_is_locked_by_number),
        cmocka_unit_test(a_file_comes_back_only_when_its_rename_away_is_settled),
        cmocka_unit_test(a_path_lookup_reports_the_file_behind_a_link),
        cmocka_unit_test(versions_grow_across_shards_and_a_reader_goes_on),
        cmocka_unit_test(the_origin_names_the_last_replacement),
        cmocka_unit_test(a_retry_learns_the_base_before_the_change),
        cmocka_unit_test(shown_numbers_are_dense_and_never_come_again),
        cmocka_unit_test(a_shard_moves_with_the_rows_of_a_file_from_another_shard),
        cmocka_unit_test(a_confined_request_finds_nothing_outside),
        cmocka_unit_test(a_file_that_was_linked_before_the_format_is_inside_while_one_name_is),
        cmocka_unit_test(a_confined_reader_keeps_only_versions_that_were_removed_inside),
        cmocka_unit_test(a_confined_client_uses_each_of_its_numbers_once_and_no_others),
        cmocka_unit_test(the_root_keeps_its_attributes_and_every_change_of_a_name_shows),
        cmocka_unit_test(a_root_change_moves_with_its_shard),
        cmocka_unit_test(a_new_file_does_not_get_the_number_of_a_directory),
        cmocka_unit_test(an_arriving_file_does_not_keep_a_number_that_is_taken),
        cmocka_unit_test(a_rename_from_another_shard_cannot_replace_the_row_of_hard_links),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
