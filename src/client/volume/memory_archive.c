/* Saves all of memory except the blocks and the hole maps. The order of use is lost, and all that is
 * unsettled gets the newest serial. */
#include "client/volume/memory.h"

enum { TAG_FILE = 1, TAG_NAME, TAG_EDIT, TAG_ROOT };

static void stat_archive(struct archive *a, struct volume_stat *s)
{
    ARCHIVE_NUMBER(a, 1, s->ino);
    ARCHIVE_NUMBER(a, 2, s->mode);
    ARCHIVE_NUMBER(a, 3, s->uid);
    ARCHIVE_NUMBER(a, 4, s->gid);
    ARCHIVE_NUMBER(a, 5, s->links);
    ARCHIVE_NUMBER(a, 6, s->size);
    ARCHIVE_NUMBER(a, 7, s->allocated_bytes);
    ARCHIVE_NUMBER(a, 8, s->atime_ns);
    ARCHIVE_NUMBER(a, 9, s->mtime_ns);
    ARCHIVE_NUMBER(a, 10, s->ctime_ns);
    ARCHIVE_NUMBER(a, 11, s->security);
}

static void parts_archive(struct archive *a, struct memory *m, struct file *f, uint64_t serial)
{
    struct bytes target = archive_bytes(a, 2, f->target ? bytes_str(f->target) : BYTES_EMPTY);
    struct bytes rows = archive_bytes(a, 3, f->xattrs ? buf_bytes(&f->xattrs->rows) : BYTES_EMPTY);
    struct bytes missing = archive_bytes(a, 4, f->xattrs ? buf_bytes(&f->xattrs->missing) : BYTES_EMPTY);
    bool listed = archive_number(a, 5, f->xattrs_listed);
    bool unsettled = archive_number(a, 6, f->unsettled);
    bool has_chore = archive_number(a, 7, f->has_chore);
    if (!archive_is_loading(a))
        return;
    file_set_target(m, f, target);
    if (listed && archive_check(a, !missing.len || !missing.data[missing.len - 1], "a name has no end"))
        file_set_xattrs(m, f, rows, missing);
    if (unsettled)
        file_changed(m, f, serial);
    if (has_chore)
        file_add_chore(m, f);
}

/* `f` is NULL for loading. The same holds for names and edits. */
static void file_archive(struct archive *a, struct memory *m, struct file *f, uint64_t serial)
{
    struct volume_stat s = f ? f->stat : (struct volume_stat){0};
    ARCHIVE_PART(a, 1, stat_archive, &s);
    if (!f && !archive_check(a, s.size <= VALUE_BYTES_MAX && !file_find(m, s.ino), "a file is malformed"))
        return;
    f = f ? f : file_new(m, &s);
    parts_archive(a, m, f, serial);
    ARCHIVE_NUMBER(a, 8, f->holds);
    ARCHIVE_NUMBER(a, 9, f->opens);
    ARCHIVE_NUMBER(a, 10, f->attrs_known);
    ARCHIVE_NUMBER(a, 11, f->kept);
    ARCHIVE_NUMBER(a, 12, f->close_due);
    ARCHIVE_NUMBER(a, 13, f->children.probed);
    ARCHIVE_NUMBER(a, 14, f->children.last_gap_known);
    ARCHIVE_NUMBER(a, 15, f->contents.settled_size);
    ARCHIVE_NUMBER(a, 16, f->contents.holes_guessed);
    ARCHIVE_NUMBER(a, 17, f->children.name_bytes_lost);
    if (!archive_is_loading(a))
        return;
    f->children.n_unknown_gaps = !f->children.last_gap_known;
    m->n_kept += f->kept;
    if (f->unsettled && file_is_regular(f)) /* A hole map from the store could lack the file's last changes. */
        file_guess_holes(m, f);
}

/* The names of a directory come in byte order, so each new one splits the last gap. */
static void name_archive(struct archive *a, struct memory *m, struct name *n, uint64_t serial)
{
    uint64_t dir_ino = archive_number(a, 1, n ? n->dir->stat.ino : 0);
    uint64_t ino = archive_number(a, 2, n && n->file ? n->file->stat.ino : 0);
    struct bytes text = archive_bytes(a, 3, n ? name_text(n) : BYTES_EMPTY);
    bool gap_known = archive_number(a, 4, n && n->gap_known);
    bool unsettled = archive_number(a, 5, n && n->place == NAME_UNSETTLED);
    if (n)
        return;
    struct file *dir = file_find(m, dir_ino), *f = file_find(m, ino);
    bool fits = dir && f != dir && (f || !ino) && text.len && text.len <= KEY_COMPONENT_BYTES_MAX;
    if (!archive_check(a, fits && !name_first_from(dir, text), "a name is malformed") || !fits)
        return;
    n = name_get(m, dir, text);
    name_point(n, f);
    dir->children.n_unknown_gaps += (uint32_t)n->gap_known - (uint32_t)gap_known;
    n->gap_known = gap_known;
    if (unsettled)
        name_changed(m, n, serial);
}

static void edit_archive(struct archive *a, struct memory *m, const struct edit *e, uint64_t serial)
{
    uint64_t ino = archive_number(a, 1, e ? e->file->stat.ino : 0);
    struct kv_span span = {archive_number(a, 2, e ? e->span.from : 0), 0};
    span.to = archive_number(a, 3, e ? e->span.to : 0);
    uint64_t size_after = archive_number(a, 4, e ? e->size_after : 0);
    struct bytes data = archive_bytes(a, 5, e && !e->zeros ? bytes_of(e->data, span.to - span.from) : BYTES_EMPTY);
    if (e)
        return;
    struct file *f = file_find(m, ino);
    bool fits = f && span.from <= span.to && (!data.len || data.len == span.to - span.from);
    if (!archive_check(a, fits, "a write is malformed") || !fits)
        return;
    edit_add(m, f, serial, span, data);
    m->edits->prev->size_after = size_after;
}

static void save(struct archive *a, struct memory *m)
{
    for (struct file *f = m->files; f; f = f->hh.next)
        ARCHIVE_PART(a, TAG_FILE, file_archive, m, f, 0);
    for (struct file *f = m->files; f; f = f->hh.next)
        for (struct name *n = name_first_from(f, BYTES_EMPTY); n; n = name_first_after(f, name_text(n)))
            ARCHIVE_PART(a, TAG_NAME, name_archive, m, n, 0);
    for (const struct edit *e = m->edits; e; e = e->next)
        ARCHIVE_PART(a, TAG_EDIT, edit_archive, m, e, 0);
    archive_number(a, TAG_ROOT, m->root ? m->root->stat.ino : 0);
}

static void load(struct archive *a, struct memory *m, uint64_t serial)
{
    while (archive_has(a, TAG_FILE))
        ARCHIVE_PART(a, TAG_FILE, file_archive, m, NULL, serial);
    while (archive_has(a, TAG_NAME))
        ARCHIVE_PART(a, TAG_NAME, name_archive, m, NULL, serial);
    while (archive_has(a, TAG_EDIT))
        ARCHIVE_PART(a, TAG_EDIT, edit_archive, m, NULL, serial);
    m->root = file_find(m, archive_number(a, TAG_ROOT, 0));
    for (struct file *f = m->files, *next; f; f = next) { /* A load may have been its last reference. */
        next = f->hh.next;
        file_review(m, f);
    }
}

void memory_archive(struct archive *a, struct memory *m, uint64_t newest_serial)
{
    if (archive_is_loading(a))
        load(a, m, newest_serial);
    else
        save(a, m);
}
