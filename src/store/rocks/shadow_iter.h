/* A second iterator that finds the read errors which an ordinary iterator of RocksDB 7.8 loses.
 *
 * This *shadow iterator* follows the ordinary iterator, the *main* one, row by row.
 * All calls need the table's `in_use`. */
#ifndef RGKV_STORE_ROCKS_SHADOW_ITER_H
#define RGKV_STORE_ROCKS_SHADOW_ITER_H

#include "store/rocks/internal.h"

/* With `iter` NULL there is no shadow, and the calls below do nothing. */
struct shadow_iter {
    rocksdb_t *db;
    const rocksdb_snapshot_t *snapshot; /* Or NULL. */
    struct bytes to;                    /* The upper bound, borrowed; empty: none. */
    rocksdb_iterator_t *iter;
    /* An error that neither iterator reports: a lookup's error, or IO if the main iterator has lost an error that did
     * not recur. */
    struct table_rocks_error error;
    /* The key of the last row that the shadow has skipped because a range deletion hides it. If the step from that row
     * fails, the shadow returns to this key. */
    struct buf hidden;
    bool is_ahead; /* The shadow has passed the main iterator's row, which was deleted before the shadow was made. */
};

/* Must follow the creation of the main iterator with `read`, `snapshot` and `to`. Changes and restores `read`. */
void shadow_iter_open(struct shadow_iter *sh, rocksdb_t *db, rocksdb_readoptions_t *read,
                      const rocksdb_snapshot_t *snapshot, struct bytes to);
void shadow_iter_close(struct shadow_iter *sh);

/* One of these two calls must precede each seek or step of the main iterator. A seek forgets the error. */
void shadow_iter_seek(struct shadow_iter *sh, struct bytes from);
void shadow_iter_next(struct shadow_iter *sh);
/* Must follow each seek or step of the main iterator, and may position that iterator again. False: the row or the end
 * that the main iterator has reached must not be used. The cause is in one of the two iterators, or in `error`. */
MUST_USE bool shadow_iter_confirms(struct shadow_iter *sh, rocksdb_iterator_t *main_iter);

#endif
