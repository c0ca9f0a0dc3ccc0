#include "tests/sim/credentials/gates.h"

#include <utlist.h>

#include "server/key_list.h"
#include "tests/sim/outages.h"

#define SWEEP_US 1000000u /* As in server/server.c. */

enum gate_event_kind { GATE_SWEEP, GATE_TIMER, GATE_SUBMITTED, GATE_CLOSED }; /* The `replica` of a SIM_GATE. */

struct conn {
    enum { CONN_CLOSED, CONN_PENDING, CONN_REFUSED, CONN_ADMITTED, CONN_OPEN } state;
    uint64_t id, began_us;
    struct sim_caller *caller;
};

struct conns {
    struct conn of_caller[SIM_CALLERS_MAX];
};

struct gate_request {
    struct gate *gate;
    uint64_t id, began_us;
    net_client_done *done;
    void *arg;
    struct gate_request *prev, *next;
};

/* The engine outlives the process. A new one would take late replies to the old one's requests for its own. */
struct net_client {
    struct sim_caller *caller;
    struct gate_request *requests;
};

struct gate {
    struct sim *sim;
    struct sim_machine *machine;
    struct key_list *list; /* NULL: the machine is down. */
    struct conns conns;
    struct net_client client;
    uint64_t last_conn_id, list_read_us;
    struct {
        uv_timer_t *handle;
        uv_timer_cb fired; /* NULL: it is stopped. */
        uint64_t repeat_us;
        unsigned starts; /* An event of an earlier start is void. */
    } timer;
};

struct sim_gates {
    struct gate of_machine[SIM_MACHINES_MAX];
};

static struct gate *running; /* The gate whose code runs: the functions of libuv get no other context. */

static struct gate *enter(struct sim *s, const struct sim_machine *m)
{
    return running = &s->gates->of_machine[m->index];
}

static void later(struct gate *g, uint64_t us, enum gate_event_kind kind, unsigned from)
{
    const struct sim_machine *m = g->machine;
    sim_at(g->sim, us,
           (struct sim_event){.kind = SIM_GATE, .who = m->index, .boot = m->boot, .replica = kind, .from = from});
}

/* ---- libuv ---- */

uint64_t uv_hrtime(void) { return machine_clock_us(running->sim, running->machine) * 1000; }

int uv_timer_init(uv_loop_t *loop, uv_timer_t *handle)
{
    running->timer.handle = handle;
    return 0;
}

int uv_timer_start(uv_timer_t *handle, uv_timer_cb cb, uint64_t timeout, uint64_t repeat)
{
    ASSERT(handle == running->timer.handle && repeat);
    running->timer.fired = cb;
    running->timer.repeat_us = repeat * 1000;
    later(running, timeout * 1000, GATE_TIMER, ++running->timer.starts);
    return 0;
}

int uv_timer_stop(uv_timer_t *handle)
{
    running->timer.fired = NULL;
    return 0;
}

int uv_is_active(const uv_handle_t *handle) { return running->timer.fired != NULL; }
void uv_close(uv_handle_t *handle, uv_close_cb close_cb) { running->timer.fired = NULL; }

/* ---- net/conn.h ---- */

static bool is_alive(const struct conn *c) { return c->state != CONN_CLOSED && c->state != CONN_REFUSED; }

const uint8_t *conn_key(const struct conn *c) { return c->caller->key; }
uint64_t conn_client(const struct conn *c) { return client_id(c->caller->client); }
uint64_t conn_id(const struct conn *c) { return c->id; }
bool conn_pending(const struct conn *c) { return c->state == CONN_PENDING; }
void conn_admit(struct conn *c, bool admitted) { c->state = admitted ? CONN_ADMITTED : CONN_REFUSED; }

void conn_close(struct conn *c, const char *why)
{
    sim_trace(running->sim, "%s disconnects caller %u: %s", running->machine->addr, c->caller->index, why);
    c->state = CONN_CLOSED;
    later(running, 0, GATE_CLOSED, c->caller->index);
}

void conn_send_msg(struct conn *c, const struct msg *m)
{
    struct buf frame = {0};
    msg_encode(m, &frame);
    network_send(running->sim, running->machine->index, SIM_MACHINES_MAX + c->caller->index, buf_bytes(&frame));
    buf_release(&frame);
}

void conns_each(struct conns *s, void (*each)(void *arg, struct conn *c), void *arg)
{
    for (struct conn *c = s->of_caller; c < s->of_caller + SIM_CALLERS_MAX; c++)
        if (is_alive(c))
            each(arg, c);
}

struct conn *conns_find(const struct conns *s, uint64_t id)
{
    for (unsigned i = 0; i < SIM_CALLERS_MAX; i++)
        if (is_alive(&s->of_caller[i]) && s->of_caller[i].id == id)
            return &running->conns.of_caller[i];
    return NULL;
}

/* ---- net/net_client.h ---- */

enum rgkv_err net_client_new(uv_loop_t *loop, const struct net_client_options *o, struct net_client **ret_c)
{
    *ret_c = &running->client;
    return RGKV_OK;
}

const struct client *net_client_engine(const struct net_client *c) { return c->caller->client; }

void net_client_set_hints(struct net_client *c, const char addrs[][ADDR_BYTES_MAX], unsigned n)
{
    client_set_hints(c->caller->client, addrs, n, running->sim->now_us);
}

uint64_t net_client_submit(struct net_client *c, const struct client_request *q, uint64_t timeout_us,
                           net_client_done *done, void *arg)
{
    uint64_t now_us = running->sim->now_us;
    struct gate_request *r = mem_alloc(sizeof(*r));
    struct client_request tagged = *q;
    *r = (struct gate_request){.gate = running, .began_us = now_us, .done = done, .arg = arg};
    DL_APPEND(c->requests, r);
    tagged.tag = r;
    tagged.deadline_us = timeout_us ? now_us + timeout_us : 0;
    r->id = client_submit(c->caller->client, &tagged, now_us);
    later(running, 0, GATE_SUBMITTED, 0); /* No completion may run inside this call. */
    return r->id;
}

static void request_done(struct sim *s, const struct client_effect *e)
{
    struct gate_request *r = e->tag;
    struct gate *g = enter(s, r->gate->machine);
    DL_DELETE(g->client.requests, r);
    if (r->arg == g->list && !e->err) /* The other requests belong to a search, a count or an exchange. */
        g->list_read_us = r->began_us;
    r->done(r->arg, e);
    mem_free(r);
}

void net_client_close(struct net_client *c, void (*closed)(void *arg), void *arg)
{
    struct sim *s = running->sim;
    while (c->requests) {
        client_cancel(c->caller->client, c->requests->id, s->now_us);
        caller_drain(s, c->caller);
    }
}

/* ---- the process ---- */

void gate_started(struct sim *s, struct sim_machine *m)
{
    struct gate *g = enter(s, m);
    g->list = key_list_new(&(struct key_list_options){.conns = &g->conns});
    g->list_read_us = 0;
    later(g, SWEEP_US, GATE_SWEEP, 0);
}

void gate_ended(struct sim *s, struct sim_machine *m)
{
    struct gate *g = enter(s, m);
    g->conns = (struct conns){0};
    g->client.caller->outage.frozen_until_us = 0;
    key_list_close(g->list);
    key_list_free(g->list);
    g->list = NULL;
}

void gate_paused(struct sim *s, struct sim_machine *m, uint64_t us)
{
    outage_freeze(s, enter(s, m)->client.caller, us);
}

void gates_begin(struct sim *s)
{
    s->gates = mem_zalloc(sizeof(*s->gates));
    for (struct sim_machine *m = s->machines; m < s->machines + s->n_machines; m++) {
        struct gate *g = enter(s, m);
        *g = (struct gate){.sim = s, .machine = m, .client.caller = caller_add(s)};
        g->client.caller->on_done = request_done;
        caller_drain(s, g->client.caller);
        if (m->node)
            gate_started(s, m);
    }
}

void gates_free(struct sim_gates *gates)
{
    running = NULL;
    mem_free(gates);
}

void gate_event(struct sim *s, const struct sim_event *e)
{
    struct sim_machine *m = &s->machines[e->who];
    struct gate *g = enter(s, m);
    if (!m->node || e->boot != m->boot)
        return;
    switch ((enum gate_event_kind)e->replica) {
    case GATE_SWEEP:
        later(g, SWEEP_US, GATE_SWEEP, 0);
        key_list_sweep(g->list, m->node);
        break;
    case GATE_TIMER:
        if (!g->timer.fired || e->from != g->timer.starts)
            break;
        later(g, g->timer.repeat_us, GATE_TIMER, e->from);
        g->timer.fired(g->timer.handle);
        break;
    case GATE_SUBMITTED:
        caller_drain(s, g->client.caller);
        break;
    case GATE_CLOSED:
        machine_step(s, m, &(struct node_input){.kind = NODE_CONN_CLOSED, .conn = SIM_MACHINES_MAX + e->from + 1});
        caller_link_lost(s, &s->callers[e->from], m->index);
        break;
    }
}

/* ---- callers ---- */

enum gate_verdict gate_connect(struct sim *s, struct sim_machine *m, struct sim_caller *c)
{
    struct gate *g = enter(s, m);
    struct conn *conn = &g->conns.of_caller[c->index];
    if (s->now_us < m->paused_until_us)
        return GATE_PENDING;
    if (conn->state == CONN_CLOSED || conn->state == CONN_OPEN) {
        *conn = (struct conn){.state = CONN_PENDING, .id = ++g->last_conn_id, .began_us = s->now_us, .caller = c};
        key_list_authorize(g->list, conn);
    }
    if (conn->state == CONN_PENDING && s->now_us < conn->began_us + CONN_HELLO_US)
        return GATE_PENDING;
    conn->state = conn->state == CONN_ADMITTED ? CONN_OPEN : CONN_CLOSED;
    return conn->state == CONN_OPEN ? GATE_ADMITTED : GATE_REFUSED;
}

const struct msg *gate_admit(struct sim *s, struct sim_machine *m, struct sim_caller *c, const struct msg *msg)
{
    struct gate *g = enter(s, m);
    return gate_is_connected(s, m, c) ? key_list_admits(g->list, &g->conns.of_caller[c->index], msg, m->node) : NULL;
}

bool gate_is_connected(const struct sim *s, const struct sim_machine *m, const struct sim_caller *c)
{
    return s->gates->of_machine[m->index].conns.of_caller[c->index].state == CONN_OPEN;
}

uint64_t gate_list_read_us(const struct sim *s, const struct sim_machine *m)
{
    return s->gates->of_machine[m->index].list_read_us;
}
