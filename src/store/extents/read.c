/* Reads of an extent table. A get opens its segment and closes it again, and an iterator keeps one segment open. So the
 * number of descriptors follows the reads in progress. */
#include <inttypes.h>
#include <stdio.h>
#include <utlist.h>

#include "base/mutant.h"
#include "store/extents/internal.h"

#define SCRUB_READ_BYTES (256u << 10)

/* ---- readers ---- */

/* A reader begins before it reads the inner table, so it sees at least the batch of its serial. */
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
    bool may = false;
    pthread_mutex_lock(&t->readers.lock);
    for (const struct row_reader *r = t->readers.all; r; r = r->next)
        may |= r->serial < serial && segment <= r->newest_segment;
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

/* A snapshot may live for hours, so it pins only the segments that have had extents so far, and no later ones. */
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
    pthread_mutex_unlock(&t->readers.lock);
    return err;
}

/* ---- one extent ---- */

void extent_table_path(struct table *t, uint32_t segment, char path[static VFS_PATH_BYTES])
{
    char name[16];
    snprintf(name, sizeof(name), "%08" PRIx32 ".ext", segment);
    vfs_path(path, extent_table_of(t)->dir, name);
}

enum read_mode {
    READ_CACHING,
    READ_ONCE, /* For snapshots, which would flood the cache. */
    READ_NOW,  /* From the cache alone. */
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
    extent_table_path(&t->table, e->segment, path);
    return FAILURE(why, RGKV_DAMAGED, "checksum mismatch in %s offset %" PRIu32 " size %" PRIu32, path, e->offset,
                   e->len);
}

static enum rgkv_err read_from_disk(struct segment_reader *r, const struct extent *e, struct buf *out)
{
    struct extent_table *t = r->table;
    struct vfs *v = t->o.vfs;
    struct buf why = {0};
    size_t before = out->len;
    enum rgkv_err err = segment_open(r, e->segment, &why);
    if (!err)
        err = read_result(v, v->ops->read(r->file, e->offset, MIN(e->len, VALUE_CHUNK_BYTES), out), &why);
    if (!err)
        err = check(t, e, bytes_from(buf_bytes(out), before), &why);
    if (err)
        extents_note_error(t, err, buf_bytes(&why));
    else if (r->mode == READ_CACHING)
        extents_cache_put(t->o.shared, t->id, e, bytes_from(buf_bytes(out), before));
    buf_release(&why);
    return err;
}

/* Appends the whole row, or nothing. */
static enum rgkv_err read_row(struct segment_reader *r, const struct extent *e, struct buf *out)
{
    size_t before = out->len;
    buf_put_le32(out, e->head);
    if (r->mode != READ_ONCE && extents_cache_get(r->table->o.shared, r->table->id, e, out))
        return RGKV_OK;
    enum rgkv_err err = r->mode == READ_NOW ? RGKV_PENDING : read_from_disk(r, e, out);
    if (err)
        out->len = before;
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
    enum rgkv_err err = read_row(&r, &e, out);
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
    enum rgkv_err err = read_row(&i->segments, &e, &i->row);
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

/* ---- scrubs ---- */

/* Adjacent extents, which one read fetches. */
struct scrub_run {
    struct segment_reader segments;
    struct extent *extents;
    size_t n, cap, bytes;
    struct buf data;
};

static bool continues(const struct scrub_run *run, const struct extent *e)
{
    return e->segment == run->extents[0].segment && e->offset == run->extents[0].offset + run->bytes &&
           run->bytes < SCRUB_READ_BYTES;
}

/* Leaves the run empty. */
static enum rgkv_err check_run(struct scrub_run *run, struct buf *why)
{
    struct vfs *v = run->segments.table->o.vfs;
    enum rgkv_err err = segment_open(&run->segments, run->extents[0].segment, why);
    buf_clear(&run->data);
    if (!err) {
        err = v->ops->read_uncached(run->segments.file, run->extents[0].offset, run->bytes, &run->data);
        err = read_result(v, err, why);
    }
    struct reader r = reader_of(buf_bytes(&run->data));
    for (size_t i = 0; !err && i < run->n; i++)
        err = check(run->segments.table, &run->extents[i], read_bytes(&r, run->extents[i].len), why);
    run->n = run->bytes = 0;
    return err;
}

enum rgkv_err extent_table_scrub(struct table *table, struct table_snapshot *s, struct bytes from, struct bytes to,
                                 struct buf *why)
{
    struct extent_table *t = extent_table_of(table);
    const struct table_ops *ops = t->o.inner->ops;
    struct scrub_run run = {.segments = {t, READ_ONCE}};
    struct extent e;
    enum rgkv_err err = RGKV_OK;
    if (!t->index.shards)
        return RGKV_OK;
    struct table_iter *i = table_iter(t->o.inner, inner_snapshot(s), from, extents_visible_end(to));
    while (!err && ops->iter_next(i)) {
        if (!extent_decode(ops->iter_key(i), ops->iter_value(i), &e))
            continue;
        if (run.n && !continues(&run, &e))
            err = check_run(&run, why);
        ARRAY_RESERVE_ONE(run.extents, run.n, run.cap);
        run.extents[run.n++] = e;
        run.bytes += MIN(e.len, VALUE_CHUNK_BYTES);
    }
    if (!err && run.n)
        err = check_run(&run, why);
    err = err ? err : ops->iter_error(i);
    ops->iter_free(i);
    segment_close(&run.segments);
    buf_release(&run.data);
    mem_free(run.extents);
    return err;
}
