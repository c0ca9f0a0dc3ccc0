#include "store/extents/internal.h"

struct table *extent_table_inner(struct table *t) { return extent_table_of(t)->o.inner; }

static uint64_t range_bytes(struct table *table, struct bytes from, struct bytes to)
{
    struct extent_table *t = extent_table_of(table);
    return t->o.inner->ops->range_bytes(t->o.inner, from, to) +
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

static uint64_t logged_garbage_bytes(struct table *t) { return extent_table_of(t)->collector.logged_bytes; }

static void free_own(struct extent_table *t)
{
    ASSERT(!t->readers.all);
    extents_shared_count_returning(t->o.shared, t->returning_bytes, 0);
    extent_index_release(&t->index);
    buf_release(&t->links.made);
    buf_release(&t->links.refused);
    buf_release(&t->readers.why);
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
    .logged_garbage_bytes = logged_garbage_bytes,
    .unresolved = extent_table_inner,
};

/* Without an index, any links are of a first batch that a crash has taken. The next link syncs their removal. */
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

enum rgkv_err extent_table_open(const struct extent_table_options *o, struct table **ret_t, struct buf *why)
{
    struct extent_table *t = mem_zalloc(sizeof(*t));
    t->table.ops = &ops;
    t->o = *o;
    t->o.dir = t->dir = mem_strdup(o->dir);
    t->id = extents_shared_next_id(o->shared);
    pthread_mutex_init(&t->writing, NULL);
    pthread_mutex_init(&t->readers.lock, NULL);
    enum rgkv_err err = load(t, why);
    if (err) {
        free_own(t);
        return err;
    }
    t->collector.flushed_serial = t->index.root.serial;
    t->collector.is_due = true;
    extents_publish(t);
    *ret_t = &t->table;
    return RGKV_OK;
}
