/* The nodes of the snapshot tree. Its open files have no state, and its listings are part of the nodes. */
#include "fuse/core/inode/attr_archive.h"
#include "fuse/virtual/snapshot/internal.h"

static void entry_archive(struct archive *a, struct snap_entry *e)
{
    ARCHIVE_NUMBER(a, 1, e->offset);
    ARCHIVE_NUMBER(a, 2, e->st_ino);
    ARCHIVE_NUMBER(a, 3, e->name_at);
    ARCHIVE_NUMBER(a, 4, e->mode);
}

static void listing_archive(struct archive *a, struct snap_listing *l)
{
    ARCHIVE_VECTOR(a, 1, entry_archive, l->entries, l->n);
    archive_buf(a, 2, &l->names);
    ARCHIVE_NUMBER(a, 3, l->complete);
    l->room = MAX(l->room, l->n);
}

static void key_archive(struct archive *a, struct snap_key *k)
{
    ARCHIVE_NUMBER(a, 1, k->entrance);
    ARCHIVE_NUMBER(a, 2, k->snapshot);
    ARCHIVE_NUMBER(a, 3, k->shard);
    ARCHIVE_NUMBER(a, 4, k->ino);
    ARCHIVE_NUMBER(a, 5, k->dir);
}

/* The tags 1 to 4 are in node_save. */
static void node_archive(struct archive *a, struct snap_node *n)
{
    ARCHIVE_NUMBER(a, 5, n->lookups);
    ARCHIVE_NUMBER(a, 6, n->opens);
    ARCHIVE_PART(a, 7, attr_archive, &n->attr);
    ARCHIVE_NUMBER(a, 8, n->reach);
    ARCHIVE_NUMBER(a, 9, n->dropped);
    ARCHIVE_PART(a, 10, listing_archive, &n->listing);
}

static void node_save(struct archive *a, struct snap_node *n)
{
    archive_number(a, 1, n->id);
    archive_number(a, 2, n->parent ? n->parent->id : 0);
    archive_bytes(a, 3, bytes_str(n->name));
    ARCHIVE_PART(a, 4, key_archive, &n->key);
    node_archive(a, n);
}

/* The entrances exist already. */
static void node_load(struct archive *a, struct snap_nodes *t)
{
    char name[KEY_COMPONENT_BYTES_MAX + 1];
    struct snap_key key = {0};
    uint64_t id = archive_number(a, 1, 0);
    struct snap_node *parent = snap_node_by_id(t, archive_number(a, 2, 0));
    archive_text(a, 3, name, sizeof name);
    ARCHIVE_PART(a, 4, key_archive, &key);
    struct snap_node *n = parent ? snap_node_add(t, id, parent, name, &key) : snap_node_by_id(t, id);
    if (!archive_check(a, n != NULL, "a saved node of a snapshot has no parent"))
        return;
    node_archive(a, n);
    snap_listing_used(t, n);
}

static void manifest_archive(struct archive *a, struct snap_manifest *f)
{
    ARCHIVE_NUMBER(a, 1, f->snapshot);
    ARCHIVE_NUMBER(a, 2, f->shown_ns);
    archive_buf(a, 3, &f->text);
}

/* The table is in the order of creation, so a parent precedes its children. */
static void snapshots_archive(struct archive *a, struct mount *m)
{
    struct snap_nodes *t = &snapshots_of(m)->nodes;
    ARCHIVE_NUMBER(a, 1, t->last_id);
    for (struct snap_node *n = t->by_id; n && !archive_is_loading(a); n = n->by_id.next)
        ARCHIVE_PART(a, 4, node_save, n);
    while (archive_has(a, 4))
        ARCHIVE_PART(a, 4, node_load, t);
    if (m->snapshots->manifest.snapshot || archive_has(a, 5))
        ARCHIVE_PART(a, 5, manifest_archive, &m->snapshots->manifest);
}

void snap_archive(struct archive *a, struct mount *m)
{
    if (m->snapshots || archive_has(a, 13))
        ARCHIVE_PART(a, 13, snapshots_archive, m);
}
