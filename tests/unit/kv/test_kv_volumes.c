/* The owners of volumes in the state machine: taking, the guard, moves, recovery and listings. */
#include "kv/expiry/state.h"
#include "kv/usage/names.h"
#include "kv/volume/batch.h"
#include "kv/volume/protocol.h"
#include "tests/unit/kv_txn_help.h"

enum { OWNER = 11, OTHER, LOCKER };

static struct kv_request by(enum kv_op op, const char *key)
{
    struct kv_request q = ask(op, key);
    q.flags = KV_KNOWS_VOLUMES;
    return q;
}

static enum rgkv_err command(struct rig *r, uint64_t client, enum kv_op op, const char *key)
{
    uint64_t before = r->client;
    struct kv_request q = by(op, key);
    q.data = op == KV_VOLUME_TAKE ? bytes_str(client == OWNER ? "alpha" : "beta") : BYTES_EMPTY;
    r->client = client;
    enum rgkv_err err = r->nshards == SHARDS ? follow(r, q) : rig_do(r, q);
    r->client = before;
    return err;
}

static enum rgkv_err take(struct rig *r, uint64_t client, const char *key)
{
    return command(r, client, KV_VOLUME_TAKE, key);
}

/* Repeats the last request of command(), as the client does after MOVING. */
static enum rgkv_err take_again(struct rig *r, uint64_t seq, const char *key)
{
    uint64_t newest = r->seq;
    r->seq = seq - 1;
    enum rgkv_err err = take(r, OWNER, key);
    r->seq = newest;
    return err;
}

static struct volume_entry entry_of(struct rig *r, const char *key)
{
    struct volume_entry e;
    struct kv_request q = ask(KV_VOLUME_STAT, key);
    assert_int_equal(r->nshards == SHARDS ? follow(r, q) : rig_read(r, q), RGKV_OK);
    struct reader in = reader_of(r->reply.data);
    assert_true(volume_entry_next(&in, &e) && reader_done(&in));
    return e;
}

static enum rgkv_err two_keys(struct rig *r, enum kv_op op, const char *key, const char *key2)
{
    return rename_to(r, op, key, key2, KV_KNOWS_VOLUMES);
}

static enum rgkv_err set(struct rig *r, const char *key, const char *name, const char *value)
{
    struct kv_request q = by(KV_XATTR_SET, key);
    q.xattr_name = bytes_str(name);
    q.data = bytes_str(value);
    return rig_do(r, q);
}

static void add_files(struct rig *r)
{
    const char *dirs[] = {"v", "v/d", "w"}, *files[] = {"v/f", "v/d/g", "w/f"};
    for (size_t i = 0; i < ARRAY_LEN(dirs); i++)
        assert_int_equal(on(r, KV_MKDIR, dirs[i]), RGKV_OK);
    for (size_t i = 0; i < ARRAY_LEN(files); i++)
        assert_int_equal(put(r, files[i], "old"), RGKV_OK);
}

static int one_shard(void **state)
{
    *state = rig_new(1);
    add_files(*state);
    return 0;
}

static int many_shards(void **state)
{
    struct rig *r = *state = rig_with_names();
    assert_int_equal(go(r, KV_MKDIR, A), RGKV_OK);
    assert_int_equal(go(r, KV_MKDIR, B), RGKV_OK);
    assert_int_equal(write_to(r, path(A, "f"), "old"), RGKV_OK);
    assert_int_equal(write_to(r, path(B, "f"), "other"), RGKV_OK);
    return 0;
}

static int teardown(void **state)
{
    rig_free(*state);
    return 0;
}

static void settle_counts(struct rig *r) { clock_to(r, r->time_us + SECOND); }

/* ---- taking and releasing ---- */

static void one_mount_owns_a_volume_until_it_releases_it(void **state)
{
    struct rig *r = *state;
    assert_int_equal(take(r, OWNER, "v"), RGKV_OK);
    struct kv_attr grant = r->last.reply.attr;
    assert_int_equal(grant.ino, ino_of(r, "v"));
    assert_int_equal(take(r, OTHER, "v"), RGKV_OWNED);
    assert_int_equal(take(r, OTHER, "w"), RGKV_OK);
    assert_int_equal(command(r, OTHER, KV_VOLUME_RELEASE, "v"), RGKV_OK);
    assert_int_equal(take(r, OWNER, "v"), RGKV_OK);
    assert_int_equal(r->last.reply.attr.version, grant.version);
    assert_int_equal(command(r, OWNER, KV_VOLUME_RELEASE, "v"), RGKV_OK);
    assert_int_equal(put(r, "v/f", "new"), RGKV_OK);
    assert_int_equal(take(r, OTHER, "v"), RGKV_OK);
    assert_true(r->last.reply.attr.version > grant.version);
}

static void only_a_top_level_directory_can_be_taken(void **state)
{
    struct rig *r = *state;
    assert_int_equal(put(r, "file", ""), RGKV_OK);
    assert_int_equal(take(r, OWNER, "none"), RGKV_NOT_FOUND);
    assert_int_equal(take(r, OWNER, "file"), RGKV_NOT_DIR);
    assert_int_equal(take(r, OWNER, "v/d"), RGKV_INVALID);
}

static void a_credential_takes_only_its_own_directory(void **state)
{
    struct rig *r = *state;
    struct kv_request q = by(KV_VOLUME_TAKE, "v");
    q.within = ino_of(r, "w");
    assert_int_equal(rig_do(r, q), RGKV_NOT_FOUND);
    q.within = ino_of(r, "v/d");
    assert_int_equal(rig_do(r, q), RGKV_NOT_FOUND);
    q.within = ino_of(r, "v");
    assert_int_equal(rig_do(r, q), RGKV_OK);
}

static void an_operator_ends_the_token_that_it_names(void **state)
{
    struct rig *r = *state;
    struct kv_request end = by(KV_VOLUME_END, "v");
    assert_int_equal(rig_do(r, end), RGKV_NO_DATA);
    assert_int_equal(take(r, OWNER, "v"), RGKV_OK);
    end.flags |= KV_IF_VERSION;
    end.version = r->last.reply.attr.version + 1;
    assert_int_equal(rig_do(r, end), RGKV_VERSION);
    end.version--;
    assert_int_equal(rig_do(r, end), RGKV_OK);
    assert_int_equal(entry_of(r, "v").token, 0);
}

/* ---- the guard ---- */

static void every_foreign_change_is_refused_and_every_read_works(void **state)
{
    static const enum kv_op on_file[] = {KV_PUT, KV_APPEND, KV_PATCH, KV_DELETE, KV_SETATTR, KV_UPLOAD_OPEN};
    struct rig *r = *state;
    assert_int_equal(take(r, OWNER, "v"), RGKV_OK);
    for (uint64_t client = OWNER; client <= OTHER; client++) { /* Only a batch carries the token. */
        r->client = client;
        for (size_t i = 0; i < ARRAY_LEN(on_file); i++)
            assert_int_equal(rig_do(r, by(on_file[i], "v/d/g")), RGKV_OWNED);
    }
    assert_int_equal(rig_do(r, by(KV_MKDIR, "v/new")), RGKV_OWNED);
    assert_int_equal(rig_do(r, by(KV_TMPFILE, "v/new")), RGKV_OWNED);
    assert_int_equal(rig_do(r, by(KV_SETATTR, "v")), RGKV_OWNED);
    assert_int_equal(set(r, "v/f", "user.a", "1"), RGKV_OWNED);
    assert_int_equal(two_keys(r, KV_HARD_LINK, "v/f", "v/link"), RGKV_OWNED);
    assert_int_equal(two_keys(r, KV_RENAME, "v/f", "w/out"), RGKV_OWNED);
    assert_int_equal(two_keys(r, KV_RENAME, "w/f", "v/in"), RGKV_OWNED);
    assert_int_equal(two_keys(r, KV_EXCHANGE, "w/f", "v/f"), RGKV_OWNED);
    assert_value(r, "v/d/g", "old");
    assert_int_equal(rig_read(r, ask(KV_LIST, "v")), RGKV_OK);
    assert_int_equal(rig_do(r, by(KV_WATCH, "")), RGKV_OK);
    assert_int_equal(put(r, "w/f", "new"), RGKV_OK);
}

static void the_volume_itself_keeps_its_name(void **state)
{
    struct rig *r = *state;
    assert_int_equal(on(r, KV_MKDIR, "empty"), RGKV_OK);
    assert_int_equal(take(r, OWNER, "empty"), RGKV_OK);
    assert_int_equal(rig_do(r, by(KV_RMDIR, "empty")), RGKV_OWNED);
    assert_int_equal(two_keys(r, KV_RENAME, "empty", "other"), RGKV_OWNED);
    assert_int_equal(two_keys(r, KV_RENAME, "w", "empty"), RGKV_OWNED);
    assert_int_equal(two_keys(r, KV_EXCHANGE, "w", "empty"), RGKV_OWNED);
}

static enum rgkv_err append_by_number(struct rig *r, const char *hint, uint64_t ino, uint32_t flags)
{
    struct kv_request q = by(KV_APPEND, hint);
    q.flags |= KV_IF_INO | flags;
    q.ino = ino;
    q.data = bytes_str("x");
    return rig_do(r, q);
}

static void a_number_counts_where_its_file_is_and_not_where_its_key_leads(void **state)
{
    struct rig *r = *state;
    uint64_t inside = ino_of(r, "v/f"), outside = ino_of(r, "w/f"), removed = ino_of(r, "v/d/g");
    link_to(r, "v/f", "v/d/link");
    assert_int_equal(on(r, KV_DELETE, "v/d/g"), RGKV_OK);
    assert_int_equal(take(r, OWNER, "v"), RGKV_OK);
    assert_int_equal(append_by_number(r, "w/f", inside, KV_MUST_EXIST), RGKV_OWNED);
    assert_int_equal(append_by_number(r, "w/f", inside, 0), RGKV_OWNED);
    assert_int_equal(append_by_number(r, "w/f", removed, KV_MUST_EXIST | KV_NAMELESS), RGKV_OWNED);
    assert_int_equal(append_by_number(r, "v/f", outside, KV_MUST_EXIST), RGKV_OK);
    assert_value(r, "v/f", "old");
}

static void a_repeated_change_and_a_lock_are_refused_as_owned(void **state)
{
    struct rig *r = *state;
    struct mount *m = mount_new(r, LOCKER, "v/f");
    assert_int_equal(take(r, OWNER, "v"), RGKV_OK);
    assert_int_equal(put(r, "v/f", "new"), RGKV_OWNED);
    r->seq--;
    assert_int_equal(put(r, "v/f", "new"), RGKV_OWNED);
    assert_true(r->last.duplicate);
    assert_int_equal(try_want(m, shared(0, 0), 0), RGKV_OWNED);
    mount_free(m);
}

static void an_operator_can_change_the_limit_of_an_owned_volume(void **state)
{
    struct rig *r = *state;
    assert_int_equal(take(r, OWNER, "v"), RGKV_OK);
    assert_int_equal(set(r, "v", USAGE_MAX_XATTR, "1M"), RGKV_OK);
    assert_int_equal(entry_of(r, "v").max_bytes, 1u << 20);
}

static unsigned expire_due(struct rig *r)
{
    struct due_file files[4];
    unsigned n = kv_due_files(r->kv, r->time_us, files, ARRAY_LEN(files));
    for (unsigned i = 0; i < n; i++)
        between(r, (struct kv_request){.op = KV_EXPIRE, .flags = KV_IF_INO, .ino = files[i].ino});
    return n;
}

static void a_file_expires_only_after_the_release_and_costs_no_entries_until_then(void **state)
{
    struct rig *r = *state;
    assert_int_equal(set(r, "v/f", LIFETIME_TTL_XATTR, "1"), RGKV_OK);
    assert_int_equal(take(r, OWNER, "v"), RGKV_OK);
    r->time_us += 10 * SECOND;
    assert_int_equal(expire_due(r), 1);
    r->time_us += 10 * SECOND;
    assert_int_equal(expire_due(r), 0);
    assert_value(r, "v/f", "old");
    assert_int_equal(command(r, OWNER, KV_VOLUME_RELEASE, "v"), RGKV_OK);
    assert_int_equal(expire_due(r), 1);
    assert_int_equal(stat_of(r, "v/f"), RGKV_NOT_FOUND);
}

/* ---- locks ---- */

static void a_take_recalls_an_idle_claim(void **state)
{
    struct rig *r = *state;
    struct mount *m = mount_new(r, LOCKER, "v/d/g"), *outside = mount_new(r, LOCKER, "w/f");
    want(m, exclusive(0, 9), 0);
    want(outside, exclusive(0, 9), 0);
    assert_int_equal(take(r, OWNER, "v"), RGKV_MOVING);
    uint64_t seq = r->seq;
    assert_true(status_now(m)->renaming && !status_now(outside)->renaming);
    assert_int_equal(put(r, "v/d/g", "flushed"), RGKV_OK);
    give_up(m);
    assert_int_equal(take_again(r, seq, "v"), RGKV_OK);
    mount_free(m);
    mount_free(outside);
}

static void a_take_fails_under_a_lock_that_came_with_a_directory(void **state)
{
    struct rig *r = *state;
    struct mount *m = mount_new(r, LOCKER, "v/d/g");
    want(m, exclusive(0, 9), 0);
    assert_int_equal(two_keys(r, KV_RENAME, "v/d", "w/d"), RGKV_OK);
    keep(m, exclusive(0, 9));
    settle_counts(r);
    assert_int_equal(take(r, OWNER, "w"), RGKV_MOVING);
    uint64_t seq = r->seq;
    keep(m, exclusive(0, 9));
    assert_int_equal(take_again(r, seq, "w"), RGKV_CONFLICT);
    assert_int_equal(take(r, OWNER, "v"), RGKV_OK);
    mount_free(m);
}

static void a_take_recalls_a_claim_from_the_time_of_a_name_outside(void **state)
{
    struct rig *r = *state;
    link_to(r, "v/f", "v/link");
    assert_int_equal(two_keys(r, KV_RENAME, "v/link", "w/link"), RGKV_OK);
    struct mount *m = mount_new(r, LOCKER, "w/link");
    want(m, exclusive(0, 9), 0);
    assert_int_equal(on(r, KV_DELETE, "w/link"), RGKV_OK);
    settle_counts(r);
    assert_int_equal(take(r, OWNER, "v"), RGKV_MOVING);
    assert_true(status_now(m)->renaming);
    assert_int_equal(take(r, OWNER, "w"), RGKV_OK);
    mount_free(m);
}

static void a_take_recalls_the_claim_of_a_file_with_too_many_names_to_compare(void **state)
{
    struct rig *r = *state;
    char name[16];
    for (unsigned i = 0; i < 64; i++) {
        snprintf(name, sizeof name, "v/%u", i);
        link_to(r, "v/f", name);
    }
    struct mount *m = mount_new(r, LOCKER, "v/f");
    want(m, exclusive(0, 9), 0);
    assert_int_equal(m->status.dir, LOCK_ROOT);
    assert_int_equal(take(r, OWNER, "v"), RGKV_MOVING);
    assert_true(status_now(m)->renaming);
    mount_free(m);
}

/* ---- counts, and names outside ---- */

static void a_take_waits_for_a_count_and_fails_for_a_name_outside(void **state)
{
    struct rig *r = *state;
    link_to(r, "v/f", "v/d/link");
    assert_int_equal(two_keys(r, KV_RENAME, "v/d", "w/d"), RGKV_OK);
    assert_int_equal(take(r, OWNER, "v"), RGKV_MOVING);
    settle_counts(r);
    assert_int_equal(take(r, OWNER, "v"), RGKV_CROSS_SHARD);
    assert_int_equal(take(r, OWNER, "w"), RGKV_CROSS_SHARD);
    assert_int_equal(on(r, KV_DELETE, "w/d/link"), RGKV_OK);
    assert_int_equal(take(r, OWNER, "v"), RGKV_OK);
    assert_int_equal(take(r, OWNER, "w"), RGKV_OK);
}

static void add_linked_files(struct rig *r, const char *dir, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        char name[32], link[32];
        (void)snprintf(name, sizeof(name), "%s/f%u", dir, i);
        (void)snprintf(link, sizeof(link), "%s/l%u", dir, i);
        assert_int_equal(put(r, name, ""), RGKV_OK);
        link_to(r, name, link);
    }
}

static enum rgkv_err take_in_steps(struct rig *r, const char *key, unsigned *ret_steps)
{
    enum rgkv_err err;
    for (*ret_steps = 1; (err = take(r, OWNER, key)) == RGKV_MOVING; ++*ret_steps)
        assert_true(*ret_steps < 20);
    return err;
}

static void only_a_suspect_directory_is_searched_and_in_bounded_steps(void **state)
{
    struct rig *r = *state;
    unsigned steps;
    assert_int_equal(on(r, KV_MKDIR, "x"), RGKV_OK);
    add_linked_files(r, "w", 1200);
    assert_int_equal(two_keys(r, KV_RENAME, "w/l1199", "x/l"), RGKV_OK);
    assert_int_equal(take(r, OWNER, "v"), RGKV_OK);
    assert_int_equal(take_in_steps(r, "x", &steps), RGKV_CROSS_SHARD);
    assert_int_equal(steps, 3);
}

static void a_name_outside_from_the_format_before_is_found(void **state)
{
    struct rig *r = *state = rig_new_first(1);
    unsigned steps;
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_VOLUMES - 1}), RGKV_OK);
    rig_serve_all(r);
    add_files(r);
    add_linked_files(r, "v", 600);
    assert_int_equal(rename_to(r, KV_RENAME, "v/l599", "in-root", 0), RGKV_OK);
    assert_int_equal(take(r, OWNER, "v"), RGKV_INVALID);
    rig_format(r);
    assert_int_equal(take_in_steps(r, "v", &steps), RGKV_CROSS_SHARD);
    assert_int_equal(take(r, OWNER, "w"), RGKV_OK);
}

static void a_directory_of_the_first_format_is_guarded(void **state)
{
    struct rig *r = *state = rig_new_first(1);
    rig_serve_all(r);
    add_files(r);
    rig_format(r);
    assert_int_equal(take(r, OWNER, "v"), RGKV_OK);
    assert_int_equal(rig_do(r, by(KV_PUT, "v/d/g")), RGKV_OWNED);
    assert_int_equal(entry_of(r, "v/d/g").files, 3);
}

/* The owner names files by number. The passes of many directories overtake the one pass that fills the index. */
static void a_take_waits_until_old_files_are_indexed(void **state)
{
    enum { DIRS = 40, FILES = 100 };
    struct rig *r = *state = rig_new_first(1);
    char name[32];
    rig_serve_all(r);
    assert_int_equal(on(r, KV_MKDIR, "v"), RGKV_OK);
    for (unsigned i = 0; i < DIRS * FILES; i++) {
        snprintf(name, sizeof name, "v/%02u", i / FILES);
        if (i % FILES == 0)
            assert_int_equal(on(r, KV_MKDIR, name), RGKV_OK);
        snprintf(name, sizeof name, "v/%02u/%02u", i / FILES, i % FILES);
        assert_int_equal(put(r, name, "old"), RGKV_OK);
    }
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_NEWEST}), RGKV_OK);
    assert_int_equal(rig_read(r, ask(KV_STAT, name)), RGKV_OK);
    struct kv_request by_number = ask(KV_STAT, "v");
    by_number.flags = KV_IF_INO | KV_MUST_EXIST;
    by_number.ino = r->reply.attr.ino;
    enum rgkv_err err;
    while ((err = take(r, OWNER, "v")) == RGKV_MOVING) {
        r->time_us++;
        assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_CLOCK}), RGKV_OK);
    }
    assert_int_equal(err, RGKV_OK);
    assert_int_equal(rig_read(r, by_number), RGKV_OK);
}

/* ---- other shards ---- */

static void a_rename_from_another_shard_is_refused(void **state)
{
    struct rig *r = *state;
    assert_int_equal(take(r, OWNER, A), RGKV_OK);
    assert_int_equal(renamed(r, path(B, "f"), path(A, "f"), KV_KNOWS_VOLUMES), RGKV_OWNED);
    assert_int_equal(renamed(r, path(B, "f"), path(A, "g"), KV_KNOWS_VOLUMES), RGKV_OWNED);
    assert_int_equal(renamed(r, B, A, KV_KNOWS_VOLUMES), RGKV_OWNED);
    assert_int_equal(renamed(r, A, C, KV_KNOWS_VOLUMES), RGKV_OWNED);
    assert_holds(r, path(A, "f"), "old");
    assert_holds(r, path(B, "f"), "other");
}

static void a_take_waits_for_an_open_rename_and_bars_the_next(void **state)
{
    struct rig *r = *state;
    assert_int_equal(write_to(r, path(A, "g"), "next"), RGKV_OK);
    assert_int_equal(begin_rename(r, path(A, "f"), path(B, "moved"), 0), RGKV_PENDING);
    assert_int_equal(take(r, OWNER, A), RGKV_MOVING);
    uint64_t seq = r->seq;
    assert_int_equal(entry_of(r, A).token, 0);
    assert_int_equal(begin_rename(r, path(A, "g"), path(B, "g"), 0), RGKV_MOVING);
    assert_int_equal(write_to(r, path(A, "g"), "plain"), RGKV_OK);
    carry_out(r);
    assert_int_equal(take_again(r, seq, A), RGKV_OK);
    assert_holds(r, path(B, "moved"), "old");
    assert_int_equal(kv_lock_counts(r->kv).sessions, 1);
}

static void a_take_waits_for_a_prepared_transaction_and_bars_the_next(void **state)
{
    struct rig *r = *state;
    struct script open = {0}, next = {.request.flags = KV_KNOWS_VOLUMES};
    add(&open, TXN_PUT, path(B, "f"), "new");
    add(&open, TXN_PUT, path(A, "f"), "new");
    begin_and_prepare(r, &open);
    assert_int_equal(take(r, OWNER, A), RGKV_MOVING);
    uint64_t seq = r->seq;
    add(&next, TXN_PUT, path(A, "g"), "late");
    assert_int_equal(submit(r, &next), RGKV_MOVING);
    commit_prepared(r, &open);
    assert_int_equal(take_again(r, seq, A), RGKV_OK);
    assert_holds(r, path(A, "f"), "new");
    assert_result(r, &next, RGKV_OWNED, 1);
    script_clear(&open);
}

static void a_transaction_can_read_a_volume_but_not_change_it(void **state)
{
    struct rig *r = *state;
    struct script s = {0};
    assert_int_equal(take(r, OWNER, A), RGKV_OK);
    add(&s, TXN_PUT, path(B, "f"), "new");
    add(&s, TXN_PUT, path(A, "f"), "new");
    assert_result(r, &s, RGKV_OWNED, 2);
    assert_holds(r, path(B, "f"), "other");
    add(&s, TXN_PUT, path(B, "f"), "new");
    add(&s, TXN_IF_EXISTS, path(A, "f"), "");
    assert_result(r, &s, RGKV_OK, 0);
}

static void a_batch_waits_while_a_transaction_relies_on_a_file_of_its_volume(void **state)
{
    struct rig *r = *state;
    struct script s = {0};
    struct buf data = {0};
    uint8_t key[KEY_NUMBER_BYTES];
    assert_int_equal(take(r, OWNER, A), RGKV_OK);
    struct kv_attr grant = r->last.reply.attr;
    batch_head_put(&data, &(struct batch_head){.token = grant.version, .number = VOLUME_FIRST_BATCH});
    change_put(&data, &(struct change){.kind = CHANGE_UNLINK, .dir = grant.ino, .name = bytes_str("f")});
    struct kv_request batch = {.op = KV_VOLUME_BATCH, .key = key_for_ino(grant.ino, key), .data = buf_bytes(&data)};
    add(&s, TXN_PUT, path(B, "f"), "new");
    add(&s, TXN_IF_EXISTS, path(A, "f"), "");
    begin_and_prepare(r, &s);
    r->client = OWNER;
    assert_int_equal(follow(r, batch), RGKV_MOVING);
    commit_prepared(r, &s);
    assert_int_equal(follow(r, batch), RGKV_OK);
    script_clear(&s);
    buf_release(&data);
}

static void a_renamed_directory_is_owned_behind_its_redirect(void **state)
{
    struct rig *r = *state;
    assert_int_equal(renamed(r, A, C, 0), RGKV_OK);
    assert_int_equal(take(r, OWNER, C), RGKV_OK);
    assert_int_equal(follow(r, by(KV_PUT, path(C, "f"))), RGKV_OWNED);
    assert_int_equal(take(r, OTHER, C), RGKV_OWNED);
    assert_true(bytes_eq(entry_of(r, path(C, "f")).name, bytes_str(C)));
}

/* ---- the row ---- */

static void the_owner_survives_a_restart_and_a_move(void **state)
{
    struct rig *r = *state, *to = rig_new_blank(1);
    assert_int_equal(take(r, OWNER, "v"), RGKV_OK);
    uint64_t token = r->last.reply.attr.version;
    rig_reopen(r);
    move(r, to, 2);
    to->seq = r->seq;
    assert_int_equal(rig_do(to, by(KV_PUT, "v/f")), RGKV_OWNED);
    struct volume_entry e = entry_of(to, "v");
    assert_true(e.token == token && e.client == OWNER && e.since_ns == 1000 && bytes_eq(e.host, bytes_str("alpha")));
    rig_free(to);
}

static void a_recovery_after_a_lost_majority_ends_the_token(void **state)
{
    struct rig *r = *state;
    assert_int_equal(take(r, OWNER, "v"), RGKV_OK);
    uint64_t token = r->last.reply.attr.version;
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_RECOVER, .recovery_id = 1}), RGKV_OK);
    while (status(r).state != KV_PREPARED)
        assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_REVIVE, .epoch = 2}), RGKV_OK);
    assert_int_equal(rig_shard(r, KV_ACTIVATE, 0, 2, 0), RGKV_OK);
    assert_null(kv_lock_session(r->kv, 0, token));
    assert_int_equal(take(r, OTHER, "v"), RGKV_OK);
}

/* ---- listings ---- */

static void a_credential_for_a_part_sees_the_owner_but_no_usage(void **state)
{
    struct rig *r = *state;
    struct volume_entry e;
    struct kv_request q = ask(KV_VOLUME_STAT, "v/d/missing/name");
    assert_int_equal(take(r, OWNER, "v"), RGKV_OK);
    e = entry_of(r, "v");
    assert_true(e.files == 3 && e.bytes == 6 && !e.counting);
    q.within = ino_of(r, "v/d");
    assert_int_equal(rig_read(r, q), RGKV_OK);
    assert_true(volume_entry_next(&(struct reader){r->reply.data, true}, &e));
    assert_true(e.client == OWNER && !e.files && !e.bytes);
    q.key = bytes_str("w");
    assert_int_equal(rig_read(r, q), RGKV_NOT_FOUND);
}

static void a_listing_has_each_directory_once_among_many_files(void **state)
{
    struct rig *r = *state;
    struct buf after = {0};
    unsigned dirs = 0, owned = 0, pages = 0;
    for (unsigned i = 0; i < 1500; i++) {
        char name[16];
        (void)snprintf(name, sizeof(name), "name%u", i);
        assert_int_equal(go(r, i % 3 ? KV_PUT : KV_MKDIR, name), RGKV_OK);
    }
    assert_int_equal(take(r, OWNER, B), RGKV_OK);
    for (uint32_t shard = 0; shard < SHARDS; pages++) {
        struct kv_request q = {.op = KV_VOLUME_LIST, .list_after = buf_bytes(&after)};
        struct volume_part p;
        struct volume_entry e;
        assert_int_equal(read_at(r, q, shard), RGKV_OK);
        for (struct reader parts = reader_of(r->reply.data); volume_part_next(&parts, &p);) {
            assert_int_equal(p.shard, shard);
            for (struct reader entries = reader_of(p.entries); volume_entry_next(&entries, &e); dirs++)
                owned += e.token != 0;
            buf_set(&after, p.resume);
            shard += !p.resume.len;
        }
    }
    assert_true(dirs == 502 && owned == 1 && pages == 3);
    buf_release(&after);
}

#define ONE(test) cmocka_unit_test_setup_teardown(test, one_shard, teardown)
#define MANY(test) cmocka_unit_test_setup_teardown(test, many_shards, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        ONE(one_mount_owns_a_volume_until_it_releases_it),
        ONE(only_a_top_level_directory_can_be_taken),
        ONE(a_credential_takes_only_its_own_directory),
        ONE(an_operator_ends_the_token_that_it_names),
        ONE(every_foreign_change_is_refused_and_every_read_works),
        ONE(the_volume_itself_keeps_its_name),
        ONE(a_number_counts_where_its_file_is_and_not_where_its_key_leads),
        ONE(a_repeated_change_and_a_lock_are_refused_as_owned),
        ONE(an_operator_can_change_the_limit_of_an_owned_volume),
        ONE(a_file_expires_only_after_the_release_and_costs_no_entries_until_then),
        ONE(a_take_recalls_an_idle_claim),
        ONE(a_take_fails_under_a_lock_that_came_with_a_directory),
        ONE(a_take_recalls_a_claim_from_the_time_of_a_name_outside),
        ONE(a_take_recalls_the_claim_of_a_file_with_too_many_names_to_compare),
        ONE(a_take_waits_for_a_count_and_fails_for_a_name_outside),
        ONE(only_a_suspect_directory_is_searched_and_in_bounded_steps),
        cmocka_unit_test_teardown(a_name_outside_from_the_format_before_is_found, teardown),
        cmocka_unit_test_teardown(a_directory_of_the_first_format_is_guarded, teardown),
        cmocka_unit_test_teardown(a_take_waits_until_old_files_are_indexed, teardown),
        MANY(a_rename_from_another_shard_is_refused),
        MANY(a_take_waits_for_an_open_rename_and_bars_the_next),
        MANY(a_take_waits_for_a_prepared_transaction_and_bars_the_next),
        MANY(a_transaction_can_read_a_volume_but_not_change_it),
        MANY(a_batch_waits_while_a_transaction_relies_on_a_file_of_its_volume),
        MANY(a_renamed_directory_is_owned_behind_its_redirect),
        ONE(the_owner_survives_a_restart_and_a_move),
        ONE(a_recovery_after_a_lost_majority_ends_the_token),
        ONE(a_credential_for_a_part_sees_the_owner_but_no_usage),
        MANY(a_listing_has_each_directory_once_among_many_files),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
