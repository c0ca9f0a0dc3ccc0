/* The nodes that the kernel knows. References are not saved: their holders take them again when they are loaded. */
#include "fuse/mount/handover/state.h"

#include "fuse/core/inode/attr_archive.h"
#include "fuse/core/inode/creation.h"
#include "fuse/shared/open/orphan.h"

struct inode *node_reference_archive(struct archive *a, unsigned tag, struct mount *m, struct inode *n)
{
    uint64_t id = archive_number(a, tag, n ? n->id : 0);
    if (archive_is_loading(a))
        n = inode_find(&m->inodes, id);
    archive_check(a, n != NULL, "a saved node is missing");
    return n;
}

/* ---- nodes ---- */

static void fields_archive(struct archive *a, struct inode *n)
{
    ARCHIVE_NUMBER(a, 1, n->id);
    ARCHIVE_NUMBER(a, 2, n->ino);
    ARCHIVE_NUMBER(a, 3, n->st_ino);
    ARCHIVE_NUMBER(a, 4, n->lookups);
    ARCHIVE_NUMBER(a, 5, n->kernel_size);
    ARCHIVE_NUMBER(a, 6, n->kernel_parent);
    ARCHIVE_NUMBER(a, 7, n->type);
    ARCHIVE_NUMBER(a, 8, n->parent_unknown);
    ARCHIVE_NUMBER(a, 9, n->stale_dentry);
    ARCHIVE_NUMBER(a, 10, n->numbered);
    ARCHIVE_NUMBER(a, 11, n->locks.used);
    ARCHIVE_NUMBER(a, 12, n->locks.local);
    ARCHIVE_NUMBER(a, 13, n->locks.has_pages);
    ARCHIVE_NUMBER(a, 14, n->locks.cached);
    ARCHIVE_PART(a, 15, attr_archive, &n->last);
    ARCHIVE_NUMBER(a, 16, n->opened);
    ARCHIVE_NUMBER(a, 17, n->lineage.from);
    ARCHIVE_NUMBER(a, 18, n->lineage.to);
    ARCHIVE_NUMBER(a, 19, n->lineage.replaced);
    ARCHIVE_NUMBER(a, 20, n->kept_pages.version);
    ARCHIVE_NUMBER(a, 21, n->kept_pages.dropped_older);
    ARCHIVE_NUMBER(a, 30, n->nameless);
    ARCHIVE_NUMBER(a, 31, n->removed_here);
    ARCHIVE_NUMBER(a, 32, n->write_loss);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL, n->joined);
    archive_check(a, n->write_loss < RGKV_ERR_COUNT, "a saved error is unknown");
}

static void alias_archive(struct archive *a, struct alias *s)
{
    ARCHIVE_NUMBER(a, 1, s->id);
    ARCHIVE_NUMBER(a, 2, s->lookups);
    ARCHIVE_NUMBER(a, 3, s->kernel_size);
    ARCHIVE_NUMBER(a, 4, s->stale);
}

static void node_save(struct archive *a, struct mount *m, struct inode *n)
{
    fields_archive(a, n);
    for (struct alias *s = n->aliases; s; s = s->next)
        ARCHIVE_PART(a, 22, alias_archive, s);
    if (n->orphan)
        ARCHIVE_PART(a, 23, orphan_archive, m, n);
    if (n->creation)
        ARCHIVE_PART(a, ARCHIVE_OPTIONAL + 1, creation_archive, n->creation);
}

static void node_load(struct archive *a, struct mount *m)
{
    struct inode fields = {0};
    fields_archive(a, &fields);
    const struct inode *same = inode_find(&m->inodes, fields.id);
    bool is_new = !same || (fields.id == INODE_ROOT && !same->refs); /* A new mount has a root already. */
    if (!archive_check(a, fields.id && is_new, "a saved node has no id of its own"))
        return;
    struct inode *n = inode_ref(inode_restore(&m->inodes, &fields));
    while (archive_has(a, 22)) {
        struct alias s = {0};
        ARCHIVE_PART(a, 22, alias_archive, &s);
        inode_restore_alias(&m->inodes, n, &s);
    }
    if (archive_has(a, 23))
        ARCHIVE_PART(a, 23, orphan_archive, m, n);
    if (archive_has(a, ARCHIVE_OPTIONAL + 1)) {
        n->creation = mem_zalloc(sizeof *n->creation);
        ARCHIVE_PART(a, ARCHIVE_OPTIONAL + 1, creation_archive, n->creation);
    }
}

/* ---- names: they follow all nodes, since they refer to their parents ---- */

static void name_save(struct archive *a, const struct name *name)
{
    archive_number(a, 1, name->node->id);
    archive_number(a, 2, name->parent ? name->parent->id : 0);
    archive_bytes(a, 3, bytes_str(name->text));
    archive_number(a, 4, name->stale);
}

/* The root's name is its prefix, and has no parent. */
static void name_load(struct archive *a, struct mount *m)
{
    char text[KEY_BYTES_MAX + 1];
    struct inode *n = node_reference_archive(a, 1, m, NULL);
    struct inode *parent = n == m->inodes.root ? NULL : node_reference_archive(a, 2, m, NULL);
    archive_text(a, 3, text, sizeof text);
    bool stale = archive_number(a, 4, 0);
    if (!archive_has_failed(a))
        inode_restore_name(&m->inodes, n, parent, text, stale);
}

/* ---- the table ---- */

struct saving {
    struct archive *a;
    struct mount *m;
};

static void save_node(struct inode *n, void *arg)
{
    const struct saving *s = arg;
    ARCHIVE_PART(s->a, 2, node_save, s->m, n);
}

static void save_names(struct inode *n, void *arg)
{
    const struct saving *s = arg;
    for (const struct name *name = n->names; name; name = name->next)
        ARCHIVE_PART(s->a, 3, name_save, name);
}

void nodes_archive(struct archive *a, struct mount *m)
{
    ARCHIVE_NUMBER(a, 1, m->inodes.made);
    if (!archive_is_loading(a)) {
        inodes_each(&m->inodes, save_node, &(struct saving){a, m});
        inodes_each(&m->inodes, save_names, &(struct saving){a, m});
    }
    while (archive_has(a, 2))
        ARCHIVE_PART(a, 2, node_load, m);
    archive_check(a, !archive_is_loading(a) || m->inodes.root->refs, "the root is not among the saved nodes");
    while (archive_has(a, 3))
        ARCHIVE_PART(a, 3, name_load, m);
}

/* Only nodes that lose their last holder need the slow way. */
static void unref_or_collect(struct inode *n, void *unused)
{
    if (n->lookups || n->refs > 1)
        n->refs--;
    else
        buf_put_le64(unused, n->id);
}

void nodes_loaded(struct mount *m)
{
    struct buf unused = {0};
    inodes_each(&m->inodes, unref_or_collect, &unused);
    for (struct reader r = reader_of(buf_bytes(&unused)); r.rest.len;)
        inode_unref(&m->inodes, inode_find(&m->inodes, read_le64(&r)));
    buf_release(&unused);
}
