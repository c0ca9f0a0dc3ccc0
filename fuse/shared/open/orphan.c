#include "fuse/shared/open/orphan.h"

#include "fuse/shared/open/state.h"
#include "fuse/shared/open/write_buffer.h"

struct orphan {
    struct mount *m;
    struct buf content;
};

static enum rgkv_err fits(const struct orphan *o, uint64_t bytes)
{
    if (bytes > ORPHAN_BYTES_MAX)
        return RGKV_TOO_LARGE;
    return o->m->shared->orphan_bytes - o->content.len + bytes > ORPHANS_BYTES_MAX ? RGKV_NO_SPACE : RGKV_OK;
}

static void set_size(struct orphan *o, uint64_t bytes)
{
    size_t before = o->content.len;
    if (bytes > before)
        memset(buf_grow(&o->content, bytes - before), 0, bytes - before);
    o->content.len = bytes;
    o->m->shared->orphan_bytes += bytes - before;
}

void orphan_begin(struct mount *m, struct inode *n)
{
    n->orphan = mem_zalloc(sizeof *n->orphan);
    n->orphan->m = m;
}

enum rgkv_err orphan_apply(struct inode *n, const struct write_buffer *s)
{
    struct orphan *o = n->orphan;
    size_t before = o->content.len;
    enum rgkv_err err = fits(o, write_buffer_size(s, before));
    if (err)
        return err;
    write_buffer_apply(s, &o->content);
    o->m->shared->orphan_bytes += o->content.len - before;
    return RGKV_OK;
}

enum rgkv_err orphan_resize(struct inode *n, uint64_t length)
{
    enum rgkv_err err = fits(n->orphan, length);
    if (!err)
        set_size(n->orphan, length);
    return err;
}

enum rgkv_err orphan_write(struct inode *n, uint64_t offset, struct bytes data, bool append)
{
    struct orphan *o = n->orphan;
    if (append)
        offset = o->content.len;
    if (offset > ORPHAN_BYTES_MAX)
        return RGKV_TOO_LARGE;
    enum rgkv_err err = orphan_resize(n, MAX(o->content.len, offset + data.len));
    if (!err && data.len)
        memcpy(o->content.data + offset, data.data, data.len);
    return err;
}

struct bytes orphan_read(const struct inode *n, uint64_t offset, size_t size)
{
    struct bytes content = buf_bytes(&n->orphan->content);
    if (offset >= content.len)
        return BYTES_EMPTY;
    return bytes_first(bytes_from(content, offset), MIN(size, content.len - offset));
}

uint64_t orphan_size(const struct inode *n) { return n->orphan->content.len; }

void orphan_free(struct inode *n)
{
    if (!n->orphan)
        return;
    n->orphan->m->shared->orphan_bytes -= n->orphan->content.len;
    buf_release(&n->orphan->content);
    mem_free(n->orphan);
    n->orphan = NULL;
}

void orphan_archive(struct archive *a, struct mount *m, struct inode *n)
{
    if (archive_is_loading(a))
        orphan_begin(m, n);
    archive_buf(a, 1, &n->orphan->content);
    if (archive_bytes(a, 2, BYTES_EMPTY).len) /* Release 0.16.0 saves attributes here if it has copied a stored file. */
        archive_fail(a, "a file that was removed under a much older release is still open: close it, or remount");
    if (archive_is_loading(a))
        m->shared->orphan_bytes += n->orphan->content.len;
}
