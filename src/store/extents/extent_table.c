#include "store/extents/internal.h"

struct table *extent_table_inner(struct table *t) { return extent_table_of(t)->o.inner; }

static uint64_t logged_garbage_bytes(struct table *t) { return wal_places_extents(extent_table_of(t)->o.places).dead; }
static uint64_t logged_live_bytes(struct table *t) { return wal_places_extents(extent_table_of(t)->o.places).live; }

static uint64_t returning_bytes(struct table *t)
{
    return extent_table_of(t)->returning_bytes + table_returning_bytes(extent_table_inner(t));
}

/* Dead extents have no keys, so their bytes are charged to any range that reaches into the index. Dead extents in
 * segments that the log still has are left out, because they count as the log's space. */
static uint64_t garbage_bytes_before(struct extent_table *t, struct bytes to)
{
    const uint64_t all = t->returning_bytes, logged = logged_garbage_bytes(&t->table);
    return bytes_eq(extents_visible_end(to), to) ? 0 : all - MIN(all, logged);
}

static uint64_t range_bytes(struct table *table, struct bytes from, struct bytes to)
{
    struct extent_table *t = extent_table_of(table);
    return t->o.inner->ops->range_bytes(t->o.inner, from, to) + garbage_bytes_before(t, to) +
           extent_index_bytes(&t->index, from, extents_visible_end(to));
}

static uint64_t uncounted_bytes(struct table *table, struct bytes from, struct bytes to)
{
    struct extent_table *t = extent_table_of(table);
    return table_uncounted_bytes(t->o.inner, from, to) + extent_index_bytes(&t->index, from, extents_visible_end(to));
}

static bool has_garbage(struct table *table)
{
    struct extent_table *t = extent_table_of(table);
    return t->o.inner->ops->has_garbage(t->o.inner) || extents_are_due(t);
}

static void free_own(struct extent_table *t)
{
    ASSERT(!t->readers.all);
    extents_shared_count_returning(t->o.shared, t->returning_bytes, 0);
    extent_index_release(&t->index);
    buf_release(&t->links.made);
    buf_release(&t->links.refused);
    buf_release(&t->readers.why);
    buf_release(&t->found.keys);
    buf_release(&t->found.why);
    pthread_mutex_destroy(&t->readers.lock);
    pthread_mutex_destroy(&t->writing);
    mem_free(t->dir);
    mem_free(t);
}

static void free_both(struct table *table)
{
    struct extent_table *t = extent_table_of(table);
    if (t->o.free)
        t->o.free(t->o.inner);
    free_own(t);
}

static const struct table_ops ops = {
    .free = free_both,
    .get = extents_get,
    .write = extents_write,
    .snapshot = extents_snapshot,
    .snapshot_free = extents_snapshot_free,
    .iter = extents_iter,
    .iter_next = extents_iter_next,
    .iter_seek = extents_iter_seek,
    .iter_key = extents_iter_key,
    .iter_value = extents_iter_value,
    .iter_error = extents_iter_error,
    .iter_free = extents_iter_free,
    .get_now = extents_get_now,
    .iter_now = extents_iter_now,
    .iter_cached = extents_iter_cached,
    .range_bytes = range_bytes,
    .has_garbage = has_garbage,
    .take_read_error = extents_take_read_error,
    .uncounted_bytes = uncounted_bytes,
    .returning_bytes = returning_bytes,
    .logged_garbage_bytes = logged_garbage_bytes,
    .logged_live_bytes = logged_live_bytes,
    .unresolved = extent_table_inner,
    .unresolved_snapshot = extent_table_inner_snapshot,
    .bad_rows = &extents_bad_row_ops,
};

/* Links without an index are left from a first batch that was lost in a crash, so they are removed. Making the next
 * link syncs that removal. */
static enum rgkv_err load(struct extent_table *t, struct buf *why)
{
    struct vfs *v = t->o.vfs;
    enum rgkv_err err = extent_index_load(&t->index, t->o.inner);
    if (!err)
        return t->index.root.serial ? RGKV_OK : vfs_explain(v, v->ops->remove_tree(v, t->dir), why);
    buf_printf(why, "the index of the extents in %s cannot be read: ", t->dir);
    if (!extents_take_read_error(&t->table, why))
        buf_printf(why, "%s", rgkv_err_sentence(err));
    return err;
}

/* A segment whose rows cannot be read counts as if it had no extents. */
static void report_unswept(struct extent_table *t)
{
    for (uint64_t segment = t->index.root.unswept; segment && segment <= t->index.root.newest; segment++) {
        struct index_edit e = index_edit_begin(&t->index);
        index_edit_segment(&e, (uint32_t)segment);
        index_edit_report(&e, t->o.places);
        index_edit_release(&e);
    }
}

enum rgkv_err extent_table_open(const struct extent_table_options *o, struct table **ret_t, struct buf *why)
{
    struct extent_table *t = mem_zalloc(sizeof(*t));
    t->table.ops = &ops;
    t->o = *o;
    t->o.dir = t->dir = mem_strdup(o->dir);
    t->id = extents_shared_next_id(o->shared);
    pthread_mutex_init(&t->writing, NULL);
    pthread_mutex_init(&t->readers.lock, NULL);
    if (o->is_read_only) { /* A reference names its extent, so a get needs no index. */
        *ret_t = &t->table;
        return RGKV_OK;
    }
    enum rgkv_err err = load(t, why);
    if (err) {
        free_own(t);
        return err;
    }
    t->collector.flushed_serial = t->index.root.serial;
    t->collector.is_due = true;
    own_segments_init(t);
    report_unswept(t);
    if (t->index.root.serial)
        extents_load_bad_rows(t);
    extents_publish(t);
    *ret_t = &t->table;
    return RGKV_OK;
}
