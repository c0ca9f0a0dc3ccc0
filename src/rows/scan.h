/* Rows of an overlay and its table, in order. Errors are kept in the overlay (overlay.h). */
#ifndef RGKV_ROWS_SCAN_H
#define RGKV_ROWS_SCAN_H

#include "rows/overlay.h"
#include "rows/rows.h"

/* The rows of [from, to) in order, as they are when the scan reaches them. Rows may be changed meanwhile, but not saved
 * or frozen. */
struct scan {
    struct overlay *overlay;
    struct table *table;     /* The overlay's table, or its unresolved one. */
    struct table_iter *iter; /* NULL: the table's rows come from `fetched`. */
    struct fetched_cursor fetched;
    struct buf bound;    /* While there is no iterator: the end of the first range. */
    struct buf start;    /* A miss names the rows from this key on. Empty: from `last` on. */
    size_t passed_bytes; /* Since `start`. */
    bool iter_has;       /* The iterator or the cursor is at a row that was not returned yet. */
    bool started;
    unsigned next, next_under; /* Positions in the two layers. */
    unsigned wanted;
    uint64_t changes;
    uint64_t steps, steps_ahead; /* For a listing: over deleted rows so far; of the iterator's last move alone. */
    struct buf to, last;         /* End of the range; key of the last row. */
    struct bytes key, value;     /* The current row, valid until the next call. */
};
/* wanted: how many rows kv_prefetch reads if the scan misses some. */
void scan_open_for(struct scan *s, struct overlay *o, struct bytes from, struct bytes to, unsigned wanted);
static inline void scan_open(struct scan *s, struct overlay *o, struct bytes from, struct bytes to)
{
    scan_open_for(s, o, from, to, COLD_ROWS_MAX);
}
/* Reads no extent (P124). The value of a data row may be a reference, so use row_summary_of (extent.h) on it. */
void scan_open_unresolved(struct scan *s, struct overlay *o, struct bytes from, struct bytes to, unsigned wanted);
/* Moves to another range within the first one, which costs less than a new scan. */
void scan_seek(struct scan *s, struct bytes from, struct bytes to);
bool scan_next(struct scan *s);
void scan_close(struct scan *s);

/* A scan of the rows whose keys begin with `dir`, which is quick also after many deletions (gaps.h). No row may change
 * meanwhile. */
struct listing {
    struct overlay *overlay;
    size_t dir_len;
    unsigned wanted;
    struct buf from, to;           /* The keys that are still to come. */
    struct scan scan;              /* Up to the next gap. It is open if it has an iterator. */
    struct bytes key, name, value; /* The current row, valid until the next call. `name` is the key without `dir`. */
};
/* wanted: see scan_open_for. */
void listing_open(struct listing *l, struct overlay *o, const struct rowkey *dir, struct bytes from, unsigned wanted);
void listing_seek(struct listing *l, struct bytes from); /* `from` lies behind the current row, if any. */
bool listing_next(struct listing *l);
void listing_close(struct listing *l);

#endif
