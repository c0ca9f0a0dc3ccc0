/* After a failed O_DIRECT write beyond the end, the kernel may truncate the file to the size that it saw last
 * (fuse_direct_IO). That would remove what other mounts have appended, and refused writes that wait for space. The
 * request looks like a program's ftruncate, so the mount refuses it only where it would remove such bytes. Pure.
 * io_uring causes the same truncation without O_DIRECT: see ops_uring_refuses_truncate. */
#ifndef RGKV_FUSE_FAILED_DIRECT_H
#define RGKV_FUSE_FAILED_DIRECT_H

#include "fuse/shared/open/write_buffer.h"

struct failed_direct {
    bool has_failed;      /* The latest write call has O_DIRECT and has failed, and no truncation has followed. */
    uint64_t latest_end;  /* Of the latest write. A write that begins there may be a part of the same call. */
    uint64_t written_end; /* The highest end of the successful writes since the last truncation. */
};

static inline void failed_direct_write_begins(struct failed_direct *d, uint64_t offset, size_t len)
{
    d->has_failed &= offset == d->latest_end;
    d->latest_end = offset + len;
}

static inline void failed_direct_write_ends(struct failed_direct *d, uint64_t end, bool is_direct, bool has_failed)
{
    d->has_failed |= is_direct && has_failed;
    d->written_end = MAX(d->written_end, has_failed ? 0 : end);
}

/* True if a truncation to `size` would remove bytes that the kernel may not know of. */
static inline bool failed_direct_would_lose(const struct failed_direct *d, uint64_t size, uint64_t stored_size,
                                            const struct write_buffer *pending)
{
    bool replaces_stored = write_buffer_is_value(pending) && !pending->fresh;
    return write_buffer_size(pending, 0) > size || (!replaces_stored && stored_size > MAX(size, d->written_end));
}

#endif
