/* Listings. An offset stands for a name (state/dir_offsets.h).
 *
 * The kernel does not cache listings. A stream could read such a copy unseen, and after a change continue from an
 * offset that the mount has forgotten. */
#include "fuse/volume/ops.h"

#define ENTRY_BYTES_MIN 160u /* In a reply. */

static void reply_opened(struct request *r, const struct volume_result *result)
{
    r->fi.fh = dir_stream_open(&r->vm->dir_streams);
    fuse_reply_open(r->call.req, &r->fi);
    call_end(&r->call);
}

void vol_opendir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct request *r = request_begin(req, "opendir");
    r->fi = *fi;
    request_run(r, &(struct volume_call){.op = VOLUME_GETATTR, .ino = ino_of_id(r->vm, id)}, reply_opened);
}

void vol_releasedir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    dir_stream_close(&volume_mount_of(req)->dir_streams, fi->fh);
    fuse_reply_err(req, 0);
}

struct page {
    struct request *r;
    char *data;
    size_t used;
};

static bool fits(const struct page *p, const char *name)
{
    return fuse_add_direntry_plus(p->r->call.req, NULL, 0, name, NULL, 0) <= p->r->size - p->used;
}

/* The kernel counts a lookup of a `whole` file. */
static void put(struct page *p, const char *name, const struct volume_stat *file, bool whole, uint32_t next)
{
    struct fuse_entry_param entry = entry_of_file(p->r->vm, file);
    if (whole)
        volume_hold(p->r->vm->volume, file->ino);
    else
        entry.ino = 0;
    p->used += fuse_add_direntry_plus(p->r->call.req, p->data + p->used, p->r->size - p->used, name, &entry, next);
}

static void put_dots(struct page *p, uint64_t parent)
{
    if (p->r->dir_offset == 0)
        put(p, ".", &(struct volume_stat){.ino = p->r->asked.ino, .mode = S_IFDIR}, false, 1);
    if (p->r->dir_offset <= 1)
        put(p, "..", &(struct volume_stat){.ino = parent, .mode = S_IFDIR}, false, DIR_OFFSET_START);
}

/* The kernel may use none of the page, and then asks for the same offset again. */
static void reply_page(struct request *r, const struct volume_result *result)
{
    struct volume_mount *vm = r->vm;
    struct page p = {.r = r, .data = mem_alloc(r->size)};
    uint64_t dir = r->asked.ino;
    struct buf *positions = dir_stream_begin_page(&vm->dir_streams, r->fi.fh);
    if (r->asked.name.len)
        dir_position_put(positions, (uint32_t)r->dir_offset, r->asked.name);
    put_dots(&p, result->parent);
    ARRAY_FOR_EACH(const struct volume_dirent, e, result->entries, result->n_entries) {
        const char *name = (const char *)e->name.data;
        if (!fits(&p, name))
            break;
        if (is_control_name(vm, id_of_ino(vm, dir), name))
            continue;
        uint32_t offset = dir_offsets_add(&vm->m->dir_offsets, dir, name);
        dir_position_put(positions, offset, e->name);
        put(&p, name, &e->file, !e->partial, offset);
    }
    call_reply_data(&r->call, bytes_of(p.data, p.used));
    mem_free(p.data);
}

/* The kernel's buffer is at least a page. A seek to a forgotten offset begins the names again, as on a shared mount. */
void vol_readdirplus(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi)
{
    struct request *r = request_begin(req, "readdir");
    size = dir_page_bytes(size, dir_streams_count(&r->vm->dir_streams));
    struct volume_call c = {.op = VOLUME_READDIR, .ino = ino_of_id(r->vm, id), .length = size / ENTRY_BYTES_MIN};
    struct buf after = {0};
    r->fi = *fi;
    r->size = size;
    r->dir_offset = (uint64_t)off;
    if (off > DIR_OFFSET_START && (dir_stream_find(&r->vm->dir_streams, fi->fh, r->dir_offset, &after) ||
                                   dir_offsets_find(&r->call.m->dir_offsets, c.ino, r->dir_offset, &after)))
        c.name = buf_bytes(&after);
    request_run(r, &c, reply_page);
    buf_release(&after);
}
