/* The index of a table's extents: rows of the inner table that no reader of the extent table sees. They change in the
 * same batch as the references, so both agree after any crash. The module is pure. Each key begins with
 * EXTENT_INDEX_KEYS:
 *
 *     'a'                    root: le64 serial, first unswept segment, dead bytes, le32 newest segment. Once own
 *                            segments are reserved, also le32 the first unswept one and le32 their end
 *     'b' be16 shard         shard: le64 bytes of its listed extents, le64 the estimated part in deleted ranges
 *     'd' be32 segment       dead: the extents that are gone and still take space (intervals.h), then le64 the serial
 *                            of the last addition
 *     'l' be32 segment       live: the listed extents (intervals.h)
 *     'n' a row's key        note: the row is bad (mend.c). The value is u8 1
 *     'r' be64 serial        deleted range that the stripes still list: le64 estimated bytes, le16 length of its first
 *                            key, that key, its end
 *     's' 15 bytes of a key  stripe: the extents of 16 chunks of a generation. For each: u8 length of its row's key,
 *                            the key from byte 14 on in 10 bytes, le32 segment, offset, length
 *
 * The stripes let a deletion find its extents without reading other rows. A deleted range may have terabytes, so its
 * batch only records it. The *serial* grows with each batch that changes the index. */
#ifndef RGKV_STORE_EXTENTS_INDEX_H
#define RGKV_STORE_EXTENTS_INDEX_H

#include "rows/extent.h"
#include "rows/table.h"
#include "store/extents/intervals.h"
#include "store/wal/places.h"

/* The numbers from here on name the table's own segments. They say nothing about the age of a segment of the log. */
#define OWN_SEGMENT_FIRST 0x80000000u
static inline bool segment_is_own(uint32_t segment) { return segment >= OWN_SEGMENT_FIRST; }

struct index_own {
    uint32_t unswept; /* Each own segment below is closed, and was swept since. */
    uint32_t end;     /* No own segment from here on has a file. */
};

struct index_root {
    uint64_t serial;  /* 0: the table has no index. */
    uint64_t unswept; /* Each segment below has left the log, and was swept since. 0: none was ever linked. */
    uint64_t dead_bytes;
    uint32_t newest; /* No extent lies in a later segment of the log. */
    struct index_own own;
};

struct index_shard {
    _Atomic uint64_t bytes, deleted_bytes;
};

/* The root and the shard rows, in memory. One thread at a time may use it, unless a function says otherwise. */
struct extent_index {
    struct table *table;
    struct index_root root;
    uint64_t stored_unswept;            /* root.unswept as last stored. Callers raise root.unswept between batches. */
    uint64_t deleted_bytes;             /* Of all shards. */
    struct index_shard *_Atomic shards; /* NSHARDS_MAX of them, or NULL before the first extent. */
};

MUST_USE enum rgkv_err extent_index_load(struct extent_index *x, struct table *t); /* Release it after an error too. */
void extent_index_release(struct extent_index *x);
/* Estimates the bytes of the extents in [from, to). Any thread may call. It reads the table only for a shard whose data
 * the range covers in part. */
uint64_t extent_index_bytes(const struct extent_index *x, struct bytes from, struct bytes to);
/* Sets the range of the stripes that may list keys of [from, to). */
void extent_index_stripes(struct bytes from, struct bytes to, struct buf *ret_from, struct buf *ret_to);

/* ---- changes ---- */

/* The changes of one batch. After a failed read the further calls have no effect, and the commit returns the error. */
struct index_edit {
    struct extent_index *index;
    struct index_root root;
    struct index_row *rows; /* Those that were read or changed. */
    size_t n_added;         /* Extents. */
    bool makes_garbage;
    enum rgkv_err err;
};

struct index_edit index_edit_begin(struct extent_index *x);
void index_edit_release(struct index_edit *e);
/* Writes `changes` and the index rows as one batch, unless there are none of either. */
MUST_USE enum rgkv_err index_edit_commit(struct index_edit *e, const struct table_change *changes, size_t n);

/* Rewrites the row `applied` unchanged, so that the batch overlaps all earlier ones, and RocksDB makes those durable
 * first (rocks/files.c). Call this if the batch has `changes`, but none for that row. */
void index_edit_keep_order(struct index_edit *e);
void index_edit_note_bad(struct index_edit *e, struct bytes key, bool is_bad); /* `key` passes extent_key_fits(). */

/* Marks the row's extent, if any, as dead. `key` must pass extent_key_fits(). */
void index_edit_remove(struct index_edit *e, struct bytes key);
/* Lists the row's new extent; call index_edit_remove() for the key first. False: the row must be stored whole, because
 * the extent overlaps another extent, or the stripe is full. */
MUST_USE bool index_edit_add(struct index_edit *e, struct bytes key, const struct extent *extent);
void index_edit_delete_range(struct index_edit *e, struct bytes from, struct bytes to);
/* Marks the extents of deleted ranges as dead, in at most `stripes_max` stripes. False: no range is left. The batch
 * must have no other changes. */
bool index_edit_resolve_ranges(struct index_edit *e, unsigned stripes_max);

/* The sets are valid until the edit changes or ends. */
struct index_segment {
    struct bytes live, dead;
    uint64_t serial; /* Of the batch that last added to `dead`. */
};
struct index_segment index_edit_segment(struct index_edit *e, uint32_t segment);
/* Lists up to `n_max` segments with dead extents, from `first` on. Returns their number. */
unsigned index_edit_list_dead(struct index_edit *e, uint32_t first, unsigned n_max, uint32_t *ret_segments);
void index_edit_forget_dead(struct index_edit *e, uint32_t segment); /* Their space is free (P115). */
/* Reports the size of the extents in each log segment that the edit has read or changed, after the commit. */
void index_edit_report(struct index_edit *e, struct wal_places *to);

#endif
