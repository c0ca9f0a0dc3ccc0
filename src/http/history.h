/* The cluster's request rates, throughput and latency over the last minutes, for the page's plots. Pure.
 *
 * Each point is the difference between two rounds of the nodes' counters. The difference is taken for each node, over
 * that node's own uptime, so a restart, a silent node or a late report causes no spike. */
#ifndef RGKV_HTTP_HISTORY_H
#define RGKV_HTTP_HISTORY_H

#include <jansson.h>

#include "ctrl/traffic.h"

#define HISTORY_POINTS 300u

struct history_counters { /* Of one node. */
    char addr[ADDR_BYTES_MAX];
    uint64_t uptime_us;
    struct traffic traffic;
};

struct history_point {
    uint64_t time_us;
    bool known; /* False: no node could be compared with the round before. */
    struct {
        double per_second, bytes_per_second;
        uint64_t p50_us, p99_us; /* 0: no request was timed. */
    } kinds[TRAFFIC_KINDS];
};

struct history { /* {0} is empty. */
    struct history_point points[HISTORY_POINTS];
    uint64_t n_added;
    struct history_counters *last;
    unsigned n_last;
};

/* Adds a point. `nodes` is copied; it is empty if the controller did not answer. */
void history_add(struct history *h, const struct history_counters *nodes, unsigned n, uint64_t now_us);
/* Returns arrays of equal length, oldest first, with null for what is not known. Ages count from the newest point.
 *
 *     {"age_ms": […], "read": {"per_second": […], "bytes_per_second": […], "p50_us": […], "p99_us": […]},
 *      "write": {…}} */
json_t *history_json(const struct history *h);
void history_release(struct history *h);

#endif
