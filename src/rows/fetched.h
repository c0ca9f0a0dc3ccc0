/* Fetched rows (P111): the data rows that prefetch jobs have returned, so that reads need not ask the table again.
 *
 * Fetched rows are copies of the table's rows, so the overlay's unsaved rows override them. The end of a save removes
 * the saved rows from the overlay, which could expose stale copies. So it discards all fetched rows, including those of
 * running jobs. Fetched rows may be discarded between any two reads, because the table's cache has them too.
 *
 * A job's *result* is a sequence of ranges. A range is one byte that is 1 if the rows are unresolved (extent.h), and
 * three fields: its first key, its rows, and the key where it ends. A row is two fields: key and value. A field is a
 * le32 length and the bytes. */
#ifndef RGKV_ROWS_FETCHED_H
#define RGKV_ROWS_FETCHED_H

#include "base/bytes.h"

#define FETCHED_BYTES_MAX (8u << 20) /* Of one overlay. */

/* ---- writing a result, on any thread ---- */

size_t fetched_field_begin(struct buf *result);        /* The caller appends the bytes, … */
void fetched_field_end(struct buf *result, size_t at); /* … and passes the returned offset here. */
void fetched_field_put(struct buf *result, struct bytes content);

/* ---- the results of one overlay ---- */

struct fetched { /* {0} is empty. */
    struct fetched_job *jobs;
};

void fetched_expect(struct fetched *f, uint64_t job); /* Before the job starts. */
/* Takes the memory of `result`, if the job is still expected. */
void fetched_arrived(struct fetched *f, uint64_t job, struct buf *result);
void fetched_drop_arrived(struct fetched *f);
void fetched_clear(struct fetched *f); /* Also forgets the expected jobs. */

/* ---- reading; all bytes are valid until `f` changes ---- */

struct fetched_cursor {
    struct bytes key, value; /* The current row. */
    struct reader rows;      /* The following rows: all that the table has before `end`. */
    struct bytes end;
};

/* Puts the cursor before the first row from `from` on. False: no range of that kind has the key. */
bool fetched_seek(const struct fetched *f, struct bytes from, bool unresolved, struct fetched_cursor *ret_c);
bool fetched_next(struct fetched_cursor *c);

#endif
