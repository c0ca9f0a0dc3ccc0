#include "fuse/shared/open/attr.h"

#include "fuse/core/call/root.h"
#include "fuse/shared/open/handle.h"
#include "fuse/shared/open/state.h"
#include "kv/mode.h"
#include "kv/parent_time.h"
#include "fuse/shared/open/orphan.h"
#include "fuse/shared/open/lineage.h"

#define BLOCK_BYTES (1u << 20) /* what copying programs take as their unit: one Put */

void attr_stat(const struct mount *m, const struct kv_attr *a, const struct inode *n, struct stat *ret_st)
{
    attr_stat_as(m, a, n->st_ino, ret_st);
    if (n->nameless && !a->indexed)
        ret_st->st_nlink = 0;
}

void attr_stat_as(const struct mount *m, const struct kv_attr *a, uint64_t st_ino, struct stat *ret_st)
{
    uint64_t size = mode_is_special(a) ? 0 : a->size;
    *ret_st = (struct stat){
        .st_ino = st_ino,
        .st_mode = attr_mode_here(m, mode_shown(a), a->security),
        .st_nlink = MAX(a->links, 1), /* of a directory 1: "unknown", so that no program counts subdirectories by it */
        .st_uid = a->uid,
        .st_gid = a->gid,
        .st_size = (off_t)size,
        .st_blksize = BLOCK_BYTES,
        .st_blocks = (blkcnt_t)((MIN(size, kv_attr_allocated(a)) + 511) / 512),
        .st_atim = timespec_of_ns(a->atime_ns),
        .st_mtim = timespec_of_ns(a->mtime_ns),
        .st_ctim = timespec_of_ns(a->ctime_ns),
    };
}

bool attr_whole(const struct kv_attr *a) { return a->type != 0 && (a->mode || a->ctime_ns); }

void attr_seen(struct mount *m, struct inode *n, const struct kv_attr *a)
{
    if (n->ino && a->ino && a->ino != n->ino)
        return; /* These are the attributes of another file. */
    if (attr_whole(a)) {
        n->last = *a;
    } else if (a->version) {
        n->last.version = n->last.base = a->version;
        n->last.size = a->size;
        n->last.hole_bytes = n->last.origin = 0; /* A recorded result does not tell. */
    }
    inode_is(&m->inodes, n, a->ino);
}

void attr_changed(struct mount *m, struct inode *n, const struct kv_reply *r, enum attr_change how)
{
    if (!r || !r->has_attr)
        return;
    if (how == ATTR_REPLACED)
        n->lineage.replaced = MAX(n->lineage.replaced, r->attr.version);
    else if (how == ATTR_IN_PLACE)
        lineage_add(&n->lineage, r->base_before, r->attr.version);
    else if (attr_whole(&r->attr)) /* an append keeps the base */
        lineage_add(&n->lineage, r->attr.base, r->attr.version);
    if (r->attr.version == n->lineage.to)
        n->lineage.size = r->attr.size;
    attr_seen(m, n, &r->attr);
}

/* Returns the handle whose buffered changes a stat through `node_id` shows, or NULL. A hidden value is shown only
 * through its writer's node id, because the readers of the old value need the old size (version.h). */
static struct handle *writer_of(const struct inode *n, uint64_t node_id)
{
    struct handle *newest = NULL;
    for (struct handle *h = n->dirty; h; h = h->dirty.node_next) {
        if (!handle_is_dirty(h) || h->commit.failed)
            continue;
        if (handle_hides_value(h) && h->node_id == node_id)
            return h;
        if (!handle_hides_value(h) && (!newest || h->dirty.mtime_ns > newest->dirty.mtime_ns))
            newest = h;
    }
    return newest;
}

/* Returns the size of the stored file `a` with all acknowledged changes in place, whichever process has made them. The
 * kernel keeps one size for all processes, and ends asynchronous reads and mappings there. */
static uint64_t size_in_place(const struct inode *n, const struct kv_attr *a)
{
    /* The reply to a commit may have overtaken the one that brought `a`. */
    bool is_overtaken = handles_include_writer(n) && lineage_outdates(&n->lineage, a->version);
    uint64_t size = is_overtaken ? MAX(a->size, n->lineage.size) : a->size;
    for (const struct handle *h = n->dirty; h; h = h->dirty.node_next)
        if (!h->commit.failed && !handle_hides_value(h))
            size = dirty_size(h, size);
    return size;
}

/* Another mount has created the file first. The node is that file then, and is gone when the store lacks it. */
static bool lost_creation(const struct inode *n) { return n->ino && n->ino != n->id; }

static struct kv_attr created_attr(const struct handle *h)
{
    return (struct kv_attr){
        .type = KV_FILE, .mode = h->dirty.mode, .uid = h->dirty.uid, .gid = h->dirty.gid, .size = dirty_size(h, 0),
        .atime_ns = h->dirty.mtime_ns, .mtime_ns = h->dirty.mtime_ns, .ctime_ns = h->dirty.mtime_ns,
    };
}

/* Advances the directory's times as if its buffered creations were stored. A listing first stores the creations that it
 * must show, and each of them changes the directory's times. tar(1) fails if the times change while it lists, so the
 * new times are shown beforehand. */
static void add_buffered_creations(const struct mount *m, const struct inode *dir, struct kv_attr *shown)
{
    unsigned n = 0;
    int64_t newest_ns = 0, ctime_ns = shown->ctime_ns;
    for (const struct handle *h = m->shared->dirty; h; h = h->dirty.next) {
        if (!h->dirty.created || h->commit.failed || inode_parent(h->node) != dir)
            continue;
        int64_t created_ns = (int64_t)h->opened.wall_ns;
        bool may_be_stored = handle_committing(h) || mount_format(m) < FORMAT_HOLDS;
        ctime_ns = may_be_stored ? MAX(ctime_ns, created_ns) : kv_parent_time_ns(ctime_ns, created_ns);
        newest_ns = MAX(newest_ns, created_ns);
        n++;
    }
    if (n && inode_is_top(dir))
        *shown = root_attr_after(m->root, n, newest_ns);
    else if (ctime_ns != shown->ctime_ns)
        shown->mtime_ns = shown->ctime_ns = ctime_ns;
}

bool attr_seen_by(const struct mount *m, struct inode *n, const struct kv_attr *a, uint64_t node_id, struct stat *ret_st)
{
    struct handle *h = a ? writer_of(n, node_id) : lost_creation(n) ? NULL : handle_creating(n);
    if (!a && !h)
        return false;
    struct kv_attr shown = a ? *a : created_attr(h);
    uint64_t allocated = a ? kv_attr_allocated(a) : 0;
    if (a)
        shown.size = size_in_place(n, a);
    if (!allocated && shown.size && (handles_may_be_mapped(n) || (!h && n->dirty)))
        allocated = 1; /* tar(1) does not read a file without blocks. */
    if (h) {
        allocated = dirty_allocated(h, allocated) + (a ? write_buffer_appended(dirty_oldest_buffer(h), a) : 0);
        shown.size = MAX(dirty_size(h, shown.size), a ? write_buffer_appended(dirty_oldest_buffer(h), a) : 0);
        shown.mtime_ns = shown.ctime_ns = MAX(dirty_show_time(h), shown.mtime_ns);
        if (a && h->dirty.clear_suid)
            shown.mode = kv_attr_mode_cleared(&shown);
        dirty_apply_attrs(h, &shown);
        if (!a && attr_passes_acl_on(inode_parent(n))) /* Only the store knows what the list will allow. */
            shown.mode &= ~(uint32_t)(S_IRWXG | S_IRWXO);
    }
    if (shown.type == KV_DIR)
        add_buffered_creations(m, n, &shown);
    shown.hole_bytes = shown.size - MIN(shown.size, allocated);
    attr_stat(m, &shown, n, ret_st);
    return true;
}

bool attr_hands_down(const struct inode *dir) { return dir->last.mode & S_ISGID; }

uint32_t attr_new_gid(const struct inode *dir, const struct fuse_ctx *who) { return attr_hands_down(dir) ? dir->last.gid : who->gid; }

bool attr_passes_acl_on(const struct inode *dir) { return dir && dir->last.security & SECURITY_DEFAULT_ACL; }

/* The store applies the umask if the directory's default ACL has been removed meanwhile. */
void attr_new_mode(const struct inode *dir, const struct fuse_ctx *who, struct kv_request *q)
{
    q->umask = attr_passes_acl_on(dir) ? who->umask & ACCESSPERMS : 0;
    q->mode &= attr_passes_acl_on(dir) ? ~0u : ~(who->umask & ACCESSPERMS);
}

bool attr_detached(const struct mount *m, const struct inode *n, struct stat *ret_st)
{
    if (!n->last.type)
        return false;
    struct kv_attr shown = n->last;
    if (n->orphan) {
        shown.size = orphan_size(n);
        shown.hole_bytes = 0;
    }
    attr_stat(m, &shown, n, ret_st);
    ret_st->st_nlink = 0;
    return true;
}
