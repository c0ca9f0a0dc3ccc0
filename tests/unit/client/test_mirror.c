/* Tests the mirror on a volume's test rig. The oracle reads source and target straight from the state machine. */
#include "client/mirror/mirror.h"
#include "kv/lifetime.h"
#include "kv/mode.h"
#include "kv/rights.h"
#include "kv/usage/names.h"
#include "tests/unit/acl_help.h"
#include "tests/unit/kv_snapshot_help.h"
#include "tests/unit/usage_recount.h"
#include "tests/unit/volume_rig.h"

enum { SEEDS = 40, CHANGES = 150, FILES_MAX = 4096, CHUNK = VALUE_CHUNK_BYTES, SMALL_CACHE = 64 << 10 };

static struct prng prng;
static uint8_t noise[VOLUME_IO_BYTES_MAX];

/* ---- the oracle ---- */

struct picture {
    struct buf text; /* One line for each name. */
    uint64_t files[FILES_MAX];
    unsigned n_files;
};

static struct kv_reply *read_path(struct world *w, uint64_t id, const char *path, struct kv_request q)
{
    q.key = bytes_str(path);
    q.fs_snapshot = id;
    q.large = q.acls = true;
    assert_int_equal(rig_read(w->rig, q), RGKV_OK);
    w->rig->reply.data = buf_bytes(&w->rig->out);
    return &w->rig->reply;
}

static void draw_data(struct world *w, uint64_t id, const char *path, uint64_t size, struct buf *out)
{
    for (uint64_t at = 0; at < size; at += DATA_BYTES_MAX) {
        const struct kv_request q = {.op = KV_GET, .offset = at, .length = DATA_BYTES_MAX};
        buf_printf(out, " %llx", (unsigned long long)hash64(read_path(w, id, path, q)->data));
    }
    for (uint64_t at = 0; at < size;) {
        const struct kv_request q = {.op = KV_GET, .flags = KV_EXTENT, .offset = at};
        struct reader r = reader_of(read_path(w, id, path, q)->data);
        buf_printf(out, " %llu", (unsigned long long)read_le64(&r));
        at = read_le64(&r);
        buf_printf(out, "-%llu", (unsigned long long)at);
    }
}

static void draw_xattrs(struct world *w, uint64_t id, const char *path, struct buf *out)
{
    struct buf list = {0};
    buf_put(&list, read_path(w, id, path, (struct kv_request){.op = KV_XATTR_LIST})->data);
    for (struct bytes rest = buf_bytes(&list); rest.len;) {
        const struct kv_request q = {.op = KV_XATTR_GET, .xattr_name = bytes_take_field(&rest, 0)};
        buf_printf(out, " %s=%llx", q.xattr_name.data, (unsigned long long)hash64(read_path(w, id, path, q)->data));
    }
    buf_release(&list);
}

/* Numbers the inodes in order of appearance, so that pictures show hard links but no inode numbers. */
static unsigned ordinal_of(struct picture *p, uint64_t ino)
{
    unsigned i = 0;
    while (i < p->n_files && p->files[i] != ino)
        i++;
    assert_true(i < FILES_MAX);
    p->files[i] = ino;
    p->n_files += i == p->n_files;
    return i;
}

/* The owner's cache must agree with the store, even after a clone has replaced cached data. */
static void assert_owner_reads(struct world *w, const char *path, const struct kv_attr *a)
{
    struct bytes rest = bytes_from(bytes_str(path), 2);
    struct volume_call c = {.op = VOLUME_LOOKUP, .ino = w->root};
    while ((c.name = bytes_take_field(&rest, '/')).len)
        c.ino = world_call(w, c).file.ino;
    for (uint64_t at = 0; at <= a->size; at += DATA_BYTES_MAX) {
        const struct volume_call read = {.op = VOLUME_READ, .ino = c.ino, .offset = at, .length = DATA_BYTES_MAX};
        struct bytes data = world_call(w, read).data;
        const struct kv_request q = {.op = KV_GET, .offset = at, .length = DATA_BYTES_MAX};
        assert_true(bytes_eq(data, read_path(w, 0, path, q)->data));
    }
    volume_forget(w->volume, c.ino, 1);
}

/* NOLINTNEXTLINE(misc-no-recursion): the trees are shallow. */
static void draw(struct world *w, uint64_t id, const char *path, struct picture *p)
{
    const struct kv_attr a = read_path(w, id, path, (struct kv_request){.op = KV_STAT})->attr;
    buf_printf(&p->text, "%s #%u %o %o %u:%u %lld %lld", path + 1, ordinal_of(p, a.ino), mode_shown(&a),
               a.security & ~SECURITY_PRIVATE, a.uid, a.gid, (long long)a.atime_ns, (long long)a.mtime_ns);
    if (a.type != KV_DIR)
        draw_data(w, id, path, a.size, &p->text);
    if (a.type == KV_FILE && !id && w->volume)
        assert_owner_reads(w, path, &a);
    draw_xattrs(w, id, path, &p->text);
    buf_put_u8(&p->text, '\n');
    if (a.type != KV_DIR)
        return;
    struct buf page = {0};
    struct kv_dirent d = {0};
    do {
        buf_put(&page, read_path(w, id, path, (struct kv_request){.op = KV_LIST, .list_after = d.name})->data);
        for (struct reader r = reader_of(buf_bytes(&page)); kv_dirent_next(&r, &d);)
            continue;
    } while (w->rig->reply.more);
    for (struct reader r = reader_of(buf_bytes(&page)); kv_dirent_next(&r, &d);) {
        char below[KEY_BYTES_MAX];
        snprintf(below, sizeof below, "%s/%.*s", path, (int)d.name.len, d.name.data);
        draw(w, id, below, p);
    }
    buf_release(&page);
}

static void assert_equals_snapshot(struct world *w, uint64_t id)
{
    static struct picture live, then;
    live = then = (struct picture){0};
    draw(w, 0, w->options.name, &live);
    draw(w, id, "v", &then);
    struct bytes is = buf_bytes(&live.text), was = buf_bytes(&then.text);
    while (is.len || was.len) {
        struct bytes a = bytes_take_field(&is, '\n'), b = bytes_take_field(&was, '\n');
        if (!bytes_eq(a, b))
            fail_msg("\n is: %.*s\nwas: %.*s", (int)a.len, a.data, (int)b.len, b.data);
    }
    buf_release(&live.text);
    buf_release(&then.text);
}

/* Drops snapshots 1 and 2, and frees the world. The collector must leave exactly the rows that the files need. */
static void assert_outlives_snapshots(struct world *w)
{
    static struct picture before, after;
    before = after = (struct picture){0};
    world_unmount(w);
    draw(w, 0, w->options.name, &before);
    drop(w->rig, 1);
    drop(w->rig, 2);
    collect_all(w->rig);
    draw(w, 0, w->options.name, &after);
    assert_string_equal(buf_string(&before.text), buf_string(&after.text));
    rig_save(w->rig);
    assert_data_rows_live(w->rig, 0);
    buf_release(&before.text);
    buf_release(&after.text);
    world_free(w);
}

/* ---- running a mirror ---- */

struct run {
    uint64_t cache_bytes;
    unsigned batches_max; /* The run stops after this many batches are stored. 0: no limit. */
    uint64_t drop_at;     /* Snapshot 1 is dropped before this request. */
    struct mirror_status status;
    unsigned n_requests;
    uint64_t read_bytes, n_changes;
};

static void answer(struct world *w, struct mirror *m, struct mirror_request *r, struct run *run)
{
    if (++run->n_requests == run->drop_at)
        drop(w->rig, 1);
    r->kv.acls = true;
    assert_int_equal(kv_request_check(&r->kv, 1), RGKV_OK);
    rig_read(w->rig, r->kv);
    struct kv_reply reply = w->rig->reply;
    reply.data = buf_bytes(&w->rig->out);
    run->read_bytes += r->kv.op == KV_GET ? reply.data.len : 0;
    mirror_replied(m, r->id, &(struct client_effect){.err = reply.err, .why = "", .reply = &reply});
}

static unsigned n_results;

static void pass_result(void *tag, const struct volume_result *r)
{
    n_results++;
    mirror_call_done(tag, r);
}

/* False: the run has stopped. */
static bool step_store(struct world *w, const struct run *run, unsigned *n_batches)
{
    if (!w->n_flights) {
        world_step(w);
        return true;
    }
    uint64_t stored = world_status(w).stored, refused = w->n_refused_clones;
    unsigned i = (unsigned)prng_below(&prng, w->n_flights);
    flight_deliver(w, w->flights[i]->request.op == KV_VOLUME_BATCH ? flight_of(w, KV_VOLUME_BATCH) : i);
    return world_status(w).stored == stored || w->n_refused_clones > refused || ++*n_batches != run->batches_max;
}

static struct run run_mirror(struct world *w, const struct mirror_source *source, struct run run)
{
    struct mirror *m = mirror_new(w->volume, source, run.cache_bytes);
    uint64_t queued = world_status(w).queued, refused = w->n_refused_clones;
    unsigned n_batches = 0;
    w->done = pass_result;
    for (unsigned steps = 0; (run.status = mirror_status(m)).state < MIRROR_EQUAL; steps++) {
        assert_true(steps < 1000000);
        if (run.status.state == MIRROR_SURVEYED) {
            assert_int_equal(world_status(w).queued, queued);
            mirror_apply(m);
        }
        n_results = 0;
        for (struct mirror_request r; mirror_next(m, w->now_us, ++w->now_ns, &r);)
            answer(w, m, &r, &run);
        world_take_effects(w);
        if (!n_results && mirror_status(m).state == MIRROR_WORKING && !step_store(w, &run, &n_batches))
            break;
    }
    buf_set(&w->copy, bytes_of(run.status.why, strlen(run.status.why) + 1));
    run.status.why = (const char *)w->copy.data;
    run.n_changes = world_status(w).queued - queued - (w->n_refused_clones - refused);
    mirror_free(m);
    w->done = NULL;
    return run;
}

static struct run mirror_with(struct world *w, uint64_t id, struct run run)
{
    uint64_t ino = read_path(w, id, "v", (struct kv_request){.op = KV_STAT})->attr.ino;
    return run_mirror(w, &(struct mirror_source){id, 0, bytes_str("v"), ino}, run);
}

static uint64_t usage_of(struct world *w, const char *xattr)
{
    const struct kv_request q = {.op = KV_XATTR_GET, .xattr_name = bytes_str(xattr)};
    read_path(w, 0, w->options.name, q);
    return strtoull(buf_string(&w->rig->out), NULL, 10);
}

static struct run roll_to(struct world *w, uint64_t id)
{
    const struct run run = mirror_with(w, id, (struct run){.cache_bytes = LARGE_CACHE});
    assert_string_equal(run.status.why, "");
    assert_int_equal(run.status.state, MIRROR_EQUAL);
    assert_int_equal(run.status.done_bytes, run.status.cost.total_bytes);
    assert_int_equal(run.status.cost.usage_bytes + usage_nameless_bytes(w->rig->kv, 0, w->root),
                     usage_of(w, USAGE_BYTES_XATTR) + usage_of(w, USAGE_FILES_XATTR) * USAGE_NAME_BYTES);
    return run;
}

static void snapshot(struct world *w, uint64_t id)
{
    world_drain(w);
    assert_int_equal(take(w->rig, id), RGKV_OK);
}

/* ---- random trees ---- */

static uint64_t below(uint64_t n) { return prng_below(&prng, n); }
static struct bytes any_name(void) { return bytes_of(&"abcdef"[below(6)], 1); }
static uint64_t any_size(void) { return below(2) ? below(6000) : below(2) ? below(6) * CHUNK : below(6 * CHUNK); }

/* Follows random names down from the root. The lookup references stay until the volume is unmounted. */
static uint64_t any_file(struct world *w, bool dir)
{
    uint64_t ino = w->root;
    for (unsigned tries = (unsigned)below(dir ? 6 : 12); tries; tries--) {
        struct volume_result r =
            world_call(w, (struct volume_call){.op = VOLUME_LOOKUP, .ino = ino, .name = any_name()});
        if (!r.err && (!dir || S_ISDIR(r.file.mode)))
            ino = r.file.ino;
    }
    return ino;
}

static void choose_xattr(const struct world *w, struct volume_call *c, struct buf *value)
{
    static const char *const known[] = {"user.a", "trusted.b", CAPABILITY_XATTR, ACL_ACCESS_XATTR, ACL_DEFAULT_XATTR};
    struct volume_stat s;
    bool may_have_list = volume_peek(w->volume, c->ino, &s) && !S_ISLNK(s.mode); /* Symlinks never get ACLs. */
    c->name = bytes_str(known[below(ARRAY_LEN(known) - (may_have_list ? 0 : 2))]);
    if (rights_flag_of(c->name) & SECURITY_ACLS)
        acl_put_random(value, &prng);
    else
        buf_put(value, bytes_of(noise + below(2), below(2) ? 20 : below(2) * 40000));
    c->data = buf_bytes(value);
}

static void change_at_random(struct world *w)
{
    static const enum volume_op ops[] = {VOLUME_CREATE,   VOLUME_CREATE,   VOLUME_CREATE,     VOLUME_WRITE,
                                         VOLUME_WRITE,    VOLUME_WRITE,    VOLUME_SETATTR,    VOLUME_SETATTR,
                                         VOLUME_LINK,     VOLUME_LINK,     VOLUME_UNLINK,     VOLUME_RMDIR,
                                         VOLUME_RENAME,   VOLUME_RENAME,   VOLUME_UNLINK,     VOLUME_FALLOCATE,
                                         VOLUME_SETXATTR, VOLUME_SETXATTR, VOLUME_REMOVEXATTR};
    static const uint32_t types[] = {S_IFREG, S_IFREG, S_IFREG, S_IFREG, S_IFDIR, S_IFDIR, S_IFLNK, S_IFIFO, S_IFSOCK};
    static const uint8_t zeros[2 * CHUNK];
    struct buf value = {0};
    struct volume_call c = {.op = ops[below(ARRAY_LEN(ops))]};
    c.ino = any_file(w, c.op == VOLUME_CREATE || (c.op >= VOLUME_UNLINK && c.op <= VOLUME_RENAME));
    c.dir2 = any_file(w, true);
    c.name = any_name();
    c.name2 = any_name();
    c.data = any_name();
    c.mode = types[below(ARRAY_LEN(types))];
    c.mode |= (uint32_t)below(ALLPERMS + 1);
    c.uid = (uint32_t)below(3);
    c.gid = (uint32_t)below(3);
    c.set = (uint32_t)below(2 * (uint64_t)VOLUME_SET_SIZE);
    c.atime_ns = c.mtime_ns = (int64_t)below(3); /* Equal times must hide no difference. */
    c.size = any_size();
    c.offset = any_size();
    c.length = any_size();
    if (c.op == VOLUME_WRITE)
        c.data = below(5) ? bytes_of(noise + below(100), c.length) : bytes_of(zeros, sizeof zeros);
    if (c.op == VOLUME_SETXATTR || c.op == VOLUME_REMOVEXATTR)
        choose_xattr(w, &c, &value);
    if (below(3) == 0 || c.op == VOLUME_FALLOCATE)
        c.flags = c.op == VOLUME_WRITE       ? VOLUME_APPEND
                  : c.op == VOLUME_RENAME    ? VOLUME_EXCHANGE
                  : c.op == VOLUME_FALLOCATE ? VOLUME_PUNCH | VOLUME_KEEP_SIZE
                                             : 0;
    world_call(w, c);
    buf_release(&value);
}

static void remount(struct world *w, const char *name)
{
    world_unmount(w);
    w->options.name = name;
    world_mount(w, below(2) ? SMALL_CACHE : LARGE_CACHE);
}

/* A repeated mirror clones a large file again, because it cannot recognise a clone. Other work is never repeated. */
static bool may_clone(uint64_t seed) { return seed / 2 % 2; }

/* Returns a volume with random changes before, between and after the snapshots 1 and 2. */
static struct world *random_world(uint64_t seed)
{
    struct world *w = world_new();
    prng_init(&prng, seed);
    w->refuses_clones = !may_clone(seed);
    world_mount(w, LARGE_CACHE);
    for (uint64_t id = 1; id <= 3; id++) {
        for (uint64_t n = id == 1 ? CHANGES : below(CHANGES); n; n--)
            change_at_random(w);
        if (id < 3)
            snapshot(w, id);
    }
    remount(w, "v");
    return w;
}

static uint64_t n_seeds(void) { return getenv("SEEDS") ? strtoull(getenv("SEEDS"), NULL, 10) : SEEDS; }

static void assert_reaches(struct world *w, uint64_t id)
{
    const struct run run = mirror_with(w, id, (struct run){.cache_bytes = below(3) * below(2000)});
    assert_string_equal(run.status.why, "");
    assert_equals_snapshot(w, id);
}

static void random_trees_equal_their_snapshot_after_a_rollback_and_a_clone(void **state)
{
    for (uint64_t seed = 0; seed < n_seeds(); seed++) {
        struct world *w = random_world(seed);
        for (uint64_t id = 1; id <= 2; id++) {
            roll_to(w, id);
            assert_equals_snapshot(w, id);
            roll_to(w, id); /* A directory may move now that its parent exists. */
            assert_true(roll_to(w, id).n_changes == 0 || may_clone(seed));
        }
        assert_reaches(w, 1);
        remount(w, "c");
        assert_reaches(w, 2);
        assert_outlives_snapshots(w);
    }
}

/* The owner dies, and its later batches are lost. */
static void kill_owner(struct world *w)
{
    world_crash(w);
    w->options.evict = true;
    world_mount(w, below(2) ? SMALL_CACHE : LARGE_CACHE);
}

static void a_walk_that_is_killed_after_each_batch_goes_on_to_any_snapshot(void **state)
{
    unsigned n_kills = 0;
    for (uint64_t seed = 0; seed < n_seeds() / 2; seed++) {
        struct world *w = random_world(seed);
        if (seed % 3 == 0)
            remount(w, "c");
        w->options.commit_each = seed % 2; /* The batches are small then. */
        kill_owner(w);
        for (unsigned i = 0; true; i++, n_kills++) {
            assert_true(i < 2000);
            uint64_t id = i < seed % 8 ? 2 : 1;
            const struct run run = mirror_with(w, id,
                                               (struct run){.cache_bytes = below(2) * LARGE_CACHE,
                                                            .batches_max = may_clone(seed) ? 1 + i : 1});
            assert_string_equal(run.status.why, "");
            if (run.status.state == MIRROR_EQUAL && id == 1)
                break;
            kill_owner(w);
        }
        assert_equals_snapshot(w, 1);
        assert_outlives_snapshots(w);
    }
    assert_true(n_kills > 2 * n_seeds());
}

/* ---- costs and errors ---- */

static struct world *owned_world(void)
{
    struct world *w = world_new();
    world_mount(w, LARGE_CACHE);
    return w;
}

static uint64_t must(struct world *w, struct volume_call c)
{
    const struct volume_result r = world_call(w, c);
    assert_int_equal(r.err, RGKV_OK);
    return r.file.ino;
}

static uint64_t on_name(struct world *w, enum volume_op op, uint64_t dir, const char *name)
{
    return must(w, (struct volume_call){.op = op, .ino = dir, .name = bytes_str(name), .mode = S_IFDIR | 0755});
}

static void write_at(struct world *w, uint64_t ino, uint64_t offset, size_t len)
{
    must(w, (struct volume_call){.op = VOLUME_WRITE, .ino = ino, .offset = offset, .data = bytes_of(noise, len)});
}

static uint64_t make_file(struct world *w, uint64_t dir, const char *name, size_t len)
{
    uint64_t ino =
        must(w, (struct volume_call){.op = VOLUME_CREATE, .ino = dir, .name = bytes_str(name), .mode = S_IFREG});
    write_at(w, ino, 0, len);
    return ino;
}

static void give_name(struct world *w, enum volume_op op, uint64_t ino, const char *name, uint64_t dir,
                      const char *name2)
{
    must(w,
         (struct volume_call){.op = op, .ino = ino, .name = bytes_str(name), .dir2 = dir, .name2 = bytes_str(name2)});
}

static uint64_t number_of(struct world *w, const char *path)
{
    return read_path(w, 0, path, (struct kv_request){.op = KV_STAT})->attr.ino;
}

static void unchanged_files_cost_no_request_and_keep_their_numbers(void **state)
{
    struct world *w = owned_world();
    uint64_t dir = on_name(w, VOLUME_CREATE, w->root, "d"), files[3000];
    char name[16];
    for (unsigned i = 0; i < ARRAY_LEN(files); i++) {
        snprintf(name, sizeof name, "%u", i);
        files[i] = make_file(w, dir, name, 10);
        if (i % 10 == 0)
            give_name(w, VOLUME_LINK, files[i], "", w->root, name);
    }
    snapshot(w, 1);
    write_at(w, files[1], 1, 1);
    on_name(w, VOLUME_UNLINK, dir, "2999");
    on_name(w, VOLUME_UNLINK, w->root, "10");
    make_file(w, dir, "2000a", 1);
    remount(w, "v");
    for (unsigned round = 0; round < 2; round++) {
        const struct run run = roll_to(w, 1);
        assert_in_range(run.n_requests, 1, 26); /* Each changed file needs three: TTL, owner and reservation. */
        assert_int_equal(run.status.cost.files, 3301);
        assert_int_equal(run.status.cost.write_bytes, 30);
        assert_in_range(w->n_sent[KV_STAT] + w->n_sent[KV_GET] + w->n_sent[KV_XATTR_LIST], 1, 10);
    }
    assert_equals_snapshot(w, 1);
    assert_int_equal(number_of(w, "v/10"), files[10]);
    assert_int_equal(number_of(w, "v/d/1"), files[1]);
    world_free(w);
}

static void only_the_blocks_that_differ_are_written(void **state)
{
    struct world *w = owned_world();
    uint64_t table = make_file(w, w->root, "table", sizeof noise), log = make_file(w, w->root, "log", sizeof noise);
    uint64_t other = make_file(w, w->root, "other", sizeof noise);
    snapshot(w, 1);
    write_at(w, table, 100000, 5000);
    write_at(w, log, sizeof noise, 5000);
    must(w, (struct volume_call){.op = VOLUME_SETATTR, .ino = other, .set = KV_SET_UID, .uid = 5});
    remount(w, "v");
    assert_int_equal(roll_to(w, 1).read_bytes, sizeof noise);
    assert_in_range(w->n_batch_bytes, 8192, 9000);
    assert_equals_snapshot(w, 1);
    world_free(w);
}

static void renamed_directories_move_back_without_their_bytes(void **state)
{
    struct world *w = owned_world();
    uint64_t data = on_name(w, VOLUME_CREATE, w->root, "data"), sub = on_name(w, VOLUME_CREATE, data, "sub");
    uint64_t file = make_file(w, sub, "f", 1000);
    make_file(w, data, "g", 1000);
    snapshot(w, 1);
    give_name(w, VOLUME_RENAME, data, "sub", w->root, "out");
    give_name(w, VOLUME_RENAME, w->root, "data", on_name(w, VOLUME_CREATE, w->root, "old"), "data.1");
    make_file(w, on_name(w, VOLUME_CREATE, w->root, "data"), "g", 10);
    remount(w, "v");
    assert_int_equal(roll_to(w, 1).read_bytes, 0);
    assert_equals_snapshot(w, 1);
    assert_int_equal(number_of(w, "v/data/sub/f"), file);
    world_free(w);
}

static void large_files_that_were_removed_renamed_or_replaced_are_cloned(void **state)
{
    struct world *w = owned_world();
    uint64_t dir = on_name(w, VOLUME_CREATE, w->root, "d");
    make_file(w, dir, "removed", sizeof noise);
    make_file(w, dir, "renamed", sizeof noise);
    make_file(w, dir, "replaced", sizeof noise);
    uint64_t linked = make_file(w, w->root, "relinked", sizeof noise);
    give_name(w, VOLUME_LINK, linked, "", dir, "link");
    snapshot(w, 1);
    remount(w, "v");
    dir = on_name(w, VOLUME_LOOKUP, w->root, "d");
    on_name(w, VOLUME_UNLINK, dir, "removed");
    give_name(w, VOLUME_RENAME, dir, "renamed", w->root, "other");
    make_file(w, dir, "new", sizeof noise - 1);
    give_name(w, VOLUME_RENAME, dir, "new", dir, "replaced");
    give_name(w, VOLUME_RENAME, dir, "link", dir, "link2");
    on_name(w, VOLUME_UNLINK, w->root, "relinked");
    for (unsigned round = 0; round < 3; round++) {
        remount(w, round < 2 ? "v" : "c");
        assert_int_equal(roll_to(w, 1).read_bytes, 0);
        assert_equals_snapshot(w, 1);
    }
    world_free(w);
}

/* Each bit of `ways` is one thing that happens to the file. */
static void a_file_is_cloned_onto_itself_or_else_compared(void **state)
{
    enum { LAYER = 1, OWN_ROWS = 2, APPEND = 4, CUT = 8, EMPTY = 16, WAYS = 32, SIZE = 3 * CHUNK + 100 };
    for (unsigned ways = 0; ways < WAYS; ways++) {
        struct world *w = owned_world();
        uint64_t file = make_file(w, w->root, "f", SIZE);
        struct volume_call cut = {.op = VOLUME_SETATTR, .ino = file, .set = VOLUME_SET_SIZE};
        snapshot(w, 1);
        if (ways & LAYER) {
            must(w, cut);
            assert_int_equal(roll_to(w, 1).read_bytes, 0);
        }
        if (ways & OWN_ROWS)
            write_at(w, file, 10, CHUNK);
        snapshot(w, 2);
        if (ways & APPEND)
            write_at(w, file, SIZE, CHUNK);
        cut.size = ways & EMPTY ? 0 : SIZE;
        if (ways & (CUT | EMPTY))
            must(w, cut);
        if (ways & EMPTY)
            write_at(w, file, 1, SIZE);
        for (uint64_t id = 2; id; id--) {
            must(w, (struct volume_call){.op = VOLUME_READ, .ino = file, .length = CHUNK});
            roll_to(w, id);
            assert_equals_snapshot(w, id);
        }
        assert_int_equal(number_of(w, "v/f"), file);
        assert_outlives_snapshots(w);
    }
}

static void a_full_volume_is_rolled_back_and_keeps_its_limit(void **state)
{
    struct world *w = owned_world();
    uint64_t a = on_name(w, VOLUME_CREATE, w->root, "a"), z = on_name(w, VOLUME_CREATE, w->root, "z");
    uint64_t lost = make_file(w, a, "lost", 6 * CHUNK), grown = make_file(w, z, "grown", 0);
    uint64_t sparse = make_file(w, z, "sparse", 0);
    write_at(w, sparse, 2 * CHUNK, 1);
    snapshot(w, 1);
    must(w, (struct volume_call){.op = VOLUME_SETATTR, .ino = lost, .set = VOLUME_SET_SIZE});
    write_at(w, grown, 0, 2 * CHUNK);
    write_at(w, sparse, 0, 2 * CHUNK);
    make_file(w, z, "new", 2 * CHUNK);
    world_unmount(w);
    world_set_limit(w, "400K");
    world_mount(w, LARGE_CACHE);
    roll_to(w, 1);
    assert_equals_snapshot(w, 1);
    assert_int_equal(usage_of(w, USAGE_MAX_XATTR), 400 << 10);

    on_name(w, VOLUME_UNLINK, on_name(w, VOLUME_LOOKUP, w->root, "a"), "lost");
    world_unmount(w);
    world_set_limit(w, "100K");
    world_mount(w, LARGE_CACHE);
    const struct run run = mirror_with(w, 1, (struct run){0});
    assert_int_equal(run.status.err, RGKV_QUOTA);
    assert_true(text_starts(run.status.why, "a/lost: "));
    world_free(w);
}

static void a_reserved_range_is_freed_and_allocated_again(void **state)
{
    struct world *w = owned_world();
    uint64_t file = make_file(w, w->root, "f", 0);
    write_at(w, file, 2 * CHUNK, 1);
    write_at(w, file, 5 * CHUNK, 1);
    snapshot(w, 1);
    must(w, (struct volume_call){.op = VOLUME_FALLOCATE, .flags = VOLUME_RESERVE, .ino = file, .length = 5 * CHUNK});
    snapshot(w, 2);
    roll_to(w, 1);
    assert_int_equal(read_path(w, 0, "v/f", (struct kv_request){.op = KV_STAT})->attr.hole_bytes, 4 * CHUNK);
    roll_to(w, 2);
    assert_int_equal(read_path(w, 0, "v/f", (struct kv_request){.op = KV_STAT})->attr.hole_bytes, 0);
    world_free(w);
}

static void allocate(struct world *w, uint64_t ino, uint32_t flags, uint64_t from, uint64_t to)
{
    must(w, (struct volume_call){.op = VOLUME_FALLOCATE,
                                 .flags = flags | VOLUME_KEEP_SIZE,
                                 .ino = ino,
                                 .offset = from,
                                 .length = to - from});
}

/* roll_to() compares the usage with that of the snapshot. */
static void a_range_beyond_the_end_is_freed_before_any_file_needs_its_room(void **state)
{
    static const size_t sizes[] = {0, 100, 2 * CHUNK};
    for (unsigned i = 0; i < 2 * ARRAY_LEN(sizes); i++) {
        struct world *w = owned_world();
        uint64_t lost = make_file(w, w->root, "lost", 4 * CHUNK);
        uint64_t file = make_file(w, w->root, "reserves", sizes[i / 2]);
        snapshot(w, 1);
        must(w, (struct volume_call){.op = VOLUME_SETATTR, .ino = lost, .set = VOLUME_SET_SIZE});
        if (i % 2)
            must(w, (struct volume_call){.op = VOLUME_SETATTR, .ino = file, .set = VOLUME_SET_SIZE, .size = i / 2});
        allocate(w, file, VOLUME_RESERVE, 0, 6 * CHUNK);
        world_unmount(w);
        world_set_limit(w, "400K");
        world_mount(w, LARGE_CACHE);
        roll_to(w, 1);
        assert_equals_snapshot(w, 1);
        world_free(w);
    }
}

static void a_range_that_the_snapshot_has_reserved_stays(void **state)
{
    struct world *w = owned_world();
    uint64_t file = make_file(w, w->root, "f", 100);
    allocate(w, file, VOLUME_RESERVE, 0, 6 * CHUNK);
    snapshot(w, 1);
    must(w, (struct volume_call){.op = VOLUME_SETATTR, .ino = file, .set = KV_SET_UID, .uid = 5});
    assert_reaches(w, 1);
    assert_int_equal(usage_of(w, USAGE_BYTES_XATTR), 6 * CHUNK);
    world_free(w);
}

static void a_reserved_hole_is_freed_although_the_file_has_lost_more_data(void **state)
{
    struct world *w = owned_world();
    uint64_t file = make_file(w, w->root, "f", 0);
    write_at(w, file, 2 * CHUNK, 4 * CHUNK);
    snapshot(w, 1);
    allocate(w, file, VOLUME_PUNCH, 2 * CHUNK, 5 * CHUNK);
    allocate(w, file, VOLUME_RESERVE, 0, 2 * CHUNK);
    roll_to(w, 1);
    assert_equals_snapshot(w, 1);
    world_free(w);
}

static enum rgkv_err on_lifetime(struct world *w, enum kv_op op, const char *path, bool is_ttl)
{
    struct kv_request q = ask(op, path);
    q.xattr_name = bytes_str(is_ttl ? LIFETIME_TTL_XATTR : LIFETIME_OWNER_XATTR);
    if (op == KV_XATTR_GET)
        return rig_read(w->rig, q);
    q.data = bytes_str(is_ttl ? "100" : LIFETIME_OWNER_VALUE);
    return rig_do(w->rig, q);
}

static void only_a_lifetime_that_is_older_than_the_snapshot_stays(void **state)
{
    static const char *const paths[] = {"v/ttl", "v/owner", "v/both", "v/linked", "v/cloned"};
    struct world *w = owned_world();
    make_file(w, w->root, "older", 10);
    for (size_t i = 0; i < ARRAY_LEN(paths); i++)
        make_file(w, w->root, paths[i] + 2, i == 4 ? sizeof noise : 10);
    give_name(w, VOLUME_LINK, on_name(w, VOLUME_LOOKUP, w->root, "linked"), "", w->root, "link");
    world_unmount(w);
    assert_int_equal(on_lifetime(w, KV_XATTR_SET, "v/older", true), RGKV_OK);
    assert_int_equal(take(w->rig, 1), RGKV_OK);
    assert_int_equal(put(w->rig, "v/both", "new") || put(w->rig, "v/cloned", "new"), RGKV_OK);
    for (size_t i = 0; i < 2 * ARRAY_LEN(paths); i++)
        if (i != 0 && i != 3)
            assert_int_equal(on_lifetime(w, KV_XATTR_SET, paths[i / 2], i % 2), RGKV_OK);
    w->options.for_rollback = true;
    world_mount(w, LARGE_CACHE);
    roll_to(w, 1);
    assert_equals_snapshot(w, 1);
    for (size_t i = 0; i < 2 * ARRAY_LEN(paths); i++)
        assert_int_equal(on_lifetime(w, KV_XATTR_GET, paths[i / 2], i % 2), RGKV_NO_DATA);
    assert_int_equal(on_lifetime(w, KV_XATTR_GET, "v/older", true), RGKV_OK);
    world_free(w);
}

static void a_snapshot_that_is_dropped_meanwhile_never_looks_empty(void **state)
{
    for (uint64_t at = 1; true; at++) {
        struct world *w = owned_world();
        uint64_t dir = on_name(w, VOLUME_CREATE, w->root, "d"), kept = make_file(w, dir, "kept", 10);
        make_file(w, dir, "lost", 10);
        snapshot(w, 1);
        on_name(w, VOLUME_UNLINK, dir, "lost");
        const struct run run = mirror_with(w, 1, (struct run){.cache_bytes = at % 2 * LARGE_CACHE, .drop_at = at});
        bool was_dropped = run.n_requests >= at;
        assert_string_equal(run.status.why, was_dropped ? "the snapshot was dropped" : "");
        assert_int_equal(run.status.err, was_dropped ? RGKV_STALE : RGKV_OK);
        world_drain(w);
        assert_int_equal(number_of(w, "v/d/kept"), kept);
        world_free(w);
        if (!was_dropped && at % 2 == 0)
            break;
    }
}

static void another_directory_of_that_name_is_no_source(void **state)
{
    struct world *w = owned_world();
    snapshot(w, 1);
    make_file(w, w->root, "f", 1);
    const struct run run = run_mirror(w, &(struct mirror_source){1, 0, bytes_str("v"), w->root + 1}, (struct run){0});
    assert_int_equal(run.status.err, RGKV_NOT_FOUND);
    assert_int_equal(run.n_changes, 0);
    world_free(w);
}

static void paths_may_be_longer_than_a_key(void **state)
{
    enum { DEPTH = 3000 };
    struct world *w = owned_world();
    uint64_t dir = w->root;
    for (unsigned i = 0; i < DEPTH; i++)
        dir = on_name(w, VOLUME_CREATE, dir, "directory");
    make_file(w, dir, "f", 100);
    snapshot(w, 1);
    remount(w, "c");
    roll_to(w, 1);
    dir = w->root;
    for (unsigned i = 0; i < DEPTH; i++)
        dir = on_name(w, VOLUME_LOOKUP, dir, "directory");
    const struct volume_call read = {.op = VOLUME_READ, .ino = on_name(w, VOLUME_LOOKUP, dir, "f"), .length = 200};
    assert_true(bytes_eq(world_call(w, read).data, bytes_of(noise, 100)));
    world_free(w);
}

static void directories_of_format_1_are_read_by_their_paths(void **state)
{
    struct world *w = world_new();
    rig_free(w->rig);
    w->rig = rig_new_first(1);
    rig_serve_all(w->rig);
    assert_int_equal(on(w->rig, KV_MKDIR, "v") || on(w->rig, KV_MKDIR, "v/d") || on(w->rig, KV_MKDIR, "v/d/e"), 0);
    assert_int_equal(put(w->rig, "v/d/e/f", "old") || put(w->rig, "v/d/g", "old"), 0);
    rig_format(w->rig);
    world_mount(w, LARGE_CACHE);
    uint64_t dir = on_name(w, VOLUME_LOOKUP, w->root, "d");
    make_file(w, on_name(w, VOLUME_CREATE, dir, "new"), "f", 10);
    snapshot(w, 1);
    on_name(w, VOLUME_UNLINK, on_name(w, VOLUME_LOOKUP, dir, "e"), "f");
    write_at(w, on_name(w, VOLUME_LOOKUP, dir, "g"), 0, 2);
    give_name(w, VOLUME_RENAME, dir, "e", w->root, "e");
    roll_to(w, 1);
    assert_equals_snapshot(w, 1);
    remount(w, "c");
    roll_to(w, 1);
    assert_equals_snapshot(w, 1);
    world_free(w);
}

static int make_noise(void **state)
{
    prng_init(&prng, 0);
    for (size_t i = 0; i < sizeof noise; i++)
        noise[i] = (uint8_t)prng_next(&prng);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_trees_equal_their_snapshot_after_a_rollback_and_a_clone),
        cmocka_unit_test(a_walk_that_is_killed_after_each_batch_goes_on_to_any_snapshot),
        cmocka_unit_test(unchanged_files_cost_no_request_and_keep_their_numbers),
        cmocka_unit_test(only_the_blocks_that_differ_are_written),
        cmocka_unit_test(renamed_directories_move_back_without_their_bytes),
        cmocka_unit_test(large_files_that_were_removed_renamed_or_replaced_are_cloned),
        cmocka_unit_test(a_file_is_cloned_onto_itself_or_else_compared),
        cmocka_unit_test(a_full_volume_is_rolled_back_and_keeps_its_limit),
        cmocka_unit_test(a_reserved_range_is_freed_and_allocated_again),
        cmocka_unit_test(a_range_beyond_the_end_is_freed_before_any_file_needs_its_room),
        cmocka_unit_test(a_range_that_the_snapshot_has_reserved_stays),
        cmocka_unit_test(a_reserved_hole_is_freed_although_the_file_has_lost_more_data),
        cmocka_unit_test(only_a_lifetime_that_is_older_than_the_snapshot_stays),
        cmocka_unit_test(a_snapshot_that_is_dropped_meanwhile_never_looks_empty),
        cmocka_unit_test(another_directory_of_that_name_is_no_source),
        cmocka_unit_test(paths_may_be_longer_than_a_key),
        cmocka_unit_test(directories_of_format_1_are_read_by_their_paths),
    };
    return cmocka_run_group_tests(tests, make_noise, NULL);
}
