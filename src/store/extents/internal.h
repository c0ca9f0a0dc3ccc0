/* What the files of an extent table share. */
#ifndef RGKV_STORE_EXTENTS_INTERNAL_H
#define RGKV_STORE_EXTENTS_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "rows/bad_rows.h"
#include "store/extents/extent_table.h"
#include "store/extents/index.h"

/* A get, an iterator or a snapshot. It may still see the extents that die after it began (P114). */
struct row_reader {
    uint64_t serial;
    uint32_t newest_segment; /* It sees no extent in a later segment of the log. */
    struct row_reader *prev, *next;
};

/* All current readers of a table. The event loop takes the lock, so no thread may hold it during a system call. */
struct row_readers {
    pthread_mutex_t lock;
    struct row_reader *all;
    uint64_t serial;         /* The inner table has at least this batch. */
    uint32_t newest_segment; /* No reference names a later segment of the log. */
    enum rgkv_err err;       /* Of the first read that has failed since take_read_error. */
    struct buf why;
};

/* The bad rows that reads have met, until they are taken (rows/bad_rows.h). The lock of the readers guards them. */
struct found_rows {
    struct buf keys, why;
    enum rgkv_err err; /* For take_read_error. */
    bool has_taker;
    _Atomic uint32_t log_end; /* One more than the newest segment of the log that has had a bad extent. */
};

/* The segments of the log that this table has tried to link since it was opened. */
struct extent_links {
    struct buf made, refused; /* Sets of their numbers (intervals.h). */
    bool has_dir;
};

struct own_segments {
    /* Guarded by `writing`: */
    uint32_t current; /* The segment of the next append. The earlier ones are closed. */
    uint32_t bytes;   /* The size of its file. 0: the file is not created yet. */
    /* Only for the writing thread: */
    uint32_t durable_end; /* Of the reserved numbers. */
    bool is_allowed;
    bool was_refused; /* A batch has failed after its append, and no write has succeeded since. */
};

/* A row of a batch that may get an extent. */
struct extent_candidate {
    size_t change;
    struct bytes data; /* The value without its head. */
    struct extent extent;
    uint8_t reference[EXTENT_REFERENCE_BYTES];
};

/* One pass over the garbage (collect.c). */
struct collection {
    enum { PASS_NONE, PASS_RANGES, PASS_UNSWEPT, PASS_CLOSED, PASS_DEAD, PASS_ENDING } phase;
    unsigned range_steps;
    bool has_ranges_left, has_flushed;
    uint32_t next_segment;
    uint64_t unflushed_bytes; /* Of dead extents that wait for a flush. */
};

struct extent_collector {
    atomic_bool is_due; /* Something has changed since the last pass began. */
    atomic_bool is_in_pass;
    _Atomic uint64_t unswept;         /* As in the index. */
    _Atomic uint64_t flushed_serial;  /* The batches up to here are durable. */
    _Atomic uint64_t rewritten_bytes; /* Non-extent bytes of the batches that made extents dead, since the flush. */
    _Atomic uint64_t deleted_bytes;   /* Extent bytes deleted, not overwritten, since the collector last flushed. */
    uint64_t waiting_us;              /* Since when garbage waits for a flush, or 0. */
    struct collection pass;
};

struct extent_table {
    struct table table;
    struct extent_table_options o;
    char *dir;
    uint64_t id; /* Unique among the tables that share a cache. */
    const struct raft_entry *offered;
    unsigned n_offered;
    pthread_mutex_t writing; /* Guards the next three fields, and writes to the inner table. */
    struct extent_index index;
    struct extent_links links;
    _Atomic uint64_t returning_bytes; /* This table's part of extents_shared_returning_bytes(). */
    struct own_segments own;
    struct row_readers readers;
    struct found_rows found;
    struct extent_collector collector;
};

static inline struct extent_table *extent_table_of(struct table *t) { return CONTAINER_OF(t, extent_table, table); }

/* The end of a range, cut off before the index. An empty `to` is unbounded. */
static inline struct bytes extents_visible_end(struct bytes to)
{
    return to.len && bytes_cmp(to, bytes_str(EXTENT_INDEX_KEYS)) < 0 ? to : bytes_str(EXTENT_INDEX_KEYS);
}

/* ---- shared.c: `s` may be NULL ---- */

uint64_t extents_shared_next_id(struct extents_shared *s);
void extents_shared_count_returning(struct extents_shared *s, uint64_t before, uint64_t after);
bool extents_cache_get(struct extents_shared *s, uint64_t table, const struct extent *e,
                       struct buf *out); /* Appends. */
void extents_cache_put(struct extents_shared *s, uint64_t table, const struct extent *e, struct bytes data);

/* ---- read.c ---- */

/* True if a reader may see extents of the segment that died up to the batch `serial`. */
bool extents_may_be_read(struct extent_table *t, uint32_t segment, uint64_t serial);
void extents_note_error(struct extent_table *t, enum rgkv_err err, struct bytes why); /* For take_read_error. */

/* These two append the whole row or nothing, and note no error. */
bool extents_read_cached(struct extent_table *t, const struct extent *e, struct buf *out);
/* Reads the extent from the disk, bypassing all caches. DAMAGED: the extent is corrupt or missing, or is unreadable
 * although the disk passes a test (P122). The test creates the file `test_name`, which no other thread may use. */
enum rgkv_err extents_read_from_disk(struct extent_table *t, const struct extent *e, const char *test_name,
                                     struct buf *out, struct buf *why);

enum rgkv_err extents_get(struct table *t, const struct table_snapshot *s, struct bytes key, struct buf *out);
enum rgkv_err extents_get_now(struct table *t, struct bytes key, struct buf *out);
struct table_snapshot *extents_snapshot(struct table *t);
void extents_snapshot_free(struct table *t, struct table_snapshot *s);
struct table_iter *extents_iter(struct table *t, const struct table_snapshot *s, struct bytes from, struct bytes to);
struct table_iter *extents_iter_now(struct table *t, struct bytes from, struct bytes to);
struct table_iter *extents_iter_cached(struct table *t, struct bytes from, struct bytes to);
bool extents_iter_next(struct table_iter *i);
void extents_iter_seek(struct table_iter *i, struct bytes from);
struct bytes extents_iter_key(const struct table_iter *i);
struct bytes extents_iter_value(const struct table_iter *i);
enum rgkv_err extents_iter_error(const struct table_iter *i);
void extents_iter_free(struct table_iter *i);
enum rgkv_err extents_take_read_error(struct table *t, struct buf *why);

/* ---- write.c ---- */

enum rgkv_err extents_write(struct table *t, const struct table_change *changes, size_t n);
void extents_publish(struct extent_table *t); /* Shows other threads the state of the index. Needs `writing`. */
bool extents_can_punch(struct vfs *v, const char *path);
bool extents_make_dir(struct extent_table *t); /* True if the directory is durable. Needs `writing`. */

/* ---- own_segments.c ---- */

void own_segments_init(struct extent_table *t); /* After the index is loaded. */
/* True if one append may follow. Locks `writing` itself; the callers of the functions below must hold it. */
bool own_segments_reserve(struct extent_table *t);
/* Sets the places and checksums of the rows. True if their bytes are durable. In either case own_segments_end_batch()
 * must follow before `writing` is released. */
bool own_segments_append(struct extent_table *t, struct extent_candidate *rows, size_t n);
void own_segments_end_batch(struct extent_table *t, bool is_all_listed); /* Does the index list all appended rows? */
void own_segments_close(struct extent_table *t);                         /* Closes the current segment. */

/* ---- mend.c ---- */

extern const struct bad_row_ops extents_bad_row_ops;
void extents_note_bad_row(struct extent_table *t, struct bytes key, enum rgkv_err err, struct bytes why);
void extents_load_bad_rows(struct extent_table *t); /* While the table is opened. */

/* ---- collect.c ---- */

bool extents_are_due(struct extent_table *t); /* Never waits. */

#endif
