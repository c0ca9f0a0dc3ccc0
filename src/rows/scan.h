/* Rows of an overlay and its table, in order. Errors are kept in the overlay (overlay.h). */
#ifndef RGKV_ROWS_SCAN_H
#define RGKV_ROWS_SCAN_H

#include "rows/overlay.h"
#include "rows/rows.h"

/* The rows of [from, to) in order, as they are when the scan reaches them. Rows may be changed meanwhile, but not saved
 * or frozen. */
struct scan {
    struct overlay *overlay;
    struct table_iter *iter;
    bool iter_has; /* The iterator is at a row that was not returned yet. */
    bool started;
    unsigned next, next_under; /* Positions in the two layers. */
    unsigned wanted;
    uint64_t changes;
    struct buf to, last;     /* End of the range; key of the last row. */
    struct bytes key, value; /* The current row, valid until the next call. */
};
/* wanted: how many rows kv_prefetch reads if the scan misses some. */
void scan_open_for(struct scan *s, struct overlay *o, struct bytes from, struct bytes to, unsigned wanted);
static inline void scan_open(struct scan *s, struct overlay *o, struct bytes from, struct bytes to)
{
    scan_open_for(s, o, from, to, COLD_ROWS_MAX);
}
/* Moves to another range within the first one, which costs less than a new scan. */
void scan_seek(struct scan *s, struct bytes from, struct bytes to);
bool scan_next(struct scan *s);
void scan_close(struct scan *s);

/* The names of a directory, quick also after many deletions (first_names.h). Only one listing may be open, and no row
 * may change meanwhile. */
struct listing {
    struct overlay *overlay;
    const struct rowkey *dir;
    struct bytes from;
    unsigned wanted;
    struct dir_note *note;
    size_t noted; /* Offset of the next name in the note. */
    struct buf key, row;
    struct scan scan;         /* For the names after the note. */
    bool extends;             /* The names of the scan are added to the note. */
    struct bytes name, value; /* The name and its meta row, valid until the next call. */
};
/* Borrows both keys. dir: of row_children(); wanted: see scan_open_for. */
void listing_open(struct listing *l, struct overlay *o, const struct rowkey *dir, struct bytes from, unsigned wanted);
bool listing_next(struct listing *l);
void listing_close(struct listing *l);

#endif
