/* Random operations, snapshots, drops, collections, restarts and moves. Each snapshot must stay equal to the full copy
 * that was read when it was taken, and only live rows may remain after the last one. SEEDS=N runs more. */
#include "tests/unit/kv_snapshot_help.h"

#define STEPS 400u
#define KEPT_MAX 5u
#define FILE_BYTES_MAX (3u * VALUE_CHUNK_BYTES)

struct kept {
    uint64_t id;
    struct tree copy;
};
struct run {
    struct rig *rig, *other; /* Shard 0 visits the other group. */
    struct prng prng;
    struct tree live; /* The names before the current step. */
    struct kept kept[KEPT_MAX];
    unsigned n_kept;
    uint64_t last_id, epoch;
    int64_t now_ns;
    struct kv_upload upload; /* Open, if it has an id. */
    char upload_path[256], fresh[256];
};
static struct {
    unsigned restored, copied, crossed, moved, compared;
} counts;
static uint8_t noise[2 * FILE_BYTES_MAX];

/* ---- choices ---- */

static uint64_t below(struct run *u, uint64_t n) { return prng_below(&u->prng, n); }

static uint64_t some_size(struct run *u)
{
    const uint64_t sizes[] = {below(u, 50), below(u, 3 * VALUE_INLINE_BYTES), below(u, 3) * VALUE_CHUNK_BYTES,
                              below(u, FILE_BYTES_MAX)};
    return sizes[below(u, ARRAY_LEN(sizes))];
}

static struct bytes some_bytes(struct run *u) { return bytes_of(noise + below(u, FILE_BYTES_MAX), some_size(u)); }

/* Type 0 is any. NULL: none was found. */
static const struct tree_entry *pick(struct run *u, const struct tree *t, enum kv_type type)
{
    for (unsigned tries = 0; tries < 8 && t->n; tries++) {
        const struct tree_entry *e = &t->entries[below(u, t->n)];
        if (!type || e->attr.type == type)
            return e;
    }
    return NULL;
}

/* There are few names, so a fresh one often exists. */
static const char *fresh_path(struct run *u)
{
    const struct tree_entry *dir = below(u, 5) ? pick(u, &u->live, KV_DIR) : NULL;
    if (!dir || strlen(dir->path) > 10)
        return names[below(u, 4)];
    snprintf(u->fresh, sizeof(u->fresh), "%.20s/%c", dir->path, (char)('a' + below(u, 4)));
    return u->fresh;
}

static const char *some_path(struct run *u, enum kv_type type)
{
    const struct tree_entry *e = pick(u, &u->live, type);
    return e ? e->path : fresh_path(u);
}

static struct kv_request request(struct run *u, enum kv_op op, const char *path)
{
    struct kv_request q = ask(op, path);
    q.now_ns = ++u->now_ns;
    return q;
}

/* ---- changes. Many fail, and that is fine. ---- */

static void do_write(struct run *u)
{
    const struct tree_entry *e = below(u, 2) ? pick(u, &u->live, KV_FILE) : NULL;
    bool appends = e && e->attr.size < FILE_BYTES_MAX && below(u, 2);
    struct kv_request q = request(u, appends ? KV_APPEND : KV_PUT, e ? e->path : fresh_path(u));
    q.data = some_bytes(u);
    follow(u->rig, q);
}

/* Many small patches of one chunk make the shard rewrite it. */
static void do_patch(struct run *u)
{
    const char *path = some_path(u, KV_FILE);
    unsigned repeats = below(u, 8) ? 1 : getenv("RGKVFS_FULL") ? 40 : 20;
    for (unsigned i = 0; i < repeats; i++) {
        struct kv_request q = request(u, KV_PATCH, path);
        q.data = repeats == 1 ? some_bytes(u) : bytes_of(noise + i, 9);
        struct kv_range range = {repeats == 1 ? some_size(u) : 5000 + below(u, 5000), (uint32_t)q.data.len};
        q.ranges = &range;
        q.n_ranges = 1;
        q.flags = repeats == 1 && !below(u, 4) ? KV_TRUNCATE : 0;
        q.new_size = some_size(u);
        follow(u->rig, q);
    }
}

static void do_truncate(struct run *u)
{
    struct kv_request q = request(u, KV_PATCH, some_path(u, KV_FILE));
    q.flags = KV_TRUNCATE;
    q.new_size = some_size(u);
    follow(u->rig, q);
}

/* One step of an upload, so that snapshots fall between its steps. */
static void do_upload(struct run *u)
{
    if (!u->upload.id) {
        strcpy(u->upload_path, fresh_path(u));
        if (!follow(u->rig, request(u, KV_UPLOAD_OPEN, u->upload_path)))
            u->upload = (struct kv_upload){.id = u->rig->last.reply.attr.version};
        return;
    }
    struct kv_request q = request(u, below(u, 2) ? KV_UPLOAD_WRITE : KV_PUT, u->upload_path);
    q.upload = u->upload;
    if (q.op == KV_PUT) {
        q.flags = KV_UPLOADED;
        follow(u->rig, q);
        u->upload.id = 0;
        return;
    }
    q.data = some_bytes(u);
    struct kv_range range = {some_size(u), (uint32_t)q.data.len};
    q.ranges = &range;
    q.n_ranges = 1;
    if (follow(u->rig, q))
        return;
    u->upload.pieces++;
    u->upload.hash += kv_piece_hash(&q);
    u->upload.length = MAX(u->upload.length, range.offset + range.len);
}

static void do_attrs(struct run *u)
{
    const enum kv_op ops[] = {KV_SETATTR, KV_XATTR_SET, KV_XATTR_SET, KV_XATTR_REMOVE};
    struct kv_request q = request(u, ops[below(u, ARRAY_LEN(ops))], some_path(u, 0));
    q.set = q.op == KV_SETATTR ? KV_SET_MODE | KV_SET_UID : 0;
    q.mode = (uint32_t)below(u, 0777);
    q.uid = (uint32_t)below(u, 100);
    q.xattr_name = bytes_str(below(u, 2) ? "user.a" : "user.b");
    q.data = q.op == KV_XATTR_SET ? bytes_of(noise + below(u, 100), below(u, 100)) : BYTES_EMPTY;
    follow(u->rig, q);
}

static void do_create(struct run *u)
{
    struct kv_request q = request(u, below(u, 4) ? KV_MKDIR : KV_SYMLINK, fresh_path(u));
    q.data = q.op == KV_SYMLINK ? bytes_str(names[below(u, SHARDS)]) : BYTES_EMPTY;
    follow(u->rig, q);
}

static void do_remove(struct run *u)
{
    const struct tree_entry *e = pick(u, &u->live, 0);
    if (e)
        follow(u->rig, request(u, e->attr.type == KV_DIR ? KV_RMDIR : KV_DELETE, e->path));
}

/* A rename to another shard stays open until do_step. */
static void do_two_names(struct run *u)
{
    const enum kv_op ops[] = {KV_RENAME, KV_RENAME, KV_RENAME, KV_HARD_LINK, KV_HARD_LINK, KV_EXCHANGE};
    const struct tree_entry *e = pick(u, &u->live, 0);
    if (!e)
        return;
    struct kv_request q = request(u, ops[below(u, ARRAY_LEN(ops))], e->path);
    q.key2 = bytes_str(q.op == KV_EXCHANGE ? some_path(u, 0) : fresh_path(u));
    counts.crossed += follow(u->rig, q) == RGKV_PENDING;
}

/* Sends the file, and mostly ends the rename. */
static void do_step(struct run *u)
{
    struct rig *r = u->rig;
    struct buf out = {0};
    struct kv_range range;
    struct kv_request q;
    unsigned n_open = 0;
    while (kv_intent_at(r->kv, n_open))
        n_open++;
    if (!n_open)
        return;
    const struct kv_intent *open = kv_intent_at(r->kv, (unsigned)below(u, n_open));
    const struct kv_reply *said = &r->last.reply;
    uint64_t offset = 0;
    enum rgkv_err err;
    do { /* A hole ends a piece. */
        assert_int_equal(kv_rename_target_request(r->kv, open, offset, DATA_BYTES_MAX / 2, &out, &range, &q), RGKV_OK);
        err = between(r, q);
        offset = said->attr.size;
    } while (!err && said->more);
    if (err != RGKV_MOVING && below(u, 3))
        between(r, (struct kv_request){.op = KV_SETTLE,
                                       .shard = open->shard,
                                       .flags = KV_NAME_REDIRECTED,
                                       .key = open->key,
                                       .intent = {.number = open->number, .outcome = err},
                                       .key2_hint = {said->has_attr, said->has_attr ? said->attr.size : 0}});
    buf_release(&out);
}

/* A clone of a live file, or of one in a snapshot. */
static void do_clone(struct run *u)
{
    const struct kept *k = u->n_kept && below(u, 3) ? &u->kept[below(u, u->n_kept)] : NULL;
    const struct tree_entry *from = pick(u, k ? &k->copy : &u->live, KV_FILE);
    if (!from)
        return;
    struct tree_entry source = *from, to = {.shard = from->shard};
    if (!k)
        entry_complete(u->rig, 0, &source);
    strcpy(to.path, below(u, 2) ? from->path : fresh_path(u));
    enum rgkv_err err = restore(u->rig, k ? k->id : 0, &source, to.path);
    counts.copied += k && err == RGKV_STALE;
    if (err)
        return;
    counts.restored += k && source.attr.size > VALUE_INLINE_BYTES;
    to.attr = u->rig->last.reply.attr;
    entry_complete(u->rig, 0, &to);
    assert_true(to.contents == source.contents);
}

static void change(struct run *u)
{
    static void (*const changes[])(struct run *) = {do_write,     do_write,     do_write,   do_patch,  do_patch,
                                                    do_patch,     do_truncate,  do_upload,  do_attrs,  do_attrs,
                                                    do_create,    do_create,    do_remove,  do_remove, do_clone,
                                                    do_clone,     do_clone,     do_step,    do_step,   do_two_names,
                                                    do_two_names, do_two_names, do_truncate};
    tree_release(&u->live);
    u->live = tree_names(u->rig, 0);
    changes[below(u, ARRAY_LEN(changes))](u);
}

/* ---- snapshots ---- */

static void compare(struct run *u)
{
    for (unsigned i = 0; i < u->n_kept; i++)
        assert_tree(u->rig, u->kept[i].id, &u->kept[i].copy);
    counts.compared += u->n_kept;
}

static void drop_one(struct run *u)
{
    struct kept *k = &u->kept[below(u, u->n_kept)];
    drop(u->rig, k->id);
    for (uint32_t shard = 0; shard < SHARDS; shard++)
        assert_int_equal(read_in(u->rig, k->id, shard, ask(KV_LIST, "")), RGKV_STALE);
    tree_release(&k->copy);
    *k = u->kept[--u->n_kept];
}

static void take_one(struct run *u)
{
    if (u->n_kept == KEPT_MAX)
        drop_one(u);
    u->kept[u->n_kept++] = (struct kept){.id = ++u->last_id, .copy = tree_read(u->rig, 0)};
    assert_int_equal(take(u->rig, u->last_id), RGKV_OK);
}

/* Sometimes only one command, so that the collector stops halfway. */
static void collect_some(struct run *u)
{
    struct tree live = tree_read(u->rig, 0);
    u->rig->time_us += below(u, OLD_VERSION_TTL_US * 3 / 2);
    if (below(u, 2))
        rig_apply(u->rig, &(struct kv_command){.kind = KV_CLOCK});
    else
        clock_to(u->rig, u->rig->time_us);
    assert_tree(u->rig, 0, &live);
    tree_release(&live);
    compare(u);
}

static bool shard_0_serves(struct run *u) { return status(u->rig).state == KV_SERVING; }

/* Shard 0 goes to the other group and back. Files change and snapshots are taken while it is copied. */
static void move_there_and_back(struct run *u)
{
    assert_int_equal(rig_shard(u->other, KV_IMPORT, 0, ++u->epoch, 1), RGKV_OK);
    for (unsigned i = 0; i < 6 && shard_0_serves(u); i++) {
        (below(u, 4) ? change : take_one)(u);
        rig_copy_piece(u->rig, u->other, u->epoch, 20000);
    }
    rig_copy(u->rig, u->other, u->epoch, 100000);
    assert_int_equal(rig_shard(u->other, KV_ACTIVATE, 0, u->epoch, 0), RGKV_OK);
    assert_int_equal(rig_shard(u->rig, KV_DROP, 0, u->epoch, 0), RGKV_OK);
    assert_int_equal(rig_shard(u->rig, KV_IMPORT, 0, ++u->epoch, 1), RGKV_OK);
    rig_copy(u->other, u->rig, u->epoch, 100000);
    assert_int_equal(rig_shard(u->rig, KV_ACTIVATE, 0, u->epoch, 0), RGKV_OK);
    assert_int_equal(rig_shard(u->other, KV_DROP, 0, u->epoch, 0), RGKV_OK);
    counts.moved++;
    compare(u);
}

static void restart(struct run *u)
{
    uint64_t held = u->n_kept ? held_bytes(u->rig, u->kept[0].id) : 0;
    rig_reopen(u->rig);
    assert_int_equal(u->n_kept ? held_bytes(u->rig, u->kept[0].id) : 0, held);
}

static void step_once(struct run *u)
{
    uint64_t dice = below(u, 200);
    if (dice < 12)
        take_one(u);
    else if (dice < 18 && u->n_kept)
        drop_one(u);
    else if (dice < 28)
        collect_some(u);
    else if (dice < 30)
        restart(u);
    else if (dice < 31)
        move_there_and_back(u);
    else
        change(u);
}

/* ---- the end ---- */

static void remove_everything(struct run *u)
{
    struct tree t = tree_names(u->rig, 0);
    while (t.n--)
        assert_int_equal(go(u->rig, t.entries[t.n].attr.type == KV_DIR ? KV_RMDIR : KV_DELETE, t.entries[t.n].path),
                         RGKV_OK);
    tree_release(&t);
    collect_all(u->rig);
}

static void finish(struct run *u)
{
    struct rig *r = u->rig;
    for (unsigned i = 0; kv_intent_at(r->kv, 0); i++) {
        assert_true(i < 1000);
        do_step(u);
    }
    while (u->n_kept) {
        drop_one(u);
        collect_some(u);
    }
    clock_to(r, r->time_us + UPLOAD_KEPT_US);
    collect_all(r);
    for (const char *kind = (const char[]){ROW_HOLD, ROW_FS_SNAPSHOT, ROW_OLD, ROW_OLD_ROOT, ROW_CELL, 0}; *kind;
         kind++)
        assert_int_equal(rows_of_kind(r, *kind), 0);
    for (uint32_t shard = 0; shard < SHARDS; shard++)
        assert_data_rows_live(r, shard);
    remove_everything(u);
    for (const char *kind = (const char[]){ROW_DATA, ROW_SHARED, ROW_META, ROW_XATTR, 0}; *kind; kind++)
        assert_int_equal(rows_of_kind(r, *kind), 0);
}

/* Release 0.1.0 has made these directories, so their prefixes are paths. */
static struct rig *rig_with_old_directories(void)
{
    struct rig *r = rig_new_first(SHARDS);
    rig_serve_all(r);
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(on(r, KV_MKDIR, names[i]), RGKV_OK);
        assert_int_equal(on(r, KV_MKDIR, path(names[i], "a")), RGKV_OK);
        assert_int_equal(append(r, path(names[i], "a/b"), bytes_of(noise, 70000)), RGKV_OK);
    }
    rig_format(r);
    return r;
}

static void run_seed(uint64_t seed)
{
    struct run u = {.rig = seed % 2 ? rig_with_old_directories() : rig_new(SHARDS),
                    .other = rig_new_blank(SHARDS),
                    .epoch = 1};
    prng_init(&u.prng, seed);
    go(u.rig, KV_MKDIR, names[0]);
    for (unsigned i = 0; i < STEPS; i++)
        step_once(&u);
    finish(&u);
    tree_release(&u.live);
    rig_free(u.rig);
    rig_free(u.other);
}

static void snapshots_equal_their_copies_and_leave_only_live_rows(void **state)
{
    const char *wanted = getenv("SEEDS");
    uint64_t seeds = wanted ? strtoull(wanted, NULL, 10) : getenv("RGKVFS_FULL") ? 40 : 20;
    struct prng p;
    prng_init(&p, 0);
    for (size_t i = 0; i < sizeof(noise); i++)
        noise[i] = (uint8_t)prng_next(&p);
    rig_free(rig_with_names());
    for (uint64_t seed = 1; seed <= seeds; seed++)
        run_seed(seed);
    print_message(
        "%u snapshots compared, %u files restored by clones, %u refused, %u renames across shards, %u moves\n",
        counts.compared, counts.restored, counts.copied, counts.crossed, counts.moved);
    assert_true(counts.compared && counts.restored && counts.copied && counts.crossed && counts.moved);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(snapshots_equal_their_copies_and_leave_only_live_rows)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
