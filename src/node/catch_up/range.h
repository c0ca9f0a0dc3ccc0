/* The disk work of a recovery range by range, for the leader (pass.c) and for the member (rebuild.c). The outside runs
 * a job on any thread (NODE_RANGE), and the node touches it only before and after.
 *
 * The row `applied` and the mark belong to one member. No range has them. */
#ifndef RGKV_NODE_RANGE_H
#define RGKV_NODE_RANGE_H

#include "rows/table.h"

#define RANGE_BATCH_MAX 256u /* Ranges of one job. */
#define RANGES_UNWRITTEN 32u /* Ranges whose rows are on the link, or wait for the member's disk. */

/* The keys [from, to) of the leader's table. An empty `to` is the table's end. */
struct range {
    struct buf from, to;
    uint64_t bytes;    /* Size of the leader's rows, with their extents. */
    struct buf digest; /* The SHA-256 of the fingerprints of the rows, or empty. */
    struct buf rows;   /* As in wire/snapshot_rows.h. */
    bool agrees;       /* Result of the member's comparison. */
};
void range_release(struct range *g);

/* An item of a RANGE_STEP_LIST: le32 bytes, the digest of the fingerprints, le32 length of `to`, and `to`. */
struct listed_range {
    uint64_t bytes;
    struct bytes digest, to;
};
void range_list_put(struct buf *list, const struct range *g);
bool range_list_next(struct reader *list, struct listed_range *ret_item); /* False: at the end, or malformed. */

/* The row that marks a table as a mixture of states (P63). */
struct mark {
    uint64_t pass, index, term; /* The newest pass, and its entry. */
    uint64_t next;              /* The ranges before this one match that pass. */
    struct buf cursor;          /* First key of that range. */
};
/* NOT_FOUND: the table is whole. `m` may be NULL; the caller releases its cursor. */
MUST_USE enum rgkv_err mark_read(struct table *t, struct mark *m);

/* RANGE_LIST and RANGE_COMPARE_LIST read no extent (P129). Both may end before the batch does, and then shorten it. */
enum range_work {
    RANGE_POSITION,     /* The leader reads `applied`. */
    RANGE_READ,         /* The leader reads the range that begins at range->from, and fills in `range`. */
    RANGE_LIST,         /* The leader fills the batch with the ranges from batch[0]->from on, without rows. */
    RANGE_MARK,         /* The member writes `mark`, and sets `empty`. */
    RANGE_COMPARE_LIST, /* The member compares the fingerprints of adjacent ranges, and sets `empty`. */
    /* The member replaces the batch's rows in one write. Fails with RGKV_PROTOCOL if a row is outside its range. */
    RANGE_REPLACE,
    /* The member writes `applied` and removes the mark. Fails with RGKV_PROTOCOL if kv_open() rejects the table. */
    RANGE_UNMARK,
};

struct range_job {
    enum range_work work;
    struct table *table;
    struct range *range;                  /* RANGE_READ */
    struct range *batch[RANGE_BATCH_MAX]; /* In the order of the keys. */
    unsigned n_batch;
    struct buf *applied;

    struct table_snapshot *snapshot; /* The leader's. */
    /* An iterator of the snapshot; for RANGE_LIST it comes from range_stored_iter(). Unless `seeks` is set, it is
     * already positioned before the job's first range. */
    struct table_iter *iter;
    bool seeks;
    size_t bytes_max;    /* A range ends with the row that reaches this size. */
    struct buf *bad_key; /* After a failed RANGE_READ: the key of the bad row, or empty. May be NULL. */

    const struct mark *mark;
    uint64_t group; /* RANGE_UNMARK */
    uint32_t nshards;
    /* Result: the member's table has no more rows. RANGE_MARK looks from mark->cursor on, and a comparison looks after
     * the last compared range. */
    bool empty;
};

/* An iterator of table_unresolved(t), without the index of the extents. `s` is a snapshot of `t`, or NULL. */
struct table_iter *range_stored_iter(struct table *t, struct table_snapshot *s, struct bytes from, struct bytes to);

/* Runs the job. Any error except PROTOCOL comes from the table. A member's job may be repeated after PENDING or
 * NO_SPACE. */
MUST_USE enum rgkv_err range_job_run(struct range_job *j);

#endif
