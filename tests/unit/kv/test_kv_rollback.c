/* What rollbacks and clones of volumes need in the state machine: the rollback marker, and CHANGE_CLONE. */
#include "base/removed_volume.h"
#include "kv/expiry/state.h"
#include "kv/pin/protocol.h"
#include "kv/usage/limit_scan.h"
#include "kv/usage/names.h"
#include "kv/usage/usage_rows.h"
#include "kv/volume/protocol.h"
#include "tests/unit/kv_batch_help.h"
#include "tests/unit/kv_snapshot_help.h"
#include "tests/unit/kv_txn_help.h"
#include "tests/unit/usage_recount.h"

#define LARGE (4u * VALUE_CHUNK_BYTES)

static const struct rollback_mark the_mark = {{7, "before"}, {9, "my undo"}};

static struct bytes filled(uint8_t byte)
{
    static uint8_t bytes[LARGE];
    return bytes_of(memset(bytes, byte, LARGE), LARGE);
}

static struct kv_request by(enum kv_op op, const char *key)
{
    struct kv_request q = ask(op, key);
    q.flags = KV_KNOWS_VOLUMES;
    return q;
}

static enum rgkv_err set(struct rig *r, const char *key, const char *name, const char *value)
{
    struct kv_request q = by(KV_XATTR_SET, key);
    q.xattr_name = bytes_str(name);
    q.data = bytes_str(value);
    return rig_do(r, q);
}

static struct owner take_any(struct rig *r, const char *name)
{
    assert_int_equal(on(r, KV_VOLUME_TAKE_ANY, name), RGKV_OK);
    struct owner o = {.rig = r, .dir = r->last.reply.attr.ino, .token = r->last.reply.attr.version};
    assert_int_equal(send_at(&o, next_head(&o, false), NULL, 0), RGKV_OK);
    return o;
}

static struct change marking(uint64_t dir)
{
    static uint8_t room[ROLLBACK_MARK_BYTES_MAX];
    struct buf data = {.data = room, .cap = sizeof room};
    rollback_mark_put(&data, &the_mark);
    return (struct change){.kind = CHANGE_MARK, .ino = dir, .data = buf_bytes(&data)};
}

/* Leaves the directory with a rollback marker and without an owner. */
static void interrupt_rollback(struct rig *r, const char *name)
{
    struct owner o = take_any(r, name);
    assert_int_equal(SEND(&o, marking(o.dir)), RGKV_OK);
    assert_int_equal(on(r, KV_VOLUME_END, name), RGKV_OK);
}

static void finish_rollback(struct rig *r, const char *name)
{
    struct owner o = take_any(r, name);
    assert_int_equal(SEND(&o, {.kind = CHANGE_MARK, .ino = o.dir}), RGKV_OK);
    assert_int_equal(on(r, KV_VOLUME_RELEASE, name), RGKV_OK);
}

static struct bytes mark_of(struct rig *r, const char *name, struct bytes request_data)
{
    struct volume_entry e;
    struct kv_request q = ask(KV_VOLUME_STAT, name);
    q.data = request_data;
    assert_int_equal(r->nshards == SHARDS ? follow(r, q) : rig_read(r, q), RGKV_OK);
    struct reader in = reader_of(r->reply.data);
    assert_true(volume_entry_next(&in, &e) && reader_done(&in));
    return e.mark;
}

static void assert_marked(struct rig *r, const char *name)
{
    struct rollback_mark m;
    assert_true(rollback_mark_parse(mark_of(r, name, VOLUME_WITH_MARKS), &m));
    assert_memory_equal(&m, &the_mark, sizeof m);
}

static struct kv_attr attr_in(struct rig *r, uint64_t snapshot, const char *key)
{
    struct kv_request q = ask(KV_STAT, key);
    q.fs_snapshot = snapshot;
    q.acls = q.large = true;
    assert_int_equal(rig_read(r, q), RGKV_OK);
    return r->reply.attr;
}

static void make_files(struct rig *r)
{
    const char *dirs[] = {"v", "v/d", "v/empty", "w"}, *files[] = {"v/f", "v/d/g", "w/f"};
    for (size_t i = 0; i < ARRAY_LEN(dirs); i++)
        assert_int_equal(on(r, KV_MKDIR, dirs[i]), RGKV_OK);
    for (size_t i = 0; i < ARRAY_LEN(files); i++)
        assert_int_equal(put(r, files[i], "old"), RGKV_OK);
    assert_int_equal(append(r, "w/large", filled('a')), RGKV_OK);
}

static int one_shard(void **state)
{
    make_files(*state = rig_new(1));
    return 0;
}

static int before_restores(void **state)
{
    struct rig *r = *state = rig_new_first(1);
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_RESTORES - 1}), RGKV_OK);
    rig_serve_all(r);
    make_files(r);
    return 0;
}

static int many_shards(void **state)
{
    struct rig *r = *state = rig_with_names();
    assert_int_equal(go(r, KV_MKDIR, A), RGKV_OK);
    assert_int_equal(go(r, KV_MKDIR, B), RGKV_OK);
    assert_int_equal(write_to(r, path(A, "f"), "old"), RGKV_OK);
    assert_int_equal(write_to(r, path(B, "f"), "other"), RGKV_OK);
    interrupt_rollback(r, A);
    return 0;
}

static int teardown(void **state)
{
    struct rig *r = *state;
    assert_int_not_equal(usage_recount(r->kv, 0), RECOUNT_DIFFERS);
    rig_free(r);
    return 0;
}

/* ---- the rollback marker ---- */

static void only_a_rollback_takes_a_volume_with_a_mark(void **state)
{
    struct rig *r = *state;
    struct owner o = take_any(r, "v");
    assert_int_equal(SEND(&o, marking(o.dir)), RGKV_OK);
    r->client++;
    assert_int_equal(on(r, KV_VOLUME_TAKE, "v"), RGKV_NOT_PERMITTED);
    assert_int_equal(on(r, KV_VOLUME_TAKE_ANY, "v"), RGKV_OWNED);
    assert_int_equal(on(r, KV_VOLUME_END, "v"), RGKV_OK);
    assert_int_equal(on(r, KV_VOLUME_TAKE, "v"), RGKV_NOT_PERMITTED);
    assert_int_equal(on(r, KV_VOLUME_TAKE, "w"), RGKV_OK);
    assert_marked(r, "v");
    assert_int_equal(mark_of(r, "v", BYTES_EMPTY).len, 0); /* An older client gets the entry that it knows. */
    finish_rollback(r, "v");
    assert_int_equal(mark_of(r, "v", VOLUME_WITH_MARKS).len, 0);
    assert_int_equal(put(r, "v/f", "new"), RGKV_OK);
    assert_int_equal(on(r, KV_VOLUME_TAKE, "v"), RGKV_OK);
}

static void a_mark_refuses_changes_without_an_owner(void **state)
{
    static const struct {
        enum kv_op op;
        const char *key, *key2;
    } changes[] = {{KV_PUT, "v/f"},
                   {KV_PUT, "v/new"},
                   {KV_APPEND, "v/d/g"},
                   {KV_MKDIR, "v/d/new"},
                   {KV_SETATTR, "v"},
                   {KV_UPLOAD_OPEN, "v/f"},
                   {KV_RENAME, "v/f", "v/g"},
                   {KV_RENAME, "v/d", "d"},
                   {KV_RENAME, "w/f", "v/f"},
                   {KV_RENAME, "w", "v"},
                   {KV_RENAME, "v", "w/v"},
                   {KV_EXCHANGE, "v", "w"},
                   {KV_HARD_LINK, "w/f", "v/link"},
                   {KV_HARD_LINK, "v/f", "v/link"}};
    struct rig *r = *state;
    interrupt_rollback(r, "v");
    for (size_t i = 0; i < ARRAY_LEN(changes); i++) {
        struct kv_request q = by(changes[i].op, changes[i].key);
        q.key2 = changes[i].key2 ? bytes_str(changes[i].key2) : BYTES_EMPTY;
        assert_int_equal(rig_do(r, q), RGKV_OWNED);
    }
    struct kv_request by_number = by(KV_SETATTR, "w/f");
    by_number.flags |= KV_IF_INO;
    by_number.ino = attr_in(r, 0, "v/f").ino;
    assert_int_equal(rig_do(r, by_number), RGKV_OWNED);
    assert_int_equal(set(r, "v", "user.a", "b"), RGKV_OWNED);
    assert_value(r, "v/f", "old");
    assert_int_equal(put(r, "w/f", "a neighbour"), RGKV_OK);
}

static void a_mark_refuses_transactions_and_arrivals_but_follows_a_redirect(void **state)
{
    struct rig *r = *state;
    struct script s = {0};
    add(&s, TXN_PUT, path(B, "f"), "new");
    add(&s, TXN_PUT, path(A, "f"), "new");
    assert_result(r, &s, RGKV_OWNED, 2);
    assert_int_equal(renamed(r, path(B, "f"), path(A, "f"), KV_KNOWS_VOLUMES), RGKV_OWNED);
    assert_int_equal(renamed(r, A, C, 0), RGKV_OK);
    assert_marked(r, C);
    assert_int_equal(follow(r, by(KV_PUT, path(C, "f"))), RGKV_OWNED);
    assert_holds(r, path(C, "f"), "old");
}

static unsigned expire_due(struct rig *r)
{
    struct due_file files[4];
    r->time_us += 10 * SECOND;
    unsigned n = kv_due_files(r->kv, r->time_us, files, ARRAY_LEN(files));
    for (unsigned i = 0; i < n; i++)
        between(r, (struct kv_request){.op = KV_EXPIRE, .flags = KV_IF_INO, .ino = files[i].ino});
    return n;
}

static void no_file_expires_while_the_rollback_runs(void **state)
{
    struct rig *r = *state;
    assert_int_equal(set(r, "v/f", LIFETIME_TTL_XATTR, "1"), RGKV_OK);
    struct owner o = take_any(r, "v");
    assert_int_equal(SEND(&o, marking(o.dir)), RGKV_OK);
    assert_int_equal(expire_due(r), 1);
    assert_int_equal(expire_due(r), 0);
    assert_value(r, "v/f", "old");
    assert_int_equal(on(r, KV_VOLUME_END, "v"), RGKV_OK);
    assert_int_equal(expire_due(r), 1);
    assert_int_equal(stat_of(r, "v/f"), RGKV_NOT_FOUND);
}

static void a_directory_with_a_mark_is_deleted_once_it_has_no_owner(void **state)
{
    struct rig *r = *state;
    struct owner o = take_any(r, "v");
    assert_int_equal(SEND(&o, marking(o.dir)), RGKV_OK);
    assert_int_equal(rig_do(r, by(KV_DELETE, "v/f")), RGKV_OWNED);
    assert_int_equal(rig_do(r, by(KV_RMDIR, "v/empty")), RGKV_OWNED);
    assert_int_equal(on(r, KV_VOLUME_END, "v"), RGKV_OK);
    assert_int_equal(on(r, KV_DELETE, "v/f") || on(r, KV_DELETE, "v/d/g"), RGKV_OK);
    assert_int_equal(on(r, KV_RMDIR, "v/d") || on(r, KV_RMDIR, "v/empty"), RGKV_OK);
    assert_int_equal(on(r, KV_VOLUME_TAKE, "v"), RGKV_NOT_PERMITTED);
    assert_int_equal(on(r, KV_RMDIR, "v") || on(r, KV_MKDIR, "v"), RGKV_OK);
    assert_int_equal(on(r, KV_VOLUME_TAKE, "v"), RGKV_OK);
}

static struct unfinished_rollbacks unfinished(struct rig *r)
{
    struct limit_page page;
    limit_page_read(r->kv, (struct limit_cursor){0}, &page);
    return page.unfinished;
}

static void a_volume_with_a_mark_can_be_limited_removed_and_deleted(void **state)
{
    struct rig *r = *state;
    assert_int_equal(on(r, KV_MKDIR, "x"), RGKV_OK);
    uint64_t rows = rows_of_kind(r, ROW_USAGE) - 1;
    assert_int_equal(put(r, "x/f", "data"), RGKV_OK);
    interrupt_rollback(r, "x");
    assert_int_equal(set(r, "x", USAGE_MAX_XATTR, "1M"), RGKV_OK);
    assert_int_equal(unfinished(r).n, 1);
    assert_int_equal(rename_to(r, KV_RENAME, "x", REMOVED_PREFIX "x", 0), RGKV_OK);
    assert_int_equal(unfinished(r).n, 0);
    assert_marked(r, REMOVED_PREFIX "x");
    assert_int_equal(put(r, REMOVED_PREFIX "x/f", "new"), RGKV_OWNED);
    assert_int_equal(on(r, KV_DELETE, REMOVED_PREFIX "x/f"), RGKV_OK);
    assert_int_equal(on(r, KV_RMDIR, REMOVED_PREFIX "x"), RGKV_OK);
    assert_int_equal(rows_of_kind(r, ROW_USAGE), rows);
}

static void the_limit_scan_names_the_owner_of_an_unfinished_rollback(void **state)
{
    struct rig *r = *state;
    struct owner o = take_any(r, "v");
    assert_int_equal(SEND(&o, marking(o.dir)), RGKV_OK);
    assert_true(unfinished(r).n == 1 && unfinished(r).all[0].token == o.token);
    assert_int_equal(on(r, KV_VOLUME_RELEASE, "v"), RGKV_OK);
    assert_true(unfinished(r).n == 1 && !unfinished(r).all[0].token);
}

static void a_mark_survives_a_recount_a_restart_a_move_and_a_recovery(void **state)
{
    struct rig *r = *state, *to = rig_new_blank(1);
    interrupt_rollback(r, "v");
    assert_int_equal(set(r, "v", USAGE_COUNTING_XATTR, "1"), RGKV_OK);
    rig_reopen(r);
    assert_int_equal(rig_do(r, by(KV_PUT, "v/f")), RGKV_OWNED);
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_RECOVER, .recovery_id = 1}), RGKV_OK);
    while (status(r).state != KV_PREPARED)
        assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_REVIVE, .epoch = 2, .renumber = true}), RGKV_OK);
    assert_int_equal(rig_shard(r, KV_ACTIVATE, 0, 2, 0), RGKV_OK);
    assert_marked(r, "v");
    move(r, to, 3);
    to->client = r->client + 1;
    assert_marked(to, "v");
    assert_int_equal(rig_do(to, by(KV_PUT, "v/f")), RGKV_OWNED);
    rig_free(to);
}

static enum rgkv_err write_opened(struct rig *r, const char *key, struct kv_opened opened)
{
    struct kv_request q = by(KV_PUT, key);
    q.opened = opened;
    return rig_do(r, q);
}

/* Returns what a mount records at an open. */
static struct kv_opened open_now(struct rig *r)
{
    assert_int_equal(stat_of(r, "v"), RGKV_OK);
    return (struct kv_opened){.time_us = r->reply.shard_time_us, .wall_ns = 1};
}

static void a_descriptor_from_before_the_end_of_a_rollback_changes_nothing(void **state)
{
    struct rig *r = *state, *to = rig_new_blank(1);
    const struct kv_opened before = open_now(r);
    clock_to(r, r->time_us + SECOND);
    interrupt_rollback(r, "v");
    const struct kv_opened during = open_now(r);
    clock_to(r, r->time_us + SECOND);
    finish_rollback(r, "v");
    const struct kv_opened after = open_now(r);
    clock_to(r, r->time_us + SECOND);
    interrupt_rollback(r, "w"); /* The shard's newest rollback is now that of another directory. */
    finish_rollback(r, "w");
    rig_reopen(r);
    assert_int_equal(write_opened(r, "v/f", before), RGKV_ROLLED_BACK);
    move(r, to, 2);
    to->client = r->client + 1;
    assert_int_equal(write_opened(to, "v/d/g", during), RGKV_ROLLED_BACK);
    assert_int_equal(write_opened(to, "v/new", before), RGKV_ROLLED_BACK);
    assert_value(to, "v/f", "old");
    assert_int_equal(write_opened(to, "v/f", after), RGKV_OK);
    assert_int_equal(write_opened(to, "w/f", after), RGKV_ROLLED_BACK);
    assert_int_equal(write_opened(to, "in-the-root", before), RGKV_OK);
    assert_int_equal(on(to, KV_DELETE, "w/f") || on(to, KV_DELETE, "w/large") || on(to, KV_RMDIR, "w"), RGKV_OK);
    assert_int_equal(rows_of_table(to, (const char[]){0, 0, 'Q', USAGE_ROLLED_BACK}, 4), 1);
    rig_free(to);
}

static void only_the_snapshots_of_its_time_have_a_mark(void **state)
{
    struct rig *r = *state;
    const struct kv_attr before = attr_in(r, 0, "v");
    assert_int_equal(take(r, 1), RGKV_OK);
    interrupt_rollback(r, "v");
    assert_int_equal(take(r, 2), RGKV_OK);
    struct kv_request list = ask(KV_LIST, "");
    struct kv_dirent d;
    list.acls = true;
    assert_int_equal(rig_read(r, list), RGKV_OK);
    for (struct reader in = reader_of(r->reply.data); kv_dirent_next(&in, &d);)
        assert_int_equal(d.attr.security, 0); /* Release 0.12.0 would refuse the listing. */
    finish_rollback(r, "v");
    assert_int_equal(take(r, 3), RGKV_OK);
    for (uint64_t id = 0; id <= 3; id++) {
        const struct kv_attr a = attr_in(r, id, "v");
        assert_int_equal(attr_is_rolling_back(&a), id == 2);
        assert_true(a.mtime_ns == before.mtime_ns && a.ctime_ns == before.ctime_ns && !a.xattrs);
    }
}

static void a_mark_needs_no_room_and_fits_only_the_volume_itself(void **state)
{
    struct rig *r = *state;
    assert_int_equal(set(r, "v", USAGE_MAX_XATTR, "1"), RGKV_OK);
    struct owner o = take_any(r, "v");
    struct change malformed = marking(o.dir);
    malformed.data.len--;
    assert_int_equal(SEND(&o, malformed), RGKV_INVALID);
    assert_int_equal(send_checked(&o, marking(attr_in(r, 0, "v/d").ino)), RGKV_INVALID);
    assert_int_equal(send_checked(&o, marking(attr_in(r, 0, "w").ino)), RGKV_INVALID);
    assert_int_equal(SEND(&o, marking(o.dir)), RGKV_OK);
    assert_false(change_needs_disk(&malformed));
    assert_marked(r, "v");
    assert_int_equal(SEND(&o, {.kind = CHANGE_MARK, .ino = o.dir}), RGKV_OK);
}

static void the_commands_in_a_sentence_are_quoted(void **state)
{
    struct buf text = {0};
    rollback_mark_explain(&text, bytes_str("db"), &the_mark, false);
    assert_string_equal(buf_string(&text), "its rollback is unfinished; `rgkvfs volume rollback db@before` goes on, "
                                           "and `rgkvfs volume rollback 'db@my undo'` undoes it");
    buf_release(&text);
}

/* ---- clones ---- */

static struct change cloning(struct rig *r, uint64_t ino, uint64_t snapshot, const char *key)
{
    const struct kv_attr a = attr_in(r, snapshot, key);
    return (struct change){.kind = CHANGE_CLONE,
                           .ino = ino,
                           .source = {snapshot, {a.ino, a.version}},
                           .data = bytes_str(key),
                           .length = a.size};
}

static uint64_t create(struct owner *o, const char *name)
{
    uint64_t ino = new_ino(o);
    assert_int_equal(SEND(o, named(CHANGE_CREATE, o->dir, name, ino)), RGKV_OK);
    return ino;
}

static void assert_filled(struct rig *r, const char *key, uint8_t byte)
{
    assert_int_equal(get(r, key), RGKV_OK);
    assert_true(bytes_eq(r->reply.data, filled(byte)));
}

static void a_clone_shares_the_rows_of_a_file_in_another_volume(void **state)
{
    struct rig *r = *state;
    assert_int_equal(take(r, 1), RGKV_OK);
    struct owner o = take_any(r, "v"), source = take_any(r, "w");
    uint64_t rows = rows_of_kind(r, ROW_DATA), ino = create(&o, "copy");
    assert_int_equal(SEND(&o, cloning(r, ino, 1, "w/large")), RGKV_INVALID); /* A clone needs a checked batch. */
    assert_int_equal(send_checked(&o, cloning(r, ino, 1, "w/large")), RGKV_OK);
    assert_int_equal(rows_of_kind(r, ROW_DATA), rows);
    assert_int_equal(SEND(&source, written(attr_in(r, 0, "w/large").ino, 0, filled('b'))), RGKV_OK);
    assert_filled(r, "v/copy", 'a');
    assert_filled(r, "w/large", 'b');
}

static void a_refused_clone_changes_nothing_and_keeps_the_token(void **state)
{
    struct rig *r = *state;
    assert_int_equal(put(r, "w/empty", ""), RGKV_OK);
    assert_int_equal(take(r, 1), RGKV_OK);
    struct owner o = take_any(r, "v");
    const struct change good = cloning(r, create(&o, "copy"), 1, "w/large");
    struct change bad[] = {good, good, good, good, good};
    const enum rgkv_err errs[] = {RGKV_STALE, RGKV_STALE, RGKV_STALE, RGKV_STALE, RGKV_NOT_FOUND};
    bad[0].source.fs_snapshot++;
    bad[1].source.file.version++;
    bad[2].length++;
    bad[3].data = bytes_str("w");
    bad[4].ino = attr_in(r, 0, "w/empty").ino;
    for (size_t i = 0; i < ARRAY_LEN(bad); i++)
        assert_int_equal(send_checked(&o, bad[i]), errs[i]);
    o.within = o.dir;
    assert_int_equal(send_checked(&o, good), RGKV_STALE);
    o.within = 0;
    assert_int_equal(set(r, "v", USAGE_MAX_XATTR, "100K"), RGKV_OK);
    assert_int_equal(send_checked(&o, good), RGKV_QUOTA);
    assert_int_equal(set(r, "v", USAGE_MAX_XATTR, "1M"), RGKV_OK);
    assert_int_equal(patch(r, "w/large", 0, filled('b')), RGKV_OK);
    assert_int_equal(send_checked(&o, good), RGKV_STALE);
    assert_value(r, "v/copy", "");
    assert_int_equal(SEND(&o, written(good.ino, 0, filled('a'))), RGKV_OK);
}

static void a_credential_clones_a_removed_file_of_its_own_volume(void **state)
{
    uint8_t key[KEY_NUMBER_BYTES + sizeof "/large"];
    struct rig *r = *state;
    assert_int_equal(take(r, 1), RGKV_OK);
    struct owner o = take_any(r, "w");
    o.within = o.dir;
    assert_int_equal(SEND(&o, named(CHANGE_UNLINK, o.dir, "large", 0)), RGKV_OK);
    struct change c = cloning(r, create(&o, "large"), 1, "w/large");
    memcpy(key + key_for_ino(o.dir, key).len, "/large", sizeof "/large");
    c.data = bytes_of(key, sizeof key - 1);
    assert_int_equal(send_checked(&o, c), RGKV_OK);
    drop(r, 1);
    collect_all(r);
    assert_filled(r, "w/large", 'a');
}

static uint64_t data_bytes(struct rig *r)
{
    struct rowkey from = row_kind(0, ROW_DATA), to = rowkey_end(from);
    struct scan rows;
    uint64_t bytes = 0;
    for (scan_open(&rows, &r->kv->rows, rowkey_bytes(&from), rowkey_bytes(&to)); scan_next(&rows);)
        bytes += rows.value.len;
    scan_close(&rows);
    return bytes;
}

static void thirty_removed_clones_leave_one_further_copy(void **state)
{
    struct rig *r = *state;
    struct owner o = take_any(r, "v");
    unsigned shared = 0;
    for (uint8_t round = 1; round <= 30; round++) {
        assert_int_equal(take(r, round), RGKV_OK);
        enum rgkv_err err = send_checked(&o, cloning(r, create(&o, "copy"), round, "w/large"));
        assert_true(!err || err == RGKV_STALE);
        shared += !err;
        assert_int_equal(SEND(&o, named(CHANGE_UNLINK, o.dir, "copy", 0)), RGKV_OK);
        assert_int_equal(patch(r, "w/large", 0, filled(round)), RGKV_OK);
        drop(r, round);
    }
    collect_all(r);
    assert_filled(r, "w/large", 30);
    assert_true(shared);
    assert_in_range(data_bytes(r), LARGE, 2 * LARGE + LARGE / 100); /* Each row has a head. */
}

/* ---- the limit ---- */

static enum rgkv_err on_removed(struct rig *r, struct kv_request q, uint64_t client, uint64_t ino)
{
    uint8_t key[KEY_NUMBER_BYTES];
    uint64_t usual = r->client;
    q.key = key_for_ino(ino, key);
    q.flags = KV_IF_INO | KV_MUST_EXIST | KV_NAMELESS;
    q.ino = ino;
    r->client = client;
    enum rgkv_err err = rig_do(r, q);
    r->client = usual;
    return err;
}

#define READER 100u

static void pin(struct rig *r, uint64_t ino)
{
    assert_int_equal(on_removed(r, (struct kv_request){.op = KV_PIN}, READER, ino), RGKV_OK);
}

static void unpin(struct rig *r, uint64_t ino)
{
    uint8_t data[PIN_TARGET_BYTES] = {0};
    uint64_t usual = r->client;
    le_write(data, ino, sizeof ino);
    r->client = READER;
    assert_int_equal(rig_do(r, (struct kv_request){.op = KV_UNPIN, .data = bytes_of(data, sizeof data)}), RGKV_OK);
    r->client = usual;
}

static void the_limit_does_not_stop_a_rollback_whose_removed_files_are_pinned(void **state)
{
    struct rig *r = *state;
    uint64_t old = attr_in(r, 0, "w/large").ino;
    assert_int_equal(set(r, "w", USAGE_MAX_XATTR, "300K"), RGKV_OK);
    assert_int_equal(take(r, 1), RGKV_OK);
    struct owner o = take_any(r, "w");
    assert_int_equal(SEND(&o, marking(o.dir), named(CHANGE_UNLINK, o.dir, "large", 0)), RGKV_OK);
    pin(r, old);
    assert_int_equal(send_checked(&o, cloning(r, create(&o, "large"), 1, "w/large")), RGKV_OK);
    assert_int_equal(send_checked(&o, written(create(&o, "checked"), 0, filled('b'))), RGKV_OK);
    assert_int_equal(set(r, "w", USAGE_MAX_XATTR, "1K"), RGKV_OK);
    uint64_t ino = create(&o, "promised");
    assert_int_equal(o.reply.room_bytes, BATCH_ROOM_BYTES_MAX);
    assert_int_equal(SEND(&o, written(ino, 0, filled('c')), {.kind = CHANGE_MARK, .ino = o.dir}), RGKV_OK);
    assert_int_equal(o.reply.room_bytes, 0);
    assert_int_equal(send_checked(&o, written(ino, LARGE, filled('d'))), RGKV_QUOTA);
}

static void a_mark_lifts_no_limit_for_a_confined_owner(void **state)
{
    struct rig *r = *state;
    assert_int_equal(set(r, "v", USAGE_MAX_XATTR, "100K"), RGKV_OK);
    struct owner o = take_any(r, "v");
    o.within = o.dir;
    assert_int_equal(SEND(&o, marking(o.dir)), RGKV_OK);
    assert_int_equal(send_checked(&o, written(create(&o, "new"), 0, filled('b'))), RGKV_QUOTA);
}

/* ---- what snapshots hold ---- */

enum { PAGE = 8192, ROWS_SLACK_BYTES = 2000 };

static void write_page(struct owner *o, uint64_t ino, uint64_t offset, uint8_t byte)
{
    assert_int_equal(send_checked(o, written(ino, offset, bytes_first(filled(byte), PAGE))), RGKV_OK);
}

static void assert_holds_about(struct rig *r, uint64_t snapshot, uint64_t bytes)
{
    collect_all(r);
    assert_in_range(held_bytes(r, snapshot), bytes, bytes + ROWS_SLACK_BYTES);
}

static void assert_no_data_stays(struct rig *r)
{
    collect_all(r);
    assert_int_equal(rows_of_kind(r, ROW_DATA) + rows_of_kind(r, ROW_SHARED) + rows_of_kind(r, ROW_HOLD), 0);
}

/* Returns the new inode number of w/large. */
static uint64_t remove_and_restore(struct owner *o, uint64_t snapshot)
{
    assert_int_equal(SEND(o, named(CHANGE_UNLINK, o->dir, "large", 0)), RGKV_OK);
    uint64_t ino = create(o, "large");
    assert_int_equal(send_checked(o, cloning(o->rig, ino, snapshot, "w/large")), RGKV_OK);
    return ino;
}

static void an_undo_holds_only_the_pages_that_were_written_over_shared_rows(void **state)
{
    struct rig *r = *state;
    assert_int_equal(take(r, 1), RGKV_OK);
    struct owner o = take_any(r, "w");
    uint64_t ino = attr_in(r, 0, "w/large").ino;
    assert_int_equal(send_checked(&o, cloning(r, create(&o, "copy"), 1, "w/large")), RGKV_OK);
    assert_int_equal(SEND(&o, named(CHANGE_UNLINK, o.dir, "copy", 0)), RGKV_OK);
    for (uint8_t round = 0; round < 3; round++) {
        write_page(&o, ino, 0, round);
        write_page(&o, ino, LARGE - PAGE, round);
    }
    rig_reopen(r);
    assert_int_equal(take(r, 2), RGKV_OK);
    assert_int_equal(send_checked(&o, cloning(r, ino, 1, "w/large")), RGKV_OK);
    assert_holds_about(r, 1, 0);
    assert_holds_about(r, 2, 2 * PAGE);
}

static void a_removed_file_is_held_with_the_size_of_each_generation(void **state)
{
    struct rig *r = *state;
    struct owner o = take_any(r, "w");
    assert_int_equal(take(r, 1), RGKV_OK);
    write_page(&o, remove_and_restore(&o, 1), LARGE - PAGE, 'b');
    assert_int_equal(take(r, 2), RGKV_OK);
    assert_int_equal(SEND(&o, named(CHANGE_UNLINK, o.dir, "large", 0)), RGKV_OK);
    assert_holds_about(r, 2, LARGE + PAGE);
    drop(r, 2);
    assert_holds_about(r, 1, LARGE);
    drop(r, 1);
    assert_no_data_stays(r);
}

static void the_reserved_holes_of_a_removed_file_are_not_held(void **state)
{
    struct rig *r = *state;
    struct owner o = take_any(r, "w");
    const struct change reserve = {.kind = CHANGE_ALLOCATE,
                                   .flags = CHANGE_GROWS | CHANGE_RESERVES,
                                   .ino = create(&o, "reserved"),
                                   .length = 100ull * LARGE};
    assert_int_equal(send_checked(&o, reserve), RGKV_OK);
    assert_int_equal(send_checked(&o, written(reserve.ino, reserve.length - LARGE, filled('b'))), RGKV_OK);
    assert_int_equal(take(r, 1), RGKV_OK);
    assert_int_equal(SEND(&o, named(CHANGE_UNLINK, o.dir, "reserved", 0)), RGKV_OK);
    assert_holds_about(r, 1, LARGE);
}

static void a_file_that_is_restored_or_pinned_is_no_longer_held(void **state)
{
    struct rig *r = *state;
    assert_int_equal(take(r, 1), RGKV_OK);
    struct owner o = take_any(r, "w");
    for (unsigned round = 0; round < 2; round++) {
        assert_int_equal(SEND(&o, named(CHANGE_UNLINK, o.dir, "large", 0)), RGKV_OK);
        assert_holds_about(r, 1, LARGE);
        assert_int_equal(send_checked(&o, cloning(r, create(&o, "large"), 1, "w/large")), RGKV_OK);
        assert_holds_about(r, 1, 0);
    }
    uint64_t ino = attr_in(r, 0, "w/large").ino;
    assert_int_equal(SEND(&o, named(CHANGE_UNLINK, o.dir, "large", 0)), RGKV_OK);
    pin(r, ino);
    assert_holds_about(r, 1, 0);
    unpin(r, ino);
    assert_holds_about(r, 1, LARGE);
    drop(r, 1);
    assert_no_data_stays(r);
}

/* ---- repeated restores ---- */

enum loss { REMOVED, TRUNCATED, REPLACED, LOSSES };

/* Takes a snapshot, loses the bytes of w/large, restores them, overwrites them, and drops the snapshot. Returns true if
 * the restore has shared rows. */
static bool restore_and_overwrite(struct rig *r, uint8_t id, enum loss how)
{
    struct kv_request q = ask(KV_PUT, "w/large");
    assert_int_equal(take(r, id), RGKV_OK);
    const struct kv_attr source = attr_in(r, id, "w/large");
    q.flags = KV_CLONE;
    q.fs_snapshot = id;
    q.key2 = q.key;
    q.clone = (struct kv_clone){source.ino, source.version};
    if (how == REMOVED)
        assert_int_equal(on(r, KV_DELETE, "w/large"), RGKV_OK);
    else
        assert_int_equal(how == TRUNCATED ? truncate_to(r, "w/large", 0) : put(r, "w/large", "other"), RGKV_OK);
    enum rgkv_err err = rig_do(r, q);
    if (err) { /* The client copies the bytes. */
        assert_int_equal(err, RGKV_STALE);
        assert_int_equal(put(r, "w/large", "") || append(r, "w/large", filled(0)), RGKV_OK);
    }
    assert_int_equal(patch(r, "w/large", 0, filled(id)), RGKV_OK);
    drop(r, id);
    collect_all(r);
    assert_filled(r, "w/large", id);
    return !err;
}

static void assert_copies(struct rig *r, uint64_t copies)
{
    assert_in_range(data_bytes(r), copies * LARGE, copies * (LARGE + LARGE / 100)); /* Each row has a head. */
}

static void repeated_restores_leave_one_further_copy(void **state)
{
    for (enum loss how = 0; how < LOSSES; how++) {
        unsigned shared = 0;
        one_shard(state);
        for (uint8_t id = 1; id <= SHARED_MAX; id++) {
            bool shares = restore_and_overwrite(*state, id, how);
            assert_copies(*state, 1 + shares);
            shared += shares;
        }
        assert_true(shared || how == TRUNCATED);
        teardown(state);
    }
}

static void a_restore_frees_the_copies_that_an_older_format_has_left(void **state)
{
    struct rig *r = *state;
    for (uint8_t id = 1; id <= 3; id++)
        assert_true(restore_and_overwrite(r, id, REMOVED));
    assert_copies(r, 4);
    rig_format(r);
    assert_false(restore_and_overwrite(r, 4, REMOVED));
    assert_copies(r, 1);
}

static void a_restored_file_that_has_not_changed_is_shared_again(void **state)
{
    struct rig *r = *state;
    struct owner o = take_any(r, "w");
    for (unsigned id = 1; id <= SHARED_MAX + 1; id++) {
        assert_int_equal(take(r, id), RGKV_OK);
        remove_and_restore(&o, id);
    }
    assert_filled(r, "w/large", 'a');
    assert_copies(r, 1);
}

/* ---- open files ---- */

static void assert_pages(struct rig *r, const char *pages)
{
    assert_int_equal(r->reply.data.len, LARGE);
    for (size_t i = 0; pages[i]; i++)
        assert_true(bytes_eq(bytes_of(r->reply.data.data + i * PAGE, PAGE), bytes_first(filled(pages[i]), PAGE)));
}

static void assert_snapshot_pages(struct rig *r, uint64_t snapshot, const char *pages)
{
    const struct kv_request q = {.op = KV_GET, .key = bytes_str("w/large"), .length = LARGE};
    assert_int_equal(read_in(r, snapshot, 0, q), RGKV_OK);
    assert_pages(r, pages);
}

/* Only an older format gives a file that many generations. Each bit of `ways` is one thing that happens to the removed
 * file. */
static void pin_with_all_generations(struct rig *r, unsigned ways)
{
    enum { LAST = SHARED_MAX + 1, NEWER_IS_DROPPED = 1, PINNED_AGAIN = 2, SNAPSHOT_GOES_FIRST = 4 };
    const struct kv_request write = {.op = KV_PATCH, .ranges = &(struct kv_range){0, PAGE}, .n_ranges = 1};
    struct owner o = take_any(r, "w");
    uint64_t ino = 0;
    for (unsigned id = 1; id < LAST; id++) {
        assert_int_equal(take(r, id), RGKV_OK);
        ino = remove_and_restore(&o, id);
        write_page(&o, ino, (id - 1ull) * PAGE, (uint8_t)('0' + id));
        drop(r, id);
    }
    rig_format(r);
    assert_int_equal(take(r, LAST) || take(r, LAST + 1), RGKV_OK);
    assert_int_equal(SEND(&o, named(CHANGE_UNLINK, o.dir, "large", 0)), RGKV_OK);
    assert_int_equal(on(r, KV_VOLUME_RELEASE, "w"), RGKV_OK);
    if (ways & NEWER_IS_DROPPED)
        drop(r, LAST + 1);
    pin(r, ino);
    drop(r, LAST + 1);
    for (unsigned round = 0; round < (ways & PINNED_AGAIN ? 3 : 1); round++) {
        struct kv_request q = write;
        q.data = bytes_first(filled('x'), PAGE);
        assert_int_equal(on_removed(r, q, READER, ino), RGKV_OK);
        if (ways & PINNED_AGAIN)
            unpin(r, ino);
        pin(r, ino);
    }
    collect_all(r);
    assert_snapshot_pages(r, LAST, "12345678a");
    if (ways & SNAPSHOT_GOES_FIRST)
        drop(r, LAST);
    collect_all(r);
    assert_int_equal(get_by_number(r, ino), RGKV_OK);
    assert_pages(r, "x2345678a");
    unpin(r, ino);
    collect_all(r);
    if (!(ways & SNAPSHOT_GOES_FIRST))
        assert_snapshot_pages(r, LAST, "12345678a");
    drop(r, LAST);
    assert_no_data_stays(r);
}

static void a_removed_file_with_all_its_generations_is_pinned(void **state)
{
    for (unsigned ways = 0; ways < 8; ways++) {
        before_restores(state);
        pin_with_all_generations(*state, ways);
        teardown(state);
    }
}

#define ONE(test) cmocka_unit_test_setup_teardown(test, one_shard, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        ONE(only_a_rollback_takes_a_volume_with_a_mark),
        ONE(a_mark_refuses_changes_without_an_owner),
        cmocka_unit_test_setup_teardown(a_mark_refuses_transactions_and_arrivals_but_follows_a_redirect, many_shards,
                                        teardown),
        ONE(no_file_expires_while_the_rollback_runs),
        ONE(a_directory_with_a_mark_is_deleted_once_it_has_no_owner),
        ONE(a_volume_with_a_mark_can_be_limited_removed_and_deleted),
        ONE(the_limit_scan_names_the_owner_of_an_unfinished_rollback),
        ONE(a_mark_survives_a_recount_a_restart_a_move_and_a_recovery),
        ONE(a_descriptor_from_before_the_end_of_a_rollback_changes_nothing),
        ONE(only_the_snapshots_of_its_time_have_a_mark),
        ONE(a_mark_needs_no_room_and_fits_only_the_volume_itself),
        cmocka_unit_test(the_commands_in_a_sentence_are_quoted),
        ONE(a_clone_shares_the_rows_of_a_file_in_another_volume),
        ONE(a_refused_clone_changes_nothing_and_keeps_the_token),
        ONE(a_credential_clones_a_removed_file_of_its_own_volume),
        ONE(thirty_removed_clones_leave_one_further_copy),
        ONE(the_limit_does_not_stop_a_rollback_whose_removed_files_are_pinned),
        ONE(a_mark_lifts_no_limit_for_a_confined_owner),
        ONE(an_undo_holds_only_the_pages_that_were_written_over_shared_rows),
        ONE(a_removed_file_is_held_with_the_size_of_each_generation),
        ONE(the_reserved_holes_of_a_removed_file_are_not_held),
        ONE(a_file_that_is_restored_or_pinned_is_no_longer_held),
        cmocka_unit_test(repeated_restores_leave_one_further_copy),
        cmocka_unit_test_setup_teardown(a_restore_frees_the_copies_that_an_older_format_has_left, before_restores,
                                        teardown),
        ONE(a_restored_file_that_has_not_changed_is_shared_again),
        cmocka_unit_test(a_removed_file_with_all_its_generations_is_pinned),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
