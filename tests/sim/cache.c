/* The guard of kv/cold.c: a run fails when the loop has to read a row from disk.
 *
 * A guarded table has a cache that begins empty. Only reads outside the loop fill it, and it forgets nothing until the
 * process ends. The fact that a row is absent has to be cached, too. A read of the loop that may wait and misses the
 * cache fails the run, unless node/disk/prefetch.c names it as an exception.
 *
 * The table cannot know on whose behalf it is read. So the linker sends the node's calls of a few functions through
 * the wrappers at the end of this file (--wrap, in module.am). */
#include "kv/machine.h"
#include "kv/txn/parts.h"
#include "kv/volume/batch.h"
#include "kv/volume/batch_apply.h"
#include "tests/sim/caching/caching.h"
#include "tests/sim/credentials/credentials.h"
#include "tests/sim/exports.h"
#include "tests/sim/holds/holds.h"
#include "tests/sim/lifetimes/lifetimes.h"
#include "tests/sim/locks/locks.h"
#include "tests/sim/prehistory.h"
#include "tests/sim/snapshots/snapshots.h"
#include "tests/sim/usage.h"
#include "tests/sim/volumes/volumes.h"
#include "tests/sim/watches/watches.h"

struct span { /* The keys from `from` on and before `to`. */
    struct buf from, to;
};
struct cache {
    struct table_ops ops; /* First field: the table points to it. */
    const struct table_ops *inner;
    struct span *spans; /* Sorted; no two of them touch. */
    size_t n, room;
};
struct cache_iter {
    struct table_skips skips;
    struct cache *cache;
    struct table_iter *inner;
    struct buf next, to; /* Bounds of the keys that it has not passed yet. */
    bool may_wait, missed;
};

static struct {
    struct sim *sim; /* NULL: no loop is running. */
    const struct sim_machine *machine;
    const struct kv_command *command; /* NULL: no entry is being applied. */
    bool prefetch_failed;             /* The last probe missed only what had been prefetched already. */
    bool excepted;                    /* The running function may read from disk. */
    bool change_renames;              /* The running change of a batch does. */
    struct rowkey emptied; /* It removes the directory of these children, from which the batch took one. Or empty. */
    unsigned n_touched;
    uint64_t touched[6 * BATCH_CHANGES_MAX]; /* The files and the hashed names of the running batch so far. */
} loop;

/* ---- cached keys ---- */

/* Index of the first span that does not end before the key. */
static size_t span_at(const struct cache *c, struct bytes key)
{
    size_t low = 0, high = c->n;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (bytes_cmp(buf_bytes(&c->spans[middle].to), key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool is_cached(const struct cache *c, struct bytes from, struct bytes to)
{
    size_t i = span_at(c, to);
    return bytes_cmp(from, to) >= 0 || (i < c->n && bytes_cmp(buf_bytes(&c->spans[i].from), from) <= 0);
}

static void span_release(struct span *s)
{
    buf_release(&s->from);
    buf_release(&s->to);
}

static void span_add(struct cache *c, struct bytes from, struct bytes to)
{
    size_t first = span_at(c, from), end = first;
    for (; end < c->n && bytes_cmp(buf_bytes(&c->spans[end].from), to) <= 0; end++) {
        struct bytes other_from = buf_bytes(&c->spans[end].from), other_to = buf_bytes(&c->spans[end].to);
        from = bytes_cmp(other_from, from) < 0 ? other_from : from;
        to = bytes_cmp(other_to, to) > 0 ? other_to : to;
    }
    struct span merged = {0};
    buf_put(&merged.from, from);
    buf_put(&merged.to, to);
    for (size_t i = first; i < end; i++)
        span_release(&c->spans[i]);
    if (c->n == c->room) {
        c->room = MAX(2 * c->room, 16u);
        c->spans = mem_realloc(c->spans, c->room * sizeof(*c->spans));
    }
    memmove(c->spans + first + 1, c->spans + end, (c->n - end) * sizeof(*c->spans));
    c->spans[first] = merged;
    c->n = c->n + 1 - (end - first);
}

static void key_after(struct bytes key, struct buf *out)
{
    buf_clear(out);
    buf_put(out, key);
    buf_put_u8(out, 0);
}

/* ---- the guard ---- */

/* Every save writes this row, so the table has it in memory. */
static bool is_cached_always(struct bytes key) { return bytes_eq(key, bytes_str(TABLE_APPLIED_KEY)); }

static bool txn_makes_directory(const struct kv *k, const struct kv_request *q)
{
    struct txn_step step;
    struct txn t;
    struct txn_line l;
    bool is_step = q->op == KV_TXN_STEP && txn_step_parse(q->data, &step);
    const struct txn_part *p = is_step ? txn_part_find(k, q->shard, step.id) : NULL;
    struct bytes lines = p ? buf_bytes(&p->txn) : is_step ? step.txn : q->data; /* A PREPARE rehearses its lines. */
    for (bool valid = txn_parse(lines, &t); valid && txn_next(&t.lines, &l);)
        if (l.verb == TXN_MKDIR && l.shard == q->shard)
            return true;
    return false;
}

/* The entries whose rows node/disk/prefetch.c leaves to the loop. */
static bool entry_is_excepted(const struct kv *k, const struct kv_command *c)
{
    const struct kv_request *q = &c->request;
    if (c->kind != KV_REQUEST || kv_op_between_shards(q->op))
        return true;
    if (q->op == KV_TXN || q->op == KV_TXN_STEP)
        return txn_makes_directory(k, q);
    return kv_format(k) < FORMAT_FLOOR; /* Only a prehistory has such requests. */
}

/* A directory must not be renamed into itself, so the loop follows the target's ancestors. */
static bool row_is_excepted(const struct kv_command *c, struct bytes key)
{
    bool renames = c && (c->request.op == KV_RENAME || c->request.op == KV_EXCHANGE || loop.change_renames);
    uint8_t kind = key.len > 2 ? key.data[2] : 0;
    return renames && (kind == ROW_PREFIX || kind == ROW_INDEX);
}

/* A probe stops at the first child, so only the start of the scan is cached. */
static bool is_behind_removed_child(struct bytes key)
{
    return loop.emptied.len && key.len > loop.emptied.len && !memcmp(key.data, loop.emptied.data, loop.emptied.len);
}

static void loop_read_disk(struct bytes key)
{
    const struct kv_command *c = loop.command;
    if (loop.machine->sickness.ever) /* A prefetch stops at a row that cannot be read. */
        return;
    if (loop.excepted || loop.prefetch_failed || row_is_excepted(c, key) || is_behind_removed_child(key)) {
        loop.sim->counts.disk_reads_excepted++;
        return;
    }
    struct buf hex = {0};
    for (size_t i = 0; i < MIN(key.len, 40u); i++)
        buf_printf(&hex, "%02x", key.data[i]);
    const char *what = c ? kv_op_name(c->request.op) : "outside any entry";
    sim_fail(loop.sim, "%s: the loop reads the row %.*s from disk (%s)", loop.machine->addr, (int)hex.len,
             (const char *)hex.data, what);
    buf_release(&hex);
}

/* False: the keys are not cached, and the reader may not wait. */
static bool keys_read(struct cache *c, struct bytes from, struct bytes to, bool may_wait)
{
    if (is_cached(c, from, to) || is_cached_always(from))
        return true;
    if (!may_wait)
        return false;
    if (loop.sim)
        loop_read_disk(from);
    span_add(c, from, to);
    return true;
}

/* ---- the table ---- */

static struct cache *cache_of(const struct table *t) { return (struct cache *)t->ops; }
static struct cache_iter *iter_of(const struct table_iter *i) { return (struct cache_iter *)i; }

static bool key_read(struct table *t, struct bytes key, bool may_wait)
{
    struct buf end = {0};
    key_after(key, &end);
    bool done = keys_read(cache_of(t), key, buf_bytes(&end), may_wait);
    buf_release(&end);
    return done;
}

static enum rgkv_err get(struct table *t, const struct table_snapshot *s, struct bytes key, struct buf *out)
{
    key_read(t, key, true);
    return cache_of(t)->inner->get(t, s, key, out);
}

static enum rgkv_err get_now(struct table *t, struct bytes key, struct buf *out)
{
    return key_read(t, key, false) ? cache_of(t)->inner->get_now(t, key, out) : RGKV_PENDING;
}

static struct table_iter *iter_new(struct table *t, struct table_iter *inner, struct bytes from, struct bytes to,
                                   bool may_wait)
{
    struct cache_iter *i = mem_alloc(sizeof(*i));
    *i = (struct cache_iter){.cache = cache_of(t), .inner = inner, .may_wait = may_wait};
    buf_put(&i->next, from);
    buf_put(&i->to, to.len ? to : bytes_str("\xff\xff\xff\xff")); /* No row has such a key. */
    return (struct table_iter *)i;
}

static struct table_iter *iter(struct table *t, const struct table_snapshot *s, struct bytes from, struct bytes to)
{
    return iter_new(t, cache_of(t)->inner->iter(t, s, from, to), from, to, true);
}

static struct table_iter *iter_now(struct table *t, struct bytes from, struct bytes to)
{
    return iter_new(t, cache_of(t)->inner->iter_now(t, from, to), from, to, false);
}

static bool iter_next(struct table_iter *outer)
{
    struct cache_iter *i = iter_of(outer);
    const struct table_ops *inner = i->cache->inner;
    struct buf end = {0};
    bool some = inner->iter_next(i->inner);
    i->skips.count = table_iter_skips(i->inner)->count;
    if (some)
        key_after(inner->iter_key(i->inner), &end);
    else
        buf_put(&end, buf_bytes(&i->to));
    i->missed = i->missed || !keys_read(i->cache, buf_bytes(&i->next), buf_bytes(&end), i->may_wait);
    buf_release(&i->next);
    i->next = end;
    return some && !i->missed;
}

static void iter_seek(struct table_iter *outer, struct bytes from)
{
    struct cache_iter *i = iter_of(outer);
    i->cache->inner->iter_seek(i->inner, from);
    buf_clear(&i->next);
    buf_put(&i->next, from);
    i->missed = false;
}

static struct bytes iter_key(const struct table_iter *outer)
{
    return iter_of(outer)->cache->inner->iter_key(iter_of(outer)->inner);
}

static struct bytes iter_value(const struct table_iter *outer)
{
    return iter_of(outer)->cache->inner->iter_value(iter_of(outer)->inner);
}

static enum rgkv_err iter_error(const struct table_iter *outer)
{
    const struct cache_iter *i = iter_of(outer);
    return i->missed ? RGKV_PENDING : i->cache->inner->iter_error(i->inner);
}

static void iter_free(struct table_iter *outer)
{
    struct cache_iter *i = iter_of(outer);
    if (!i)
        return;
    i->cache->inner->iter_free(i->inner);
    buf_release(&i->next);
    buf_release(&i->to);
    mem_free(i);
}

static bool is_guarded(const struct table *t) { return t->ops->get == get; }

void cache_remove(struct table *t)
{
    if (!is_guarded(t))
        return;
    struct cache *c = cache_of(t);
    t->ops = c->inner;
    for (size_t i = 0; i < c->n; i++)
        span_release(&c->spans[i]);
    mem_free(c->spans);
    mem_free(c);
}

static void free_with_table(struct table *t)
{
    cache_remove(t);
    table_free(t);
}

void cache_add(struct table *t)
{
    if (is_guarded(t))
        return;
    struct cache *c = mem_alloc(sizeof(*c));
    *c = (struct cache){.ops = *t->ops, .inner = t->ops};
    c->ops.free = free_with_table;
    c->ops.get = get;
    c->ops.get_now = get_now;
    c->ops.iter = iter;
    c->ops.iter_now = iter_now;
    c->ops.iter_next = iter_next;
    c->ops.iter_seek = iter_seek;
    c->ops.iter_key = iter_key;
    c->ops.iter_value = iter_value;
    c->ops.iter_error = iter_error;
    c->ops.iter_free = iter_free;
    t->ops = &c->ops;
}

/* ---- what the loop is doing ---- */

void cache_loop_begin(struct sim *s, const struct sim_machine *m)
{
    loop.sim = s;
    loop.machine = m;
    loop.prefetch_failed = false;
}

void cache_loop_end(void) { loop.sim = NULL; }

/* The cache forgets nothing, so a list can come twice only if it names a scan that is longer than a prefetch. */
static void probe_ended(struct kv *k, struct bytes missed)
{
    struct reader r = reader_of(missed);
    struct table *t = k->rows.table;
    if (t->ops->unresolved) /* The guard is on the inner table. */
        t = t->ops->unresolved(t);
    loop.prefetch_failed = missed.len && is_guarded(t);
    for (struct cold_range range; loop.prefetch_failed && cold_next(&r, &range);)
        loop.prefetch_failed = range.to.len && key_read(t, range.from, false);
    if (loop.sim && is_guarded(t))
        loop.sim->counts.probes_guarded++;
}

typeof(kv_is_cached) __real_kv_is_cached, __wrap_kv_is_cached;
bool __wrap_kv_is_cached(struct kv *k, const struct kv_command *c, unsigned asked, struct buf *cold)
{
    size_t before = cold->len;
    bool cached = __real_kv_is_cached(k, c, asked, cold);
    probe_ended(k, bytes_from(buf_bytes(cold), before));
    return cached;
}

typeof(kv_read_now) __real_kv_read_now, __wrap_kv_read_now;
enum rgkv_err __wrap_kv_read_now(struct kv *k, const struct kv_request *q, struct buf *out, struct kv_reply *ret_r,
                                 struct buf *cold)
{
    size_t before = cold->len;
    loop.prefetch_failed = false;
    if (loop.sim)
        truth_check_read(loop.sim, k);
    enum rgkv_err err = __real_kv_read_now(k, q, out, ret_r, cold);
    probe_ended(k, bytes_from(buf_bytes(cold), before));
    return err;
}

typeof(fetched_seek) __real_fetched_seek, __wrap_fetched_seek;
bool __wrap_fetched_seek(const struct fetched *f, struct bytes from, bool unresolved, struct fetched_cursor *ret_c)
{
    bool found = __real_fetched_seek(f, from, unresolved, ret_c);
    if (loop.sim)
        loop.sim->counts.fetched_reads += found;
    return found;
}

typeof(kv_apply) __real_kv_apply, __wrap_kv_apply;
enum rgkv_err __wrap_kv_apply(struct kv *k, const struct kv_command *c, struct kv_result *ret_r)
{
    bool is_audited = c->kind == KV_REQUEST && loop.sim && loop.sim->credentials;
    struct sickness_scope of_node = sickness_enter((struct sickness_scope){.reader = READER_CHECK});
    loop.excepted = true;
    if (loop.sim)
        truth_check_kv_command(loop.sim, k, c);
    if (is_audited)
        credentials_before_apply(loop.sim, k, &c->request);
    loop.command = c;
    loop.n_touched = 0;
    loop.excepted = entry_is_excepted(k, c);
    sickness_enter(of_node);
    enum rgkv_err err = __real_kv_apply(k, c, ret_r);
    sickness_enter((struct sickness_scope){.reader = READER_CHECK});
    loop.command = NULL;
    if (!err && loop.sim && kv_txn_failures(k)->count)
        sim_fail(loop.sim, "line %u of a transaction has failed after its check", kv_txn_failures(k)->last.result.line);
    loop.excepted = true; /* The readers' history is read from the machine. */
    if (!err && c->kind == KV_REQUEST && loop.sim)
        coverage_applied(&loop.sim->counts.coverage, &c->request, ret_r);
    if (!err && is_audited)
        credentials_after_apply(loop.sim, k, &c->request);
    if (!err && c->kind == KV_REQUEST && loop.sim && loop.sim->readers)
        readers_applied(loop.sim, k, &c->request, ret_r);
    if (!err && loop.sim && loop.sim->holds)
        holders_applied(loop.sim, loop.machine->index, k, c, ret_r);
    if (!err && c->kind == KV_REQUEST && loop.sim && loop.sim->exports)
        exports_applied(loop.sim, k, &c->request, ret_r);
    if (!err && c->kind == KV_BARRIER && !ret_r->err && loop.sim && loop.sim->snapshots)
        snapshots_barrier_applied(loop.sim, k, c);
    if (!err && c->kind == KV_REQUEST && c->request.op == KV_EXPIRE && !ret_r->err && loop.sim && loop.sim->lifetimes)
        lifetimes_sim_removed(loop.sim, c->request.ino);
    if (!err && loop.sim && loop.sim->watches)
        watches_applied(loop.sim, k, c);
    if (!err && loop.sim && loop.sim->volumes)
        volumes_applied(loop.sim, k, c);
    if (!err && loop.sim) {
        usage_applied(loop.sim, k, c);
        prehistory_applied(loop.sim, loop.machine->index, c);
    }
    loop.excepted = loop.prefetch_failed = false;
    if (!err && loop.sim && loop.sim->locks)
        mounts_applied(loop.sim, k, c, ret_r);
    sickness_enter(of_node);
    return err;
}

static bool was_touched(uint64_t what)
{
    for (unsigned i = 0; i < loop.n_touched; i++)
        if (loop.touched[i] == what)
            return true;
    return false;
}

static void touch(uint64_t what)
{
    if (what && !was_touched(what))
        loop.touched[loop.n_touched++] = what;
}

static uint64_t name_hash(uint64_t dir, struct bytes name) { return dir ? hash64_seeded(name, dir) : 0; }
static uint64_t lost_child_hash(uint64_t dir) { return name_hash(dir, bytes_str("/")); } /* No child has that name. */

/* True if an earlier change of the batch has made or changed a file or a name that this one uses. */
static bool follows_earlier_change(const struct change *c)
{
    return was_touched(c->ino) || was_touched(name_hash(c->dir, c->name)) ||
           was_touched(name_hash(c->to_dir, c->to_name));
}

/* A change of one name also changes the list of names of a file that has several. A directory that the change `removes`
 * must be empty. The lookup reads only rows that the change reads, too. */
static void note_named_file(const struct op *batch, uint64_t dir, struct bytes name, bool removes)
{
    static struct dentry_room room;
    static struct meta m;
    uint8_t key[KEY_NUMBER_BYTES + 1 + KEY_COMPONENT_BYTES_MAX], prefix[KEY_BYTES_MAX];
    struct op o = *batch;
    if (!dir || !name.len)
        return;
    key_for_ino(dir, key);
    key[KEY_NUMBER_BYTES] = '/';
    memcpy(key + KEY_NUMBER_BYTES + 1, name.data, name.len);
    path_lookup(&o, bytes_of(key, KEY_NUMBER_BYTES + 1 + name.len), &room, &o.at);
    if (!op_find(&o, o.at.key, &m))
        return;
    if (m.attr.alias)
        touch(m.attr.ino);
    if (removes && was_touched(lost_child_hash(m.attr.ino)))
        loop.emptied = row_children(o.q->shard, dir_prefix(&m, o.at.key, prefix));
}

/* The probe of a batch cannot foresee the rows to which only its earlier changes lead. The model of watches compares
 * the files after each change, because a batch has an event for each. */
typeof(change_execute) __real_change_execute, __wrap_change_execute;
enum rgkv_err __wrap_change_execute(const struct op *batch, uint64_t volume, const struct change *c,
                                    uint64_t *credit_bytes)
{
    const struct kv_command single = {KV_REQUEST, .request.op = c->kind == CHANGE_EXCHANGE ? KV_EXCHANGE : KV_RENAME};
    loop.excepted = follows_earlier_change(c);
    loop.change_renames = c->to_dir;
    note_named_file(batch, c->dir, c->name, c->kind == CHANGE_RMDIR);
    note_named_file(batch, c->to_dir, c->to_name, c->kind == CHANGE_RENAME);
    enum rgkv_err err = __real_change_execute(batch, volume, c, credit_bytes);
    touch(c->ino);
    touch(name_hash(c->dir, c->name));
    touch(name_hash(c->to_dir, c->to_name));
    if (c->kind == CHANGE_UNLINK || c->kind == CHANGE_RMDIR || c->kind == CHANGE_RENAME)
        touch(lost_child_hash(c->dir));
    loop.emptied.len = 0;
    loop.excepted = true;
    if (loop.sim && loop.sim->watches)
        watches_applied(loop.sim, batch->k, &single);
    loop.excepted = loop.change_renames = false;
    return err;
}

/* Defines the wrapper of a function that may read from disk. */
#define EXCEPTED(type, name, parameters, arguments)                                                                    \
    typeof(name) __real_##name, __wrap_##name;                                                                         \
    type __wrap_##name parameters                                                                                      \
    {                                                                                                                  \
        loop.excepted = true;                                                                                          \
        type result = __real_##name arguments;                                                                         \
        loop.excepted = false;                                                                                         \
        return result;                                                                                                 \
    }

/* The daemon opens a state machine outside the loop (server/replica_store.c); the simulator leaves that to the node. */
EXCEPTED(enum rgkv_err, kv_open, (struct table * t, uint64_t gid, uint32_t nshards, struct kv **ret_kv),
         (t, gid, nshards, ret_kv))
EXCEPTED(enum rgkv_err, mark_read, (struct table * t, struct mark *m), (t, m)) /* It has read the mark there, too. */

/* The source of a moving shard may use up its attempts, because no row is cached here before it has been read.
 * tests/unit/node/test_node_throttle.c checks these prefetches. */
EXCEPTED(enum rgkv_err, kv_pull, (struct kv * k, const struct kv_pull *q, struct buf *out, struct kv_pulled *ret_p),
         (k, q, out, ret_p))
EXCEPTED(bool, kv_copy_next, (struct kv * k, const struct kv_pull *q, struct kv_command *ret_c, uint64_t *ret_steps),
         (k, q, ret_c, ret_steps))
EXCEPTED(enum rgkv_err, kv_save_begin, (struct kv * k, struct kv_saving *ret_s), (k, ret_s))

/* The source of a cross-shard rename reads the file. */
EXCEPTED(enum rgkv_err, kv_rename_target_request,
         (struct kv * k, const struct kv_intent *i, uint64_t offset, uint32_t bytes_max, struct buf *out,
          struct kv_range *ret_range, struct kv_request *ret_q),
         (k, i, offset, bytes_max, out, ret_range, ret_q))
