/* Log compaction: flushes the table, then drops the entries that the table has. */
#ifndef RGKV_NODE_COMPACT_H
#define RGKV_NODE_COMPACT_H

#include "node/node.h"

struct compact {
    bool flushing;  /* A NODE_FLUSH is in flight. It covers the entries up to flush_index. */
    bool resetting; /* A NODE_RESET_LOG is in flight. */
    bool retry;     /* The last NODE_COMPACT failed for lack of space. */
    uint64_t flush_index;
    uint64_t save_target;         /* For save_reaches(). */
    uint64_t log_bytes;           /* Size of the entries in memory at the last tick. */
    uint64_t log_bytes_left;      /* The same after the last flush. */
    uint64_t flush_not_before_us; /* Back-off after a failed flush. */
    uint64_t next_us;             /* Earliest time for the next check of the log's files. */
    /* Size of the log's files when the last snapshot was sent. 0: no member needs them any more. */
    uint64_t transfer_log_bytes;
    struct log_growth {
        uint64_t at_us, log_bytes;
    } growth; /* When the entries in memory last shrank, or had grown by more than 1/32, and their size then. */
    struct log_absence {
        uint64_t position, since_us;
    } absence; /* The last entry of the voter that is farthest behind, and since when the log is kept from there. */
};

void compact_tick(struct node *n, struct replica *r);  /* Starts a flush if the log is long or holds garbage. */
void compact_files(struct node *n, struct replica *r); /* Drops the flushed entries that no member needs. */
void compact_count(struct node *n, struct replica *r, uint64_t log_bytes); /* Records the log's size in memory. */
void compact_flushed(struct node *n, struct replica *r, enum rgkv_err err);
void compact_reset_log(struct node *n, struct replica *r); /* The log restarts after the applied entry (P23). */
void compact_done(struct node *n, struct replica *r, const struct node_input *i);
void compact_log_read(struct node *n, struct replica *r, const struct node_input *i); /* For a member that lags. */

#endif
