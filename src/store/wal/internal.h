/* What wal.c (writing), open.c (recovery) and read.c share. */
#ifndef RGKV_STORE_WAL_INTERNAL_H
#define RGKV_STORE_WAL_INTERNAL_H

#include "store/wal/format.h"
#include "store/wal/places.h"
#include "store/wal/seal.h"
#include "store/wal/spares.h"
#include "store/wal/terms.h"

#define WAL_SEGMENT_BYTES_DEFAULT (16u << 20)
#define WAL_RESERVE_BYTES (16u << 10)          /* kept for hard state when the disk is full: some 256 votes */
#define WAL_ENCODED_KEEP_BYTES (256u << 10)    /* more is given back after the batch that needed it: there are many logs */
#define WAL_PREALLOCATE_BYTES (256u << 10)     /* a segment grows in steps: a sync within a step is cheaper, one that begins a step writes all of it */
#define WAL_LARGE_STEP_BYTES (1u << 20)        /* once a segment has this size, and if there is space: a busy log would begin a step with every other sync */

struct wal_segment {
    uint64_t number, base_index;
    uint64_t bytes;               /* of header and batches */
    uint64_t slack_bytes;         /* The old bytes of a reused file behind them. */
};

/* Where the last wal_read ended: the batch that has the next entry, or comes before it. */
struct wal_reading {
    uint64_t number;              /* of the segment; 0: nowhere */
    uint64_t next;                /* the entry after the last one read */
    struct wal_place place;       /* of the batch */
    struct buf batch;             /* Its checked bytes, if the next wal_read will probably need them. Else empty. */
};

struct wal {
    struct vfs *vfs;
    struct wal_spares *spares;
    struct wal_places *places;
    char *dir;
    struct wal_identity id;
    uint64_t segment_bytes;
    struct wal_segment *segments; /* oldest first, numbers without gaps; batches go to the last */
    size_t n_segments, cap_segments;
    uint64_t bytes;               /* of all segments; atomic, for wal_bytes */
    uint64_t slack_bytes;         /* of all segments */
    struct vfs_file *file;        /* of the last segment. NULL: that segment is shortened, and is never written again */
    struct seal seal;
    struct raft_entry_id lost;    /* For the next record of the seal. */
    uint64_t seed;
    uint64_t reserved;            /* the file has space up to here */
    uint64_t next_sequence;
    struct raft_hard_state hard_state; /* its commit may be ahead of what is written */
    struct wal_terms terms;
    struct buf encoded;           /* the batch that is being written: a header, records */
    struct buf encoded_memory;    /* Owns the bytes of `encoded`, which therefore must not outgrow its capacity. */
    struct wal_reading reading;
    bool overwrites;              /* The last segment is a reused file, so writes are padded. */
    bool broken;                  /* a sync or a write failed: for ever */
    bool uncut;                   /* half a batch may be behind the last one: there was no space to cut it off */
    struct buf why;
};

static inline struct wal_segment *wal_last_segment(struct wal *w) { return &w->segments[w->n_segments - 1]; }

/* The path of a segment, with its NUL, in *out (cleared first). */
const char *wal_segment_path(const struct wal *w, uint64_t number, struct buf *out);
void wal_segments_push(struct wal *w, const struct wal_segment *s);
void wal_bytes_add(struct wal *w, uint64_t bytes);
void wal_reduce_slack(struct wal *w, struct wal_segment *s, uint64_t bytes_max);
/* Writes `data`, followed by zeros up to the end of its last block or to the offset `pad_limit`, whichever is first. */
MUST_USE enum rgkv_err wal_write_padded(struct wal *w, struct vfs_file *f, uint64_t offset, struct buf *data,
                                        uint64_t pad_limit);

struct wal_segment_start {
    uint64_t base_index, base_term;
    uint64_t number;           /* 0: the one after the last segment's */
    bool alone;                /* older segments are not needed */
    uint64_t oldest_needed;    /* unless alone */
    struct raft_hard_state hard_state;
    const struct wal_batch *batch; /* to go in with the header, and w->encoded has it; or NULL */
    struct raft_hard_state after_batch;
};

/* Starts the next segment and makes it the last: durable when it returns OK. NO_SPACE and not w->broken: nothing changed;
 * any other error breaks the log. w->why says why. */
MUST_USE enum rgkv_err wal_segment_start(struct wal *w, const struct wal_segment_start *start);
/* Reserves space in the last segment up to at least `to`. */
MUST_USE enum rgkv_err wal_reserve(struct wal *w, uint64_t to);
/* The reserve for hard state; that it cannot be had is found out again by the next batch. */
void wal_reserve_if_possible(struct wal *w);

/* Returns the seal record for the log's present end. Its term_max is at least `term` + RAFT_TERM_MARGIN. */
struct seal_record wal_seal_record(const struct wal *w, uint64_t term);
/* Writes the segment `number` with the entries of `b`, as a log of its own. Only wal_close may follow. */
MUST_USE enum rgkv_err wal_rewrite(struct wal *w, uint64_t number, struct raft_entry_id base, const struct wal_batch *b);
/* `numbers` are those of the segment files, and `applied` is the table's position. Without a segment the seal must be
 * open. Only wal_close may follow. */
MUST_USE enum rgkv_err wal_salvage(struct wal *w, const uint64_t *numbers, size_t n, uint64_t applied, struct buf *why);

#endif
