/* Reads extents past all caches, for a verification. */
#include "store/extents/internal.h"

#define RUN_BYTES (1u << 20)
#define GAP_BYTES_MAX 4096u /* The headers of the log lie between the extents of two entries. */

struct scrub_row {
    struct extent extent;
    size_t key_len;
    uint8_t key[EXTENT_KEY_BYTES_MAX];
};

struct scrub {
    struct extent_table *table;
    uint64_t *bad_rows;
    struct scrub_row *run; /* Extents that follow each other in one segment, so that one read fetches them. */
    size_t n, cap;
    struct buf data;
};

static uint64_t run_end(const struct scrub *s)
{
    const struct extent *last = &s->run[s->n - 1].extent;
    return (uint64_t)last->offset + MIN(last->len, VALUE_CHUNK_BYTES);
}

static bool continues_run(const struct scrub *s, const struct extent *e)
{
    return e->segment == s->run->extent.segment && e->offset - run_end(s) <= GAP_BYTES_MAX &&
           e->offset - s->run->extent.offset < RUN_BYTES;
}

/* Reads the whole run into `data`, which is empty after an error. */
static void read_run(struct scrub *s)
{
    const struct extent *first = &s->run->extent;
    struct vfs *v = s->table->o.vfs;
    struct vfs_file *f;
    char path[VFS_PATH_BYTES];
    extent_table_path(&s->table->table, first->segment, path);
    buf_clear(&s->data);
    if (v->ops->open_to_read(v, path, &f))
        return;
    if (v->ops->read_uncached(f, first->offset, run_end(s) - first->offset, &s->data))
        buf_clear(&s->data);
    v->ops->close(f);
}

/* One bad sector fails the read of a whole run, so each doubtful row is read again by itself. */
static enum rgkv_err check_alone(struct scrub *s, const struct scrub_row *row, struct buf *why)
{
    struct buf unused = {0}, cause = {0};
    enum rgkv_err err = extents_read_from_disk(s->table, &row->extent, "scrub-test", &unused, &cause);
    if (err == RGKV_DAMAGED && s->bad_rows) {
        extents_note_bad_row(s->table, bytes_of(row->key, row->key_len), err, buf_bytes(&cause));
        ++*s->bad_rows;
        err = RGKV_OK;
    } else if (err && why) {
        buf_put(why, buf_bytes(&cause));
    }
    buf_release(&unused);
    buf_release(&cause);
    return err;
}

/* Verifies the checksum of each extent in the run, and empties the run. */
static enum rgkv_err check_run(struct scrub *s, struct buf *why)
{
    enum rgkv_err err = RGKV_OK;
    read_run(s);
    for (const struct scrub_row *row = s->run; !err && row < s->run + s->n; row++) {
        struct reader r = reader_of(buf_bytes(&s->data));
        read_bytes(&r, row->extent.offset - s->run->extent.offset);
        if (!extent_matches(&row->extent, read_bytes(&r, row->extent.len)))
            err = check_alone(s, row, why);
    }
    s->n = 0;
    return err;
}

static enum rgkv_err add_row(struct scrub *s, struct bytes key, struct bytes stored, struct buf *why)
{
    struct scrub_row row = {.key_len = key.len};
    if (!extent_decode(key, stored, &row.extent))
        return RGKV_OK;
    enum rgkv_err err = s->n && !continues_run(s, &row.extent) ? check_run(s, why) : RGKV_OK;
    memcpy(row.key, key.data, key.len);
    ARRAY_RESERVE_ONE(s->run, s->n, s->cap);
    s->run[s->n++] = row;
    return err;
}

enum rgkv_err extent_table_scrub(struct table *table, struct table_snapshot *snapshot, struct bytes from,
                                 struct bytes to, uint64_t *bad_rows, struct buf *why)
{
    struct extent_table *t = extent_table_of(table);
    const struct table_ops *ops = t->o.inner->ops;
    struct scrub s = {t, bad_rows};
    enum rgkv_err err = RGKV_OK;
    if (!t->index.shards)
        return RGKV_OK;
    struct table_iter *i = table_iter(t->o.inner, extent_table_inner_snapshot(snapshot), from, extents_visible_end(to));
    while (!err && ops->iter_next(i))
        err = add_row(&s, ops->iter_key(i), ops->iter_value(i), why);
    if (!err && s.n)
        err = check_run(&s, why);
    err = err ? err : ops->iter_error(i);
    ops->iter_free(i);
    buf_release(&s.data);
    mem_free(s.run);
    return err;
}
