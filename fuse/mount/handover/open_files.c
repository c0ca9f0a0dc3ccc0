/* All that the kernel has open, in the order of the file handles. */
#include "fuse/mount/handover/state.h"

#include "fuse/shared/ops/dirhandle.h"
#include "fuse/mount/route/virtual_trees.h"

static void dir_entry_archive(struct archive *a, struct dir_entry *e)
{
    ARCHIVE_NUMBER(a, 1, e->name_at);
    ARCHIVE_NUMBER(a, 2, e->ino);
    ARCHIVE_NUMBER(a, 3, e->type);
    ARCHIVE_NUMBER(a, 4, e->offset);
}

/* The current round is saved, since the mount may have forgotten its offsets. The next one reads all shards. */
static void open_dir_archive(struct archive *a, struct mount *m, struct dirhandle *d)
{
    struct inode *n = node_reference_archive(a, 1, m, d ? d->node : NULL);
    if (!n)
        return;
    if (!d)
        d = dirhandle_new(m, n);
    archive_buf(a, 2, &d->after);
    ARCHIVE_NUMBER(a, 3, d->after_offset);
    ARCHIVE_VECTOR(a, 4, dir_entry_archive, d->entries, d->n);
    archive_buf(a, 5, &d->names);
    ARCHIVE_NUMBER(a, 6, d->next);
    ARCHIVE_NUMBER(a, 7, d->complete);
    d->cap = MAX(d->cap, d->n);
    if (archive_is_loading(a) && !archive_has_failed(a))
        dirhandle_rest(d);
}

/* `object` is NULL for loading, which calls fh_new once. */
static void object_archive(struct archive *a, struct mount *m, enum fh_kind kind, void *object)
{
    if (kind == FH_FILE)
        open_file_archive(a, m, object);
    else if (kind == FH_DIR)
        open_dir_archive(a, m, object);
    else if (archive_check(a, virtual_handle_of(kind) != NULL, "a file of an unknown kind is open"))
        virtual_handle_of(kind)->archive(a, m, object);
}

static void open_archive(struct archive *a, struct mount *m, uint64_t fh, enum fh_kind kind)
{
    void *object = fh_object(fh);
    ARCHIVE_NUMBER(a, 1, fh);
    ARCHIVE_NUMBER(a, 2, kind);
    if (object || archive_check(a, fh_skip_to(fh), "the saved file handles are out of order"))
        ARCHIVE_PART(a, 3, object_archive, m, kind, object);
}

void open_files_archive(struct archive *a, struct mount *m)
{
    enum fh_kind kind;
    for (uint64_t fh = 0; !archive_is_loading(a) && (fh = fh_next(fh, &kind));)
        ARCHIVE_PART(a, 1, open_archive, m, fh, kind);
    while (archive_has(a, 1))
        ARCHIVE_PART(a, 1, open_archive, m, 0, 0);
}
