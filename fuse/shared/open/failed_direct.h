/* After a failed O_DIRECT write beyond the end, the kernel may truncate the file to the size that it saw last
 * (fuse_direct_IO). That would remove what other mounts have appended. The request looks like a program's ftruncate,
 * so the mount refuses either one unless it is harmless. io_uring causes the same without O_DIRECT, too. Pure. */
#ifndef RGKV_FUSE_FAILED_DIRECT_H
#define RGKV_FUSE_FAILED_DIRECT_H

#include "base/base.h"

struct failed_direct {
    bool has_failed;     /* The latest write call was direct and has failed, and no truncation has followed. */
    uint64_t latest_end; /* Of the latest write. A write that begins there may be a part of the same call. */
    uint64_t own_end;    /* The size that the descriptor's truncation and writes have made; 0 after lost writes. */
};

static inline void failed_direct_write_begins(struct failed_direct *d, uint64_t offset, size_t len)
{
    d->has_failed &= offset == d->latest_end;
    d->latest_end = offset + len;
}

static inline void failed_direct_write_ends(struct failed_direct *d, uint64_t end, bool is_direct, bool has_failed)
{
    d->has_failed |= is_direct && has_failed;
    d->own_end = MAX(d->own_end, has_failed ? 0 : end);
}

/* True if the file may be truncated: this descriptor has set the size, and the kernel knows it. The kernel's own
 * truncation then cuts off only parts of the failed write. */
static inline bool failed_direct_allows(const struct failed_direct *d, uint64_t size, uint64_t kernel_size)
{
    return size == d->own_end && size == kernel_size;
}

#endif
