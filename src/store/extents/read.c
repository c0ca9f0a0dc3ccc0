/* Reads of an extent table. A get opens its segment and closes it again, and an iterator keeps one segment open. So the
 * number of descriptors follows the reads in progress. */
#include <inttypes.h>
#include <stdio.h>
#include <utlist.h>

#include "base/mutant.h"
#include "store/disk_errors.h"
#include "store/extents/internal.h"

/* ---- readers ---- */

/* Registers a reader, so that the extents it may see are not freed. Call this before reading the inner table: the
 * reader must see at least the batch of its serial. */
static void reader_begin(struct row_readers *all, struct row_reader *r)
{
    pthread_mutex_lock(&all->lock);
    *r = (struct row_reader){.serial = all->serial, .newest_segment = UINT32_MAX};
    DL_APPEND(all->all, r);
    pthread_mutex_unlock(&all->lock);
}

static void reader_end(struct row_readers *all, struct row_reader *r)
{
    pthread_mutex_lock(&all->lock);
    DL_DELETE(all->all, r);
    pthread_mutex_unlock(&all->lock);
}

bool extents_may_be_read(struct extent_table *t, uint32_t segment, uint64_t serial)
{
    const bool is_own = segment_is_own(segment) && !MUTANT(own_punched_under_snapshot);
    bool may = false;
    pthread_mutex_lock(&t->readers.lock);
    for (const struct row_reader *r = t->readers.all; r; r = r->next)
        may |= r->serial < serial && (is_own || segment <= r->newest_segment);
    pthread_mutex_unlock(&t->readers.lock);
    return may;
}

struct extent_snapshot {
    struct row_reader reader;
    struct table_snapshot *inner;
};

static struct table_snapshot *inner_snapshot(const struct table_snapshot *s)
{
    return s ? ((const struct extent_snapshot *)s)->inner : NULL;
}

struct table_snapshot *extent_table_inner_snapshot(struct table_snapshot *s) { return inner_snapshot(s); }

/* A snapshot may live for hours, so it pins only those segments of the log that have had extents so far. */
struct table_snapshot *extents_snapshot(struct table *table)
{
    struct extent_table *t = extent_table_of(table);
    struct extent_snapshot *s = mem_alloc(sizeof(*s));
    reader_begin(&t->readers, &s->reader);
    s->inner = table_snapshot(t->o.inner);
    pthread_mutex_lock(&t->readers.lock);
    s->reader.newest_segment = t->readers.newest_segment;
    pthread_mutex_unlock(&t->readers.lock);
    return (struct table_snapshot *)s;
}

void extents_snapshot_free(struct table *table, struct table_snapshot *snapshot)
{
    struct extent_table *t = extent_table_of(table);
    struct extent_snapshot *s = (struct extent_snapshot *)snapshot;
    if (!s)
        return;
    table_snapshot_free(t->o.inner, s->inner);
    reader_end(&t->readers, &s->reader);
    mem_free(s);
}

/* ---- errors ---- */

void extents_note_error(struct extent_table *t, enum rgkv_err err, struct bytes why)
{
    pthread_mutex_lock(&t->readers.lock);
    if (!t->readers.err) {
        t->readers.err = err;
        buf_set(&t->readers.why, why);
    }
    pthread_mutex_unlock(&t->readers.lock);
}

enum rgkv_err extents_take_read_error(struct table *table, struct buf *why)
{
    struct extent_table *t = extent_table_of(table);
    const struct table_ops *ops = t->o.inner->ops;
    enum rgkv_err err = ops->take_read_error ? ops->take_read_error(t->o.inner, why) : RGKV_OK;
    pthread_mutex_lock(&t->readers.lock);
    if (!err && t->readers.err) {
        err = FAILURE(why, t->readers.err, "%.*s", (int)t->readers.why.len, (const char *)t->readers.why.data);
        t->readers.err = RGKV_OK;
    }
    if (!err && t->found.err && !t->found.has_taker) {
        err = FAILURE(why, t->found.err, "%.*s", (int)t->found.why.len, (const char *)t->found.why.data);
        t->found.err = RGKV_OK;
        buf_release(&t->found.keys);
    }
    pthread_mutex_unlock(&t->readers.lock);
    return err;
}

/* ---- one extent ---- */

void extent_table_path(struct table *t, uint32_t segment, char path[static VFS_PATH_BYTES])
{
    char name[16];
    snprintf(name, sizeof(name), "%08" PRIx32 EXTENT_FILE_SUFFIX, segment);
    vfs_path(path, extent_table_of(t)->dir, name);
}

enum read_mode {
    READ_CACHING,
    READ_ONCE, /* For snapshots, which would flood the cache. */
    READ_NOW,  /* From the cache alone. */
    READ_DISK, /* Past all caches. */
};

struct segment_reader {
    struct extent_table *table;
    enum read_mode mode;
    struct vfs_file *file; /* NULL: no segment is open. */
    uint32_t segment;
};

static void segment_close(struct segment_reader *r)
{
    if (r->file)
        r->table->o.vfs->ops->close(r->file);
    r->file = NULL;
}

/* Turns the result of the vfs into that of a table's read. */
static enum rgkv_err read_result(struct vfs *v, enum rgkv_err err, struct buf *why)
{
    vfs_explain(v, err, why);
    return !err || err == RGKV_NO_MEMORY ? err : err == RGKV_NOT_FOUND ? RGKV_DAMAGED : RGKV_IO;
}

static enum rgkv_err segment_open(struct segment_reader *r, uint32_t segment, struct buf *why)
{
    struct vfs *v = r->table->o.vfs;
    char path[VFS_PATH_BYTES];
    if (r->file && r->segment == segment)
        return RGKV_OK;
    segment_close(r);
    r->segment = segment;
    extent_table_path(&r->table->table, segment, path);
    return read_result(v, v->ops->open_to_read(v, path, &r->file), why);
}

static enum rgkv_err check(struct extent_table *t, const struct extent *e, struct bytes data, struct buf *why)
{
    char path[VFS_PATH_BYTES];
    if (extent_matches(e, data) || MUTANT(extent_unchecked))
        return RGKV_OK;
    if (!why)
        return RGKV_DAMAGED;
    extent_table_path(&t->table, e->segment, path);
    return FAILURE(why, RGKV_DAMAGED, "checksum mismatch in %s offset %" PRIu32 " size %" PRIu32, path, e->offset,
                   e->len);
}

static enum rgkv_err read_extent(struct segment_reader *r, const struct extent *e, struct buf *out, struct buf *why)
{
    struct extent_table *t = r->table;
    struct vfs *v = t->o.vfs;
    const size_t before = out->len, len = MIN(e->len, VALUE_CHUNK_BYTES);
    enum rgkv_err err = segment_open(r, e->segment, why);
    if (err)
        return err;
    err = (r->mode == READ_DISK ? v->ops->read_uncached : v->ops->read)(r->file, e->offset, len, out);
    err = err ? read_result(v, err, why) : check(t, e, bytes_from(buf_bytes(out), before), why);
    if (!err && r->mode == READ_CACHING)
        extents_cache_put(t->o.shared, t->id, e, bytes_from(buf_bytes(out), before));
    return err;
}

/* Appends the whole row, or nothing. */
static enum rgkv_err read_quietly(struct segment_reader *r, const struct extent *e, struct buf *out, struct buf *why)
{
    size_t before = out->len;
    buf_put_le32(out, e->head);
    if ((r->mode == READ_CACHING || r->mode == READ_NOW) && extents_cache_get(r->table->o.shared, r->table->id, e, out))
        return RGKV_OK;
    enum rgkv_err err = r->mode == READ_NOW ? RGKV_PENDING : read_extent(r, e, out, why);
    if (err)
        out->len = before;
    return err;
}

/* Appends the row from the current table if that row matches the extent's checksum. A snapshot or an iterator keeps the
 * bad reference after a repair, whereas the current table stores the repaired row whole. */
static bool read_mended(struct extent_table *t, struct bytes key, const struct extent *e, struct buf *out)
{
    size_t before = out->len;
    if (table_get(t->o.inner, NULL, key, out))
        return false;
    struct reader row = reader_of(bytes_from(buf_bytes(out), before));
    bool matches = read_le32(&row) == e->head && extent_matches(e, row.rest);
    matches |= MUTANT(mend_shows_newer_row);
    if (!matches)
        out->len = before;
    return matches;
}

static enum rgkv_err read_row(struct segment_reader *r, struct bytes key, const struct extent *e, struct buf *out)
{
    struct buf why = {0};
    enum rgkv_err err = read_quietly(r, e, out, &why);
    const bool is_bad = err == RGKV_DAMAGED || err == RGKV_IO;
    if (is_bad && read_mended(r->table, key, e, out))
        err = RGKV_OK;
    else if (is_bad)
        extents_note_bad_row(r->table, key, err, buf_bytes(&why));
    else if (err == RGKV_NO_MEMORY)
        extents_note_error(r->table, err, buf_bytes(&why));
    buf_release(&why);
    return err;
}

bool extents_read_cached(struct extent_table *t, const struct extent *e, struct buf *out)
{
    struct segment_reader r = {t, READ_CACHING};
    enum rgkv_err err = read_quietly(&r, e, out, NULL);
    segment_close(&r);
    return !err;
}

/* The read is repeated after the test, because an outage may have ended just before the test. */
enum rgkv_err extents_read_from_disk(struct extent_table *t, const struct extent *e, const char *test_name,
                                     struct buf *out, struct buf *why)
{
    struct segment_reader r = {t, READ_DISK};
    enum rgkv_err err = read_quietly(&r, e, out, why);
    if (err == RGKV_IO && disk_errors_test_passes(t->o.vfs, t->dir, test_name)) {
        err = read_quietly(&r, e, out, NULL);
        err = err == RGKV_IO ? RGKV_DAMAGED : err;
    }
    segment_close(&r);
    return err;
}

/* ---- gets ---- */

/* `out` has the stored value from `at` on. A reference is replaced by its row. */
static enum rgkv_err resolve(struct extent_table *t, enum read_mode mode, struct bytes key, struct buf *out, size_t at)
{
    struct segment_reader r = {t, mode};
    struct extent e;
    if (!extent_decode(key, bytes_from(buf_bytes(out), at), &e))
        return RGKV_OK;
    out->len = at;
    enum rgkv_err err = read_row(&r, key, &e, out);
    segment_close(&r);
    return err;
}

enum rgkv_err extents_get(struct table *table, const struct table_snapshot *s, struct bytes key, struct buf *out)
{
    struct extent_table *t = extent_table_of(table);
    struct row_reader reader;
    size_t before = out->len;
    reader_begin(&t->readers, &reader);
    enum rgkv_err err = table_get(t->o.inner, inner_snapshot(s), key, out);
    if (!err)
        err = resolve(t, s ? READ_ONCE : READ_CACHING, key, out, before);
    reader_end(&t->readers, &reader);
    return err;
}

enum rgkv_err extents_get_now(struct table *table, struct bytes key, struct buf *out)
{
    struct extent_table *t = extent_table_of(table);
    size_t before = out->len;
    enum rgkv_err err = t->o.inner->ops->get_now(t->o.inner, key, out);
    return err ? err : resolve(t, READ_NOW, key, out, before);
}

/* ---- iterators ---- */

struct extent_iter {
    struct table_skips skips;
    const struct table_ops *ops; /* Of the inner table. */
    struct table_iter *inner;
    struct row_reader reader;
    struct segment_reader segments;
    struct bytes value;
    struct buf row; /* Holds `value` if the row has an extent. */
    enum rgkv_err err;
};

static struct extent_iter *iter_of(const struct table_iter *i) { return (struct extent_iter *)i; }

static struct extent_iter *iter_new(struct extent_table *t, enum read_mode mode)
{
    struct extent_iter *i = mem_alloc(sizeof(*i));
    *i = (struct extent_iter){.ops = t->o.inner->ops, .segments = {t, mode}};
    if (mode == READ_CACHING) /* READ_ONCE is protected by its snapshot, and READ_NOW reads no segment. */
        reader_begin(&t->readers, &i->reader);
    return i;
}

struct table_iter *extents_iter(struct table *table, const struct table_snapshot *s, struct bytes from, struct bytes to)
{
    struct extent_table *t = extent_table_of(table);
    struct extent_iter *i = iter_new(t, s ? READ_ONCE : READ_CACHING);
    i->inner = table_iter(t->o.inner, inner_snapshot(s), from, extents_visible_end(to));
    return (struct table_iter *)i;
}

struct table_iter *extents_iter_now(struct table *table, struct bytes from, struct bytes to)
{
    struct extent_table *t = extent_table_of(table);
    struct extent_iter *i = iter_new(t, READ_NOW);
    i->inner = i->ops->iter_now(t->o.inner, from, extents_visible_end(to));
    return (struct table_iter *)i;
}

struct table_iter *extents_iter_cached(struct table *table, struct bytes from, struct bytes to)
{
    struct extent_table *t = extent_table_of(table);
    if (!t->o.inner->ops->iter_cached)
        return extents_iter(table, NULL, from, to);
    struct extent_iter *i = iter_new(t, READ_CACHING);
    i->inner = i->ops->iter_cached(t->o.inner, from, extents_visible_end(to));
    return (struct table_iter *)i;
}

/* iter_now of the inner table may return a row of a deleted range. Such a row must be skipped: no prefetch loads its
 * extent, so the scan would stay PENDING. */
static bool is_deleted(struct extent_iter *i)
{
    return i->ops->get_now(i->segments.table->o.inner, i->ops->iter_key(i->inner), &i->row) == RGKV_NOT_FOUND;
}

/* False: the row is deleted, or i->err is set. */
static bool load_value(struct extent_iter *i)
{
    struct extent e;
    i->value = i->ops->iter_value(i->inner);
    if (i->value.len != EXTENT_REFERENCE_BYTES || !extent_decode(i->ops->iter_key(i->inner), i->value, &e))
        return true;
    buf_clear(&i->row);
    enum rgkv_err err = read_row(&i->segments, i->ops->iter_key(i->inner), &e, &i->row);
    i->err = err == RGKV_PENDING && is_deleted(i) ? RGKV_OK : err;
    i->value = buf_bytes(&i->row);
    return !err;
}

bool extents_iter_next(struct table_iter *iter)
{
    struct extent_iter *i = iter_of(iter);
    bool found = false;
    table_iter_skips(i->inner)->wanted = i->skips.wanted;
    while (!found && !i->err && i->ops->iter_next(i->inner))
        found = load_value(i);
    i->skips.count = table_iter_skips(i->inner)->count;
    return found;
}

void extents_iter_seek(struct table_iter *iter, struct bytes from)
{
    struct extent_iter *i = iter_of(iter);
    i->err = RGKV_OK;
    i->ops->iter_seek(i->inner, from);
}

struct bytes extents_iter_key(const struct table_iter *i) { return iter_of(i)->ops->iter_key(iter_of(i)->inner); }
struct bytes extents_iter_value(const struct table_iter *i) { return iter_of(i)->value; }

enum rgkv_err extents_iter_error(const struct table_iter *iter)
{
    const struct extent_iter *i = iter_of(iter);
    return i->err ? i->err : i->ops->iter_error(i->inner);
}

void extents_iter_free(struct table_iter *iter)
{
    struct extent_iter *i = iter_of(iter);
    if (!i)
        return;
    i->ops->iter_free(i->inner);
    segment_close(&i->segments);
    if (i->segments.mode == READ_CACHING)
        reader_end(&i->segments.table->readers, &i->reader);
    buf_release(&i->row);
    mem_free(i);
}
