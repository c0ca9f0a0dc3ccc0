#include "net/net_client.h"

#include <stdio.h>
#include <utlist.h>

#include "client/handover.h"
#include "client/holds.h"
#include "client/urgent.h"
#include "net/channel.h"
#include "net/client_key.h"
#include "net/express.h"
#include "loop/clock.h"
#include "net/link.h"
#include "net/net_driver.h"
#include "net/net_watches.h"

#define SWEEP_MS 1000u
#define WAIT_MS 2u
#define CANCEL_TURNS_MAX 100u

struct pending {
    uint64_t id;
    net_client_done *done;
    void *arg;
    struct pending *prev, *next;
};

struct named {
    char addr[ADDR_BYTES_MAX];    /* where it was asked */
    char own[ADDR_BYTES_MAX];     /* what it said */
    struct named *next;
};

struct announcer {
    net_client_describer *describe; /* NULL: the client is no mount. */
    void *arg;
    char polled[ADDR_BYTES_MAX]; /* The controller that got the last poll. */
};

struct net_client {
    struct client *engine;
    uint64_t id;
    bool locks_local;
    struct conns *conns;
    struct links *links;
    struct express_conns express;
    struct channels channels;
    struct client_key key;
    struct lockout lockout;
    struct links *asked;          /* For names and roll calls. The engine must not hear of these links. */
    net_client_node_reply *node_reply;
    void *node_reply_arg;
    uv_prepare_t prepare;
    uv_check_t check;
    struct lazy_timer sweep;
    struct ticker ticker;
    struct pending *pending;      /* given out, not answered yet */
    struct named *names;
    net_client_done *recall;
    void *recall_arg;
    struct net_watches *watches;  /* or NULL */
    struct net_driver *drivers;
    struct announcer announcer;
    bool closing;
    unsigned n_handles;           /* of the three that close before `sweep` */
    void (*closed)(void *arg);
    void *closed_arg;
};

/* ---- inputs ---- */

static void step(struct net_client *c, struct client_input in)
{
    if (c->closing)
        return;
    in.now_us = clock_boot_us();
    client_step(c->engine, &in);
}

static void on_tick(void *arg)
{
    struct net_client *c = arg;
    step(c, (struct client_input){.kind = CLIENT_TICK});
    for (struct net_driver *d = c->drivers; d; d = d->next)
        if (d->hooks->tick)
            d->hooks->tick(d->arg);
}

static void on_up(void *arg, const char *addr)
{
    struct net_client *c = arg;
    const struct conn *conn = links_conn(c->links, addr);
    step(c, (struct client_input){.kind = CLIENT_LINK_UP, .addr = addr, .local = conn && conn_stays_on_machine(conn)});
}

static void on_down(void *arg, const char *addr)
{
    struct net_client *c = arg;
    express_drop(&c->express, addr);
    channels_drop(&c->channels, addr);
    step(c, (struct client_input){.kind = CLIENT_LINK_DOWN, .addr = addr});
}

static void on_busy(void *arg, const char *addr)
{
    struct net_client *c = arg;
    client_link_busy(c->engine, addr, clock_boot_us());
}

static struct named *name_of(struct net_client *c, const char *addr)
{
    struct named *n = c->names;
    while (n && strcmp(n->addr, addr) != 0)
        n = n->next;
    return n;
}

static void learn_name(struct net_client *c, const char *addr, const char *own)
{
    struct named *n = name_of(c, addr);
    if (!n) {
        n = mem_zalloc(sizeof(*n));
        memcpy(n->addr, addr, strlen(addr) + 1);
        LL_PREPEND(c->names, n);
    }
    memcpy(n->own, own, strlen(own) + 1);
}

void net_client_knock(struct net_client *c, const char *addr) { links_send(c->asked, addr, BYTES_EMPTY); }

const char *net_client_name(struct net_client *c, const char *addr)
{
    const struct named *n = name_of(c, addr);
    if (!n)
        links_send(c->asked, addr, BYTES_EMPTY);
    return n ? n->own : NULL;
}

static void on_name(void *arg, const char *addr, struct conn *conn, const struct msg *m)
{
    if (m->kind == MSG_HELLO) /* The address in a refusal is that of a local socket. */
        learn_name(arg, addr, m->hello.node ? m->hello.addr : "");
}

void net_client_on_node_reply(struct net_client *c, net_client_node_reply *listener, void *arg)
{
    c->node_reply = listener;
    c->node_reply_arg = arg;
}

void net_client_report_extents_read(struct net_client *c, const char *addr, uint64_t bytes)
{
    const struct ctrl_view *view = client_view(c->engine);
    struct conn *conn = links_conn(c->links, addr);
    if (conn && view)
        conn_send_msg(conn, &(struct msg){.kind = MSG_EXTENTS_READ, .cluster = view->cluster, .extents_read = {bytes}});
}

void net_client_ask_node(struct net_client *c, const char *addr, const struct msg *m)
{
    struct buf frame = {0};
    msg_encode(m, &frame);
    links_send(c->asked, addr, buf_bytes(&frame));
    buf_release(&frame);
}

static void on_asked(void *arg, const char *addr, struct conn *conn, const struct msg *m)
{
    struct net_client *c = arg;
    on_name(arg, addr, conn, m);
    if (c->node_reply)
        c->node_reply(c->node_reply_arg, addr, m);
}

static void on_asked_proven(void *arg, const char *addr)
{
    struct net_client *c = arg;
    if (c->node_reply)
        c->node_reply(c->node_reply_arg, addr, NULL);
}

static void on_message(void *arg, const char *addr, struct conn *conn, const struct msg *m)
{
    struct net_client *c = arg;
    client_key_received(&c->key, addr, conn, m);
    on_name(arg, addr, conn, m);
    if (m->kind == MSG_CHANNEL)
        channels_offered(&c->channels, addr, &m->channel);
    else if (m->kind != MSG_HELLO)
        step(arg, (struct client_input){.kind = CLIENT_RECEIVED, .addr = addr, .message = m});
}

/* The next copy of the request would get the same reply, and one without a timeout would be sent for ever. */
static void on_undecodable_reply(void *arg, const char *addr, uint64_t request_id, uint64_t cluster)
{
    const struct msg m = {.kind = MSG_KV_REPLY, .id = request_id, .cluster = cluster, .kv_reply.err = RGKV_PROTOCOL};
    step(arg, (struct client_input){.kind = CLIENT_RECEIVED, .addr = addr, .message = &m});
}

static void fill_hello(void *arg, struct msg *m)
{
    const struct net_client *c = arg;
    m->kind = MSG_HELLO;
    m->hello.client = c->id;
    snprintf(m->hello.version, sizeof(m->hello.version), "%s%s", PACKAGE_VERSION, c->locks_local ? HELLO_LOCKS_LOCAL : "");
}

static bool on_trouble(void *arg, const char *addr, enum conn_trouble what)
{
    struct net_client *c = arg;
    return client_key_trouble(&c->key, addr, what);
}

static const struct links_events links_events = {
    .hello = fill_hello, .up = on_up, .down = on_down, .message = on_message, .trouble = on_trouble, .busy = on_busy,
    .undecodable_reply = on_undecodable_reply};
static const struct links_events asked_events = {.hello = fill_hello, .message = on_asked, .proven = on_asked_proven, .trouble = on_trouble};

/* ---- effects ---- */

/* Nodes that do not let us in cannot be reached, says the engine. The key's sentence says more. */
static void finish(struct net_client *c, const struct client_effect *answer)
{
    struct client_effect with_trouble = *answer, *e = &with_trouble;
    struct pending *p = e->tag;
    if (e->err == RGKV_UNREACHABLE && net_client_trouble(c))
        e->why = net_client_trouble(c);
    DL_DELETE(c->pending, p);
    net_client_done *done = p->done;
    void *arg = p->arg;
    mem_free(p);
    done(arg, e);
}

/* It never takes the express connection, so that an unmount is the last word. */
static void send_presence(struct net_client *c)
{
    const struct announcer *a = &c->announcer;
    const struct ctrl_view *view = client_view(c->engine);
    struct conn *conn = a->describe && a->polled[0] ? links_conn(c->links, a->polled) : NULL;
    if (!conn || !view)
        return;
    struct msg m = {.kind = MSG_PRESENCE, .cluster = view->cluster, .presence = {0}};
    a->describe(a->arg, &m.presence);
    conn_send_msg(conn, &m);
}

/* `first` is the link's connection. */
static struct conn *conn_for(struct net_client *c, const struct client_effect *e, struct conn *first)
{
    bool is_local_read = e->message->kind == MSG_KV_REQUEST && kv_is_local_read(&e->message->kv_request.request);
    if (is_local_read)
        return channels_choose(&c->channels, e->addr, first, clock_now_us());
    return express_choose(&c->express, e->addr, first, e->message);
}

static void send_to(struct net_client *c, const struct client_effect *e)
{
    struct conn *conn = links_conn(c->links, e->addr);
    if (e->message->kind == MSG_POLL)
        snprintf(c->announcer.polled, sizeof(c->announcer.polled), "%s", e->addr);
    if (conn)
        conn_send_msg(conn_for(c, e, conn), e->message);
    if (conn && e->message->kind == MSG_POLL && e->message->poll.hold_us)
        send_presence(c);
}

static void disconnect(struct net_client *c, const char *addr)
{
    express_drop(&c->express, addr);
    channels_drop(&c->channels, addr);
    links_drop(c->links, addr);
}

static void carry_out(struct net_client *c, const struct client_effect *e)
{
    switch (e->kind) {
    case CLIENT_CONNECT: links_want(c->links, e->addr); break;
    case CLIENT_DISCONNECT: disconnect(c, e->addr); break;
    case CLIENT_SEND: send_to(c, e); break;
    case CLIENT_DONE: finish(c, e); break;
    case CLIENT_RECALL:
        if (c->recall)
            c->recall(c->recall_arg, e);
        break;
    case CLIENT_NOTICE:
        for (struct net_driver *d = c->drivers; d; d = d->next)
            if (d->hooks->notice)
                d->hooks->notice(d->arg, e->statuses);
        break;
    case CLIENT_READ_EXTENTS:
        for (struct net_driver *d = c->drivers; d; d = d->next)
            if (d->hooks->read_extents)
                d->hooks->read_extents(d->arg, e->slot, e->plan);
        break;
    }
}

/* False: there was no effect. */
static bool drain(struct net_client *c)
{
    bool any = false;
    for (struct client_effect e; client_next(c->engine, &e); any = true)
        carry_out(c, &e);
    return any;
}

/* An effect of the engine or of any driver may be an input for all others. False: there was none. */
static bool take_turns(struct net_client *c)
{
    bool any = false;
    for (struct net_driver *d = c->drivers; d && d->client; d = d->next)
        any |= d->hooks->turn(d->arg);
    return drain(c) || any;
}

static uint64_t deadline_us(const struct net_client *c)
{
    uint64_t at_us = client_deadline_us(c->engine);
    for (struct net_driver *d = c->drivers; d; d = d->next)
        if (d->hooks->deadline_us)
            at_us = MIN(at_us, d->hooks->deadline_us(d->arg));
    return at_us;
}

/* The engine runs on clock_boot_us, and timers on clock_now_us. */
static uint64_t timer_time_us(uint64_t engine_us)
{
    if (engine_us == UINT64_MAX)
        return UINT64_MAX;
    uint64_t now_us = clock_boot_us();
    return clock_now_us() + (engine_us - MIN(engine_us, now_us));
}

/* After the poll, for what came from it; before it, for what was submitted elsewhere: nothing waits through a sleep. */
static void round_end(struct net_client *c)
{
    if (c->closing)
        return;
    client_lock_out(c->engine, net_client_locked_out(c) != NULL);
    while (take_turns(c))
        ;
    ticker_move(&c->ticker, timer_time_us(deadline_us(c)));
    conns_flush(c->conns);
}

static void on_check(uv_check_t *handle) { round_end(handle->data); }
static void on_prepare(uv_prepare_t *handle) { round_end(handle->data); }

/* A node keeps a connection open after it has refused the key. Only a new connection reads the key file again. */
static void reconnect_refused(struct net_client *c)
{
    for (unsigned i = 0; i < c->key.refusals.n; i++) {
        struct conn *conn = links_conn(c->links, c->key.refusals.addrs[i]);
        if (conn)
            conn_close(conn, NULL);
    }
}

/* Each attempt costs a node a handshake and a line in its log. The attempts never end, because the cause of the
 * refusal may be mended at the nodes. */
static void pause_if_locked_out(struct net_client *c)
{
    if (!net_client_locked_out(c) || client_key_is_replaced(&c->key))
        c->lockout = (struct lockout){0};
    links_pause(c->links, !lockout_allows_attempt(&c->lockout, clock_now_us()));
}

static void on_sweep(uv_timer_t *timer)
{
    struct net_client *c = timer->data;
    pause_if_locked_out(c);
    reconnect_refused(c);
    conns_sweep(c->conns, clock_now_us());
    links_sweep(c->links, clock_now_us());
    links_sweep(c->asked, clock_now_us());
}

/* ---- what the caller calls ---- */

void net_client_drive(struct net_client *c, struct net_driver *d, const struct net_driver_hooks *hooks, void *arg)
{
    *d = (struct net_driver){.hooks = hooks, .arg = arg, .client = c};
    LL_APPEND(c->drivers, d);
}

void net_client_undrive(struct net_client *c, struct net_driver *d) { LL_DELETE(c->drivers, d); }

void net_client_announce(struct net_client *c, net_client_describer *describe, void *arg)
{
    c->announcer.describe = describe;
    c->announcer.arg = arg;
    send_presence(c);
}

void net_client_on_recall(struct net_client *c, net_client_done *recall, void *arg)
{
    c->recall = recall;
    c->recall_arg = arg;
}

void net_client_set_hints(struct net_client *c, const char addrs[][ADDR_BYTES_MAX], unsigned n)
{
    if (!c->closing)
        client_set_hints(c->engine, addrs, n, clock_boot_us());
}

void net_client_cache_set(struct net_client *c, const struct cache_options *o)
{
    if (!c->closing)
        client_cache_set(c->engine, o, clock_boot_us());
}

void net_client_cache_recalled(struct net_client *c, uint64_t id)
{
    if (!c->closing)
        client_cache_recalled(c->engine, id, clock_boot_us());
}

bool net_client_take_lease_losses(struct net_client *c, const uint64_t **ret_inos, unsigned *ret_n)
{
    return client_take_lease_losses(c->engine, clock_boot_us(), ret_inos, ret_n);
}

enum rgkv_err net_client_new(uv_loop_t *loop, const struct net_client_options *o, struct net_client **ret_c)
{
    struct client_options options = {.client = clock_random(), .seed = clock_random(), .now_us = clock_boot_us(),
                                     .n_controllers = o->n_controllers};
    if (o->n_controllers == 0 || o->n_controllers > MEMBERS_MAX)
        return RGKV_INVALID;
    memcpy(options.controllers, o->controllers, sizeof(options.controllers));
    struct net_client *c = mem_zalloc(sizeof(*c));
    c->id = options.client;
    c->locks_local = o->locks_local;
    c->engine = client_new(&options);
    c->conns = conns_new(loop);
    client_key_init(&c->key, o->key);
    c->key.distrusts_forwarders = o->distrusts_forwarders;
    c->key.named &= !o->key_optional;
    conns_guard(c->conns, &client_key_handshake, &c->key);
    c->links = links_new(loop, c->conns, &links_events, c);
    c->express = (struct express_conns){.events = &links_events, .arg = c};
    c->channels = (struct channels){.conns = c->conns, .events = &links_events, .arg = c};
    conns_pace_own(c->conns);
    c->asked = links_new(loop, c->conns, &asked_events, c);
    uv_prepare_init(loop, &c->prepare);
    uv_check_init(loop, &c->check);
    lazy_timer_init(&c->sweep, loop, c);
    ticker_init(&c->ticker, loop, on_tick, c);
    c->prepare.data = c->check.data = c;
    uv_prepare_start(&c->prepare, on_prepare);
    uv_check_start(&c->check, on_check);
    lazy_timer_start(&c->sweep, on_sweep, SWEEP_MS);
    *ret_c = c;
    return RGKV_OK;
}

uint64_t net_client_submit(struct net_client *c, const struct client_request *q, uint64_t timeout_us, net_client_done *done, void *arg)
{
    ASSERT(!c->closing);
    uint64_t now = clock_boot_us();
    struct pending *p = mem_alloc(sizeof(*p));
    *p = (struct pending){.done = done, .arg = arg};
    DL_APPEND(c->pending, p);
    struct client_request mine = *q;
    mine.tag = p;
    mine.deadline_us = timeout_us ? now + timeout_us : 0;
    return p->id = client_submit(c->engine, &mine, now);
}

void net_client_cancel(struct net_client *c, uint64_t id)
{
    if (!c->closing)
        client_cancel(c->engine, id, clock_boot_us());
}

uint64_t net_client_hold_begin(struct net_client *c) { return client_hold_begin(c->engine); }

void net_client_hold_end(struct net_client *c, uint64_t hold)
{
    if (!c->closing)
        client_hold_end(c->engine, hold, clock_boot_us());
}

const char *net_client_trouble(const struct net_client *c) { return c->key.trouble.len ? (const char *)c->key.trouble.data : NULL; }

const char *net_client_locked_out(const struct net_client *c)
{
    const struct ctrl_view *v = client_view(c->engine);
    struct client_stats stats;
    if (!net_client_trouble(c) || !v)
        return NULL;
    client_stats(c->engine, &stats);
    return refusals_lock_out(&c->key.refusals, v, stats.controller_reached) ? net_client_trouble(c) : NULL;
}

const char *net_client_refusing_controller(const struct net_client *c)
{
    const struct ctrl_view *v = client_view(c->engine);
    for (unsigned i = 0; i < c->key.refusals.n; i++) {
        const char *addr = c->key.refusals.addrs[i];
        bool is_controller = !v;
        for (unsigned k = 0; v && k < v->n_controllers; k++)
            is_controller |= !strcmp(v->controllers[k].addr, addr);
        if (is_controller)
            return addr;
    }
    return NULL;
}

const char *net_client_key_file(const struct net_client *c) { return c->key.path; }
enum rgkv_err net_client_pin(const struct net_client *c, uint8_t ret_pin[ED25519_BYTES], struct buf *why) { return client_key_pin(&c->key, ret_pin, why); }
bool net_client_has_own_key(const struct net_client *n) { return n->key.text.has_own && !n->key.text.has_cluster; }
bool net_client_has_invite(const struct net_client *n) { return n->key.text.once; }
bool net_client_has_tls(const struct net_client *c, const char *addr)
{
    const struct conn *conn = links_conn(c->links, addr);
    return conn && conn_is_encrypted(conn);
}

const struct channels *net_client_channels(const struct net_client *c) { return &c->channels; }
const struct client *net_client_engine(const struct net_client *c) { return c->engine; }
struct client *net_client_mutable_engine(struct net_client *c) { return c->engine; }

struct net_watches *net_client_watches(struct net_client *c)
{
    if (!c->watches)
        c->watches = net_watches_new(c);
    return c->watches;
}

void net_client_archive(struct archive *a, struct net_client *c)
{
    ARCHIVE_PART(a, 1, client_archive, c->engine);
    ARCHIVE_PART(a, 2, client_key_archive, &c->key);
    if (c->watches || archive_has(a, 3))
        ARCHIVE_PART(a, 3, net_watches_archive, net_client_watches(c));
    c->id = client_id(c->engine);
}

bool net_client_change_was_sent(const struct net_client *c, uint64_t id)
{
    return client_change_was_sent(c->engine, id);
}

void net_client_change_archive(struct archive *a, struct net_client *c, uint64_t id)
{
    client_change_archive(a, c->engine, id);
}

/* ---- the end ---- */

static void on_gone(uv_handle_t *handle)
{
    struct net_client *c = handle->data;
    links_free(c->links);
    links_free(c->asked);
    conns_free(c->conns);
    net_watches_free(c->watches);
    client_free(c->engine);
    client_key_release(&c->key);
    struct named *n, *next;
    LL_FOREACH_SAFE(c->names, n, next)
        mem_free(n);
    void (*closed)(void *arg) = c->closed;
    void *arg = c->closed_arg;
    mem_free(c);
    if (closed)
        closed(arg);
}

static bool all_gone(const struct net_client *c)
{
    return c->n_handles == 0 && links_closed(c->links) && links_closed(c->asked) && conns_count(c->conns) == 0;
}

/* Looked at again and again instead of counted at each handle's end: it takes a round or two, once (a name that is
 * being resolved takes longer). */
static void on_wait(uv_timer_t *timer)
{
    struct net_client *c = timer->data;
    if (all_gone(c))
        lazy_timer_close(&c->sweep, on_gone);
}

static void on_handle_closed(uv_handle_t *handle)
{
    struct net_client *c = handle->data;
    c->n_handles--;
}

static void on_ticker_closed(uv_handle_t *handle)
{
    struct ticker *t = handle->data;
    struct net_client *c = t->arg;
    c->n_handles--;
}

/* Who hears of it may ask once more before it gives up. */
static void cancel_all(struct net_client *c)
{
    uint64_t now = clock_boot_us();
    for (unsigned turn = 0; c->pending; turn++) {
        ASSERT(turn < CANCEL_TURNS_MAX);
        for (struct pending *p = c->pending; p; p = p->next)
            client_cancel(c->engine, p->id, now);
        drain(c);
    }
}

void net_client_close(struct net_client *c, void (*closed)(void *arg), void *arg)
{
    c->closed = closed;
    c->closed_arg = arg;
    for (; c->drivers; c->drivers = c->drivers->next)
        c->drivers->client = NULL;
    cancel_all(c);
    c->closing = true;
    conns_flush(c->conns);
    c->n_handles = 3;
    uv_close((uv_handle_t *)&c->prepare, on_handle_closed);
    uv_close((uv_handle_t *)&c->check, on_handle_closed);
    ticker_close(&c->ticker, on_ticker_closed);
    express_drop_all(&c->express);
    channels_drop_all(&c->channels);
    links_close(c->links);
    links_close(c->asked);
    conns_close_all(c->conns);
    lazy_timer_start(&c->sweep, on_wait, WAIT_MS);
}
