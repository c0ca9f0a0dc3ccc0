/* A second iterator that finds the read errors which an ordinary iterator of RocksDB 7.8 loses.
 *
 * This *witness iterator* follows the ordinary iterator, the *main* one, row by row. It has nothing to do with the
 * witnesses of a repair (ctrl/repair/damages.h). All calls need the table's `in_use`. */
#ifndef RGKV_STORE_ROCKS_WITNESS_H
#define RGKV_STORE_ROCKS_WITNESS_H

#include "store/rocks/internal.h"

/* With `iter` NULL there is no witness, and the calls below do nothing. */
struct witness {
    rocksdb_t *db;
    const rocksdb_snapshot_t *snapshot; /* Or NULL. */
    struct bytes to;                    /* The upper bound, borrowed; empty: none. */
    rocksdb_iterator_t *iter;
    /* An error that neither iterator reports: a lookup's error, or IO if the main iterator has lost an error that did
     * not recur. */
    struct table_rocks_error error;
    struct buf hidden; /* The key of the last hidden row that the witness has passed. */
};

/* Must follow the creation of the main iterator with `read`, `snapshot` and `to`. Changes and restores `read`. */
void witness_open(struct witness *w, rocksdb_t *db, rocksdb_readoptions_t *read, const rocksdb_snapshot_t *snapshot,
                  struct bytes to);
void witness_close(struct witness *w);

/* One of these two calls must precede each seek or step of the main iterator. A seek forgets the error. */
void witness_seek(struct witness *w, struct bytes from);
void witness_next(struct witness *w);
/* Must follow each seek or step of the main iterator, and may position that iterator again. False: the row or the end
 * that the main iterator has reached must not be used. The cause is in one of the two iterators, or in `error`. */
MUST_USE bool witness_confirms(struct witness *w, rocksdb_iterator_t *main_iter);

#endif
