/* The files in memory, and how long they stay. */
#include <utlist.h>

#include "client/volume/memory.h"
#include "kv/mode.h"

#define FILE_COST (sizeof(struct file) + 32) /* With its share of the table, and the allocator's head. */

struct file *file_find(const struct memory *m, uint64_t ino)
{
    struct file *f;
    HASH_FIND(hh, m->files, &ino, sizeof ino, f);
    return f;
}

struct file *file_new(struct memory *m, const struct volume_stat *s)
{
    struct file *f = mem_zalloc(sizeof *f);
    f->stat = *s;
    f->children.n_unknown_gaps = 1;
    f->contents.settled_size = s->size;
    HASH_ADD(hh, m->files, stat.ino, sizeof f->stat.ino, f);
    m->bytes += FILE_COST;
    return f;
}

struct volume_stat stat_of_attr(const struct kv_attr *a)
{
    bool special = mode_is_special(a);
    return (struct volume_stat){.ino = a->ino,
                                .mode = mode_shown(a),
                                .security = a->security & ~SECURITY_ROLLBACK,
                                .uid = a->uid,
                                .gid = a->gid,
                                .links = MAX(a->links, 1),
                                .size = special ? 0 : a->size,
                                .allocated_bytes = special ? 0 : kv_attr_allocated(a),
                                .atime_ns = a->atime_ns,
                                .mtime_ns = a->mtime_ns,
                                .ctime_ns = a->ctime_ns};
}

struct file *file_of_listing(struct memory *m, const struct kv_attr *a)
{
    struct file *f = file_find(m, a->ino);
    if (f)
        return f;
    const struct volume_stat s = stat_of_attr(a);
    f = file_new(m, &s);
    f->attrs_known = a->links < KV_LINKS_SOME;
    f->xattrs_listed = !a->xattrs; /* So `ls -l` and `cp -a` need no request for each file. */
    return f;
}

void file_changed(struct memory *m, struct file *f, uint64_t serial)
{
    if (f->unsettled)
        DL_DELETE(m->unsettled_files, f);
    DL_APPEND(m->unsettled_files, f);
    f->unsettled = true;
    f->serial = serial;
}

void file_add_chore(struct memory *m, struct file *f)
{
    if (!f->has_chore)
        DL_APPEND2(m->chores, f, prev_chore, next_chore);
    f->has_chore = true;
}

/* ---- extras ---- */

static uint64_t extras_cost(const struct file *f)
{
    const struct xattrs *x = f->xattrs;
    return (x ? sizeof *x + x->rows.cap + x->missing.cap : 0) + (f->target ? strlen(f->target) : 0) +
           (f->contents.holes ? f->contents.holes->bytes : 0);
}

static void extras_leave(struct memory *m, struct file *f)
{
    if (f->extras.prev)
        DL_DELETE2(m->cached_extras, f, extras.prev, extras.next);
    f->extras.prev = NULL;
}

void extras_touch(struct memory *m, struct file *f)
{
    extras_leave(m, f);
    f->extras.pass = m->pass;
    if (f->xattrs || f->target || f->contents.holes)
        DL_APPEND2(m->cached_extras, f, extras.prev, extras.next);
}

static void extras_changed(struct memory *m, struct file *f, uint64_t old_cost)
{
    uint64_t cost = extras_cost(f);
    m->bytes += cost - old_cost;
    m->extra_bytes += cost - old_cost;
    extras_touch(m, f);
}

void file_set_target(struct memory *m, struct file *f, struct bytes target)
{
    struct buf text = {0};
    uint64_t old_cost = extras_cost(f);
    mem_free(f->target);
    buf_put(&text, target);
    f->target = target.len ? mem_strdup(buf_string(&text)) : NULL;
    buf_release(&text);
    extras_changed(m, f, old_cost);
}

void file_set_xattrs(struct memory *m, struct file *f, struct bytes rows, struct bytes missing)
{
    struct xattrs *old = f->xattrs;
    uint64_t old_cost = extras_cost(f);
    f->xattrs = NULL;
    if (rows.len || missing.len) {
        f->xattrs = mem_zalloc(sizeof *f->xattrs);
        buf_put(&f->xattrs->rows, rows);
        buf_put(&f->xattrs->missing, missing);
    }
    f->xattrs_listed = true;
    extras_changed(m, f, old_cost);
    if (!old)
        return;
    buf_release(&old->rows);
    buf_release(&old->missing);
    mem_free(old);
}

struct hole_map *file_take_hole_map(struct memory *m, struct file *f)
{
    struct hole_map *map = f->contents.holes;
    uint64_t old_cost = extras_cost(f);
    f->contents.holes = NULL;
    if (map)
        extras_changed(m, f, old_cost);
    return map;
}

void file_set_hole_map(struct memory *m, struct file *f, struct hole_map *map)
{
    uint64_t old_cost = extras_cost(f);
    ASSERT(!f->contents.holes);
    f->contents.holes = map;
    extras_changed(m, f, old_cost);
}

void file_drop_hole_map(struct memory *m, struct file *f)
{
    struct hole_map *map = file_take_hole_map(m, f);
    for (uint32_t i = 0; map && i < map->n_regions; i++)
        mem_free(map->regions[i].allocated);
    mem_free(map);
}

void file_guess_holes(struct memory *m, struct file *f)
{
    file_drop_hole_map(m, f);
    f->contents.holes_guessed = true;
    f->contents.reserved_end_known = false;
    f->contents.reserved_end = 0;
}

/* The root keeps its access control list, because the way to `.ctrl` needs it during an outage. */
void extras_evict(struct memory *m, struct file *f)
{
    extras_leave(m, f);
    if (f->unsettled || (file_is_removed(f) && !f->kept) || f == m->root)
        return;
    /* Stop counting an open file's blocks. If its map is too large for the cache, each write would load it again. */
    if (f->contents.holes && f->opens)
        file_guess_holes(m, f);
    file_drop_hole_map(m, f);
    file_set_target(m, f, BYTES_EMPTY);
    if (!f->xattrs)
        return;
    file_set_xattrs(m, f, BYTES_EMPTY, BYTES_EMPTY);
    f->xattrs_listed = false;
}

/* ---- the places of names ---- */

void name_enter(struct memory *m, struct name *n, enum name_place place)
{
    n->place = (uint8_t)place;
    if (place == NAME_UNSETTLED)
        DL_APPEND(m->unsettled_names, n);
    else if (place == NAME_CACHED)
        DL_APPEND(m->cached_names, n);
    else
        n->file->n_parked++;
    m->n_cached += place == NAME_CACHED;
    m->n_asked += place == NAME_ASKED;
}

void name_leave(struct memory *m, struct name *n)
{
    if (n->place == NAME_UNSETTLED)
        DL_DELETE(m->unsettled_names, n);
    else if (n->place == NAME_CACHED)
        DL_DELETE(m->cached_names, n);
    else
        n->file->n_parked--;
    m->n_cached -= n->place == NAME_CACHED;
    m->n_asked -= n->place == NAME_ASKED;
}

/* Eviction has passed these names already, so they are the next to go. */
void file_unpark(struct memory *m, struct file *f)
{
    for (struct name *n = f->names; n && f->n_parked; n = n->next_of_file) {
        if (n->place != NAME_PARKED && n->place != NAME_ASKED)
            continue;
        name_leave(m, n);
        n->place = NAME_CACHED;
        DL_PREPEND(m->cached_names, n);
        m->n_cached++;
    }
}

/* ---- the end of a file ---- */

void file_free(struct memory *m, struct file *f)
{
    file_set_target(m, f, BYTES_EMPTY);
    file_set_xattrs(m, f, BYTES_EMPTY, BYTES_EMPTY);
    file_drop_hole_map(m, f);
    HASH_DELETE(hh, m->files, f);
    m->bytes -= FILE_COST;
    mem_free(f);
}

void file_review(struct memory *m, struct file *f)
{
    if (file_is_used(f) || f == m->root)
        return;
    blocks_drop(m, f);
    if (f->kept)
        file_add_chore(m, f);
    if (f->children.names || f->loads || f->unsettled || f->contents.edits || f->has_chore)
        return;
    if (f->names)
        file_unpark(m, f);
    else
        file_free(m, f);
}
