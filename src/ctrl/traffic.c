/* A row's label is kind << 32 | bucket. The bucket after the last one holds the sum. */
#include "ctrl/traffic.h"

#include "kv/request.h"

const uint64_t traffic_bounds_us[TRAFFIC_BOUNDS] = {100,   200,    500,    1000,   2000,    5000,    10000,   20000,
                                                    50000, 100000, 200000, 500000, 1000000, 2000000, 10000000};
const char *const traffic_kind_names[TRAFFIC_KINDS] = {[TRAFFIC_READ] = "read", [TRAFFIC_WRITE] = "write"};

bool traffic_kind_of(uint64_t op, enum traffic_kind *ret_kind)
{
    if (op >= KV_OP_END || !kv_op_info((enum kv_op)op)->load)
        return false;
    *ret_kind = kv_op_reads((enum kv_op)op) ? TRAFFIC_READ : TRAFFIC_WRITE;
    return true;
}

void latency_add(struct latency *l, uint64_t took_us)
{
    unsigned bucket = 0;
    while (bucket < TRAFFIC_BOUNDS && took_us > traffic_bounds_us[bucket])
        bucket++;
    l->buckets[bucket]++;
    l->sum_us += took_us;
}

uint64_t latency_count(const struct latency *l)
{
    uint64_t count = 0;
    for (unsigned i = 0; i < TRAFFIC_BUCKETS; i++)
        count += l->buckets[i];
    return count;
}

uint64_t latency_percentile_us(const struct latency *l, unsigned percent)
{
    double rank = (double)latency_count(l) * percent / 100;
    if (rank == 0)
        return 0;
    for (unsigned i = 0; i < TRAFFIC_BOUNDS; i++) {
        uint64_t from_us = i ? traffic_bounds_us[i - 1] : 0;
        double count = (double)l->buckets[i];
        if (rank <= count)
            return from_us + (uint64_t)((double)(traffic_bounds_us[i] - from_us) * rank / count);
        rank -= count;
    }
    return traffic_bounds_us[TRAFFIC_BOUNDS - 1];
}

unsigned latency_to_rows(const struct latency *l, enum traffic_kind kind, struct ctrl_report_metric *ret_rows)
{
    unsigned n = 0;
    for (unsigned i = 0; i < LATENCY_ROWS_MAX; i++) {
        uint64_t value = i < TRAFFIC_BUCKETS ? l->buckets[i] : l->sum_us;
        if (value)
            ret_rows[n++] = (struct ctrl_report_metric){0, CTRL_METRIC_LATENCY, (uint64_t)kind << 32 | i, value};
    }
    return n;
}

static void take_latency_row(struct traffic *t, const struct ctrl_report_metric *row)
{
    uint64_t kind = row->label >> 32, bucket = (uint32_t)row->label;
    if (kind < TRAFFIC_KINDS && bucket < TRAFFIC_BUCKETS)
        t->latency[kind].buckets[bucket] = row->value;
    else if (kind < TRAFFIC_KINDS && bucket == TRAFFIC_BUCKETS)
        t->latency[kind].sum_us = row->value;
}

struct traffic traffic_from_rows(const struct ctrl_report_metric *rows, unsigned n)
{
    struct traffic t = {0};
    enum traffic_kind kind;
    for (unsigned i = 0; i < n; i++)
        if (rows[i].id == CTRL_METRIC_LATENCY)
            take_latency_row(&t, &rows[i]);
        else if (rows[i].id == CTRL_METRIC_REQUESTS && traffic_kind_of(rows[i].label, &kind))
            t.requests[kind] += rows[i].value;
        else if (rows[i].id == CTRL_METRIC_READ_BYTES)
            t.bytes[TRAFFIC_READ] = rows[i].value;
        else if (rows[i].id == CTRL_METRIC_WRITTEN_BYTES)
            t.bytes[TRAFFIC_WRITE] = rows[i].value;
    return t;
}
