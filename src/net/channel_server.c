/* The secrets alone would not stop a man in the middle. A mount behind a tunnel finds the socket's name free in its own
 * network namespace, so another user could listen there and pass both secrets on. Only a mount in our namespace gets an
 * offer, because there the name is ours for as long as the ticket is valid.
 *
 * User ids matter only for passes: in the service's user namespace all other users but root look alike. */
#include "net/channel_server.h"

#include <stdio.h>

#include "base/hash_table.h"
#include "net/conn_internal.h"
#include "net/local.h"
#include "tls/digest.h"

struct offer {
    uint64_t parent;
    uint64_t channel; /* The id of the connection that has shown the ticket. 0: none yet. */
    UT_hash_handle hh, channel_hh;
    struct key_secret ticket, proof, pass;
    bool has_pass;
};

struct channel_server {
    struct conns *conns;
    const struct channel_events *events;
    void *arg;
    uv_pipe_t listener;
    char addr[ADDR_BYTES_MAX];          /* "": the server does not listen. */
    char segments_addr[ADDR_BYTES_MAX]; /* "": no channel gets a pass. */
    uint64_t netns, netns_outside_sandbox;
    struct offer *by_parent, *by_channel;
};

static struct bytes secret_bytes(const struct key_secret *k)
{
    static_assert(sizeof(k->secret) == CHANNEL_SECRET_BYTES, "a secret fills its field of the message");
    return bytes_of(k->secret, sizeof(k->secret));
}

/* ---- offers ---- */

static struct offer *offer_of_parent(const struct channel_server *s, uint64_t id)
{
    struct offer *o;
    HASH_FIND(hh, s->by_parent, &id, sizeof(id), o);
    return o;
}

static struct offer *offer_of_channel(const struct channel_server *s, uint64_t id)
{
    struct offer *o;
    HASH_FIND(channel_hh, s->by_channel, &id, sizeof(id), o);
    return o;
}

static void offer_end(struct channel_server *s, struct offer *o)
{
    if (!o)
        return;
    struct conn *channel = conns_find(s->conns, o->channel);
    if (channel)
        conn_close(channel, NULL);
    if (o->channel)
        HASH_DELETE(channel_hh, s->by_channel, o);
    HASH_DEL(s->by_parent, o);
    mem_free(o);
}

static bool is_our_netns(const struct channel_server *s, uint64_t netns)
{
    return netns && (netns == s->netns || netns == s->netns_outside_sandbox);
}

void channel_server_request(struct channel_server *s, struct conn *parent, const struct msg_channel *request)
{
    if (request->step != CHANNEL_REQUEST || !s->addr[0] || !is_our_netns(s, request->netns) ||
        !conn_is_encrypted(parent))
        return;
    offer_end(s, offer_of_parent(s, conn_id(parent)));
    struct offer *o = mem_zalloc(sizeof(*o));
    o->parent = conn_id(parent);
    key_new(&o->ticket);
    key_new(&o->proof);
    HASH_ADD(hh, s->by_parent, parent, sizeof(o->parent), o);
    struct msg m = {.kind = MSG_CHANNEL, .channel = {CHANNEL_OFFER, .parent = o->parent}};
    m.channel.ticket = secret_bytes(&o->ticket);
    m.channel.proof = secret_bytes(&o->proof);
    memcpy(m.channel.addr, s->addr, sizeof(s->addr));
    conn_send_msg(parent, &m);
}

void channel_server_parent_closed(struct channel_server *s, const struct conn *parent)
{
    offer_end(s, offer_of_parent(s, conn_id(parent)));
}

/* ---- passes ---- */

void channel_server_give_passes(struct channel_server *s, const char *addr)
{
    snprintf(s->segments_addr, sizeof(s->segments_addr), "%s", addr);
}

/* A pass needs root and the cluster secret. The parent is always a TLS connection, so if it has no credential
 * (conn_key), it has proven that secret. */
static void add_pass(const struct channel_server *s, struct offer *o, const struct conn *c, struct msg_channel *proof)
{
    const struct conn *parent = conns_find(s->conns, o->parent);
    o->has_pass = s->segments_addr[0] && parent && !conn_key(parent) && local_peer_is_root(&c->pipe);
    if (!o->has_pass)
        return;
    key_new(&o->pass);
    proof->parent = o->parent;
    proof->ticket = secret_bytes(&o->pass);
    memcpy(proof->addr, s->segments_addr, sizeof(proof->addr));
}

bool channel_server_knows_pass(const struct channel_server *s, const struct segment_pass *pass)
{
    const struct offer *o = offer_of_parent(s, pass->parent);
    return o && o->has_pass && conns_find(s->conns, o->parent) &&
           digests_equal(bytes_of(pass->secret, sizeof(pass->secret)), secret_bytes(&o->pass));
}

/* ---- channels ---- */

static void take_ticket(struct channel_server *s, struct conn *c, const struct msg *m)
{
    bool is_ticket = m->kind == MSG_CHANNEL && m->channel.step == CHANNEL_TICKET;
    struct offer *o = is_ticket ? offer_of_parent(s, m->channel.parent) : NULL;
    if (!o || o->channel || !digests_equal(m->channel.ticket, secret_bytes(&o->ticket))) {
        conn_close(c, "it has no valid ticket for a local channel");
        return;
    }
    o->channel = conn_id(c);
    HASH_ADD(channel_hh, s->by_channel, channel, sizeof(o->channel), o);
    conn_authenticated(c);
    struct msg proof = {.kind = MSG_CHANNEL, .channel = {CHANNEL_PROOF, .proof = secret_bytes(&o->proof)}};
    add_pass(s, o, c, &proof.channel);
    conn_send_msg(c, &proof);
}

/* conns_find() skips a closing parent, so the channel's reads are dropped even before the parent's `closed` event. */
static void on_message(void *owner, struct conn *c, const struct msg *m)
{
    struct channel_server *s = owner;
    const struct offer *o = offer_of_channel(s, conn_id(c));
    struct conn *parent = o ? conns_find(s->conns, o->parent) : NULL;
    if (!o)
        take_ticket(s, c, m);
    else if (m->kind != MSG_KV_REQUEST || !kv_is_local_read(&m->kv_request.request))
        conn_close(c, "a local channel carries only local reads");
    else if (parent)
        s->events->read(s->arg, c, parent, m);
}

static void on_closed(void *owner, struct conn *c)
{
    struct channel_server *s = owner;
    offer_end(s, offer_of_channel(s, conn_id(c)));
    s->events->closed(s->arg, c);
}

static void on_full(void *owner, struct conn *c, bool full)
{
    struct channel_server *s = owner;
    s->events->full(s->arg, c, full);
}

static const struct conn_events conn_events = {.message = on_message,
                                               .closed = on_closed,
                                               .full = on_full,
                                               .owner_authenticates = true};

/* ---- the listener ---- */

static void on_connection(uv_stream_t *listener, int status)
{
    struct channel_server *s = listener->data;
    if (status == 0)
        conns_accept_all(s->conns, listener, &conn_events, s);
}

struct channel_server *channel_server_new(uv_loop_t *loop, struct conns *conns, const struct channel_events *events,
                                          void *arg)
{
    struct channel_server *s = mem_alloc(sizeof(*s));
    struct buf why = {0};
    *s = (struct channel_server){.conns = conns, .events = events, .arg = arg, .netns = local_netns()};
    s->netns_outside_sandbox = local_netns_outside_sandbox();
    uv_pipe_init(loop, &s->listener, 0);
    s->listener.data = s;
    if (s->netns && local_listen(&s->listener, on_connection, s->addr, &why))
        buf_release(&why); /* Local reads then stay in TLS. */
    return s;
}

void channel_server_close(struct channel_server *s) { uv_close((uv_handle_t *)&s->listener, NULL); }

void channel_server_free(struct channel_server *s)
{
    ASSERT(!s->by_parent);
    mem_free(s);
}
