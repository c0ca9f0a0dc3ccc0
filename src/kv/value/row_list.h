/* Row lists (FORMAT_PAGES): a small row for each chunk that names its *live* rows, those that newer rows do not hide.
 *
 * A small read finds its rows in the list, and gets them by key. A write learns from the list which rows it hides, and
 * queues those for the garbage collector. No data row changes in place, so old versions, pins and snapshots read their
 * rows as before, by a scan.
 *
 * The rows of a chunk without a list are *unlisted*: rows from older formats, of a Put, or of a short file. The chunk's
 * first list records only an upper bound for their revisions. They stay until a write replaces the whole chunk.
 *
 * A list belongs to one generation, and changes in place. After a truncation or a punched hole, the list stays until
 * its rows are collected; the next write to such a chunk begins a new list. */
#ifndef RGKV_KV_VALUE_ROW_LIST_H
#define RGKV_KV_VALUE_ROW_LIST_H

#include "kv/value/cover.h"
#include "kv/machine.h"

#define ROW_LIST_ROWS_MAX (QUEUE_LIST_BYTES_MAX / sizeof(uint64_t))
#define SLICE_BYTES 16384u        /* A longer write is stored in slices, so that reading a page reads a small row. */
#define REWRITE_SLICE_BYTES 8192u /* For the rewrite of a chunk that small writes have fragmented. */
#define ROW_OVERHEAD_BYTES 64u    /* A row's key, head and entry, and its share of the list. */

struct listed_row {
    uint64_t revision;
    uint32_t head;
    uint16_t len;
    uint8_t slice;
};

struct row_list {
    uint64_t unlisted_revision; /* Rows up to this one may be unlisted. 0: there are none. */
    uint32_t unlisted_bytes;    /* An estimate. */
    unsigned n;
    struct listed_row rows[ROW_LIST_ROWS_MAX]; /* In the order of their keys: the newest first. */
};

/* One write to a chunk. */
struct chunk_write {
    uint64_t revision;
    uint32_t head, len;   /* As if the write were a single data row. */
    uint32_t slice_bytes; /* At most SLICE_BYTES, at least REWRITE_SLICE_BYTES. */

    struct chunk_span lost; /* Gets its own slices, with DATA_IS_LOST. Needs slice_bytes == SLICE_BYTES. */
};

bool row_list_decode(struct bytes value, struct row_list *ret_l); /* False: it is malformed. */
/* False: the chunk has no list, or the read has failed (`o->err`), or the list is not cached (`o->missed`). */
bool row_list_read(struct overlay *o, uint32_t shard, uint64_t generation, uint32_t chunk, struct row_list *ret_l);
/* Returns the list to which the next write to the chunk is added. The chunk has `bytes` bytes, and is not a hole. */
void row_list_begin(struct kv *k, uint32_t shard, const struct meta *m, uint32_t chunk, uint32_t bytes,
                    struct row_list *ret_l);
/* Puts the write's slices at the front of the list, and returns their number. The rows that they hide move to
 * *ret_hidden. So do the unlisted rows, if the write replaces the chunk. */
unsigned row_list_add(struct row_list *l, const struct chunk_write *w, struct row_list *ret_hidden);
/* True if, after a write of `len` bytes at `from`, the live rows would take over 1.5 times the chunk's `bytes`. */
bool row_list_would_waste(const struct row_list *l, uint32_t from, uint32_t len, uint32_t bytes);
void row_list_store(struct kv *k, uint32_t shard, uint64_t generation, uint32_t chunk, const struct row_list *l);

/* Deletes the lists of the chunks [i->chunk, end) whose rows a QUEUE_CUT item has collected. */
void row_lists_collect(struct kv *k, uint32_t shard, const struct queue_item *i, uint64_t end);

#endif
