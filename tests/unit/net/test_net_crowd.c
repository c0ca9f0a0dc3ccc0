/* A node that is starved of processor time, and a crowd of peers that connect to it. Time is counted in turns of the
 * node's loop. Like the links of all releases, a peer gives an attempt up after a while and makes the next at once. */
#include "tests/unit/unit.h"

#include <signal.h>
#include <sys/resource.h>

#include "net/addr.h"
#include "net/conn.h"
#include "net/listener.h"

#define PEERS_MAX (2 * CONN_UNAUTHENTICATED_MAX + 100)
#define PATIENCE_TURNS 8u /* LINK_CONNECT_US, if a turn takes 250 ms. */

#define REQUEST_US 20000u /* The time that the starved node takes for one request. */

/* The linker gives this clock to all callers. Only requests advance it. */
static uint64_t now_us = 1;
uint64_t __wrap_uv_hrtime(void);
uint64_t __wrap_uv_hrtime(void) { return now_us * 1000; }

struct peer {
    struct conns *conns;
    struct conn *conn; /* NULL between two attempts. */
    unsigned turns;    /* The age of this attempt. */
    bool up;
};

struct host {
    uv_loop_t loop;
    uv_tcp_t listener;
    struct sockaddr_storage sa;
    struct conns *conns;
    unsigned requests; /* A bit for the id of each request that the host has read. */
};

struct world {
    struct host node, others; /* The peers run on the loop of `others`. */
    struct tls_identity *identity;
    struct peer peers[PEERS_MAX];
    unsigned n_peers;
    struct peer link; /* The node's own connection to `others`. */
};

static bool identity(void *arg, struct tls_identity **ret_i)
{
    *ret_i = arg;
    return true;
}

static void ignore_message(void *owner, struct conn *c, const struct msg *m) {}
static void take_request(void *owner, struct conn *c, const struct msg *m)
{
    ((struct host *)owner)->requests |= 1u << m->id;
    now_us += REQUEST_US;
}

static void ignore_close(void *owner, struct conn *c) {}
static void say_hello(void *owner, struct conn *c)
{
    conn_send_msg(c, &(struct msg){.kind = MSG_HELLO, .hello.version = PACKAGE_VERSION});
}
static void peer_is_up(void *owner, struct conn *c, const struct msg *m) { ((struct peer *)owner)->up = true; }
static void peer_is_down(void *owner, struct conn *c) { ((struct peer *)owner)->conn = NULL; }

static const struct conns_handshake keyed = {identity, .local_addr = ""};
static const struct conn_events accepted_events = {ignore_message, take_request, ignore_close, .ready = say_hello};
static const struct conn_events peer_events = {peer_is_up, ignore_message, peer_is_down, .ready = say_hello};

static void on_connection(uv_stream_t *listener, int status)
{
    struct host *h = listener->data;
    conns_accept_all(h->conns, listener, &accepted_events, h);
}

static struct conns *keyed_conns(struct world *w, struct host *h)
{
    struct conns *s = conns_new(&h->loop);
    conns_guard(s, &keyed, w->identity);
    return s;
}

static void host_init(struct world *w, struct host *h)
{
    const struct listener_options any_port = {.addr = "127.0.0.1:0"};
    char addr[ADDR_BYTES_MAX];
    struct addr_parts parts;
    struct buf why = {0};
    uv_loop_init(&h->loop);
    h->conns = keyed_conns(w, h);
    assert_int_equal(listener_bind(&h->loop, &h->listener, &any_port, addr, &why), RGKV_OK);
    h->listener.data = h;
    assert_int_equal(listener_start(&h->listener, addr, on_connection, &why), RGKV_OK);
    assert_int_equal(addr_split(addr, &parts), RGKV_OK);
    assert_int_equal(addr_numeric(&parts, &h->sa), RGKV_OK);
}

static int host_end(struct host *h)
{
    conns_close_all(h->conns);
    uv_close((uv_handle_t *)&h->listener, NULL);
    uv_run(&h->loop, UV_RUN_DEFAULT);
    conns_free(h->conns);
    return uv_loop_close(&h->loop);
}

static int setup(void **state)
{
    struct world *w = mem_zalloc(sizeof(*w));
    struct key_secret cluster, own;
    key_new(&cluster);
    key_new(&own);
    w->identity = tls_identity_new(&cluster, &own, 0);
    host_init(w, &w->node);
    host_init(w, &w->others);
    w->link.conns = w->node.conns;
    *state = w;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    for (unsigned i = 0; i < w->n_peers; i++)
        conns_close_all(w->peers[i].conns);
    int rc = host_end(&w->node) | host_end(&w->others);
    for (unsigned i = 0; i < w->n_peers; i++)
        conns_free(w->peers[i].conns);
    tls_identity_unref(w->identity);
    mem_free(w);
    return rc;
}

static void add_peers(struct world *w, unsigned n)
{
    while (n--)
        w->peers[w->n_peers++].conns = keyed_conns(w, &w->others);
}

static void try_to_connect(struct peer *p, const struct host *to)
{
    if (p->up || (p->conn && ++p->turns < PATIENCE_TURNS))
        return;
    if (p->conn)
        conn_abandon(p->conn);
    p->turns = 0;
    p->conn = conns_connect(p->conns, (const struct sockaddr *)&to->sa, &peer_events, p);
    assert_non_null(p->conn);
    conn_set_mode(p->conn, CONN_MODE_KEY);
}

/* The peers have a fast machine: they do all that they can between two turns of the node. */
static void peers_run(struct world *w)
{
    for (unsigned i = 0; i < w->n_peers; i++)
        try_to_connect(&w->peers[i], &w->node);
    for (unsigned round = 0; round < 4; round++) {
        uv_run(&w->others.loop, UV_RUN_NOWAIT);
        conns_flush(w->others.conns);
        for (unsigned i = 0; i < w->n_peers; i++)
            conns_flush(w->peers[i].conns);
    }
}

static void turn(struct world *w)
{
    peers_run(w);
    uv_run(&w->node.loop, UV_RUN_NOWAIT);
    conns_flush(w->node.conns);
}

static unsigned peers_up(const struct world *w)
{
    unsigned n = 0;
    for (unsigned i = 0; i < w->n_peers; i++)
        n += w->peers[i].up;
    return n;
}

static void a_crowd_that_keeps_giving_up_gets_through(void **state)
{
    struct world *w = *state;
    add_peers(w, 101);
    for (unsigned i = 0; i < 100 && peers_up(w) < w->n_peers; i++)
        turn(w);
    assert_int_equal(peers_up(w), w->n_peers);
}

static void the_nodes_own_connection_does_not_wait_for_the_crowd(void **state)
{
    struct world *w = *state;
    add_peers(w, 101);
    turn(w);
    turn(w);
    for (unsigned i = 0; i < PATIENCE_TURNS; i++) {
        try_to_connect(&w->link, &w->others);
        turn(w);
    }
    assert_true(w->link.up);
}

static void a_crowd_beyond_the_limit_displaces_no_begun_handshake(void **state)
{
    struct world *w = *state;
    struct rlimit files;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &files), 0);
    files.rlim_cur = files.rlim_max;
    if (files.rlim_max < 4 * PEERS_MAX || setrlimit(RLIMIT_NOFILE, &files))
        skip();
    add_peers(w, PEERS_MAX);
    for (unsigned i = 0; i < 30 && peers_up(w) < 40; i++)
        turn(w);
    assert_in_range(peers_up(w), 40, PEERS_MAX);
}

static void each_peer_sends(struct world *w)
{
    for (unsigned i = 0; i < w->n_peers; i++)
        conn_send_msg(w->peers[i].conn,
                      &(struct msg){.kind = MSG_CTRL_READ, .id = i, .ctrl_read = {.what = CTRL_READ_STATUS}});
}

static void busy_clients_keep_no_turn_long_and_all_are_served(void **state)
{
    struct world *w = *state;
    add_peers(w, 24);
    while (peers_up(w) < w->n_peers)
        turn(w);
    turn(w); /* The node reads the last HELLO. */
    uint64_t before_us = now_us;
    each_peer_sends(w);
    turn(w);
    assert_in_range(now_us - before_us, 0, 100000 + REQUEST_US);
    for (unsigned i = 0; i < 100 && w->node.requests != (1u << w->n_peers) - 1; i++) {
        each_peer_sends(w);
        turn(w);
    }
    assert_int_equal(w->node.requests, (1u << w->n_peers) - 1);
}

static void waiting_sockets_count_against_the_limit_of_connections(void **state)
{
    struct world *w = *state;
    conns_limit(w->node.conns, 8, CONNS_BYTES_MAX);
    add_peers(w, 20);
    peers_run(w);
    while (!conns_count(w->node.conns))
        uv_run(&w->node.loop, UV_RUN_NOWAIT);
    assert_int_equal(conns_counters(w->node.conns)->refused_full, 12);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_crowd_that_keeps_giving_up_gets_through),
        TEST(the_nodes_own_connection_does_not_wait_for_the_crowd),
        TEST(a_crowd_beyond_the_limit_displaces_no_begun_handshake),
        TEST(busy_clients_keep_no_turn_long_and_all_are_served),
        TEST(waiting_sockets_count_against_the_limit_of_connections),
    };
    (void)signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
