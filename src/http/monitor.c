/* One round: the status ──▶ the metrics ──▶ publish. */
#include "http/monitor.h"

#include "ctrl/status/status_json.h"
#include "http/volumes.h"
#include "loop/clock.h"
#include "net/roll_caller.h"

#define PAUSE_MS 2000u
#define TIMEOUT_US 3000000u /* Of each step. An election takes less. */
#define STALE_US 20000000u  /* No round takes so long. */

struct monitor {
    struct net_client *client;
    struct roll_caller *roll_caller;
    uv_timer_t pause;
    json_t *status; /* Of the current round. */
    struct documents documents;
    struct volumes *volumes;
    uint64_t published_us; /* 0: never. */
    bool closing;
};

static void begin_round(uv_timer_t *timer);

static void submit(struct monitor *m, struct client_request q, net_client_done *done)
{
    net_client_submit(m->client, &q, TIMEOUT_US, done, m);
}

static void publish(struct monitor *m, struct bytes metrics)
{
    m->published_us = clock_now_us();
    documents_update(&m->documents, m->status, metrics, m->published_us);
    m->status = NULL;
    uv_timer_start(&m->pause, begin_round, PAUSE_MS, 0);
}

static void publish_unreached(struct monitor *m)
{
    struct status s;
    if (m->closing)
        return;
    struct unreached u = roll_caller_findings(m->roll_caller);
    status_init_roll_call(&s, &u);
    json_decref(m->status);
    m->status = status_json(&s, STATUS_JSON_ALL);
    status_release(&s);
    publish(m, BYTES_EMPTY);
}

static void on_metrics(void *arg, const struct client_effect *e)
{
    struct monitor *m = arg;
    if (e->err || m->closing)
        publish_unreached(m);
    else
        publish(m, e->text);
}

static void fetch_metrics(struct monitor *m)
{
    submit(m, (struct client_request){.kind = CLIENT_READ, .read = CTRL_READ_METRICS}, on_metrics);
}

static void on_status(void *arg, const struct client_effect *e)
{
    struct monitor *m = arg;
    m->status = e->err || m->closing ? NULL : json_parse(e->text);
    if (json_is_object(m->status))
        fetch_metrics(m);
    else
        publish_unreached(m);
}

static void begin_round(uv_timer_t *timer)
{
    struct monitor *m = timer->data;
    uint64_t part = STATUS_JSON_ALL | CTRL_READ_DIRECTORIES;
    submit(m, (struct client_request){.kind = CLIENT_READ, .read = CTRL_READ_JSON, .number = part}, on_status);
}

struct monitor *monitor_new(uv_loop_t *loop, const struct net_client_options *o)
{
    struct monitor *m = mem_zalloc(sizeof(*m));
    enum rgkv_err err = net_client_new(loop, o, &m->client);
    ASSERT(!err);
    m->volumes = volumes_new(m->client);
    m->roll_caller = roll_caller_new(loop, m->client, o->controllers, o->n_controllers);
    uv_timer_init(loop, &m->pause);
    m->pause.data = m;
    uv_timer_start(&m->pause, begin_round, 0, 0);
    return m;
}

const struct documents *monitor_documents(const struct monitor *m)
{
    return m->published_us && clock_now_us() - m->published_us < STALE_US ? &m->documents : NULL;
}

struct blob *monitor_volumes(struct monitor *m) { return volumes_document(m->volumes); }

static void on_closed(uv_handle_t *pause)
{
    struct monitor *m = pause->data;
    json_decref(m->status);
    documents_release(&m->documents);
    mem_free(m);
}

void monitor_close(struct monitor *m)
{
    m->closing = true;
    volumes_free(m->volumes);
    roll_caller_close(m->roll_caller);
    net_client_close(m->client, NULL, NULL);
    uv_close((uv_handle_t *)&m->pause, on_closed);
}
