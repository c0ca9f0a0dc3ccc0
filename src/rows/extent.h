/* An *extent* is a range of a segment that holds the bytes of one data row (P113, P130). The table then stores a
 * *reference* as the row's value. Each member chooses its extents alone, and reads return the whole row.
 *
 *     reference    le32 the row's head with EXTENT_FLAG, le32 segment, le32 offset, le32 length, le64 XXH3 */
#ifndef RGKV_ROWS_EXTENT_H
#define RGKV_ROWS_EXTENT_H

#include "rows/rows.h"
#include "rows/table.h"

#define EXTENT_FLAG 0x20000000u
#define EXTENT_REFERENCE_BYTES 24u
#define EXTENT_KEY_BYTES_MAX 24u /* The key of a chunk's first slice is one byte shorter. */
/* The keys of the index of the extents (store/extents/index.h) sort behind the rows of all state machines. */
#define EXTENT_INDEX_KEYS "\xff\xff\xfe"
#define EXTENT_NOTE_KEYS EXTENT_INDEX_KEYS "n"
#define EXTENT_STRIPE_KEYS EXTENT_INDEX_KEYS "s" /* The last part of the index, and the only large one. */

static_assert(!(EXTENT_FLAG & (DATA_KEEPS_REST | DATA_FILLS_HOLE | 0xffu << DATA_BEHIND_SHIFT | DATA_FROM)),
              "no other data row has the flag");

struct extent {
    uint32_t head; /* The first bytes of the row. The extent has the rest. */
    uint32_t segment, offset, len;
    uint64_t checksum;
};

/* True for the data rows that hold a file's bytes. Only those can have an extent. */
static inline bool extent_key_fits(struct bytes key)
{
    struct reader r = reader_of(key);
    if (read_be16(&r) >= NSHARDS_MAX || read_u8(&r) != ROW_DATA)
        return false;
    read_be64(&r);
    return read_be32(&r) < CHUNK_MAP && (key.len == EXTENT_KEY_BYTES_MAX || key.len == EXTENT_KEY_BYTES_MAX - 1);
}

/* False: the stored value is the row itself. */
static inline bool extent_decode(struct bytes key, struct bytes stored, struct extent *ret_e)
{
    struct reader r = reader_of(stored);
    uint32_t head = read_le32(&r);
    if (stored.len != EXTENT_REFERENCE_BYTES || !(head & EXTENT_FLAG) || !extent_key_fits(key))
        return false;
    ret_e->head = head & ~EXTENT_FLAG;
    ret_e->segment = read_le32(&r);
    ret_e->offset = read_le32(&r);
    ret_e->len = read_le32(&r);
    ret_e->checksum = read_le64(&r);
    return true;
}

/* What a data row's stored value says about the whole row, without a read of its extent. All members agree on it. */
struct row_summary {
    uint32_t head;
    size_t len; /* With the head. */
};

static inline struct row_summary row_summary_of(struct bytes key, struct bytes stored)
{
    struct reader r = reader_of(stored);
    struct extent e;
    if (extent_decode(key, stored, &e))
        return (struct row_summary){e.head, DATA_HEAD_BYTES + (size_t)e.len};
    return (struct row_summary){read_le32(&r), stored.len};
}

#define ROW_FINGERPRINT_BYTES 16u

/* What members compare in place of a row's value (P129). For a row that can have an extent, that is le32 head,
 * le32 length and le64 XXH3 of the bytes, written into `room`. For any other row it is the value. */
static inline struct bytes row_fingerprint(struct bytes key, struct bytes stored,
                                           uint8_t room[static ROW_FINGERPRINT_BYTES])
{
    struct extent e;
    if (stored.len < DATA_HEAD_BYTES || !extent_key_fits(key))
        return stored;
    if (!extent_decode(key, stored, &e)) {
        const struct bytes data = bytes_from(stored, DATA_HEAD_BYTES);
        e = (struct extent){row_summary_of(key, stored).head, .len = (uint32_t)data.len, .checksum = hash64(data)};
    }
    le_write(room, e.head, 4);
    le_write(room + 4, e.len, 4);
    le_write(room + 8, e.checksum, 8);
    return bytes_of(room, ROW_FINGERPRINT_BYTES);
}

/* The table whose values are the stored ones: references, or whole rows. */
static inline struct table *table_unresolved(struct table *t) { return t->ops->unresolved ? t->ops->unresolved(t) : t; }

/* The snapshot `s` of `t`, for reads of table_unresolved(t). The result lives as long as `s`, which may be NULL. */
static inline struct table_snapshot *table_unresolved_snapshot(const struct table *t, struct table_snapshot *s)
{
    return t->ops->unresolved ? t->ops->unresolved_snapshot(s) : s;
}

/* True if no table takes this row from a state machine or a peer: it would pass for the index, or for a reference. */
static inline bool extent_row_is_reserved(struct bytes key, struct bytes value)
{
    return bytes_cmp(key, bytes_str(EXTENT_INDEX_KEYS)) >= 0 || extent_decode(key, value, &(struct extent){0});
}

static inline void extent_encode(const struct extent *e, struct buf *out)
{
    buf_put_le32(out, e->head | EXTENT_FLAG);
    buf_put_le32(out, e->segment);
    buf_put_le32(out, e->offset);
    buf_put_le32(out, e->len);
    buf_put_le64(out, e->checksum);
}

static inline bool extent_matches(const struct extent *e, struct bytes data)
{
    return data.len == e->len && hash64(data) == e->checksum;
}

#endif
