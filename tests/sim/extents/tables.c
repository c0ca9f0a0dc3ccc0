#include "tests/sim/extents/tables.h"

#include <stdio.h>

#include "store/table_mem.h"
#include "tests/sim/bed.h"
#include "tests/sim/extents/rig.h"

#define CACHE_BYTES 65536u

struct sim_extents {
    struct wal_places *places;
    struct extents_shared *shared;
    struct table *table; /* NULL: not wrapped. */
};

/* The model of growth weighs the plain tables. */
bool sim_has_extents(const struct sim *s)
{
    return s->bed ? s->bed->has_extents : !s->growth && sim_one_in(s->seed, "has extents", 4);
}

static struct table *wrapper_of(const struct sim_stored *st) { return st->extents ? st->extents->table : NULL; }
struct table *stored_table(const struct sim_stored *st) { return wrapper_of(st) ? wrapper_of(st) : st->table; }

/* ---- opening and closing ---- */

struct wal_places *stored_extents_begin(const struct sim *s, struct sim_stored *st)
{
    char dir[96];
    stored_extents_end(st); /* The last try may have failed. */
    if (!st->gid || !sim_has_extents(s))
        return NULL;
    disk_dir(st, dir, sizeof(dir));
    st->extents = mem_alloc(sizeof(*st->extents));
    *st->extents = (struct sim_extents){wal_places_new(dir, SIM_LARGE_ENTRY_BYTES), extents_shared_new(CACHE_BYTES)};
    return st->extents->places;
}

void stored_extents_end(struct sim_stored *st)
{
    if (!st->extents)
        return;
    stored_unwrap(st);
    wal_places_free(st->extents->places);
    extents_shared_free(st->extents->shared);
    mem_free(st->extents);
    st->extents = NULL;
}

static void links_dir(const struct sim_stored *st, char links[static VFS_PATH_BYTES])
{
    char dir[96];
    disk_dir(st, dir, sizeof(dir));
    snprintf(links, VFS_PATH_BYTES, "%s.links", dir);
}

/* An empty batch shows whether the disk is full. */
static enum rgkv_err flush_inner(struct table *inner)
{
    return table_write(inner, NULL, 0) == RGKV_NO_SPACE ? RGKV_NO_SPACE : rig_flush_memory(inner);
}

/* A received table has no index, so its wrapper removes the links of the table before. */
enum rgkv_err stored_wrap(const struct sim_machine *m, struct sim_stored *st, struct buf *why)
{
    struct sim_extents *x = st->extents;
    char links[VFS_PATH_BYTES];
    if (!x || x->table)
        return RGKV_OK;
    links_dir(st, links);
    const struct extent_table_options o = {.inner = st->table,
                                           .flush = flush_inner,
                                           .vfs = m->disk,
                                           .dir = links,
                                           .places = x->places,
                                           .shared = x->shared,
                                           .sizes = RIG_SMALL_SIZES};
    return extent_table_open(&o, &x->table, why);
}

void stored_unwrap(struct sim_stored *st)
{
    table_free(wrapper_of(st));
    if (st->extents)
        st->extents->table = NULL;
}

void stored_remove_links(const struct sim_machine *m, const struct sim_stored *st)
{
    char links[VFS_PATH_BYTES];
    links_dir(st, links);
    if (st->extents)
        (void)m->disk->ops->remove_tree(m->disk, links);
}

/* ---- jobs ---- */

void stored_table_flush(struct table *t)
{
    enum rgkv_err err = t->ops->unresolved ? extent_table_flush(t) : rig_flush_memory(t);
    ASSERT(!err);
}

/* The bytes of live and dead extents. */
static uint64_t held_bytes(const struct sim_extents *x)
{
    return rig_extent_bytes(x->table, BYTES_EMPTY, RIG_ROWS_END) + extents_shared_returning_bytes(x->shared);
}

void stored_offer(const struct sim_stored *st, const struct node_effect *save)
{
    if (wrapper_of(st) && save->n_offered)
        extent_table_offer(wrapper_of(st), save->offered, save->n_offered);
}

enum rgkv_err stored_save(struct sim *s, const struct sim_machine *m, struct sim_stored *st)
{
    if (!wrapper_of(st))
        return kv_saving_write(&st->save.what);
    uint64_t bytes = held_bytes(st->extents), links = vfs_mem_calls(m->disk, VFS_MEM_LINK);
    enum rgkv_err err = kv_saving_write(&st->save.what);
    extent_table_offer(wrapper_of(st), NULL, 0);
    s->counts.extent_bytes_made += held_bytes(st->extents) - bytes;
    s->counts.extent_links += vfs_mem_calls(m->disk, VFS_MEM_LINK) - links;
    return err;
}

enum rgkv_err stored_range_job(struct range_job *j)
{
    if (!j->table->ops->unresolved || j->work != RANGE_REPLACE)
        return range_job_run(j);
    extent_table_allow_own_segments(j->table, true);
    enum rgkv_err err = range_job_run(j);
    extent_table_allow_own_segments(j->table, false);
    return err;
}

bool stored_collect(struct sim *s, const struct sim_machine *m, struct sim_stored *st, enum table_pressure pressure)
{
    struct buf why = {0};
    bool more = false;
    if (!wrapper_of(st))
        return false;
    uint64_t bytes = held_bytes(st->extents), holes = vfs_mem_calls(m->disk, VFS_MEM_PUNCH);
    if (extent_table_collect(wrapper_of(st), pressure, s->now_us, &more, &why) == RGKV_DAMAGED && !m->sickness.ever)
        sim_fail(s, "%s: the index of its extents is damaged", m->addr);
    s->counts.extent_bytes_freed += bytes - held_bytes(st->extents);
    s->counts.extent_holes += vfs_mem_calls(m->disk, VFS_MEM_PUNCH) - holes;
    buf_release(&why);
    return more;
}
