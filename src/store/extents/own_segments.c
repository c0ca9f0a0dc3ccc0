/* The table's own segments take the large rows that no log entry has (P130). Their numbers are used in order:
 *
 *     swept │ closed │ the current segment │ reserved │
 *           ▲ root.own.unswept                        ▲ root.own.end
 *
 * A number is durably reserved before its file is created, and a start closes all reserved numbers. So the collector
 * finds each file of a lost batch without listing the directory, and no number is used twice.
 *
 * An append and its batch happen under one hold of `writing`, so the index knows all extents of a closed segment.
 * No byte is ever overwritten: any failure closes the segment, and its first sweep frees what the index lacks. */
#include "base/mutant.h"
#include "store/extents/internal.h"

/* ---- numbers ---- */

void own_segments_init(struct extent_table *t)
{
    const struct index_own *stored = &t->index.root.own;
    t->own.durable_end = stored->end;
    t->own.current = MUTANT(own_orphans_stay) ? stored->unswept : stored->end;
}

void own_segments_close(struct extent_table *t)
{
    t->own.current++;
    t->own.bytes = 0;
    t->collector.is_due = true;
}

/* Tests hole punching on an existing file of the log, so that no file is created on a file system without holes. */
static bool disk_has_holes(const struct extent_table *t)
{
    struct buf path = {0};
    bool has = extents_can_punch(t->o.vfs, wal_places_path(t->o.places, wal_places_oldest(t->o.places), &path));
    buf_release(&path);
    return has;
}

static bool write_reservation(struct extent_table *t, uint64_t end)
{
    if (end > UINT32_MAX || !disk_has_holes(t) || !extents_make_dir(t))
        return false;
    if (!t->index.root.unswept)
        t->index.root.unswept = wal_places_oldest(t->o.places);
    struct index_edit e = index_edit_begin(&t->index);
    e.root.own.end = (uint32_t)end;
    enum rgkv_err err = index_edit_commit(&e, NULL, 0);
    index_edit_release(&e);
    extents_publish(t);
    return !err;
}

/* Ensures that the numbers of the current segment and the next one are durably reserved. The second is needed because
 * the collector may close the current segment before the caller appends to it. */
bool own_segments_reserve(struct extent_table *t)
{
    pthread_mutex_lock(&t->writing);
    const bool has_numbers = t->own.durable_end - t->own.current >= 2;
    const uint64_t end = (uint64_t)t->own.current + t->o.sizes.own_segments_reserved;
    const bool is_written = !has_numbers && write_reservation(t, end);
    pthread_mutex_unlock(&t->writing);
    if (!is_written)
        return has_numbers;
    if (!MUTANT(own_reservation_unflushed) && extent_table_flush(&t->table))
        return false;
    t->own.durable_end = (uint32_t)end;
    return true;
}

/* ---- appends ---- */

/* Pads the segment with zeros to a block boundary. A torn write destroys its whole block, so the next append must begin
 * in a new block. */
static enum rgkv_err pad(struct extent_table *t, struct vfs_file *f)
{
    const uint32_t block = t->o.sizes.block_bytes, len = (block - t->own.bytes % block) % block;
    if (!len || MUTANT(own_block_shared))
        return RGKV_OK;
    uint8_t *zeros = mem_zalloc(len);
    enum rgkv_err err = t->o.vfs->ops->write_at(f, t->own.bytes, bytes_of(zeros, len));
    t->own.bytes += len;
    mem_free(zeros);
    return err;
}

static enum rgkv_err write_rows(struct extent_table *t, struct vfs_file *f, struct extent_candidate *rows, size_t n)
{
    const struct vfs_ops *ops = t->o.vfs->ops;
    enum rgkv_err err = RGKV_OK;
    for (struct extent_candidate *c = rows; !err && c < rows + n; c++) {
        c->extent.segment = t->own.current;
        c->extent.offset = t->own.bytes;
        c->extent.checksum = hash64(c->data);
        err = ops->write_at(f, t->own.bytes, c->data);
        t->own.bytes += c->extent.len;
    }
    err = err ? err : pad(t, f);
    if (err || MUTANT(own_bytes_unsynced))
        return err;
    err = ops->sync(f);
    ops->evict(f); /* A copy of terabytes would displace the whole page cache. */
    return MUTANT(own_failed_sync_trusted) ? RGKV_OK : err;
}

/* No descriptor stays open between batches, so the end of a pass needs no call. */
bool own_segments_append(struct extent_table *t, struct extent_candidate *rows, size_t n)
{
    struct vfs *v = t->o.vfs;
    struct vfs_file *f;
    char path[VFS_PATH_BYTES];
    const bool is_new = !t->own.bytes;
    extent_table_path(&t->table, t->own.current, path);
    if (v->ops->open(v, path, is_new, &f))
        return false;
    enum rgkv_err err = write_rows(t, f, rows, n);
    v->ops->close(f);
    if (!err && is_new && !MUTANT(own_name_unsynced))
        err = v->ops->sync_dir(v, t->dir);
    return !err;
}

void own_segments_end_batch(struct extent_table *t, bool is_all_listed)
{
    if ((!is_all_listed && !MUTANT(own_refused_bytes_stay)) || t->own.bytes >= t->o.sizes.own_segment_bytes)
        own_segments_close(t);
}
