/* The number of rows that a log entry reads does not grow with the depth of its directories, and the results equal
 * those of a full walk to the top. The linker wraps each command and each read of a row with this file's functions. */
#include "kv/fs/forest.h"
#include "kv/fs/fs.h"
#include "kv/lifetime.h"
#include "kv/lock/fence.h"
#include "kv/txn/txn.h"
#include "kv/watch/history.h"
#include "tests/unit/kv_batch_help.h"

#define SHALLOW 600u
#define CHANGES_EACH 50u

static uint64_t rows_read;

bool __real_overlay_get(struct overlay *o, struct bytes key, struct buf *out);
bool __wrap_overlay_get(struct overlay *o, struct bytes key, struct buf *out);
enum rgkv_err __real_kv_apply(struct kv *k, const struct kv_command *c, struct kv_result *r);
enum rgkv_err __wrap_kv_apply(struct kv *k, const struct kv_command *c, struct kv_result *r);

bool __wrap_overlay_get(struct overlay *o, struct bytes key, struct buf *out)
{
    rows_read++;
    return __real_overlay_get(o, key, out);
}

/* Like a node, does a dry run of each command before applying it. */
enum rgkv_err __wrap_kv_apply(struct kv *k, const struct kv_command *c, struct kv_result *r)
{
    struct buf misses = {0};
    kv_is_cached(k, c, 0, &misses);
    buf_release(&misses);
    return __real_kv_apply(k, c, r);
}

/* ---- trees ---- */

struct path {
    char text[64];
};

static struct path path_in(uint64_t dir, const char *name) /* The directory 0 is the root. */
{
    uint8_t number[KEY_NUMBER_BYTES + 1] = {0};
    struct path p;
    if (dir)
        key_for_ino(dir, number);
    snprintf(p.text, sizeof p.text, "%s%s%s", (const char *)number, dir ? "/" : "", name);
    return p;
}
#define IN(dir, name) path_in(dir, name).text

static uint64_t make_dir(struct rig *r, uint64_t dir, const char *name)
{
    assert_int_equal(on(r, KV_MKDIR, IN(dir, name)), RGKV_OK);
    return r->last.reply.attr.ino;
}

/* The directories v/d/d/… */
struct chain {
    struct rig *rig;
    unsigned depth;
    uint64_t *dirs, bottom;
};

static struct chain chain_new(unsigned depth, uint32_t format)
{
    struct chain c = {rig_new_first(1), depth, calloc(depth, sizeof(uint64_t))};
    assert_int_equal(rig_apply(c.rig, &(struct kv_command){.kind = KV_FORMAT, .epoch = format}), RGKV_OK);
    rig_serve_all(c.rig);
    c.rig->alone = true;
    for (unsigned i = 0; i < depth; i++)
        c.bottom = c.dirs[i] = make_dir(c.rig, c.bottom, i ? "d" : "v");
    clock_to(c.rig, c.rig->time_us + SECOND);
    return c;
}

static void chain_free(struct chain *c)
{
    rig_free(c->rig);
    free(c->dirs);
}

/* ---- workloads: each can run again on its chain ---- */

static struct change moved(uint64_t dir, const char *name, uint64_t to_dir, const char *to_name)
{
    struct change c = named(CHANGE_RENAME, dir, name, 0);
    c.to_dir = to_dir;
    c.to_name = bytes_str(to_name);
    return c;
}

#define ADD(batch, ...) buf_put(batch, bytes_of((struct change[]){__VA_ARGS__}, sizeof((struct change[]){__VA_ARGS__})))

static void send_and_release(struct owner *o, struct buf *batch)
{
    size_t n = batch->len / sizeof(struct change);
    assert_int_equal(send_at(o, next_head(o, false), (const void *)batch->data, n), RGKV_OK);
    assert_int_equal(on(o->rig, KV_VOLUME_RELEASE, "v"), RGKV_OK);
    buf_release(batch);
}

static void batch_in_many_directories(struct chain *c)
{
    struct owner o = owner_take(c->rig);
    struct buf batch = {0};
    for (unsigned i = 0; i < CHANGES_EACH; i++) {
        uint64_t dir = c->dirs[c->depth - 1 - i * (c->depth / 2 / CHANGES_EACH)];
        uint64_t file = new_ino(&o), sub = new_ino(&o);
        ADD(&batch, named(CHANGE_CREATE, dir, "f", file), named(CHANGE_LINK, c->bottom, "g", file),
            written(file, 0, bytes_str("x")), named(CHANGE_UNLINK, c->bottom, "g", 0),
            named(CHANGE_UNLINK, dir, "f", 0), named(CHANGE_MKDIR, dir, "s", sub), moved(dir, "s", dir, "t"),
            named(CHANGE_RMDIR, dir, "t", 0));
    }
    send_and_release(&o, &batch);
}

/* Each rename gives half of all directories other ancestors. */
static void batch_that_restacks_the_chain(struct chain *c)
{
    struct owner o = owner_take(c->rig);
    struct buf batch = {0};
    uint64_t middle = c->dirs[c->depth / 2];
    for (unsigned i = 0; i < CHANGES_EACH; i++)
        ADD(&batch, moved(middle, "d", o.dir, "half"), moved(o.dir, "d", c->bottom, "d"),
            moved(c->bottom, "d", o.dir, "d"), moved(o.dir, "half", middle, "d"));
    send_and_release(&o, &batch);
}

static void watched_batch(struct chain *c)
{
    assert_int_equal(on(c->rig, KV_WATCH, "v"), RGKV_OK);
    batch_in_many_directories(c);
}

static enum rgkv_err transact(struct rig *r, struct kv_request q, uint64_t dir)
{
    struct buf data = {0};
    txn_caller_put(&data, &(struct txn_caller){0});
    for (unsigned i = 1; i <= CHANGES_EACH; i++) {
        char name[16];
        snprintf(name, sizeof name, "t%u", i);
        txn_line_put(&data, &(struct txn_line){TXN_PUT, i, .key = bytes_str(IN(dir, name))});
    }
    q.op = KV_TXN;
    q.data = buf_bytes(&data);
    rig_do(r, q);
    buf_release(&data);
    return txn_result_of(&r->last.reply).err;
}

static void refusals_by_an_owner(struct chain *c)
{
    owner_take(c->rig);
    assert_int_equal(rig_do(c->rig, (struct kv_request){.op = KV_PUT,
                                                        .flags = KV_KNOWS_VOLUMES,
                                                        .key = bytes_str(IN(c->bottom, "f"))}),
                     RGKV_OWNED);
    assert_int_equal(on(c->rig, KV_VOLUME_RELEASE, "v"), RGKV_OK);
}

static void transactions_with_a_lost_lock(struct chain *c)
{
    const uint64_t locked[] = {make_dir(c->rig, 0, "w"), c->dirs[0]};
    for (size_t i = 0; i < ARRAY_LEN(locked); i++) {
        struct buf fence = {0};
        fence_put(&fence, &(struct fence){.client = c->rig->client});
        fence_entry_put(&fence, &(struct fence_entry){.token = 1, .dir = locked[i]});
        assert_int_equal(transact(c->rig, (struct kv_request){.fence = buf_bytes(&fence)}, c->bottom),
                         i ? RGKV_FENCED : RGKV_OK);
        buf_release(&fence);
    }
    assert_int_equal(on(c->rig, KV_RMDIR, "w"), RGKV_OK);
}

static void transactions_of_a_deeper_credential(struct chain *c)
{
    assert_int_equal(transact(c->rig, (struct kv_request){.within = c->dirs[3]}, c->bottom), RGKV_OK);
    assert_int_equal(transact(c->rig, (struct kv_request){.within = c->bottom}, c->dirs[c->depth / 2]), RGKV_NOT_FOUND);
}

static void transactions_during_a_count(struct chain *c)
{
    uint64_t other = make_dir(c->rig, 0, "w");
    assert_int_equal(rename_to(c->rig, KV_RENAME, "v/d", "w/d", 0), RGKV_OK);
    assert_int_equal(transact(c->rig, (struct kv_request){.within = other}, c->bottom), RGKV_OK);
    assert_int_equal(transact(c->rig, (struct kv_request){.within = c->dirs[0]}, c->bottom), RGKV_NOT_FOUND);
    assert_int_equal(rename_to(c->rig, KV_RENAME, "w/d", "v/d", 0), RGKV_OK);
    assert_int_equal(on(c->rig, KV_RMDIR, "w"), RGKV_OK);
}

static enum rgkv_err set_ttl(struct chain *c, struct txn_caller caller)
{
    struct kv_request q = ask(KV_XATTR_SET, "v/f");
    struct buf data = {0};
    buf_put(&data, bytes_of("60", 3));
    txn_caller_put(&data, &caller);
    q.xattr_name = bytes_str(LIFETIME_TTL_XATTR);
    q.data = buf_bytes(&data);
    q.within = c->dirs[0];
    enum rgkv_err err = rig_do(c->rig, q);
    buf_release(&data);
    return err;
}

static void lifetime_of_a_file_with_distant_names(struct chain *c)
{
    const struct txn_caller user = {.uid = 1, .checks_modes = true};
    assert_int_equal(put(c->rig, "v/f", ""), RGKV_OK);
    assert_int_equal(rename_to(c->rig, KV_HARD_LINK, "v/f", IN(c->dirs[256], "f"), 0), RGKV_OK);
    assert_int_equal(set_ttl(c, user), RGKV_OK);
    assert_int_equal(rename_to(c->rig, KV_RENAME, IN(c->dirs[256], "f"), IN(c->bottom, "f"), 0), RGKV_OK);
    assert_int_equal(set_ttl(c, user), RGKV_DENIED);
    assert_int_equal(set_ttl(c, (struct txn_caller){0}), RGKV_OK);
    assert_int_equal(on(c->rig, KV_DELETE, IN(c->bottom, "f")), RGKV_OK);
    assert_int_equal(on(c->rig, KV_DELETE, "v/f"), RGKV_OK);
}

/* ---- costs ---- */

struct cost {
    uint64_t first, again; /* In rows. The first run follows a restart. */
};

static struct cost cost_of(void (*work)(struct chain *), unsigned depth, uint32_t format)
{
    struct chain c = chain_new(depth, format);
    rig_reopen(c.rig);
    rows_read = 0;
    work(&c);
    uint64_t first = rows_read;
    work(&c);
    chain_free(&c);
    return (struct cost){first, rows_read - first};
}

static void assert_cost(void (*work)(struct chain *), uint32_t format, uint64_t first_rows_per_level)
{
    unsigned depth = getenv("RGKVFS_FULL") ? 200 * SHALLOW : 10 * SHALLOW;
    struct cost shallow = cost_of(work, SHALLOW, format), deep = cost_of(work, depth, format);
    assert_in_range(deep.first, 1, shallow.first + first_rows_per_level * (depth - SHALLOW));
    assert_in_range(deep.again, 1, shallow.again);
}

static void ordinary_changes_cost_the_same_at_any_depth(void **state)
{
    assert_cost(batch_in_many_directories, FORMAT_NEWEST, 0);
    assert_cost(refusals_by_an_owner, FORMAT_NEWEST, 0);
    assert_cost(transactions_with_a_lost_lock, FORMAT_NEWEST, 0);
    assert_cost(lifetime_of_a_file_with_distant_names, FORMAT_NEWEST, 0);
}

static void other_changes_read_each_level_only_once_after_a_restart(void **state)
{
    assert_cost(batch_that_restacks_the_chain, FORMAT_NEWEST, 1);
    assert_cost(watched_batch, FORMAT_NEWEST, 1);
    assert_cost(transactions_of_a_deeper_credential, FORMAT_NEWEST, 1);
    assert_cost(transactions_during_a_count, FORMAT_NEWEST, 1);
    assert_cost(batch_in_many_directories, FORMAT_RESERVES - 1, 1);
}

/* Sends a full batch of this change. True: a watch has all its events. */
static bool events_are_kept(struct chain *c, struct change change)
{
    struct owner o = owner_take(c->rig);
    struct buf batch = {0};
    uint64_t before = c->rig->kv->shards[0].revision, oldest;
    for (unsigned i = 0; i < BATCH_CHANGES_MAX; i++)
        ADD(&batch, change);
    rows_read = 0;
    send_and_release(&o, &batch);
    assert_in_range(rows_read, 1, 5 * WATCH_COMMAND_LEVELS_MAX); /* Two rows a level, and the same in the probe. */
    return watch_history_reaches(c->rig->kv, 0, before, &oldest);
}

static void only_many_deep_names_make_a_batch_lose_its_events(void **state)
{
    struct chain c = chain_new(SHALLOW, FORMAT_NEWEST);
    struct change exchange = moved(c.bottom, "f", c.bottom, "g");
    exchange.kind = CHANGE_EXCHANGE;
    assert_int_equal(put(c.rig, IN(c.bottom, "g"), ""), RGKV_OK);
    assert_int_equal(put(c.rig, IN(c.bottom, "f"), ""), RGKV_OK);
    assert_int_equal(put(c.rig, "v/h", ""), RGKV_OK);
    const struct change touch = {.kind = CHANGE_SETATTR, .ino = c.rig->last.reply.attr.ino, .set = KV_SET_MTIME};
    for (unsigned i = 1; i < 20; i++)
        assert_int_equal(rename_to(c.rig, KV_HARD_LINK, "v/h", IN(c.dirs[c.depth - i], "h"), 0), RGKV_OK);
    assert_int_equal(on(c.rig, KV_WATCH, "v"), RGKV_OK);
    assert_false(events_are_kept(&c, touch));
    assert_true(events_are_kept(&c, exchange));
    chain_free(&c);
}

/* Returns the number of events of one write, or -1 if the history has lost them. */
static int events_of_write(struct rig *r, const char *key)
{
    uint64_t before = r->kv->shards[0].revision, count = watch_history_of(r->kv, 0)->count, oldest;
    assert_int_equal(put(r, key, "new"), RGKV_OK);
    return watch_history_reaches(r->kv, 0, before, &oldest) ? (int)(watch_history_of(r->kv, 0)->count - count) : -1;
}

static void names_that_are_not_indexed_yet_make_a_write_lose_its_events(void **state)
{
    struct chain c = chain_new(1, FORMAT_INODES - 1);
    assert_int_equal(put(c.rig, "v/f", ""), RGKV_OK);
    assert_int_equal(rename_to(c.rig, KV_HARD_LINK, "v/f", "v/g", 0), RGKV_OK);
    assert_int_equal(rig_apply(c.rig, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_NEWEST}), RGKV_OK);
    assert_int_equal(on(c.rig, KV_WATCH, "v"), RGKV_OK);
    assert_int_equal(events_of_write(c.rig, "v/f"), -1);
    assert_int_equal(rename_to(c.rig, KV_HARD_LINK, "v/f", "v/h", 0), RGKV_OK);
    assert_int_equal(events_of_write(c.rig, "v/h"), -1);
    clock_to(c.rig, c.rig->time_us + SECOND);
    assert_int_equal(events_of_write(c.rig, "v/f"), 3);
    chain_free(&c);
}

static void a_write_to_a_nameless_file_loses_no_events(void **state)
{
    struct chain c = chain_new(1, FORMAT_NEWEST);
    assert_int_equal(put(c.rig, "v/f", ""), RGKV_OK);
    const struct kv_request append = {.op = KV_APPEND,
                                      .flags = KV_IF_INO | KV_MUST_EXIST | KV_NAMELESS,
                                      .key = bytes_str("v/f"),
                                      .ino = c.rig->last.reply.attr.ino,
                                      .data = bytes_str("new")};
    assert_int_equal(on(c.rig, KV_WATCH, "v"), RGKV_OK);
    uint64_t before = c.rig->kv->shards[0].revision, oldest;
    assert_int_equal(on(c.rig, KV_DELETE, "v/f"), RGKV_OK);
    assert_int_equal(rig_do(c.rig, append), RGKV_OK);
    assert_true(watch_history_reaches(c.rig->kv, 0, before, &oldest));
    chain_free(&c);
}

/* ---- answers ---- */

static void an_event_has_the_highest_directories_and_the_last_one(void **state)
{
    struct chain c = chain_new(WATCH_PATH_LEVELS + 3 * WALK_LEVELS_MAX, FORMAT_NEWEST);
    assert_int_equal(on(c.rig, KV_WATCH, "v"), RGKV_OK);
    for (unsigned i = 0; i < c.depth; i++) {
        struct watch_record e;
        struct watch_step s;
        assert_int_equal(put(c.rig, IN(c.dirs[i], "f"), ""), RGKV_OK);
        assert_true(watch_history_get(c.rig->kv, 0, watch_history_of(c.rig->kv, 0)->count - 1, &e));
        struct reader steps = reader_of(e.at);
        for (unsigned level = 0; level <= MIN(i, WATCH_PATH_LEVELS); level++) {
            assert_true(watch_step_next(&steps, &s));
            assert_int_equal(s.dir, level ? c.dirs[level - 1] : 0);
            assert_int_equal(s.name.len, level < WATCH_PATH_LEVELS);
        }
        assert_true(watch_step_next(&steps, &s) && s.dir == c.dirs[i] && bytes_eq(s.name, bytes_str("f")));
        assert_int_equal(steps.rest.len, 0);
    }
    chain_free(&c);
}

static bool has_forest(const struct rig *r) { return r->kv->forests[0].nodes; }

static void removed_and_undone_directories_leave_no_memory(void **state)
{
    struct chain c = chain_new(3 * WALK_LEVELS_MAX, FORMAT_NEWEST);
    struct buf data = {0}, path = {0};
    assert_int_equal(on(c.rig, KV_WATCH, "v"), RGKV_OK);
    assert_int_equal(on(c.rig, KV_SETATTR, IN(c.dirs[c.depth - 2], "d")), RGKV_OK);
    assert_true(has_forest(c.rig));
    for (unsigned i = c.depth - 1; i; i--)
        assert_int_equal(on(c.rig, KV_RMDIR, IN(c.dirs[i - 1], "d")), RGKV_OK);
    assert_false(has_forest(c.rig));

    txn_caller_put(&data, &(struct txn_caller){0});
    for (unsigned i = 1; i < c.depth; i++) {
        buf_put(&path, bytes_str(path.len ? "/d" : "v/d"));
        txn_line_put(&data, &(struct txn_line){TXN_MKDIR, i, .key = buf_bytes(&path)});
    }
    const struct kv_request q = {
        .op = KV_TXN, .large = true, .data = buf_bytes(&data), .within = c.dirs[0], .max_bytes = 1};
    assert_int_equal(rig_do(c.rig, q), RGKV_QUOTA);
    assert_false(has_forest(c.rig));
    buf_release(&data);
    buf_release(&path);
    chain_free(&c);
}

static void move_shard(struct rig *from, struct rig *to, uint64_t epoch)
{
    assert_int_equal(rig_shard(to, KV_IMPORT, 0, epoch, 1), RGKV_OK);
    rig_copy(from, to, epoch, 1u << 16);
    assert_int_equal(rig_shard(to, KV_ACTIVATE, 0, epoch, 0), RGKV_OK);
    to->seq = from->seq;
}

static void a_shard_that_comes_back_has_its_new_ancestors(void **state)
{
    struct chain c = chain_new(3 * WALK_LEVELS_MAX, FORMAT_NEWEST);
    struct rig *other = rig_new_blank(1);
    assert_int_equal(rename_to(c.rig, KV_RENAME, "v/d", IN(c.bottom, "d"), 0), RGKV_LOOP);
    move_shard(c.rig, other, 2);
    assert_int_equal(rename_to(other, KV_RENAME, "v/d/d", "v/e", 0), RGKV_OK);
    move_shard(other, c.rig, 3);
    assert_int_equal(rename_to(c.rig, KV_RENAME, "v/d", IN(c.bottom, "d"), 0), RGKV_OK);
    rig_free(other);
    chain_free(&c);
}

/* The directory 0 is the root, and the others have their index as their name. */
#define MODEL_DIRS 200u
struct model {
    struct rig *rig;
    uint64_t ino[MODEL_DIRS];
    unsigned parent[MODEL_DIRS];
};

static struct path model_path(const struct model *m, unsigned parent, unsigned dir)
{
    char name[16];
    snprintf(name, sizeof name, "%u", dir);
    return path_in(m->ino[parent], name);
}

/* The upper half of the chain is created in the first format, where a directory's prefix is its path. */
static void model_init(struct model *m)
{
    char path[KEY_BYTES_MAX] = "";
    *m = (struct model){.rig = rig_new_first(1)};
    rig_serve_all(m->rig);
    for (unsigned i = 1; i < MODEL_DIRS; i++) {
        if (i == MODEL_DIRS / 2)
            rig_format(m->rig);
        snprintf(path + strlen(path), sizeof path - strlen(path), i > 1 ? "/%u" : "%u", i);
        assert_int_equal(on(m->rig, KV_MKDIR, path), RGKV_OK);
        m->ino[i] = m->rig->last.reply.attr.ino;
        m->parent[i] = i - 1;
    }
}

static bool model_below(const struct model *m, unsigned dir, unsigned ancestor)
{
    while (dir && dir != ancestor)
        dir = m->parent[dir];
    return dir != 0;
}

static void assert_ancestors(const struct model *m, unsigned dir)
{
    uint8_t rooms[3][KEY_BYTES_MAX];
    struct op o = {.k = m->rig->kv, .rows = &m->rig->kv->rows, .q = &(struct kv_request){0}};
    struct bytes dentry = dentry_of_ino(&o, m->ino[dir], rooms[0]);
    struct bytes top = bytes_of(rooms[1], dentry_top(&o, dentry, rooms[1]));
    for (unsigned i = 1; i < MODEL_DIRS; i++) {
        struct bytes other = dentry_of_ino(&o, m->ino[i], rooms[2]);
        assert_int_equal(dentry_below(&o, dentry, other), model_below(m, dir, i));
        assert_int_equal(bytes_eq(top, other), model_below(m, dir, i) && !m->parent[i]);
    }
}

static void model_step(struct model *m, struct prng *g)
{
    unsigned dir = 1 + (unsigned)prng_below(g, MODEL_DIRS - 1);
    unsigned to = prng_below(g, 8) ? (unsigned)prng_below(g, MODEL_DIRS) : 0;
    bool loops = model_below(m, to, dir);
    const struct path from = model_path(m, m->parent[dir], dir), target = model_path(m, to, dir);
    assert_int_equal(rename_to(m->rig, KV_RENAME, from.text, target.text, 0), loops ? RGKV_LOOP : RGKV_OK);
    m->parent[dir] = loops ? m->parent[dir] : to;
    for (uint64_t n = prng_below(g, 3); n; n--) /* Lets running recounts of usage advance. */
        rig_apply(m->rig, &(struct kv_command){.kind = KV_CLOCK});
}

static void random_renames_leave_each_directory_its_true_ancestors(void **state)
{
    for (unsigned seed = 0; seed < (getenv("RGKVFS_FULL") ? 200 : 10); seed++) {
        struct model m;
        struct prng g;
        prng_init(&g, seed);
        model_init(&m);
        for (unsigned step = 0; step < 100; step++) {
            model_step(&m, &g);
            assert_ancestors(&m, 1 + (unsigned)prng_below(&g, MODEL_DIRS - 1));
        }
        rig_free(m.rig);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ordinary_changes_cost_the_same_at_any_depth),
        cmocka_unit_test(other_changes_read_each_level_only_once_after_a_restart),
        cmocka_unit_test(only_many_deep_names_make_a_batch_lose_its_events),
        cmocka_unit_test(names_that_are_not_indexed_yet_make_a_write_lose_its_events),
        cmocka_unit_test(a_write_to_a_nameless_file_loses_no_events),
        cmocka_unit_test(an_event_has_the_highest_directories_and_the_last_one),
        cmocka_unit_test(removed_and_undone_directories_leave_no_memory),
        cmocka_unit_test(a_shard_that_comes_back_has_its_new_ancestors),
        cmocka_unit_test(random_renames_leave_each_directory_its_true_ancestors),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
