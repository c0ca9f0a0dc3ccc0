#include "http/history.h"

/* Returns the node's counters of the last round, or NULL if it had none or has restarted since. */
static const struct history_counters *earlier(const struct history *h, const struct history_counters *now)
{
    for (unsigned i = 0; i < h->n_last; i++)
        if (strcmp(h->last[i].addr, now->addr) == 0)
            return h->last[i].uptime_us < now->uptime_us ? &h->last[i] : NULL;
    return NULL;
}

static uint64_t growth(uint64_t before, uint64_t now) { return now - MIN(before, now); }

static void add_kind(const struct history *h, const struct history_counters *nodes, unsigned n, enum traffic_kind kind,
                     struct history_point *p)
{
    struct latency timed = {0};
    ARRAY_FOR_EACH(const struct history_counters, now, nodes, n) {
        const struct history_counters *before = earlier(h, now);
        if (!before)
            continue;
        uint64_t requests = growth(before->traffic.requests[kind], now->traffic.requests[kind]);
        uint64_t bytes = growth(before->traffic.bytes[kind], now->traffic.bytes[kind]);
        double seconds = (double)(now->uptime_us - before->uptime_us) / 1e6;
        p->known = true;
        p->kinds[kind].per_second += (double)requests / seconds;
        p->kinds[kind].bytes_per_second += (double)bytes / seconds;
        for (unsigned i = 0; i < TRAFFIC_BUCKETS; i++)
            timed.buckets[i] += growth(before->traffic.latency[kind].buckets[i], now->traffic.latency[kind].buckets[i]);
    }
    p->kinds[kind].p50_us = latency_percentile_us(&timed, 50);
    p->kinds[kind].p99_us = latency_percentile_us(&timed, 99);
}

void history_add(struct history *h, const struct history_counters *nodes, unsigned n, uint64_t now_us)
{
    struct history_point *p = &h->points[h->n_added++ % HISTORY_POINTS];
    *p = (struct history_point){.time_us = now_us};
    for (int kind = 0; kind < TRAFFIC_KINDS && n; kind++)
        add_kind(h, nodes, n, kind, p);
    mem_free(h->last);
    h->last = n ? memcpy(mem_alloc(n * sizeof(*nodes)), nodes, n * sizeof(*nodes)) : NULL;
    h->n_last = n;
}

static uint64_t oldest(const struct history *h) { return h->n_added - MIN(h->n_added, HISTORY_POINTS); }
static const struct history_point *point(const struct history *h, uint64_t i) { return &h->points[i % HISTORY_POINTS]; }
static json_t *time_json(uint64_t us) { return us ? json_integer((json_int_t)us) : json_null(); }

/* A multiple of 1/8 is printed with few digits. */
static json_t *rate_json(double per_second) { return json_real((double)(uint64_t)MIN(per_second * 8 + 0.5, 1e15) / 8); }

static json_t *kind_json(const struct history *h, enum traffic_kind kind)
{
    json_t *rates = json_array(), *bytes = json_array(), *p50 = json_array(), *p99 = json_array();
    for (uint64_t i = oldest(h); i < h->n_added; i++) {
        const struct history_point *p = point(h, i);
        json_array_append_new(rates, p->known ? rate_json(p->kinds[kind].per_second) : json_null());
        json_array_append_new(bytes, p->known ? rate_json(p->kinds[kind].bytes_per_second) : json_null());
        json_array_append_new(p50, time_json(p->kinds[kind].p50_us));
        json_array_append_new(p99, time_json(p->kinds[kind].p99_us));
    }
    return json_pack("{so so so so}", "per_second", rates, "bytes_per_second", bytes, "p50_us", p50, "p99_us", p99);
}

json_t *history_json(const struct history *h)
{
    json_t *ages = json_array();
    for (uint64_t i = oldest(h); i < h->n_added; i++) {
        uint64_t age_us = point(h, h->n_added - 1)->time_us - point(h, i)->time_us;
        json_array_append_new(ages, json_integer((json_int_t)(age_us / 1000)));
    }
    json_t *all = json_pack("{so}", "age_ms", ages);
    for (int kind = 0; kind < TRAFFIC_KINDS; kind++)
        json_object_set_new(all, traffic_kind_names[kind], kind_json(h, kind));
    return all;
}

void history_release(struct history *h)
{
    mem_free(h->last);
    h->last = NULL;
    h->n_last = 0;
}
