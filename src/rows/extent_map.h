/* A *map* says which extents (extent.h) of one member hold the bytes of a part of a file (V17).
 *
 * The request is a local read (V14, P150): a KV_GET with KV_MAP and the length 0. It never goes to the leader. The map
 * begins at `offset`, and ends with that offset's *window* at the latest. It may leave out any bytes.
 *
 *     reply    le64 group, le64 member, and the pieces in any order
 *     piece    the fields of struct map_piece, little-endian
 *
 * With a length above 0, the request is a *mixed read*. The sender's view must have FORMAT_KEYS. The reply names the
 * extents in the range, and has all other bytes itself. If the range has no extent, the reply is that of an ordinary
 * read. Otherwise the reply is shorter than an ordinary one, which is how the client tells them apart:
 *
 *     reply    the bytes that no piece covers, the pieces in the order of the file, and le32 the number of pieces */
#ifndef RGKV_ROWS_EXTENT_MAP_H
#define RGKV_ROWS_EXTENT_MAP_H

#include "base/bytes.h"

#define KV_MAP 0x80000000u /* The highest flag of a request, which enum kv_flag cannot hold. FORMAT_EXTENTS. */
#define MAP_WINDOW_BYTES (8u << 20)
#define MAP_PIECES_MAX 2048u
#define COLD_ROWS_OF_MAP UINT16_MAX /* As cold_range.rows (cold.h): prefetch a map's references, not their extents. */

/* A map ends after so many bytes of rows without an extent. Unaligned writes leave such rows between the extents. */
static inline size_t map_whole_bytes_max(size_t pieces) { return (64u << 10) + pieces * (4u << 10); }

/* The replica whose segments a map names. */
struct map_source {
    uint64_t gid, member;
};

struct map_piece {
    uint32_t from, len; /* In the window, or in the range of a mixed read. */
    uint32_t skip;      /* The bytes of the extent before the piece. */
    uint32_t segment, offset, extent_len;
    uint64_t checksum; /* Of the whole extent. */
};

#define MAP_PIECE_BYTES 32u

/* Compares two pieces for qsort(). */
static inline int map_piece_order(const void *a, const void *b)
{
    const struct map_piece *x = a, *y = b;
    return (x->from > y->from) - (x->from < y->from);
}

static inline bool map_source_eq(struct map_source a, struct map_source b)
{
    return a.gid == b.gid && a.member == b.member;
}

static inline void map_source_put(struct buf *out, struct map_source s)
{
    buf_put_le64(out, s.gid);
    buf_put_le64(out, s.member);
}

static inline struct map_source map_source_take(struct reader *r)
{
    uint64_t gid = read_le64(r);
    return (struct map_source){gid, read_le64(r)};
}

static inline void map_piece_put(struct buf *out, const struct map_piece *p)
{
    buf_put_le32(out, p->from);
    buf_put_le32(out, p->len);
    buf_put_le32(out, p->skip);
    buf_put_le32(out, p->segment);
    buf_put_le32(out, p->offset);
    buf_put_le32(out, p->extent_len);
    buf_put_le64(out, p->checksum);
}

/* A piece that is empty, or exceeds its window or its extent, fails the reader. */
static inline struct map_piece map_piece_take(struct reader *r)
{
    struct map_piece p;
    p.from = read_at_most(r, sizeof(uint32_t), MAP_WINDOW_BYTES);
    p.len = read_at_most(r, sizeof(uint32_t), MAP_WINDOW_BYTES - p.from);
    p.skip = read_at_most(r, sizeof(uint32_t), VALUE_CHUNK_BYTES);
    p.segment = read_le32(r);
    p.offset = read_at_most(r, sizeof(uint32_t), INT32_MAX);
    p.extent_len = read_at_most(r, sizeof(uint32_t), VALUE_CHUNK_BYTES);
    p.checksum = read_le64(r);
    r->ok &= p.len && p.skip + p.len <= p.extent_len;
    return p;
}

#endif
