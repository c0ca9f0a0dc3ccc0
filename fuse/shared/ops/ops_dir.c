#include "fuse/core/inode/moved.h"
#include "fuse/shared/ops/dirhandle.h"
#include "fuse/shared/open/handle.h"
#include "fuse/shared/ops/ops.h"
#include "fuse/shared/open/siblings.h"

struct readdir_call {
    struct dir_call dir;
    size_t size;
    uint64_t off;
};

void fs_opendir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct inode *n = ops_node(req, ino);
    if (!n)
        return;
    moved_used(fuse_req_ctx(req)->pid, n, mount_now_us(mount_of(req)));
    struct dirhandle *d = dirhandle_new(mount_of(req), n);
    fi->fh = d->fh;
    if (fuse_reply_open(req, fi) == -ENOENT)
        dirhandle_released(d);
}

struct page {
    char *data;
    size_t used;
};

/* False: the page is full. */
static bool put(const struct readdir_call *c, struct page *page, const char *name, const struct stat *st,
                uint32_t offset)
{
    size_t room = c->size - page->used;
    size_t bytes = fuse_add_direntry(c->dir.call.req, page->data + page->used, room, name, st, offset);
    if (bytes > room)
        return false;
    page->used += bytes;
    return true;
}

static bool put_dots(const struct readdir_call *c, struct page *page)
{
    const struct inode *n = c->dir.d->node, *parent = inode_parent(n);
    struct stat self = {.st_mode = S_IFDIR, .st_ino = n->st_ino},
                above = {.st_mode = S_IFDIR, .st_ino = (parent ? parent : n)->st_ino};
    return (c->off > 0 || put(c, page, ".", &self, 1)) && (c->off > 1 || put(c, page, "..", &above, DIR_OFFSET_START));
}

static bool put_entry(const struct readdir_call *c, struct page *page, unsigned i)
{
    struct dirhandle *d = c->dir.d;
    const struct dir_entry *e = &d->entries[i];
    const struct inode *n = inode_of_file(&d->m->inodes, e->ino);
    struct stat st = {.st_mode = e->type, .st_ino = n ? n->st_ino : kv_ino_shown(e->ino, d->m->nshards)};
    return put(c, page, dirhandle_name(d, i), &st, dirhandle_offset(d, i));
}

static void reply_entries(struct readdir_call *c)
{
    struct page page = {.data = mem_alloc(c->size)};
    bool room = put_dots(c, &page);
    for (unsigned i = c->dir.d->next; room && i < c->dir.d->n; i++)
        room = put_entry(c, &page, i);
    dirhandle_rest(c->dir.d);
    call_reply_data(&c->dir.call, bytes_of(page.data, page.used));
    mem_free(page.data);
}

static bool covered(const struct readdir_call *c) { return c->dir.d->complete || c->dir.d->next < c->dir.d->n; }

static void serve(struct call *call, enum rgkv_err err, const char *why)
{
    struct readdir_call *c = (struct readdir_call *)call;
    if (err)
        call_reply_err(call, err, why);
    else if (covered(c))
        reply_entries(c);
    else
        dirhandle_more(c->dir.d, &c->dir, serve);
}

/* Stores a new file so that a listing includes it. The directory gets the time of the file's open, because a stat of
 * the directory may already have shown that time (attr.c). */
static void store_for_listing(struct handle *h, struct call *call, call_then *then)
{
    h->dirty.parent_ns = (int64_t)h->opened.wall_ns;
    commit_settle_briefly(h, call, then);
}

static void list(struct call *call, enum rgkv_err err, const char *why)
{
    struct readdir_call *c = (struct readdir_call *)call;
    struct handle *unlisted = handle_unlisted(call->m, call->node, call);
    if (err == RGKV_CANCELLED)
        call_reply_err(call, err, why);
    else if (unlisted)
        store_for_listing(unlisted, call, list);
    else
        dirhandle_more(c->dir.d, &c->dir, serve);
}

void fs_readdir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off, struct fuse_file_info *fi)
{
    if (dirhandle_of(fi)->node->orphan) { /* removed: not even "." and ".." are in it */
        fuse_reply_buf(req, NULL, 0);
        return;
    }
    struct readdir_call *c = call_begin(mount_of(req), req, "readdir", sizeof *c);
    struct dirhandle *d = c->dir.d = dirhandle_of(fi);
    call_node(&c->dir.call, d->node);
    c->size = dir_page_bytes(size, d->m->shared->open_dirs);
    c->off = (uint64_t)off;
    dirhandle_seek(d, c->off);
    if (covered(c))
        serve(&c->dir.call, RGKV_OK, "");
    else
        list(&c->dir.call, RGKV_OK, "");
}

void fs_releasedir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    fuse_reply_err(req, 0);
    dirhandle_released(dirhandle_of(fi));
}

/* Commits the buffered creations in the directory. */
static void dir_synced(struct call *c, enum rgkv_err err, const char *why)
{
    struct handle *h = handle_uncreated(c->m, c->node, c);
    if (err || !h)
        call_reply_err(c, err, why);
    else
        commit_settle(h, c, dir_synced);
}

void fs_fsyncdir(fuse_req_t req, fuse_ino_t ino, int datasync, struct fuse_file_info *fi)
{
    struct call *c = call_begin(mount_of(req), req, "fsyncdir", sizeof *c);
    call_node(c, dirhandle_of(fi)->node);
    dir_synced(c, RGKV_OK, "");
}
