/* An index of the old rows by the snapshots that need them, so that a listing reads no old row of another snapshot
 * (FORMAT_LARGE, P79). It is a segment tree over the shard's revisions.
 *
 * A cell of level n is a range of 2^n revisions that begins at a multiple of 2^n. The life of an old row is divided
 * into as few cells as possible, and each cell with an indexed snapshot gets a row:
 *
 *     revision     3   4   5   6   7   8   9   10        a row that lived in [3, 11)
 *     cells       [3] [4           7] [8   9] [10]
 *     snapshots            *       *       *             two cell rows: level 2 at 4, and level 1 at 8
 *
 * A snapshot lies in one cell of each level. These cells name exactly its old rows, each once and in the order of the
 * names. Cell rows are deleted with their old row, whose hold item says which of them exist. */
#ifndef RGKV_KV_SNAPSHOT_CELLS_H
#define RGKV_KV_SNAPSHOT_CELLS_H

#include "kv/snapshot/keep.h"

#define CELL_LEVELS 64u

/* Writes the cell rows for the key of an old row that lived in [h->born, h->died). It sets h->cells, and adds their
 * size to h->bytes. */
void cells_add(struct kv *k, uint32_t shard, struct bytes old_key, struct hold *h);
void cells_delete(struct kv *k, struct bytes old_key, const struct hold *h);
bool cell_row_valid(struct bytes key, struct bytes value);

/* The names of one directory that have an old row in an indexed snapshot, in order. No row may change meanwhile. */
struct cell_scan {
    struct listing cells[CELL_LEVELS]; /* Those with a current row come first. */
    unsigned n_cells;
    unsigned first;    /* The one with the lowest name. */
    struct bytes name; /* The current name, valid until the next call. Empty at the end. */
    uint64_t died;     /* The revision in the key of its old row. */
};
/* Goes to the first name behind `after`. dir: of row_children(). */
void cell_scan_open(struct cell_scan *s, const struct snapshot_view *v, const struct rowkey *dir, struct bytes after);
void cell_scan_next(struct cell_scan *s); /* Not at the end. */
void cell_scan_close(struct cell_scan *s);

#endif
