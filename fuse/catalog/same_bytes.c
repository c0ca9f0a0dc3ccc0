#include "fuse/catalog/same_bytes.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"

#define PIECE_BYTES (256u << 10)

struct side {
    int fd;
    uint8_t *piece;
    ssize_t len; /* Less than PIECE_BYTES only at the end of the file. -1: the read has failed. */
};

static void read_piece(struct side *s, off_t at)
{
    ssize_t n = 1;
    for (s->len = 0; n > 0 && s->len < PIECE_BYTES; s->len = n < 0 ? -1 : s->len + n)
        n = pread(s->fd, s->piece + s->len, PIECE_BYTES - (size_t)s->len, at + s->len);
}

/* Returns the offset of the next data, or `at` if the file system does not report holes. */
static off_t next_data(const struct side *s, off_t at, off_t size)
{
    off_t data = lseek(s->fd, at, SEEK_DATA);
    return data >= 0 ? data : errno == ENXIO ? MAX(at, size) : at;
}

static enum same_bytes compare(struct side *a, struct side *b, bool (*goes_on)(void *, uint64_t), void *arg)
{
    struct stat st;
    if (fstat(a->fd, &st))
        return BYTES_UNREADABLE;
    bool has_holes = st.st_size > PIECE_BYTES && st.st_blocks * 512 < st.st_size;
    for (off_t at = 0; true; at += PIECE_BYTES) {
        if (has_holes && next_data(a, at, st.st_size) > at)
            at = MIN(next_data(a, at, st.st_size), next_data(b, at, st.st_size));
        read_piece(a, at);
        if (a->len >= 0)
            read_piece(b, at);
        if (a->len < 0 || b->len < 0)
            return BYTES_UNREADABLE;
        if (!bytes_eq(bytes_of(a->piece, (size_t)a->len), bytes_of(b->piece, (size_t)b->len)))
            return BYTES_DIFFER;
        if (!goes_on(arg, (uint64_t)a->len))
            return BYTES_STOPPED;
        if (a->len < PIECE_BYTES)
            return BYTES_SAME;
    }
}

/* The file may have been replaced by a FIFO, so the open must not block. */
static struct side side_open(const char *path)
{
    uint8_t *piece = mem_alloc(PIECE_BYTES);
    return (struct side){.fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC), .piece = piece};
}

static void side_close(const struct side *s)
{
    int cause = errno;
    if (s->fd >= 0)
        close(s->fd);
    mem_free(s->piece);
    errno = cause;
}

enum same_bytes same_bytes(const char *path_a, const char *path_b, bool (*goes_on)(void *arg, uint64_t piece_bytes),
                           void *arg)
{
    struct side a = side_open(path_a), b = a.fd < 0 ? (struct side){.fd = -1} : side_open(path_b);
    enum same_bytes result = b.fd < 0 ? BYTES_UNREADABLE : compare(&a, &b, goes_on, arg);
    side_close(&a);
    side_close(&b);
    return result;
}
