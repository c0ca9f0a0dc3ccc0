/* A table that leaves large rows in the log's segments, so that their bytes are written once (P113 to P115).
 *
 * It wraps an *inner* table, which stores all other rows, the references (rows/extent.h) and an index of the extents
 * (index.h). It keeps each segment with extents by a hard link in a directory of its own, and frees dead extents by
 * punching holes. The ends of unaligned writes are small rows, so they go to the inner table and are written again.
 * Large rows that no log entry has can go to the table's *own segments*, in the same directory (P130).
 *
 * rows/table.h holds unchanged, with one more error: a write is INVALID if it has a key of the index, or a value
 * that looks like a reference. The functions below block unless their comment says otherwise. */
#ifndef RGKV_STORE_EXTENTS_EXTENT_TABLE_H
#define RGKV_STORE_EXTENTS_EXTENT_TABLE_H

#include "rows/table.h"
#include "store/vfs.h"
#include "store/wal/places.h"

#define EXTENT_FILE_SUFFIX ".ext"

/* ---- what the tables of a process share ---- */

struct extents_shared;

struct extents_shared *extents_shared_new(uint64_t cache_bytes);
void extents_shared_free(struct extents_shared *s); /* After the tables. */
/* The bytes of dead extents that the open tables will free. Neither call waits. */
uint64_t extents_shared_returning_bytes(struct extents_shared *s);
uint64_t extents_shared_cached_bytes(struct extents_shared *s);

/* ---- one table ---- */

/* Only tests depart from the default. */
struct extent_sizes {
    uint32_t row_bytes_min;     /* Of an extent; at least 128. */
    uint32_t batch_bytes_min;   /* A batch with fewer bytes in extents links no further segment. */
    uint32_t garbage_bytes_min; /* Less garbage is worth no flush. */
    uint32_t block_bytes;       /* Holes begin and end at its multiples. */

    uint32_t own_segment_bytes;     /* An own segment is closed after the batch that reaches this size. */
    uint32_t own_segments_reserved; /* Per flush; at least 2. A crash loses at most so many segments. */
};
#define EXTENT_SIZES_DEFAULT ((struct extent_sizes){16u << 10, 512u << 10, 1u << 20, 4096, 16u << 20, 4})

/* The table copies `dir`, and borrows the other pointers until it is freed. */
struct extent_table_options {
    struct table *inner;                         /* All its rows are durable, as after a start. */
    enum rgkv_err (*flush)(struct table *inner); /* Any flush syncs a new file in the file system of `dir` (P140). */
    void (*free)(struct table *inner);           /* Called by table_free(). May be NULL. */
    struct vfs *vfs;
    const char *dir; /* For the links. It is made with the first link, and must go when the inner table goes. */
    struct wal_places *places;
    struct extents_shared *shared; /* NULL: get_now and iter_now never find an extent. */
    struct extent_sizes sizes;
    bool is_read_only; /* The table serves only reads, changes no file, and needs no `places`. */
};

/* Reads one row for each shard that has extents, and two for each unswept segment up to the newest one with extents.
 * A table without an index deletes all links, so wal_open() must have accepted the inner table first (P120).
 * After an error the caller must free the inner table. */
MUST_USE enum rgkv_err extent_table_open(const struct extent_table_options *o, struct table **ret_t, struct buf *why);
struct table *extent_table_inner(struct table *t);                            /* Never waits. */
struct table_snapshot *extent_table_inner_snapshot(struct table_snapshot *s); /* Never waits. */
/* The link of a segment. Never waits. */
void extent_table_path(struct table *t, uint32_t segment, char path[static VFS_PATH_BYTES]);

/* Lends the entries in which the following writes look for their rows, until the next call. Wrong entries only cost
 * time. The writing thread calls it; it never waits. */
void extent_table_offer(struct table *t, const struct raft_entry *entries, unsigned n);
/* While allowed, writes append their large rows to own segments: such a write syncs, and may flush the inner table.
 * Needs FORMAT_MENDING in the durable manifest. The writing thread calls it; it never waits. */
void extent_table_allow_own_segments(struct table *t, bool is_allowed);
MUST_USE enum rgkv_err extent_table_flush(struct table *t); /* Flushes the inner table. */
/* Does one bounded step towards freeing dead extents. If *ret_more, the next call may follow at once; otherwise some
 * seconds later, if has_garbage is true. One call at a time for each table. The clock is monotonic and above 0. */
MUST_USE enum rgkv_err extent_table_collect(struct table *t, enum table_pressure pressure, uint64_t now_us,
                                            bool *ret_more, struct buf *why);
/* Reads the extents of [from, to) from the disk itself, and adds the number of bad rows to *bad_rows. They are reported
 * like those of other reads (rows/bad_rows.h). If `bad_rows` is NULL, the first one ends the scrub with DAMAGED. */
MUST_USE enum rgkv_err extent_table_scrub(struct table *t, struct table_snapshot *s, struct bytes from, struct bytes to,
                                          uint64_t *bad_rows, struct buf *why);

#endif
