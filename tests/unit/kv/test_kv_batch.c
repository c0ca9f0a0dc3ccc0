/* Batches in the store: order, fencing, confinement, room, and the files that an owner holds. */
#include "kv/cache/facts.h"
#include "kv/pin/protocol.h"
#include "kv/usage/names.h"
#include "kv/watch/protocol.h"
#include "rows/rows.h"
#include "tests/unit/kv_batch_help.h"

#define KIB 1024u

static uint8_t filler[CHANGE_DATA_BYTES_MAX];

static struct bytes some(size_t len) { return bytes_of(memset(filler, 'x', len), len); }

static int setup(void **state)
{
    static struct owner o;
    o = owner_new();
    *state = &o;
    return 0;
}

static int teardown(void **state)
{
    rig_free(((struct owner *)*state)->rig);
    return 0;
}

static uint64_t create(struct owner *o, const char *name, struct bytes data)
{
    uint64_t ino = new_ino(o);
    assert_int_equal(SEND(o, named(CHANGE_CREATE, o->dir, name, ino), written(ino, 0, data)), RGKV_OK);
    return ino;
}

static struct change holding(struct change c)
{
    c.flags |= CHANGE_HOLDS;
    return c;
}

static struct change xattr(uint64_t ino, const char *name, const char *value)
{
    return (struct change){.kind = CHANGE_XATTR_SET, .ino = ino, .name = bytes_str(name), .data = bytes_str(value)};
}

static uint64_t used_bytes(struct rig *r)
{
    struct kv_request q = ask(KV_XATTR_GET, "v");
    q.xattr_name = bytes_str(USAGE_BYTES_XATTR);
    assert_int_equal(rig_read(r, q), RGKV_OK);
    return strtoull(buf_string(&r->out), NULL, 10);
}

static void pass_time(struct rig *r, uint64_t us)
{
    for (uint64_t end_us = r->time_us + us; r->time_us < end_us;)
        clock_to(r, r->time_us + 10 * SECOND);
}

/* ---- order ---- */

static void a_batch_gives_a_directory_the_time_that_its_owner_has_reported(void **state)
{
    struct owner *o = *state;
    struct change early = named(CHANGE_CREATE, o->dir, "f", new_ino(o));
    early.now_ns = 500;
    assert_int_equal(SEND(o, early), RGKV_OK);
    stat_of(o->rig, "v");
    assert_int_equal(o->rig->reply.attr.mtime_ns, 500);
}

static void a_repeated_batch_changes_nothing(void **state)
{
    struct owner *o = *state;
    uint64_t ino = create(o, "f", bytes_str("a"));
    struct batch_head head = next_head(o, false);
    const struct change unlink = named(CHANGE_UNLINK, o->dir, "f", 0);
    assert_int_equal(send_at(o, head, &unlink, 1), RGKV_OK);
    assert_int_equal(send_at(o, head, &unlink, 1), RGKV_OK);
    assert_int_not_equal(create(o, "f", bytes_str("b")), ino);
    rig_reopen(o->rig);
    assert_int_equal(send_at(o, head, &unlink, 1), RGKV_OK);
    assert_value(o->rig, "v/f", "b");
}

static void an_early_batch_changes_nothing_and_keeps_the_token(void **state)
{
    struct owner *o = *state;
    struct batch_head head = {.token = o->token, .number = o->number + 2};
    const struct change c = named(CHANGE_MKDIR, o->dir, "d", new_ino(o));
    assert_int_equal(send_at(o, head, &c, 1), RGKV_VERSION);
    assert_false(batch_was_executed(&o->rig->last.reply));
    assert_int_equal(stat_of(o->rig, "v/d"), RGKV_NOT_FOUND);
    assert_int_equal(SEND(o, c), RGKV_OK);
}

static void only_the_owner_with_the_live_token_is_obeyed(void **state)
{
    struct owner *o = *state, former = *o;
    const struct change c = named(CHANGE_MKDIR, o->dir, "d", new_ino(o));
    o->rig->client++;
    assert_int_equal(SEND(o, c), RGKV_DISOWNED);
    o->rig->client--;
    assert_int_equal(on(o->rig, KV_VOLUME_RELEASE, "v"), RGKV_OK);
    assert_int_equal(SEND(o, c), RGKV_DISOWNED);
    *o = owner_take(o->rig);
    assert_int_equal(SEND(&former, c), RGKV_DISOWNED);
    assert_int_equal(stat_of(o->rig, "v/d"), RGKV_NOT_FOUND);
}

static void a_batch_stops_at_its_first_error_and_ends_the_token(void **state)
{
    struct owner *o = *state;
    uint64_t a = new_ino(o), b = new_ino(o);
    assert_int_equal(SEND(o, named(CHANGE_CREATE, o->dir, "a", a), named(CHANGE_RMDIR, o->dir, "a", 0),
                          named(CHANGE_CREATE, o->dir, "b", b)),
                     RGKV_NOT_DIR);
    assert_true(batch_was_executed(&o->rig->last.reply));
    assert_int_equal(stat_of(o->rig, "v/a"), RGKV_OK);
    assert_int_equal(stat_of(o->rig, "v/b"), RGKV_NOT_FOUND);
    assert_int_equal(SEND(o, named(CHANGE_CREATE, o->dir, "b", b)), RGKV_DISOWNED);
    assert_int_equal(put(o->rig, "v/b", "ordinary"), RGKV_OK);
}

static void a_checked_batch_keeps_the_token_and_its_outcome(void **state)
{
    struct owner *o = *state;
    struct batch_head head = next_head(o, true);
    assert_int_equal(send_checked(o, named(CHANGE_UNLINK, o->dir, "f", 0)), RGKV_NOT_FOUND);
    head = (struct batch_head){.token = head.token, .number = head.number, .withdraws = true};
    assert_int_equal(send_at(o, head, NULL, 0), RGKV_NOT_FOUND);
    create(o, "f", bytes_str("a"));
}

static void a_withdrawn_batch_is_never_executed(void **state)
{
    struct owner *o = *state;
    struct batch_head head = next_head(o, true);
    const struct change c = named(CHANGE_MKDIR, o->dir, "d", new_ino(o));
    assert_int_equal(send_at(o, (struct batch_head){head.token, head.number, .withdraws = true}, NULL, 0), RGKV_FULL);
    assert_int_equal(send_at(o, head, &c, 1), RGKV_FULL);
    assert_int_equal(stat_of(o->rig, "v/d"), RGKV_NOT_FOUND);
    assert_int_equal(SEND(o, c), RGKV_OK);
}

/* ---- bad input ---- */

static void malformed_changes_refuse_the_whole_batch(void **state)
{
    struct owner *o = *state;
    uint64_t ino = new_ino(o);
    const struct change bad[] = {
        {.kind = CHANGE_KIND_END},
        named(CHANGE_UNLINK, o->dir, "", 0),
        named(CHANGE_UNLINK, o->dir, "..", 0),
        named(CHANGE_UNLINK, o->dir, "a/b", 0),
        named(CHANGE_RENAME, o->dir, "a", 0),
        named(CHANGE_SYMLINK, o->dir, "a", ino),
        holding(named(CHANGE_RMDIR, o->dir, "a", 0)),
        written(ino, 0, BYTES_EMPTY),
        written(ino, VALUE_BYTES_MAX, some(1)),
        {.kind = CHANGE_TRUNCATE, .offset = VALUE_BYTES_MAX + 1},
        {.kind = CHANGE_ALLOCATE, .length = 1},
        {.kind = CHANGE_ALLOCATE, .flags = CHANGE_GROWS, .offset = 1, .length = UINT64_MAX},
        {.kind = CHANGE_SETATTR, .set = KV_SET_ALL + 1},
        {.kind = CHANGE_SETATTR, .set = KV_SET_MODE, .mode = 010000},
        xattr(ino, "", "value"),
    };
    for (size_t i = 0; i < ARRAY_LEN(bad); i++)
        assert_int_equal(SEND(o, named(CHANGE_CREATE, o->dir, "f", ino), bad[i]), RGKV_INVALID);
    assert_int_equal(send_at(o, next_head(o, true), NULL, 0), RGKV_INVALID);
    assert_int_equal(send_bytes(o, bytes_str("short")), RGKV_INVALID);
    assert_int_equal(SEND(o, named(CHANGE_CREATE, o->dir, "f", ino)), RGKV_OK);
}

static void no_change_reaches_beyond_the_volume(void **state)
{
    struct owner *o = *state;
    struct rig *r = o->rig;
    assert_int_equal(on(r, KV_MKDIR, "w"), RGKV_OK);
    uint64_t dir = r->last.reply.attr.ino;
    assert_int_equal(put(r, "w/f", "theirs"), RGKV_OK);
    uint64_t theirs = r->last.reply.attr.ino, version = r->last.reply.attr.version, ours = create(o, "f", some(1));
    struct change outward = named(CHANGE_RENAME, o->dir, "f", 0), inward = named(CHANGE_EXCHANGE, dir, "f", 0);
    outward.to_dir = dir;
    inward.to_dir = o->dir;
    outward.to_name = inward.to_name = bytes_str("f");
    const struct change escapes[] = {
        written(theirs, 0, some(1)),
        written(theirs, 6, some(1)),
        {.kind = CHANGE_SETATTR, .ino = dir},
        xattr(theirs, "user.a", "b"),
        named(CHANGE_UNLINK, dir, "f", 0),
        named(CHANGE_CREATE, dir, "g", new_ino(o)),
        named(CHANGE_TMPFILE, dir, "", new_ino(o)),
        named(CHANGE_LINK, o->dir, "g", theirs),
        named(CHANGE_LINK, dir, "g", ours),
        named(CHANGE_RMDIR, 0, "v", 0),
        outward,
        inward,
    };
    for (size_t i = 0; i < ARRAY_LEN(escapes); i++)
        assert_int_equal(send_checked(o, escapes[i]), RGKV_NOT_FOUND);
    assert_int_equal(version_of(r, "w/f"), version);
    o->within = dir;
    assert_int_equal(SEND(o, written(ours, 0, some(1))), RGKV_DISOWNED);
}

static void a_new_file_needs_an_unused_number_of_its_owner(void **state)
{
    struct owner *o = *state;
    uint64_t gone = create(o, "f", some(1));
    assert_int_equal(SEND(o, named(CHANGE_UNLINK, o->dir, "f", 0)), RGKV_OK);
    const uint64_t numbers[] = {0, gone, o->dir, o->numbers.newest_from + BATCH_NUMBERS};
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
        assert_int_equal(send_checked(o, named(CHANGE_CREATE, o->dir, "g", numbers[i])), RGKV_INVALID);
}

static void numbers_never_run_out_and_no_other_file_gets_them(void **state)
{
    struct owner *o = *state;
    for (unsigned i = 0; i < 3 * BATCH_NUMBERS; i++) {
        uint64_t ino = new_ino(o);
        assert_int_equal(SEND(o, named(CHANGE_MKDIR, o->dir, "d", ino), named(CHANGE_RMDIR, o->dir, "d", 0)), RGKV_OK);
        if (i % 500)
            continue;
        assert_int_equal(put(o->rig, "other", ""), RGKV_OK);
        assert_false(batch_numbers_have(&o->numbers, o->rig->last.reply.attr.ino));
        assert_int_equal(on(o->rig, KV_DELETE, "other"), RGKV_OK);
    }
}

static void only_a_symlink_has_the_bits_of_a_pipe(void **state)
{
    struct owner *o = *state;
    struct change pipe = named(CHANGE_SYMLINK, o->dir, "p", new_ino(o));
    pipe.data = bytes_str("pipe");
    pipe.mode = 02644 | CHANGE_MODE_SPECIAL_SETUID | CHANGE_MODE_SPECIAL_SETGID;
    assert_int_equal(SEND(o, pipe), RGKV_OK);
    rig_reopen(o->rig);
    assert_int_equal(stat_of(o->rig, "v/p"), RGKV_OK);
    assert_int_equal(o->rig->reply.attr.mode, pipe.mode);
    const struct change chmod = {.kind = CHANGE_SETATTR, .ino = o->dir, .set = KV_SET_MODE, .mode = pipe.mode};
    assert_int_equal(send_checked(o, chmod), RGKV_INVALID);
}

/* ---- room ---- */

static void a_checked_write_beyond_the_limit_leaves_nothing(void **state)
{
    struct owner *o = *state;
    assert_int_equal(o->reply.room_bytes, BATCH_ROOM_BYTES_MAX);
    assert_int_equal(send_checked(o, xattr(o->dir, USAGE_MAX_XATTR, "100K")), RGKV_OK);
    uint64_t ino = create(o, "f", some(50 * KIB));
    assert_int_equal(o->reply.room_bytes, 49 * KIB);
    assert_int_equal(send_checked(o, written(ino, 50 * KIB, some(49 * KIB + 1))), RGKV_QUOTA);
    assert_int_equal(used_bytes(o->rig), 50 * KIB);
    assert_int_equal(send_checked(o, written(ino, 50 * KIB, some(49 * KIB))), RGKV_OK);
    assert_int_equal(o->reply.room_bytes, 0);
    assert_int_equal(SEND(o, written(ino, 0, some(KIB)), holding(named(CHANGE_UNLINK, o->dir, "f", ino))), RGKV_OK);
}

static void a_lowered_quota_admits_the_promised_room_and_no_more(void **state)
{
    struct owner *o = *state;
    o->within = o->dir;
    o->max_bytes = 200 * KIB;
    assert_int_equal(send_checked(o, xattr(o->dir, USAGE_MAX_XATTR, "1G")), RGKV_NOT_PERMITTED);
    assert_int_equal(o->reply.room_bytes, 200 * KIB);
    o->max_bytes = KIB;
    uint64_t ino = create(o, "f", some(99 * KIB));
    assert_int_equal(o->reply.room_bytes, 0);
    assert_int_equal(SEND(o, written(ino, 99 * KIB, some(100 * KIB))), RGKV_OK);
    assert_int_equal(SEND(o, written(ino, 199 * KIB, some(1))), RGKV_QUOTA);
    assert_int_equal(used_bytes(o->rig), 199 * KIB);
}

/* ---- held files ---- */

static void a_held_file_outlasts_all_grace_periods_until_its_release(void **state)
{
    struct owner *o = *state;
    uint64_t ino = create(o, "f", some(200 * KIB));
    assert_int_equal(SEND(o, holding(named(CHANGE_UNLINK, o->dir, "f", ino))), RGKV_OK);
    rig_reopen(o->rig);
    pass_time(o->rig, 3 * PIN_EXPIRY_US);
    assert_int_equal(SEND(o, written(ino, 200 * KIB, some(KIB))), RGKV_OK);
    assert_int_equal(stat_of(o->rig, "v/f"), RGKV_NOT_FOUND);
    assert_int_equal(get_by_number(o->rig, ino), RGKV_OK);
    assert_true(bytes_eq(o->rig->reply.data, some(201 * KIB)));
    assert_int_equal(used_bytes(o->rig), 201 * KIB);
    assert_int_equal(SEND(o, {.kind = CHANGE_RELEASE, .ino = ino}), RGKV_OK);
    assert_int_equal(used_bytes(o->rig), 0);
    pass_time(o->rig, 2 * OLD_VERSION_TTL_US);
    assert_int_equal(get_by_number(o->rig, ino), RGKV_NOT_FOUND);
    assert_int_equal(rows_of_table(o->rig, (const char[]){0, 0, ROW_DATA}, 3), 0);
}

static void held_files_go_with_the_ownership(void **state)
{
    struct owner *o = *state;
    uint64_t ino = new_ino(o);
    assert_int_equal(SEND(o, named(CHANGE_TMPFILE, o->dir, "", ino), written(ino, 0, some(100 * KIB))), RGKV_OK);
    assert_int_equal(used_bytes(o->rig), 100 * KIB);
    assert_int_equal(on(o->rig, KV_VOLUME_END, "v"), RGKV_OK);
    pass_time(o->rig, SECOND);
    assert_int_equal(used_bytes(o->rig), 0);
}

static void another_mount_keeps_a_file_that_the_owner_has_released(void **state)
{
    struct owner *o = *state;
    uint8_t key[KEY_NUMBER_BYTES];
    uint64_t ino = create(o, "f", some(100 * KIB));
    assert_int_equal(SEND(o, holding(named(CHANGE_UNLINK, o->dir, "f", ino))), RGKV_OK);
    o->rig->client++;
    const struct kv_request pin = {.op = KV_PIN,
                                   .flags = KV_IF_INO | KV_NAMELESS,
                                   .key = key_for_ino(ino, key),
                                   .ino = ino};
    assert_int_equal(rig_do(o->rig, pin), RGKV_OK);
    o->rig->client--;
    assert_int_equal(SEND(o, {.kind = CHANGE_RELEASE, .ino = ino}), RGKV_OK);
    pass_time(o->rig, 2 * OLD_VERSION_TTL_US);
    assert_int_equal(get_by_number(o->rig, ino), RGKV_OK);
    assert_true(bytes_eq(o->rig->reply.data, some(100 * KIB)));
}

static void an_owner_holds_more_files_than_a_pin_session(void **state)
{
    struct owner *o = *state;
    for (unsigned i = 0; i <= SESSION_PINS_MAX; i++) {
        uint64_t ino = new_ino(o);
        assert_int_equal(SEND(o, named(CHANGE_TMPFILE, o->dir, "", ino)), RGKV_OK);
    }
}

/* ---- others ---- */

static void a_snapshot_keeps_a_file_that_is_held_changed_and_released(void **state)
{
    struct owner *o = *state;
    uint64_t ino = create(o, "f", some(200 * KIB));
    assert_int_equal(rig_apply(o->rig, &(struct kv_command){.kind = KV_BARRIER, .fs_snapshot = 1}), RGKV_OK);
    assert_int_equal(SEND(o, holding(named(CHANGE_UNLINK, o->dir, "f", ino)), written(ino, 5, bytes_str("new")),
                          {.kind = CHANGE_TRUNCATE, .ino = ino, .offset = 70 * KIB},
                          {.kind = CHANGE_RELEASE, .ino = ino}),
                     RGKV_OK);
    pass_time(o->rig, 3 * OLD_VERSION_TTL_US);
    const struct kv_request q = {.op = KV_GET, .key = bytes_str("v/f"), .fs_snapshot = 1, .length = DATA_BYTES_MAX};
    assert_int_equal(rig_read(o->rig, q), RGKV_OK);
    assert_true(bytes_eq(o->rig->reply.data, some(200 * KIB)));
    assert_int_equal(rig_apply(o->rig, &(struct kv_command){.kind = KV_DROP_SNAPSHOT, .fs_snapshot = 1}), RGKV_OK);
    pass_time(o->rig, 3 * OLD_VERSION_TTL_US);
    assert_int_equal(rows_of_table(o->rig, (const char[]){0, 0, ROW_DATA}, 3), 0);
}

static bool has_fact_about(struct kv *k, uint64_t ino)
{
    struct reader facts = reader_of(kv_change_facts(k).facts);
    struct fact f = {0};
    while (facts.ok && facts.rest.len && f.key != ino)
        fact_read(&facts, &f);
    return f.key == ino;
}

static void read_leases_learn_of_the_changes_before_one_that_a_limit_undoes(void **state)
{
    struct owner *o = *state;
    uint64_t a = create(o, "a", some(1)), b = create(o, "b", some(1));
    assert_int_equal(send_checked(o, xattr(o->dir, USAGE_MAX_XATTR, "10K")), RGKV_OK);
    kv_report_changes(o->rig->kv, true);
    assert_int_equal(SEND(o, written(a, 0, some(2)), written(b, 0, some(20 * KIB))), RGKV_QUOTA);
    assert_true(has_fact_about(o->rig->kv, a));
}

static void watchers_get_an_event_for_each_change(void **state)
{
    struct owner *o = *state;
    static const enum watch_op expected[] = {WATCH_CREATE, WATCH_WRITE, WATCH_CLOSE, WATCH_REMOVE};
    struct buf poll = {0};
    struct watch_record e;
    uint64_t ino = new_ino(o);
    assert_int_equal(on(o->rig, KV_WATCH, "v"), RGKV_OK);
    watch_poll_put(&poll, &(struct watch_poll){.after = o->rig->last.reply.attr.version});
    const struct change close = {.kind = CHANGE_CLOSE, .ino = ino};
    assert_int_equal(SEND(o, named(CHANGE_CREATE, o->dir, "f", ino), written(ino, 0, some(1)), close,
                          holding(named(CHANGE_UNLINK, o->dir, "f", ino)), written(ino, 0, some(1)), close),
                     RGKV_OK);
    assert_int_equal(rig_read(o->rig, (struct kv_request){.op = KV_WATCH_POLL, .data = buf_bytes(&poll)}), RGKV_OK);
    struct reader events = reader_of(bytes_from(o->rig->reply.data, WATCH_PAGE_HEAD_BYTES));
    for (size_t i = 0; i < ARRAY_LEN(expected); i++)
        assert_true(watch_record_next(&events, &e) && e.op == expected[i] && e.file.ino == ino);
    assert_false(watch_record_next(&events, &e));
    buf_release(&poll);
}

static const struct table_ops *plain_ops;
static struct buf probed_keys;
static unsigned blocking_reads;

static enum rgkv_err noting_get_now(struct table *t, struct bytes key, struct buf *out)
{
    buf_put(&probed_keys, key);
    return plain_ops->get_now(t, key, out);
}

static enum rgkv_err counting_get(struct table *t, const struct table_snapshot *s, struct bytes key, struct buf *out)
{
    blocking_reads += !memmem(probed_keys.data, probed_keys.len, key.data, key.len);
    return plain_ops->get(t, s, key, out);
}

static void a_batch_reads_only_rows_that_its_probe_has_read(void **state)
{
    struct owner *o = *state;
    uint8_t key[KEY_NUMBER_BYTES];
    uint64_t old = create(o, "old", some(200 * KIB)), gone = create(o, "gone", some(200 * KIB));
    uint64_t dir = new_ino(o), file = new_ino(o), below = new_ino(o);
    struct change rename = named(CHANGE_RENAME, dir, "f", 0);
    rename.to_dir = o->dir;
    rename.to_name = bytes_str("new");
    const struct change changes[] = {named(CHANGE_MKDIR, o->dir, "d", dir),
                                     named(CHANGE_CREATE, dir, "f", file),
                                     named(CHANGE_MKDIR, dir, "e", below),
                                     written(file, 0, some(100 * KIB)),
                                     rename,
                                     written(old, 70 * KIB, some(8 * KIB)),
                                     written(old, 200 * KIB, some(8 * KIB)),
                                     holding(named(CHANGE_UNLINK, o->dir, "gone", gone))};
    struct buf data = {0}, misses = {0};
    const struct batch_head head = next_head(o, false);
    batch_head_put(&data, &head);
    for (size_t i = 0; i < ARRAY_LEN(changes); i++)
        change_put(&data, &changes[i]);
    rig_reopen(o->rig);
    const struct kv_request q = {.op = KV_VOLUME_BATCH,
                                 .client = o->rig->client,
                                 .key = key_for_ino(o->dir, key),
                                 .data = buf_bytes(&data)};
    plain_ops = o->rig->table->ops;
    struct table_ops counting = *plain_ops;
    counting.get = counting_get;
    counting.get_now = noting_get_now;
    o->rig->table->ops = &counting;
    bool cached = kv_is_cached(o->rig->kv, &(struct kv_command){.kind = KV_REQUEST, .request = q}, 0, &misses);
    enum rgkv_err err = send_bytes(o, q.data);
    o->rig->table->ops = plain_ops;
    assert_int_equal(err, RGKV_OK);
    assert_true(cached);
    assert_int_equal(blocking_reads, 0);
    buf_release(&probed_keys);
    buf_release(&data);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_batch_gives_a_directory_the_time_that_its_owner_has_reported),
        TEST(a_repeated_batch_changes_nothing),
        TEST(an_early_batch_changes_nothing_and_keeps_the_token),
        TEST(only_the_owner_with_the_live_token_is_obeyed),
        TEST(a_batch_stops_at_its_first_error_and_ends_the_token),
        TEST(a_checked_batch_keeps_the_token_and_its_outcome),
        TEST(a_withdrawn_batch_is_never_executed),
        TEST(malformed_changes_refuse_the_whole_batch),
        TEST(no_change_reaches_beyond_the_volume),
        TEST(a_new_file_needs_an_unused_number_of_its_owner),
        TEST(numbers_never_run_out_and_no_other_file_gets_them),
        TEST(only_a_symlink_has_the_bits_of_a_pipe),
        TEST(a_checked_write_beyond_the_limit_leaves_nothing),
        TEST(a_lowered_quota_admits_the_promised_room_and_no_more),
        TEST(a_held_file_outlasts_all_grace_periods_until_its_release),
        TEST(held_files_go_with_the_ownership),
        TEST(another_mount_keeps_a_file_that_the_owner_has_released),
        TEST(an_owner_holds_more_files_than_a_pin_session),
        TEST(a_snapshot_keeps_a_file_that_is_held_changed_and_released),
        TEST(read_leases_learn_of_the_changes_before_one_that_a_limit_undoes),
        TEST(watchers_get_an_event_for_each_change),
        TEST(a_batch_reads_only_rows_that_its_probe_has_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
