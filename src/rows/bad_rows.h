/* What a table with extents offers for its *bad rows*: rows whose extent is wrong, missing or unreadable (P131).
 * A read of such a row fails with DAMAGED or IO. node/health/mender.h drives these functions. */
#ifndef RGKV_ROWS_BAD_ROWS_H
#define RGKV_ROWS_BAD_ROWS_H

#include "base/health.h"
#include "rows/extent.h"

/* In the head of a data row: the row's bytes were given up, so a read of any of them fails (P135). Releases before
 * FORMAT_HISTORIES copy the flag with the row, but return the row's bytes, which are lines of LOST_BLOCK_TEXT. */
#define DATA_IS_LOST 0x10000000u
#define LOST_BLOCK_TEXT "RGKV-LOST-BLOCK"

enum row_condition {
    ROW_IS_FINE, /* The row is readable after all, or was deleted. */
    ROW_IS_BAD,
    ROW_IS_MENDED,
    ROW_IS_GIVEN_UP,
};

struct bad_row_ops {
    /* Appends the keys, each after its u8 length, of the rows whose reads have failed since the last call, and a
     * sentence about the first. The first call also gives the rows that examine() found bad before the table was
     * opened. Until that call, take_read_error() reports bad rows as errors of the table. Never waits. */
    void (*take)(struct table *t, struct buf *keys, struct buf *why);
    /* True while the log has a segment in which examine() has found a bad extent. The next start would take that
     * segment for a damaged log, also after a mend. Never waits. */
    bool (*are_in_log)(struct table *t);

    /* The other functions block, and only one thread at a time may call them. Their errors are the table's. */

    /* Sets the row's condition, and a bad row's fingerprint. Without `reads`, any row with an extent counts as bad.
     * With `reads`, a row that is whole only in a cache or only on the disk is mended from there. */
    enum rgkv_err (*examine)(struct table *t, struct bytes key, bool reads, enum row_condition *ret_condition,
                             uint8_t ret_fingerprint[ROW_FINGERPRINT_BYTES]);
    /* Stores `value` in place of the row's reference. NOT_FOUND: the row has no reference that matches `value`. */
    enum rgkv_err (*mend)(struct table *t, struct bytes key, struct bytes value);
    /* Replaces the row by one of the same length with DATA_IS_LOST. NOT_FOUND: the row has no reference. */
    enum rgkv_err (*give_up)(struct table *t, struct bytes key);
    enum rgkv_err (*flush)(struct table *t); /* Makes the mends and the list of bad rows durable. */
};

/* True if `value` is a whole row with this fingerprint. */
static inline bool row_has_fingerprint(struct bytes key, struct bytes value, struct bytes fingerprint)
{
    uint8_t room[ROW_FINGERPRINT_BYTES];
    return !extent_row_is_reserved(key, value) && bytes_eq(row_fingerprint(key, value, room), fingerprint);
}

#endif
