#include "fuse/host/cluster.h"

#include <signal.h>

#include "kv/txn/txn.h"
#include "loop/clock.h"

#define TIMEOUT_US 30000000u
#define REFUSED_US 4000000u /* Another controller may accept the key meanwhile. */

struct question {
    struct cluster *cluster;
    bool answered;
    enum rgkv_err err;
    struct buf *why;
};

static void on_answer(void *arg, const struct client_effect *e)
{
    struct question *q = arg;
    struct cluster *c = q->cluster;
    q->answered = true;
    q->err = e->err ? e->err : e->result ? e->result->err : RGKV_OK;
    uv_stop(&c->loop);
    if (e->reply)
        c->reply.shard_time_s = e->reply->shard_time_us / 1000000;
    c->reply.err = q->err;
    if (q->err) {
        const char *why = e->why;
        if (e->op == KV_TXN)
            c->reply.txn_line = e->reply ? txn_result_of(e->reply).line : txn_refusal_take_line(&why);
        buf_printf(q->why, "%s", *why ? why : rgkv_err_sentence(q->err));
    } else if (e->view) {
        ctrl_view_release(&c->view);
        ctrl_view_copy(e->view, &c->view);
    } else if (e->reply) {
        c->reply.shard = e->shard;
        buf_set(&c->reply.data, e->reply->data);
        c->reply.version = e->reply->attr.version;
        c->reply.more = e->reply->more;
        c->reply.attr = e->reply->attr;
    } else {
        buf_set(&c->reply.data, e->text);
    }
}

/* The client itself notices a refused key only once it has a view. */
static bool is_refused(const struct cluster *c, uint64_t since_us)
{
    return !c->view.cluster && net_client_trouble(c->client) && clock_now_us() > since_us + REFUSED_US;
}

enum rgkv_err cluster_ask(struct cluster *c, const struct client_request *q, struct buf *why)
{
    struct question question = {.cluster = c, .why = why};
    buf_clear(why);
    uint64_t since_us = clock_now_us(), id = net_client_submit(c->client, q, c->timeout_us, on_answer, &question);
    while (!question.answered) {
        if (is_refused(c, since_us))
            net_client_cancel(c->client, id);
        uv_run(&c->loop, UV_RUN_ONCE);
    }
    if (question.err && is_refused(c, since_us)) {
        buf_set(why, bytes_str(net_client_trouble(c->client)));
        return RGKV_NOT_PERMITTED;
    }
    return rgkv_err_errno(question.err) == ETIMEDOUT ? RGKV_UNREACHABLE : question.err;
}

enum rgkv_err cluster_ask_kv(struct cluster *c, struct kv_request q, struct buf *why)
{
    return cluster_ask(c, &(struct client_request){.kind = CLIENT_KV, .kv = &q}, why);
}

enum rgkv_err cluster_open(struct cluster *c, const struct addr_list *controllers, const char *key_file,
                           struct buf *why)
{
    return cluster_open_within(c, controllers, key_file, TIMEOUT_US, why);
}

/* Returns 0, or an error of libuv. */
static int start(struct cluster *c, const struct net_client_options *o)
{
    signal(SIGPIPE, SIG_IGN);
    int rc = uv_loop_init(&c->loop);
    return rc ? rc : net_client_new(&c->loop, o, &c->client) ? UV_EINVAL : 0;
}

bool cluster_start(struct cluster *c, const struct target *t)
{
    struct net_client_options o = {.n_controllers = t->n, .key = t->key[0] ? t->key : NULL};
    memcpy(o.controllers, t->addrs, sizeof o.controllers);
    return !start(c, &o);
}

enum rgkv_err cluster_open_within(struct cluster *c, const struct addr_list *controllers, const char *key_file,
                                  uint64_t timeout_us, struct buf *why)
{
    struct net_client_options o = {.key = key_file, .distrusts_forwarders = true};
    o.n_controllers = addr_list_copy(controllers, o.controllers);
    *c = (struct cluster){.timeout_us = timeout_us};
    int rc = start(c, &o);
    if (rc)
        return FAILURE(why, RGKV_IO, "the event loop cannot be started: %s", uv_strerror(rc));
    return cluster_ask(c, &(struct client_request){.kind = CLIENT_VIEW}, why);
}

void cluster_close(struct cluster *c)
{
    if (!c->client)
        return;
    net_client_close(c->client, NULL, NULL);
    uv_run(&c->loop, UV_RUN_DEFAULT);
    uv_loop_close(&c->loop);
    ctrl_view_release(&c->view);
    buf_release(&c->reply.data);
    c->client = NULL;
}

enum rgkv_err cluster_forgive(enum rgkv_err err, bool is_harmless, struct buf *why)
{
    if (!is_harmless)
        return err;
    buf_clear(why);
    return RGKV_OK;
}
