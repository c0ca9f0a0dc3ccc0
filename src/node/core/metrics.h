/* The node's counters, and their rows in the report to the controller. */
#ifndef RGKV_NODE_METRICS_H
#define RGKV_NODE_METRICS_H

#include "node/core/stopwatch.h"
#include "node/node.h"

struct metrics {
    uint64_t requests[KV_OP_END], replies[CTRL_REPLY_COUNT][RGKV_ERR_COUNT];
    uint64_t lost_sessions, recalls, lapsed_recalls, txn_timeouts, local_reads, mended_rows;
    uint64_t bytes[TRAFFIC_KINDS];
    struct ctrl_report_metric outside[NODE_METRICS_MAX];
    unsigned n_outside;
    struct stopwatch stopwatch;
};

void metrics_count_request(struct node *n, enum kv_op op);
void metrics_count_reply(struct node *n, const struct msg *m);
void metrics_count_read(struct node *n, const struct kv_request *q, const struct kv_reply *reply);
void metrics_count_write(struct node *n, const struct kv_request *q); /* The leader has proposed the request. */
void metrics_count_extents_read(struct node *n, uint64_t bytes);
void metrics_count_lost_session(struct node *n);
void metrics_count_recall(struct node *n);
void metrics_count_lapsed_recalls(struct node *n, unsigned count);
void metrics_count_txn_timeout(struct node *n);
void metrics_count_local_read(struct node *n);
void metrics_count_mended_row(struct node *n);
void metrics_outside(struct node *n, const struct ctrl_report_metric *rows, unsigned count);
/* The report must list the replicas in the node's order. The rows are allocated from the arena. */
void metrics_report(const struct node *n, bool disk_full, struct arena *a, struct ctrl_report *to);
/* True if the replica leads a shard group, and has applied the last recovery in its log. */
bool metrics_knows_recovery(const struct replica *r);

#endif
