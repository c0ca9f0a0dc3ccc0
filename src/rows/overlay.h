/* The rows in memory, over the table: those that commands changed and that are not in it yet, and those that were used lately.
 *
 *     row ── one look-up ──▶ unsaved (`top`) ──overlay_freeze──▶ being written (`under`) ──overlay_written──▶ as in the table: may be dropped
 *                                 ▲                                   │
 *                                 └── changed meanwhile: a new row ───┘
 *
 * Reads see the changes. To write them takes milliseconds, so that is done beside: overlay_freeze puts a new, empty layer over the changes, any
 * thread writes them into the table with overlay_layer_write, atomically, and overlay_written ends it. A row of the lower layer does not change:
 * another takes its place.
 *
 * A disk's error does not stop a read here: it counts as "nothing there", is kept in `err` and must be looked at
 * before anything that was read is believed (kv_apply and kv_read do so at their end). So does, while `cold` is set, a row that only a
 * disk has: it is noted there and counts as "nothing there", and `missed` says that what was read means nothing. A write for which the table has no
 * space changes nothing and is tried again; after one that failed otherwise the overlay must not be used any more. */
#ifndef RGKV_ROWS_OVERLAY_H
#define RGKV_ROWS_OVERLAY_H

#include "rows/cold.h"
#include "rows/fetched.h"
#include "rows/gaps.h"
#include "rows/memo.h"
#include "rows/row_memory.h"
#include "rows/table.h"

struct overlay_row {
    struct overlay_row *next;  /* in the same bucket */
    uint64_t hash;
    uint64_t number;           /* when it was changed or read: a range that went later hides it */
    uint8_t *value;            /* NULL: it is not there. Behind the key, or memory of its own */
    uint32_t len, room;
    uint32_t layer;            /* the one that it was last in */
    uint16_t key_len;
    bool used : 1;             /* since the hand came by */
    bool replaced : 1;         /* while it is being written: the one that counts is another */
    bool unstored : 1;         /* the table is known to have no such row */
    uint8_t key[];
};
static inline struct bytes overlay_row_key(const struct overlay_row *r) { return bytes_of(r->key, r->key_len); }

struct overlay_range {         /* deleted, with all rows of lower numbers */
    struct buf from, to;
    uint64_t number;
    unsigned first, last;      /* the first two bytes of `from` and `to`: they name shards, and rule out most rows */
};
struct overlay_ranges {
    unsigned n, room;
    struct overlay_range *ranges;
};

struct overlay_layer {
    unsigned n_rows, n_sorted, rows_room;
    struct overlay_row **rows; /* the first n_sorted by key, the others in the order of their change */
    struct overlay_ranges gone;
    uint64_t bytes;
    unsigned names_deleted;    /* a listing steps over each of them */
};

/* What the rows were before their changes, so that those can be taken back. */
struct overlay_journal {
    struct buf changes;        /* of each the key, the old value and a trailer */
    unsigned n_ranges, names_deleted;
};

struct overlay {
    struct table *table;
    enum rgkv_err err;
    bool has_met_damage;       /* Some read has failed since the start. Members differ in this. */
    struct buf *cold;          /* not NULL: nothing waits for a disk. cold.c */
    bool missed;
    size_t cold_before;        /* The bytes of `cold` that earlier probes have added. */
    uint16_t cold_at[1024];    /* Offsets in `cold`, by a row's hash. They may be stale, so has_missed() checks them. */
    bool scanned;              /* while `cold` is set, a scan may give rows that are gone (table.h), … */
    bool scans_cached;        /* … unless this is set: then scans are exact, and could wait */
    struct memo memo;
    bool fills_memo; /* Set while only data rows without extents are read, which then go into `memo`. */
    struct fetched fetched;
    bool uses_fetched;         /* Only for reads: the probe of a command must find its rows in the table's cache. */

    struct row_memory *memory; /* that it shares with others, or `own` */
    struct row_memory own;
    struct overlay *next, *prev; /* in that */
    struct overlay_row **buckets;
    unsigned n_buckets, buckets_room, n_rows;
    uint64_t mask;             /* of a hash: one less than the power of two from n_buckets on */
    uint64_t last_number, last_gone; /* last_gone: of a range; 0: no row in memory is in one */

    bool lists_all;            /* `top` keeps even a row that came and went in it: a copy of its shard may have read it (copy.c) */
    bool frozen;               /* something is in `under` */
    struct overlay_layer top, under;
    uint32_t layer;            /* number of `top`; the one below has one less */
    struct overlay_ranges past; /* in the table, but older rows may be in memory: from bucket `swept` on */
    unsigned swept;
    uint64_t changes;          /* how often a row came or went: tells a scan that its place may have moved */
    struct gaps gaps;
    struct buf removed_from;   /* The first key of the run that preload_note_removal() saw last. */
    uint64_t memos_gone;       /* memos up to this number are forgotten */
    struct overlay_journal *journal; /* or NULL */
};

void overlay_init(struct overlay *o, struct table *t);
void overlay_release(struct overlay *o);
void overlay_share(struct overlay *o, struct row_memory *m); /* which must outlive it */
unsigned overlay_place(struct overlay_layer *l, struct bytes key); /* index of the first row that is not before key */
bool overlay_changed(struct overlay *o, struct bytes prefix); /* was a row whose key begins so changed since the last freeze? */
bool overlay_full(const struct overlay *o);            /* time to write it */
bool overlay_overfull(const struct overlay *o); /* No further change may be made, even if no save can begin. */
/* The row's value takes the place of what is in out. False: none, or see err. */
bool overlay_get(struct overlay *o, struct bytes key, struct buf *out);
/* The same for a data row, without a read of its extent: `out` may get a reference (extent.h). */
bool overlay_get_unresolved(struct overlay *o, struct bytes key, struct buf *out);
struct bytes overlay_peek(const struct overlay *o, struct bytes key); /* its value if it is in memory, until the next call; else empty */
/* As the table has it, without what changed since. Not while anything is frozen. */
bool overlay_below(struct overlay *o, struct bytes key, bool unresolved, struct buf *out);
/* Room for the row's new value, to be filled in at once. */
uint8_t *overlay_put(struct overlay *o, struct bytes key, size_t len);
void overlay_delete(struct overlay *o, struct bytes key);
void overlay_delete_range(struct overlay *o, struct bytes from, struct bytes to);

/* A memo has `len` bytes that its user derives from rows. It is cached and evicted like a row, but never saved, and no
 * row may have its key. A new one is all zeros. Returns the bytes, valid until the next call, or NULL if there is no
 * such memo and `make` is false. */
uint8_t *overlay_memo(struct overlay *o, struct bytes key, size_t len, bool make);
void overlay_memos_forget(struct overlay *o);

/* A journal lasts for a part of one command, so nothing is frozen or written meanwhile. It reads no row from the table. */
void overlay_journal_begin(struct overlay *o, struct overlay_journal *j); /* `j` is borrowed until the end */
void overlay_journal_rollback(struct overlay *o);                         /* takes back all changes since the beginning */
void overlay_journal_end(struct overlay *o);

void overlay_freeze(struct overlay *o);                  /* nothing is frozen yet */
MUST_USE enum rgkv_err overlay_layer_write(const struct overlay_layer *l, struct table *t); /* on any thread; the layer does not change */
void overlay_written(struct overlay *o, enum rgkv_err err); /* how the write of what is frozen ended; NO_SPACE, PENDING: it is still frozen */

/* For preload.c. */
/* True if the overlay has an entry for the key, or a deleted range hides the key. */
bool overlay_knows(const struct overlay *o, struct bytes key);
/* Caches what an exact scan has just found, unless the overlay knows the row. `value` is NULL if there is no row. */
void overlay_cache(struct overlay *o, struct bytes key, const struct bytes *value);

/* For scan.c. */
bool overlay_has(const struct overlay *o, const struct overlay_row *r); /* it is not deleted */
bool overlay_hides(const struct overlay *o, struct bytes key);          /* a deleted range hides the table's row */
void overlay_read_ended(struct overlay *o, enum rgkv_err err, const struct cold_range *c); /* a read of the table: sets `err` or `missed` */

#endif
