/* The node's latency histograms, and the history and documents that its HTTP server makes from them. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "http/documents.h"
#include "kv/request.h"
#include "node/core/stopwatch.h"

#define SECOND_US 1000000ull

static struct history_counters node(const char *addr, uint64_t uptime_s, uint64_t reads)
{
    struct history_counters c = {.uptime_us = uptime_s * SECOND_US, .traffic.requests[TRAFFIC_READ] = reads};
    snprintf(c.addr, sizeof(c.addr), "%s", addr);
    return c;
}

#define ADD(h, ...)                                                                                                    \
    add(h, (struct history_counters[]){__VA_ARGS__}, ARRAY_LEN(((struct history_counters[]){__VA_ARGS__})))

static const struct history_point *add(struct history *h, const struct history_counters *nodes, unsigned n)
{
    history_add(h, nodes, n, h->n_added * 2 * SECOND_US);
    return &h->points[(h->n_added - 1) % HISTORY_POINTS];
}

static void a_request_is_timed_from_its_arrival_to_its_own_reply(void **state)
{
    struct stopwatch s = {0};
    stopwatch_start(&s, 1, 7, KV_PUT, 1000);
    stopwatch_start(&s, 1, 7 + STOPWATCH_SLOTS, KV_PUT, 1500); /* Its slot is taken. */
    stopwatch_start(&s, 1, 8, KV_CACHE_RENEW, 1500);
    stopwatch_stop(&s, 1, 7 + STOPWATCH_SLOTS, 1600, &(uint64_t){0});
    stopwatch_stop(&s, 1, 8, 1600, &(uint64_t){0});
    stopwatch_stop(&s, 1, 7, 4000, &(uint64_t){0});
    stopwatch_stop(&s, 1, 7, 9000, &(uint64_t){0});
    assert_int_equal(latency_count(&s.latency[TRAFFIC_READ]), 0);
    assert_int_equal(latency_count(&s.latency[TRAFFIC_WRITE]), 1);
    assert_int_equal(s.latency[TRAFFIC_WRITE].sum_us, 3000);
}

static void a_request_without_a_reply_does_not_keep_its_slot(void **state)
{
    struct stopwatch s = {0};
    stopwatch_start(&s, 1, 7, KV_GET, 0);
    stopwatch_start(&s, 1, 7 + STOPWATCH_SLOTS, KV_GET, STOPWATCH_ABANDONED_US);
    stopwatch_stop(&s, 1, 7 + STOPWATCH_SLOTS, STOPWATCH_ABANDONED_US + 5, &(uint64_t){0});
    assert_int_equal(s.latency[TRAFFIC_READ].sum_us, 5);
}

static void a_histogram_survives_its_rows_and_ignores_unknown_ones(void **state)
{
    struct latency l = {0};
    struct ctrl_report_metric rows[LATENCY_ROWS_MAX + 4] = {
        {0, CTRL_METRIC_LATENCY, UINT64_MAX, 9},
        {0, CTRL_METRIC_LATENCY, LATENCY_ROWS_MAX, 9},
        {0, CTRL_METRIC_REQUESTS, KV_PUT, 5},
        {0, CTRL_METRIC_REQUESTS, KV_LOCK_RENEW, 9},
    };
    for (unsigned i = 0; i < 99; i++)
        latency_add(&l, 1500);
    latency_add(&l, 60 * SECOND_US);
    struct traffic t = traffic_from_rows(rows, 4 + latency_to_rows(&l, TRAFFIC_WRITE, rows + 4));
    assert_memory_equal(&t.latency[TRAFFIC_WRITE], &l, sizeof(l));
    assert_int_equal(latency_count(&t.latency[TRAFFIC_READ]) + t.requests[TRAFFIC_READ], 0);
    assert_int_equal(t.requests[TRAFFIC_WRITE], 5);
    assert_in_range(latency_percentile_us(&l, 50), 1400, 1600);
    assert_int_equal(latency_percentile_us(&l, 100), traffic_bounds_us[TRAFFIC_BOUNDS - 1]);
}

static void each_node_counts_over_its_own_uptime(void **state)
{
    struct history h = {0};
    assert_false(ADD(&h, node("a", 10, 1000), node("b", 50, 0))->known);
    assert_int_equal(ADD(&h, node("b", 53, 300), node("a", 11, 1020))->kinds[TRAFFIC_READ].per_second, 100 + 20);
    history_release(&h);
}

static void bytes_go_from_a_report_to_a_rate(void **state)
{
    struct history h = {0};
    struct ctrl_report_metric rows[] = {{0, CTRL_METRIC_READ_BYTES, 0, 6000}, {0, CTRL_METRIC_WRITTEN_BYTES, 0, 800}};
    struct history_counters later = node("a", 12, 0);
    later.traffic = traffic_from_rows(rows, ARRAY_LEN(rows));
    ADD(&h, node("a", 10, 0));
    const struct history_point *p = add(&h, &later, 1);
    assert_int_equal(p->kinds[TRAFFIC_READ].bytes_per_second, 3000);
    assert_int_equal(p->kinds[TRAFFIC_WRITE].bytes_per_second, 400);
    history_release(&h);
}

static void restarts_and_outages_cause_no_spike(void **state)
{
    struct history h = {0};
    ADD(&h, node("a", 10, 0), node("b", 10, 5000));
    const struct history_point *p = ADD(&h, node("a", 12, 20), node("b", 1, 9000), node("new", 99, 77777));
    assert_int_equal(p->kinds[TRAFFIC_READ].per_second, 10);
    assert_false(add(&h, NULL, 0)->known);
    assert_false(ADD(&h, node("a", 20, 9999))->known);
    history_release(&h);
}

static void latency_is_that_of_the_last_round(void **state)
{
    struct history h = {0};
    struct history_counters a = node("a", 10, 0);
    for (unsigned i = 0; i < 1000; i++)
        latency_add(&a.traffic.latency[TRAFFIC_READ], SECOND_US);
    add(&h, &a, 1);
    a.uptime_us += SECOND_US;
    latency_add(&a.traffic.latency[TRAFFIC_READ], 300);
    const struct history_point *p = add(&h, &a, 1);
    assert_in_range(p->kinds[TRAFFIC_READ].p99_us, 200, 500);
    assert_int_equal(p->kinds[TRAFFIC_WRITE].p50_us, 0);
    history_release(&h);
}

static void the_history_keeps_its_newest_points_in_order(void **state)
{
    struct history h = {0};
    for (uint64_t i = 1; i <= HISTORY_POINTS + 10; i++)
        ADD(&h, node("a", i, i * (i + 1) / 2)); /* i reads in second i */
    json_t *json = history_json(&h);
    const json_t *ages = json_object_get(json, "age_ms");
    const json_t *rates = json_object_get(json_object_get(json, "read"), "per_second");
    assert_int_equal(json_array_size(ages), HISTORY_POINTS);
    assert_int_equal(json_integer_value(json_array_get(ages, 0)), (HISTORY_POINTS - 1) * 2000);
    assert_int_equal(json_real_value(json_array_get(rates, 0)), 11);
    assert_int_equal(json_real_value(json_array_get(rates, HISTORY_POINTS - 1)), HISTORY_POINTS + 10);
    json_decref(json);
    history_release(&h);
}

static bool has(const struct blob *body, const char *text) { return memmem(body->data, body->len, text, strlen(text)); }

static void a_status_of_another_shape_does_not_serve(void **state)
{
    struct documents d = {0};
    json_t *status =
        json_loads("{\"serves\":\"yes\",\"summary\":3,\"nodes\":[1,{\"traffic\":[],\"addr\":0}]}", 0, NULL);
    documents_update(&d, status, BYTES_EMPTY, 1);
    assert_false(d.serves);
    assert_true(has(d.bodies[DOCUMENT_METRICS], "\nrgkv_http_cluster_reached 0\n"));
    documents_release(&d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_request_is_timed_from_its_arrival_to_its_own_reply),
        cmocka_unit_test(a_request_without_a_reply_does_not_keep_its_slot),
        cmocka_unit_test(a_histogram_survives_its_rows_and_ignores_unknown_ones),
        cmocka_unit_test(each_node_counts_over_its_own_uptime),
        cmocka_unit_test(bytes_go_from_a_report_to_a_rate),
        cmocka_unit_test(restarts_and_outages_cause_no_spike),
        cmocka_unit_test(latency_is_that_of_the_last_round),
        cmocka_unit_test(the_history_keeps_its_newest_points_in_order),
        cmocka_unit_test(a_status_of_another_shape_does_not_serve),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
