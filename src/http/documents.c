#include "http/documents.h"

#include "base/prometheus.h"
#include "ctrl/status/status_json.h"
#include "ctrl/text/text.h"

static struct history_counters counters_of(const json_t *node)
{
    struct history_counters c = {.uptime_us = json_get_count(node, "uptime_us")};
    struct bytes addr = json_get_text(node, "addr");
    if (addr.len)
        memcpy(c.addr, addr.data, MIN(addr.len, sizeof(c.addr) - 1));
    for (int kind = 0; kind < TRAFFIC_KINDS; kind++) {
        const json_t *counts = json_object_get(json_object_get(node, "traffic"), traffic_kind_names[kind]);
        const json_t *buckets = json_object_get(counts, "buckets");
        c.traffic.requests[kind] = json_get_count(counts, "requests");
        c.traffic.bytes[kind] = json_get_count(counts, "bytes");
        for (unsigned i = 0; i < TRAFFIC_BUCKETS; i++)
            c.traffic.latency[kind].buckets[i] = (uint64_t)MAX(json_integer_value(json_array_get(buckets, i)), 0);
    }
    return c;
}

static void add_to_history(struct history *h, const json_t *nodes, uint64_t now_us)
{
    struct history_counters *counters = mem_alloc((json_array_size(nodes) + 1) * sizeof(*counters));
    unsigned n = 0;
    for (size_t i = 0; i < json_array_size(nodes); i++)
        if (json_object_get(json_array_get(nodes, i), "traffic"))
            counters[n++] = counters_of(json_array_get(nodes, i));
    history_add(h, counters, n, now_us);
    mem_free(counters);
}

static void print_metrics(const json_t *status, struct bytes from_controller, struct buf *out)
{
    prometheus_gauge("rgkv_http_cluster_reached", "1: the node that serves these metrics reaches the controller.",
                     from_controller.len != 0, out);
    if (from_controller.len) {
        buf_put(out, from_controller);
        return;
    }
    struct problems problems = {0};
    problems_from_json(status, &problems);
    ctrl_print_state_metrics(&problems, out);
    problems_release(&problems);
}

void documents_update(struct documents *d, json_t *status, struct bytes metrics, uint64_t now_us)
{
    struct buf texts[DOCUMENT_COUNT] = {0};
    add_to_history(&d->history, json_object_get(status, "nodes"), now_us);
    d->serves = json_is_true(json_object_get(status, "serves"));
    buf_put(&texts[DOCUMENT_HEALTH], json_get_text(status, "summary"));
    buf_put_u8(&texts[DOCUMENT_HEALTH], '\n');
    print_metrics(status, metrics, &texts[DOCUMENT_METRICS]);
    json_print(status, &texts[DOCUMENT_STATUS]);
    json_print(history_json(&d->history), &texts[DOCUMENT_HISTORY]);
    for (int i = 0; i < DOCUMENT_COUNT; i++) {
        blob_unref(d->bodies[i]);
        d->bodies[i] = blob_new(buf_bytes(&texts[i]));
        buf_release(&texts[i]);
    }
}

void documents_release(struct documents *d)
{
    for (int i = 0; i < DOCUMENT_COUNT; i++)
        blob_unref(d->bodies[i]);
    history_release(&d->history);
}
