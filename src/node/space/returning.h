/* The *returning space* of a node: disk space that deleted data still takes, and that the node will give back. Only df
 * counts it. Promises, reserves and the decision that a disk is full use only the free bytes (P29).
 *
 *     a deletion ──▶ the collector's queue ──10 or 60 s──▶ garbage in the table ──a compaction──▶ free
 *                    kv/gc_forecast.h                      store/garbage.h
 *
 * Each second the I/O layer samples the free space and the tables' garbage at one moment. The node adds the forecasts,
 * and reports the sum, which stays the same while space moves from left to right.
 *
 * A report can be several seconds old. So it has a *stamp* for each replica: the logged time up to which the report
 * includes the group's deletions. A mount that has just changed files sends the stamps to the group's leader, in the
 * data of a KV_TIME, and learns the space of the later deletions. */
#ifndef RGKV_NODE_RETURNING_H
#define RGKV_NODE_RETURNING_H

#include "node/core/pending.h"

struct node_returning {
    bool is_sampled;          /* Nothing is measured before the first sample. */
    uint64_t bytes;           /* At the last sample. */
    uint64_t free_soon_bytes; /* The free space of that moment, plus `bytes`. */
    uint64_t expected_bytes;  /* Recent maximum of the part of `bytes` for which writes wait. */
    uint64_t expected_until_us;
    unsigned skipped_samples;
};

struct replica_returning {
    bool is_measuring;             /* A NODE_MEASURE is in flight. */
    uint64_t next_measure_us;      /* Earliest next job, after a job that measured nothing. */
    uint64_t stamp_us;             /* Of the last sample. 0: the sample lacks this replica. */
    uint64_t handovers;            /* forecast_handovers() when it was last seen, … */
    uint64_t handover_us;          /* … and the time at which it had changed. */
    struct pending_list questions; /* KV_TIME requests of mounts that wait for measurements. */
};

void returning_sampled(struct node *n, const struct node_input *i); /* NODE_GARBAGE */
void returning_tick(struct node *n, struct replica *r);             /* Also after each save. */
void returning_measured(struct node *n, struct replica *r, struct bytes sizes);
/* For a leader: true if deleted data is about to free space, and that space may be enough for `bytes` more bytes. */
bool returning_is_expected(const struct node *n, const struct replica *r, uint64_t bytes);
/* Like returning_is_expected(), but assumes that `freed_bytes` are about to be deleted as well. */
bool returning_is_expected_with(const struct node *n, const struct replica *r, uint64_t freed_bytes, uint64_t bytes);
/* Replies to a KV_TIME with data, now or later. An error is returned for the caller to send. */
MUST_USE enum rgkv_err returning_serve(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                                       const struct kv_request *q);

#endif
