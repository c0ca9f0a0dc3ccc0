/* Rows of an overlay and its table, in order. Errors are kept in the overlay (overlay.h). */
#ifndef RGKV_ROWS_SCAN_H
#define RGKV_ROWS_SCAN_H

#include "rows/overlay.h"
#include "rows/rows.h"

/* Rows of [from, to) in order, as they are when the scan gets there: rows may be changed meanwhile, but not written or frozen. */
struct scan {
    struct overlay *overlay;
    struct table_iter *iter;
    bool iter_has; /* it stands on a row that was not given out yet */
    bool started;
    unsigned next, next_under; /* in the rows of each layer */
    unsigned wanted;
    uint64_t changes;
    struct buf to, last;     /* end of the range; key of the last row */
    struct bytes key, value; /* the row: until the next call */
};
/* wanted: how many rows kv_prefetch reads if the scan misses some. */
void scan_open_for(struct scan *s, struct overlay *o, struct bytes from, struct bytes to, unsigned wanted);
static inline void scan_open(struct scan *s, struct overlay *o, struct bytes from, struct bytes to)
{
    scan_open_for(s, o, from, to, COLD_ROWS_MAX);
}
/* Another range, within the first one: costs less than another scan. */
void scan_seek(struct scan *s, struct bytes from, struct bytes to);
bool scan_next(struct scan *s);
void scan_close(struct scan *s);

/* The names of a directory. Quick also where many were deleted (first_names.h). One at a time, and no row changes while it is open. */
struct listing {
    struct overlay *overlay;
    const struct rowkey *dir;
    struct bytes from;
    unsigned wanted;
    struct dir_note *note;
    size_t noted; /* offset of the next one among its names */
    struct buf key, row;
    struct scan scan;         /* of what is behind the note */
    bool extends;             /* what the scan finds goes into the note */
    struct bytes name, value; /* until the next call; value: of the meta row */
};
/* Borrows both keys. dir: of row_children(); wanted: see scan_open_for. */
void listing_open(struct listing *l, struct overlay *o, const struct rowkey *dir, struct bytes from, unsigned wanted);
bool listing_next(struct listing *l);
void listing_close(struct listing *l);

#endif
