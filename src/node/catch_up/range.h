/* The disk work of a recovery range by range, for the leader (pass.c) and for the member (rebuild.c). The outside runs
 * a job on any thread (NODE_RANGE), and the node touches it only before and after.
 *
 * The row `applied` and the mark belong to one member. No range has them. */
#ifndef RGKV_NODE_RANGE_H
#define RGKV_NODE_RANGE_H

#include "rows/table.h"

/* The keys [from, to) of the leader's table. An empty `to` is the table's end. */
struct range {
    struct buf from, to;
    uint64_t bytes;    /* Size of the leader's rows. */
    struct buf digest; /* Their SHA-256, or empty. */
    struct buf rows;   /* As in wire/snapshot_rows.h. */
};
void range_release(struct range *g);

/* The row that marks a table as a mixture of states (P63). */
struct mark {
    uint64_t pass, index, term; /* The newest pass, and its entry. */
    uint64_t next;              /* The ranges before this one match that pass. */
    struct buf cursor;          /* First key of that range. */
};
/* NOT_FOUND: the table is whole. `m` may be NULL; the caller releases its cursor. */
MUST_USE enum rgkv_err mark_read(struct table *t, struct mark *m);

enum range_work {
    RANGE_POSITION, /* The leader reads `applied`. */
    RANGE_READ,     /* It reads the range that begins at range->from, and fills in the rest. */
    RANGE_MARK,     /* The member writes `mark`, and sets `empty`. */
    RANGE_COMPARE,  /* It sets `agrees`. */
    RANGE_REPLACE,  /* It makes the range hold just its rows, in one batch. PROTOCOL: they are not of that range. */
    RANGE_UNMARK,   /* It writes `applied` and removes the mark. PROTOCOL: the rows are no state machine's. */
};

struct range_job {
    enum range_work work;
    struct table *table;
    struct range *range;
    struct buf *applied;

    struct table_snapshot *snapshot; /* The leader's. */
    struct table_iter *iter;         /* Of the snapshot. It stands before range->from, unless `seeks`. */
    bool seeks, digests;
    size_t bytes_max; /* A range ends with the row that reaches this size. */

    const struct mark *mark;
    uint64_t group; /* RANGE_UNMARK */
    uint32_t nshards;
    bool empty; /* The table has no rows from the mark's cursor on. */
    bool agrees;
};

/* Other errors are the table's. After PENDING and NO_SPACE a member's job may be repeated. */
MUST_USE enum rgkv_err range_job_run(struct range_job *j);

#endif
