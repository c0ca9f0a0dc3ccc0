/* The ordered table that a state machine lives in: keys and values are bytes, keys sort by memcmp.
 *
 * An interface with two implementations (store/rocks/table_rocks.h on disk, store/table_mem.h in memory), chosen by
 * whoever puts a replica together; the state machines (kv, ctrl) see only this.
 *
 * A write batch is atomic and visible at once, but durable only after a flush: nothing here syncs by itself. After a
 * crash the table is exactly as after some earlier batch, no older than the last flush that ended. Every batch
 * carries the row `applied`, so table and log position always agree (P23).
 *
 * Reads (get, iter) may come from any thread, also while another writes. Writes may, too, but one after the other.
 * An iterator without a snapshot is freed soon, by the thread that made it. One with a snapshot is freed before the snapshot.
 * Reads of a snapshot may fail with IO after the disk was full; a new snapshot works.
 *
 * Errors: IO or DAMAGED from the disk; NO_SPACE when it is full. A failed read or write changes nothing. */
#ifndef RGKV_ROWS_TABLE_H
#define RGKV_ROWS_TABLE_H

#include "base/bytes.h"

/* The row `applied` of every machine's table (kv_applied_row reads it): sorts after the rows of all shards. */
#define TABLE_APPLIED_KEY "\xff" "applied"

struct table;
struct table_snapshot; /* the table at one moment: stays readable while the table goes on */
struct table_iter;     /* begins with a struct table_skips */

struct table_skips {
    bool wanted;    /* Set by the iterator's user, since counting takes time. */
    uint64_t count; /* If wanted, and without a snapshot: the deleted rows that the last iter_next stepped over. */
};
static inline struct table_skips *table_iter_skips(struct table_iter *i) { return (struct table_skips *)i; }

/* One change of a batch. */
struct table_change {
    enum { TABLE_PUT, TABLE_DELETE, TABLE_DELETE_RANGE } kind;
    struct bytes key;
    struct bytes value;   /* TABLE_PUT */
    struct bytes end;     /* TABLE_DELETE_RANGE: [key, end) */
};

/* How urgently the space of deleted rows is needed. While the table refuses writes, no compaction may take room. */
enum table_pressure { TABLE_HAS_ROOM, TABLE_SPACE_SHORT, TABLE_DISK_FULL, TABLE_REFUSES_WRITES };

struct table_ops {
    void (*free)(struct table *t);
    /* snapshot NULL = newest. Appends the value to `out` (which is not cleared). NOT_FOUND. */
    enum rgkv_err (*get)(struct table *t, const struct table_snapshot *s, struct bytes key, struct buf *out);
    /* All changes, in order, or none. PENDING: earlier ones must be on the disk first. Nobody waits for that here: the same again, later. */
    enum rgkv_err (*write)(struct table *t, const struct table_change *changes, size_t n);
    struct table_snapshot *(*snapshot)(struct table *t);
    void (*snapshot_free)(struct table *t, struct table_snapshot *s);
    /* Positioned before the first key; bounds: [from, to), to.len 0 = no upper bound. s NULL = newest, now. */
    struct table_iter *(*iter)(struct table *t, const struct table_snapshot *s, struct bytes from, struct bytes to);
    bool (*iter_next)(struct table_iter *i);              /* false: at the end, or an error */
    void (*iter_seek)(struct table_iter *i, struct bytes from); /* before the first key from there on, within its bounds */
    struct bytes (*iter_key)(const struct table_iter *i); /* until iter_next */
    struct bytes (*iter_value)(const struct table_iter *i);
    enum rgkv_err (*iter_error)(const struct table_iter *i);
    void (*iter_free)(struct table_iter *i);
    /* As get and iter of what is newest, from memory alone. PENDING: only the disk has the row (the iterator ends with that error).
     * The iterator tells only whether a scan would wait: it may give rows that a range deletion took. */
    enum rgkv_err (*get_now)(struct table *t, struct bytes key, struct buf *out);
    struct table_iter *(*iter_now)(struct table *t, struct bytes from, struct bytes to);
    /* As iter of what is newest, over rows that iter_now has found: it reads nothing ahead. NULL: iter does not, either. */
    struct table_iter *(*iter_cached)(struct table *t, struct bytes from, struct bytes to);
    uint64_t (*range_bytes)(struct table *t, struct bytes from, struct bytes to); /* about what [from, to) takes on disk, gone rows too */
    bool (*has_garbage)(struct table *t); /* Deleted rows may take space that a trim would free. Never waits. */
    /* DAMAGED or IO, with a sentence, if the disk has failed any read since the last call. Never waits. May be NULL. */
    enum rgkv_err (*take_read_error)(struct table *t, struct buf *why);
    /* As range_bytes, without the garbage that the table already expects to free. NULL: it expects none. */
    uint64_t (*uncounted_bytes)(struct table *t, struct bytes from, struct bytes to);
    /* The space that the table expects to free, as last measured. Never waits. NULL: none. */
    uint64_t (*returning_bytes)(struct table *t);
    /* The bytes of deleted rows whose space returns only when the log is compacted. Never waits. NULL: none. */
    uint64_t (*logged_garbage_bytes)(struct table *t);
    /* The part of range_bytes that lies in the log's files, and stays when the log goes. Never waits. NULL: none. */
    uint64_t (*logged_live_bytes)(struct table *t);
    /* The same rows, only for reading, with a reference for each row that has an extent (rows/extent.h). May be NULL. */
    struct table *(*unresolved)(struct table *t);
    struct table_snapshot *(*unresolved_snapshot)(struct table_snapshot *s); /* The same moment of that table. */
    const struct bad_row_ops *bad_rows; /* rows/bad_rows.h. NULL: the table has no extents. */
};

struct table {
    const struct table_ops *ops;
};

static inline void table_free(struct table *t) { if (t) t->ops->free(t); }
MUST_USE static inline enum rgkv_err table_get(struct table *t, const struct table_snapshot *s, struct bytes key, struct buf *out)
{
    return t->ops->get(t, s, key, out);
}
MUST_USE static inline enum rgkv_err table_write(struct table *t, const struct table_change *changes, size_t n)
{
    return t->ops->write(t, changes, n);
}
static inline uint64_t table_uncounted_bytes(struct table *t, struct bytes from, struct bytes to)
{
    return (t->ops->uncounted_bytes ? t->ops->uncounted_bytes : t->ops->range_bytes)(t, from, to);
}
static inline struct table_snapshot *table_snapshot(struct table *t) { return t->ops->snapshot(t); }
static inline void table_snapshot_free(struct table *t, struct table_snapshot *s) { t->ops->snapshot_free(t, s); }
static inline struct table_iter *table_iter(struct table *t, const struct table_snapshot *s, struct bytes from, struct bytes to)
{
    return t->ops->iter(t, s, from, to);
}

static inline uint64_t table_returning_bytes(struct table *t)
{
    return t->ops->returning_bytes ? t->ops->returning_bytes(t) : 0;
}

#endif
