/* The reads and writes that a node has served since its start, and how long they took from arrival to reply.
 * The histograms travel as rows of CTRL_METRIC_LATENCY, so the kinds and the buckets' bounds are protocol. */
#ifndef RGKV_CTRL_TRAFFIC_H
#define RGKV_CTRL_TRAFFIC_H

#include "ctrl/metric.h"

enum traffic_kind { TRAFFIC_READ, TRAFFIC_WRITE, TRAFFIC_KINDS };

#define TRAFFIC_BOUNDS 15u
#define TRAFFIC_BUCKETS (TRAFFIC_BOUNDS + 1) /* The last bucket has no upper bound. */
extern const uint64_t traffic_bounds_us[TRAFFIC_BOUNDS];
extern const char *const traffic_kind_names[TRAFFIC_KINDS]; /* "read", "write" */

struct latency {
    uint64_t buckets[TRAFFIC_BUCKETS]; /* Requests in each bucket; not cumulative. */
    uint64_t sum_us;
};

struct traffic {
    uint64_t requests[TRAFFIC_KINDS];
    uint64_t bytes[TRAFFIC_KINDS];
    struct latency latency[TRAFFIC_KINDS]; /* Under load only a sample of the requests is timed. */
};

/* False: the enum kv_op is none of a program's reads or writes, like the renewal of a lease. */
bool traffic_kind_of(uint64_t op, enum traffic_kind *ret_kind);

void latency_add(struct latency *l, uint64_t took_us);
uint64_t latency_count(const struct latency *l);
/* The time within which `percent` of the requests ended, interpolated within its bucket. 0: `l` is empty. */
uint64_t latency_percentile_us(const struct latency *l, unsigned percent);

#define LATENCY_ROWS_MAX (TRAFFIC_BUCKETS + 1)
/* Writes the histogram as rows of a report, and returns their number. */
unsigned latency_to_rows(const struct latency *l, enum traffic_kind kind, struct ctrl_report_metric *ret_rows);
/* Collects a report's rows. */
struct traffic traffic_from_rows(const struct ctrl_report_metric *rows, unsigned n);

#endif
