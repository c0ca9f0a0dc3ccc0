/* Reading a table of RocksDB: with the disk, or from its cache alone.
 *
 * The database may be opened again at any time (reopen.c). An iterator without a snapshot is short-lived and delays that until it is
 * freed. Snapshots may live for hours, so they and their iterators end instead; such an iterator copies its row, which must outlive the database. */
#include "store/rocks/internal.h"

#include <stdatomic.h>
#include <stdio.h>
#include <utlist.h>

#include "store/rocks/shadow_iter.h"

#define READ_ONCE_BYTES (1u << 20)
#define FIRST_KEY_SKIPS_MAX 64u

struct table_iter {
    struct table_skips skips;
    struct table_rocks *table;
    struct table_snapshot *snapshot; /* or NULL */
    struct table_iter *prev, *next;  /* Iterators of the same snapshot. */
    rocksdb_iterator_t *iter;        /* NULL: its database was closed. */
    struct shadow_iter shadow;
    rocksdb_readoptions_t *read;
    struct buf from, to;       /* RocksDB keeps pointers to the bounds */
    struct buf key, value;     /* The current row, with a snapshot. */
    bool started, has_row;
};

/* ---- errors ---- */

/* Stores the error for take_read_error(), and returns its code. Many readers only give up or try again, so the node
 * would otherwise never learn of the error. */
static enum rgkv_err keep_error(struct table_rocks *t, const struct table_rocks_error *e)
{
    struct table_rocks_error *none = NULL;
    if (e->err != RGKV_DAMAGED && e->err != RGKV_IO && e->err != RGKV_NO_MEMORY)
        return e->err;
    struct table_rocks_error *copy = mem_alloc(sizeof(*copy));
    *copy = *e;
    if (!atomic_compare_exchange_strong(&t->read_error, &none, copy))
        mem_free(copy);
    return e->err;
}

enum rgkv_err table_rocks_read_failed(struct table_rocks *t, char *text)
{
    if (!text)
        return RGKV_OK;
    struct table_rocks_error noted;
    snprintf(noted.text, sizeof(noted.text), "%s", text);
    noted.err = table_rocks_failed(text, NULL);
    return keep_error(t, &noted);
}

enum rgkv_err table_rocks_take_read_error(struct table *t, struct buf *why)
{
    struct table_rocks_error *e = atomic_exchange(&table_rocks_of(t)->read_error, NULL);
    enum rgkv_err err = e ? FAILURE(why, e->err, "%s", e->text) : RGKV_OK;
    mem_free(e);
    return err;
}

/* ---- snapshots ---- */

struct table_snapshot *table_rocks_snapshot(struct table *table)
{
    struct table_rocks *t = table_rocks_of(table);
    struct table_snapshot *s = mem_zalloc(sizeof(*s));
    pthread_rwlock_rdlock(&t->in_use);
    s->snapshot = t->db ? rocksdb_create_snapshot(t->db) : NULL;
    s->read = rocksdb_readoptions_create();
    rocksdb_readoptions_set_snapshot(s->read, s->snapshot);
    pthread_mutex_lock(&t->snapshots_lock);
    DL_APPEND(t->snapshots, s);
    pthread_mutex_unlock(&t->snapshots_lock);
    pthread_rwlock_unlock(&t->in_use);
    return s;
}

static void snapshot_end(struct table_rocks *t, struct table_snapshot *s)
{
    struct table_iter *i;
    DL_FOREACH(s->iters, i) {
        if (i->iter)
            rocksdb_iter_destroy(i->iter);
        i->iter = NULL;
        shadow_iter_close(&i->shadow);
    }
    if (s->snapshot)
        rocksdb_release_snapshot(t->db, s->snapshot);
    s->snapshot = NULL;
}

void table_rocks_snapshots_end(struct table_rocks *t)
{
    struct table_snapshot *s;
    DL_FOREACH(t->snapshots, s)
        snapshot_end(t, s);
}

void table_rocks_snapshot_free(struct table *table, struct table_snapshot *s)
{
    struct table_rocks *t = table_rocks_of(table);
    if (!s)
        return;
    pthread_rwlock_rdlock(&t->in_use);
    pthread_mutex_lock(&t->snapshots_lock);
    ASSERT(!s->iters);
    DL_DELETE(t->snapshots, s);
    pthread_mutex_unlock(&t->snapshots_lock);
    snapshot_end(t, s);
    pthread_rwlock_unlock(&t->in_use);
    rocksdb_readoptions_destroy(s->read);
    mem_free(s);
}

static bool is_readable(const struct table_rocks *t, const struct table_snapshot *s) { return t->db && (!s || s->snapshot); }

/* ---- rows ---- */

uint64_t table_rocks_range_bytes(struct table *table, struct bytes from, struct bytes to)
{
    struct table_rocks *t = table_rocks_of(table);
    uint64_t bytes = 0;
    char *text = NULL;
    pthread_rwlock_rdlock(&t->in_use);
    if (t->db)
        rocksdb_approximate_sizes(t->db, 1, (const char *const *)&from.data, &from.len, (const char *const *)&to.data, &to.len, &bytes, &text);
    pthread_rwlock_unlock(&t->in_use);
    return table_rocks_failed(text, NULL) ? 0 : bytes;
}

static enum rgkv_err get_pinned(struct table_rocks *t, const rocksdb_readoptions_t *read, struct bytes key, struct buf *out)
{
    char *text = NULL;
    table_rocks_count_nothing();
    rocksdb_pinnableslice_t *slice = rocksdb_get_pinned(t->db, read, (const char *)key.data, key.len, &text);
    if (text)
        return table_rocks_read_failed(t, text);
    if (!slice)
        return RGKV_NOT_FOUND;
    size_t len;
    const char *value = rocksdb_pinnableslice_value(slice, &len);
    buf_put(out, bytes_of(value, len));
    rocksdb_pinnableslice_destroy(slice);
    return RGKV_OK;
}

static enum rgkv_err get(struct table *table, const struct table_snapshot *s, const rocksdb_readoptions_t *read, struct bytes key, struct buf *out)
{
    struct table_rocks *t = table_rocks_of(table);
    pthread_rwlock_rdlock(&t->in_use);
    enum rgkv_err err = is_readable(t, s) ? get_pinned(t, read, key, out) : RGKV_IO;
    pthread_rwlock_unlock(&t->in_use);
    return err;
}

enum rgkv_err table_rocks_get(struct table *t, const struct table_snapshot *s, struct bytes key, struct buf *out)
{
    return get(t, s, s ? s->read : table_rocks_of(t)->read, key, out);
}

/* A file that is not open yet counts as one that has the key, with an empty value (RocksDB 7.8, TableCache::Get: MarkKeyMayExist; a row that is
 * missing looks like that, too). No row that is read by its key is empty, and if one were, it is read from the disk. */
enum rgkv_err table_rocks_get_now(struct table *t, struct bytes key, struct buf *out)
{
    size_t before = out->len;
    enum rgkv_err err = get(t, NULL, table_rocks_of(t)->read_now, key, out);
    return !err && out->len == before ? RGKV_PENDING : err;
}

/* A whole table is read to be sent: a few large reads wait less for a busy disk, and the cache keeps what others read. */
static void read_once(rocksdb_readoptions_t *read)
{
    rocksdb_readoptions_set_fill_cache(read, 0);
    rocksdb_readoptions_set_readahead_size(read, READ_ONCE_BYTES);
}

static struct table_iter *iter_new(struct table *table, const struct table_snapshot *s, rocksdb_readoptions_t *read, struct bytes from, struct bytes to)
{
    struct table_rocks *t = table_rocks_of(table);
    struct table_iter *i = mem_zalloc(sizeof(*i));
    buf_put(&i->from, from);
    buf_put(&i->to, to);
    if (to.len)
        rocksdb_readoptions_set_iterate_upper_bound(read, (const char *)i->to.data, i->to.len);
    table_rocks_count_nothing();
    i->read = read;
    i->table = t;
    i->snapshot = (struct table_snapshot *)s;
    pthread_rwlock_rdlock(&t->in_use);
    rocksdb_readoptions_set_snapshot(read, s ? s->snapshot : NULL);
    i->iter = is_readable(t, s) ? rocksdb_create_iterator(t->db, read) : NULL;
    if (i->iter && !rocksdb_readoptions_get_ignore_range_deletions(read))
        shadow_iter_open(&i->shadow, t->db, read, s ? s->snapshot : NULL, buf_bytes(&i->to));
    if (!s)
        return i;
    pthread_mutex_lock(&t->snapshots_lock);
    DL_APPEND(i->snapshot->iters, i);
    pthread_mutex_unlock(&t->snapshots_lock);
    pthread_rwlock_unlock(&t->in_use);
    return i;
}

struct table_iter *table_rocks_iter(struct table *t, const struct table_snapshot *s, struct bytes from, struct bytes to)
{
    rocksdb_readoptions_t *read = rocksdb_readoptions_create();
    if (!from.len && (s || !to.len))
        read_once(read);
    else if (s) /* A shard is being counted or verified. */
        rocksdb_readoptions_set_fill_cache(read, 0);
    return iter_new(t, s, read, from, to);
}

/* By default RocksDB calls readahead(2) from the third block of a scan on, even if the blocks are cached. That call
 * starts disk reads, and may wait. With a size of our own, only a block that is missing is read. */
static rocksdb_readoptions_t *options_without_readahead(void)
{
    rocksdb_readoptions_t *read = rocksdb_readoptions_create();
    rocksdb_readoptions_set_readahead_size(read, 1);
    return read;
}

struct table_iter *table_rocks_iter_cached(struct table *t, struct bytes from, struct bytes to)
{
    return iter_new(t, NULL, options_without_readahead(), from, to);
}

/* A block that is not cached is a read error here. The iterator ignores range deletions, because RocksDB 7.8 may
 * otherwise lose such errors (shadow_iter.c). */
struct table_iter *table_rocks_iter_now(struct table *t, struct bytes from, struct bytes to)
{
    rocksdb_readoptions_t *read = options_without_readahead();
    rocksdb_readoptions_set_read_tier(read, TABLE_ROCKS_FROM_CACHE);
    rocksdb_readoptions_set_ignore_range_deletions(read, 1);
    return iter_new(t, NULL, read, from, to);
}

/* Seeking is left to the first step, so that making an iterator reads nothing. */
static void advance(struct table_iter *i)
{
    if (i->started)
        rocksdb_iter_next(i->iter);
    else
        rocksdb_iter_seek(i->iter, (const char *)i->from.data, i->from.len);
}

/* RocksDB counts for each thread. */
static void advance_counted(struct table_iter *i)
{
    rocksdb_perfcontext_t *counters = rocksdb_perfcontext_create();
    uint64_t before = rocksdb_perfcontext_metric(counters, rocksdb_internal_delete_skipped_count);
    rocksdb_set_perf_level(rocksdb_enable_count);
    advance(i);
    table_rocks_count_nothing();
    i->skips.count = rocksdb_perfcontext_metric(counters, rocksdb_internal_delete_skipped_count) - before;
    rocksdb_perfcontext_destroy(counters);
}

static bool step(struct table_iter *i)
{
    i->skips.count = 0;
    if (!i->iter || (i->started && !i->has_row))
        return false;
    if (i->started)
        shadow_iter_next(&i->shadow);
    else
        shadow_iter_seek(&i->shadow, buf_bytes(&i->from));
    if (i->skips.wanted && !i->snapshot)
        advance_counted(i);
    else
        advance(i);
    i->started = true;
    i->has_row = shadow_iter_confirms(&i->shadow, i->iter) && rocksdb_iter_valid(i->iter);
    return i->has_row;
}

static struct bytes field(const struct table_iter *i, const char *(*of)(const rocksdb_iterator_t *, size_t *))
{
    size_t len;
    const char *data = of(i->iter, &len);
    return bytes_of(data, len);
}

bool table_rocks_iter_next(struct table_iter *i)
{
    if (!i->snapshot)
        return step(i);
    buf_clear(&i->key);
    buf_clear(&i->value);
    pthread_rwlock_rdlock(&i->table->in_use);
    bool found = step(i);
    if (found) {
        buf_put(&i->key, field(i, rocksdb_iter_key));
        buf_put(&i->value, field(i, rocksdb_iter_value));
    }
    pthread_rwlock_unlock(&i->table->in_use);
    return found;
}

void table_rocks_iter_seek(struct table_iter *i, struct bytes from)
{
    buf_set(&i->from, from);
    i->started = false;
}

struct bytes table_rocks_iter_key(const struct table_iter *i) { return i->snapshot ? buf_bytes(&i->key) : field(i, rocksdb_iter_key); }
struct bytes table_rocks_iter_value(const struct table_iter *i) { return i->snapshot ? buf_bytes(&i->value) : field(i, rocksdb_iter_value); }

enum rgkv_err table_rocks_iter_error(const struct table_iter *i)
{
    char *text = NULL;
    pthread_rwlock_rdlock(&i->table->in_use);
    bool ended = !i->iter;
    if (!ended)
        rocksdb_iter_get_error(i->iter, &text);
    if (!text && i->shadow.iter)
        rocksdb_iter_get_error(i->shadow.iter, &text);
    pthread_rwlock_unlock(&i->table->in_use);
    if (ended)
        return RGKV_IO;
    return text || !i->shadow.error.err ? table_rocks_read_failed(i->table, text) : keep_error(i->table, &i->shadow.error);
}

void table_rocks_iter_free(struct table_iter *i)
{
    if (!i)
        return;
    struct table_rocks *t = i->table;
    if (i->snapshot) {
        pthread_rwlock_rdlock(&t->in_use);
        pthread_mutex_lock(&t->snapshots_lock);
        DL_DELETE(i->snapshot->iters, i);
        pthread_mutex_unlock(&t->snapshots_lock);
    }
    if (i->iter)
        rocksdb_iter_destroy(i->iter);
    shadow_iter_close(&i->shadow);
    pthread_rwlock_unlock(&t->in_use);
    rocksdb_readoptions_destroy(i->read);
    buf_release(&i->from);
    buf_release(&i->to);
    buf_release(&i->key);
    buf_release(&i->value);
    mem_free(i);
}

enum rgkv_err table_rocks_first_key(struct table_rocks *t, struct bytes from, struct bytes to, struct buf *key)
{
    rocksdb_readoptions_t *read = rocksdb_readoptions_create();
    rocksdb_readoptions_set_fill_cache(read, 0);
    rocksdb_readoptions_set_max_skippable_internal_keys(read, FIRST_KEY_SKIPS_MAX);
    struct table_iter *i = iter_new(&t->table, NULL, read, from, to);
    bool found = step(i);
    enum rgkv_err err = table_rocks_iter_error(i);
    if (found)
        buf_set(key, field(i, rocksdb_iter_key));
    table_rocks_iter_free(i);
    return err || found ? err : RGKV_NOT_FOUND;
}
