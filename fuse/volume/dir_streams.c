#include "fuse/volume/dir_streams.h"

#include "base/hash_table.h"

/* It exists from its first page on, because many directories are opened only for fsync or openat. */
struct dir_stream {
    uint64_t handle;
    struct buf positions; /* Each has its offset, le32, and its name with a NUL. */
    UT_hash_handle hh;
};

static struct dir_stream *stream_find(const struct dir_streams *all, uint64_t handle)
{
    struct dir_stream *s;
    HASH_FIND(hh, all->by_handle, &handle, sizeof handle, s);
    return s;
}

static struct dir_stream *stream_of(struct dir_streams *all, uint64_t handle)
{
    struct dir_stream *s = stream_find(all, handle);
    if (s)
        return s;
    s = mem_zalloc(sizeof *s);
    s->handle = handle;
    HASH_ADD(hh, all->by_handle, handle, sizeof s->handle, s);
    return s;
}

static void stream_free(struct dir_stream *s)
{
    buf_release(&s->positions);
    mem_free(s);
}

uint64_t dir_stream_open(struct dir_streams *all) { return ++all->last_handle; }

void dir_stream_close(struct dir_streams *all, uint64_t handle)
{
    struct dir_stream *s = stream_find(all, handle);
    if (!s)
        return;
    HASH_DEL(all->by_handle, s);
    stream_free(s);
}

struct buf *dir_stream_begin_page(struct dir_streams *all, uint64_t handle)
{
    struct dir_stream *s = stream_of(all, handle);
    buf_clear(&s->positions);
    return &s->positions;
}

void dir_position_put(struct buf *positions, uint32_t offset, struct bytes name)
{
    buf_put_le32(positions, offset);
    buf_put(positions, name);
    buf_put_u8(positions, 0);
}

bool dir_stream_find(const struct dir_streams *all, uint64_t handle, uint64_t offset, struct buf *ret_name)
{
    const struct dir_stream *s = stream_find(all, handle);
    for (struct reader r = reader_of(s ? buf_bytes(&s->positions) : BYTES_EMPTY); r.ok && r.rest.len;) {
        uint32_t its_offset = read_le32(&r);
        struct bytes name = bytes_take_field(&r.rest, 0);
        if (its_offset == offset) {
            buf_set(ret_name, name);
            return true;
        }
    }
    return false;
}

unsigned dir_streams_count(const struct dir_streams *all) { return HASH_COUNT(all->by_handle); }

void dir_streams_release(struct dir_streams *all)
{
    struct dir_stream *s = all->by_handle;
    HASH_CLEAR(hh, all->by_handle);
    for (struct dir_stream *next; s; s = next) {
        next = s->hh.next;
        stream_free(s);
    }
}

/* `s` is NULL for loading. */
static void stream_archive(struct archive *a, struct dir_streams *all, struct dir_stream *s)
{
    uint64_t handle = archive_number(a, 1, s ? s->handle : 0);
    archive_buf(a, 2, &stream_of(all, handle)->positions);
}

void dir_streams_archive(struct archive *a, struct dir_streams *all)
{
    ARCHIVE_NUMBER(a, 1, all->last_handle);
    for (struct dir_stream *s = all->by_handle; s; s = s->hh.next)
        ARCHIVE_PART(a, 2, stream_archive, all, s);
    while (archive_has(a, 2))
        ARCHIVE_PART(a, 2, stream_archive, all, NULL);
}
