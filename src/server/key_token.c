/* Each request reads the list and its time anew, so a revocation counts at once, also on a node that is cut off:
 *
 *     touch ──▶ get ──▶ decide ──▶ put, for a new credential ──▶ fetch the view ──▶ reply */
#include "server/key_token.h"

#include <stdio.h>

#include "auth/key_file.h"
#include "auth/token_list.h"
#include "loop/clock.h"

#define REQUEST_TIMEOUT_US 3000000u

struct grant {
    struct net_client *client;
    struct conns *conns;
    uint64_t conn, request_id;
    uint8_t token_key[ED25519_BYTES];
    struct token_request request;
    struct key_text keys;
    struct token_time now;
};

static void finish(struct grant *g, struct msg *reply)
{
    struct conn *c = conns_find(g->conns, g->conn);
    reply->id = g->request_id;
    if (c)
        conn_send_msg(c, reply);
    key_text_forget(&g->keys);
    mem_free(g);
}

static void refuse(struct grant *g, enum rgkv_err err, const char *why)
{
    struct msg m = {.kind = MSG_REFUSED, .refused.err = err};
    snprintf(m.refused.why, sizeof(m.refused.why), "%s", why);
    finish(g, &m);
}

/* Ends the grant if a request has failed. */
static bool has_failed(struct grant *g, const struct client_effect *e)
{
    if (e->err)
        refuse(g, RGKV_UNREACHABLE, *e->why ? e->why : rgkv_err_sentence(e->err));
    return e->err != RGKV_OK;
}

static void submit(struct grant *g, struct kv_request q, net_client_done *done)
{
    net_client_submit(g->client, &(struct client_request){.kind = CLIENT_KV, .kv = &q}, REQUEST_TIMEOUT_US, done, g);
}

static void on_view(void *arg, const struct client_effect *e)
{
    struct grant *g = arg;
    struct buf data = {0};
    if (has_failed(g, e))
        return;
    if (g->request.kind == TOKEN_NODE)
        buf_put(&data, bytes_of(g->keys.cluster.secret, ED25519_BYTES));
    struct addr_list controllers = addr_list_of_view(e->view);
    addr_list_print(&controllers, &data);
    if (g->request.kind == TOKEN_NODE && g->request.host[0])
        net_client_knock(g->client, g->request.host);
    finish(g, &(struct msg){.kind = MSG_KV_REPLY, .kv_reply.data = buf_bytes(&data)});
    explicit_bzero(data.data, data.len);
    buf_release(&data);
}

static void fetch_view(struct grant *g)
{
    net_client_submit(g->client, &(struct client_request){.kind = CLIENT_VIEW}, REQUEST_TIMEOUT_US, on_view, g);
}

static void on_touched(void *arg, const struct client_effect *e);

static void on_put(void *arg, const struct client_effect *e)
{
    if (e->err == RGKV_VERSION)
        submit(arg, access_touch(), on_touched);
    else if (!has_failed(arg, e))
        fetch_view(arg);
}

static void decide(struct grant *g, struct access_list *list, uint64_t version)
{
    struct buf text = {0};
    unsigned n_before = list->n;
    const char *refusal = token_list_grant(list, &g->keys, g->now, g->token_key, &g->request);
    access_print(list, &text);
    if (refusal)
        refuse(g, RGKV_NOT_PERMITTED, refusal);
    else if (list->n != n_before)
        submit(g, access_put(buf_bytes(&text), version), on_put);
    else
        fetch_view(g);
    buf_release(&text);
}

static void on_list(void *arg, const struct client_effect *e)
{
    struct grant *g = arg;
    struct access_list list = {0};
    struct buf why = {0};
    if (has_failed(g, e))
        return;
    if (access_parse(e->reply->data, &list, &why) || key_file_read(net_client_key_file(g->client), &g->keys, &why))
        refuse(g, RGKV_IO, buf_string(&why));
    else
        decide(g, &list, e->reply->attr.version);
    access_release(&list);
    buf_release(&why);
}

static void on_touched(void *arg, const struct client_effect *e)
{
    struct grant *g = arg;
    if (has_failed(g, e))
        return;
    g->now = (struct token_time){e->reply->shard_time_us / 1000000, clock_wall_us() / 1000000};
    submit(g, access_get(), on_list);
}

void key_token_serve(struct net_client *client, struct conns *conns, struct conn *c, const struct msg *m)
{
    struct grant *g = mem_zalloc(sizeof(*g));
    *g = (struct grant){.client = client, .conns = conns, .conn = conn_id(c), .request_id = m->id};
    memcpy(g->token_key, conn_key(c), ED25519_BYTES);
    if (token_request_decode(&m->kv_request.request, &g->request))
        submit(g, access_touch(), on_touched);
    else
        refuse(g, RGKV_NOT_PERMITTED, "a token works only with rgkvfs connect");
}
