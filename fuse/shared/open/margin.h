/* Decides whether a write may be acknowledged before its commit (kv/usage/margin.h). A recent reply must have reported
 * a margin for all writes of its kind that the mount has buffered. For a write in place that is a reply for the same
 * open file; for new values, see margins.h. Pure. */
#ifndef RGKV_FUSE_MARGIN_H
#define RGKV_FUSE_MARGIN_H

#include "fuse/shared/open/write_buffer.h"

#define MARGIN_US 2000000u /* A mount notices a lowered limit or a full disk within this time. */

struct margin { /* {0} covers nothing. */
    uint64_t bytes, reported_us;
};

static inline bool margin_covers(const struct margin *m, uint64_t growth_bytes, uint64_t now_us)
{
    return m->bytes && growth_bytes <= m->bytes && now_us - m->reported_us < MARGIN_US;
}

/* Returns the most that a write adds to a directory's usage, after the writes of `b` to a file of `size` bytes. Each
 * touched chunk may be a hole. A gap after the end counts, too, since limits below the top level charge for holes. */
static inline uint64_t margin_growth(const struct write_buffer *b, uint64_t size, uint64_t offset, size_t len)
{
    uint64_t first = offset / VALUE_CHUNK_BYTES, end = (offset + len + VALUE_CHUNK_BYTES - 1) / VALUE_CHUNK_BYTES;
    const struct kv_range *last = b->n ? &b->ranges[b->n - 1] : NULL;
    bool shares_chunk = last && len && (last->offset + last->len - 1) / VALUE_CHUNK_BYTES == first;
    return (end - first - shares_chunk) * VALUE_CHUNK_BYTES + offset - MIN(offset, size);
}

#endif
