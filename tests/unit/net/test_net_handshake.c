/* Authentication and encryption of connections: an accepting set and a connecting set in one loop, and plain
 * sockets. */
#include "tests/unit/unit.h"

#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/addr.h"
#include "net/conn_internal.h"
#include "net/listener.h"
#include "net/local.h"

#define LARGE (DATA_BYTES_MAX)

struct end {
    struct conns *conns;
    struct tls_identity *identity;
    struct conn *conn;
    bool keyed; /* It connects as to another machine. */
    unsigned ready, hellos, messages, closed, moves;
    uint64_t last_id, bytes;
    enum conn_trouble trouble;
    struct buf why; /* text of the refusals received */
};

struct world {
    uv_loop_t loop;
    uv_tcp_t listener;
    uv_pipe_t local;
    char local_addr[ADDR_BYTES_MAX];
    struct conns_handshake with_local;
    char addr[ADDR_BYTES_MAX];
    struct sockaddr_storage sa;
    struct key_secret cluster;
    struct end in, out;
};

static void on_ready(void *owner, struct conn *c) { ((struct end *)owner)->ready++; }
static void on_hello(void *owner, struct conn *c, const struct msg *m) { ((struct end *)owner)->hellos++; }
static void on_closed(void *owner, struct conn *c) { ((struct end *)owner)->closed++; }
static void on_trouble(void *owner, struct conn *c, enum conn_trouble what) { ((struct end *)owner)->trouble = what; }

static void on_message(void *owner, struct conn *c, const struct msg *m)
{
    struct end *e = owner;
    e->messages++;
    e->last_id = m->id;
    if (m->kind == MSG_KV_REPLY)
        e->bytes += m->kv_reply.data.len;
    if (m->kind == MSG_REFUSED)
        buf_printf(&e->why, "%s", m->refused.why);
}

static void send_hello_of(struct conn *c, uint64_t node, const char *release)
{
    struct msg m = {.kind = MSG_HELLO, .hello = {.node = node, .client = 1}};
    snprintf(m.hello.version, sizeof(m.hello.version), "%s", release);
    conn_send_msg(c, &m);
}

static void send_hello(struct conn *c, uint64_t node) { send_hello_of(c, node, PACKAGE_VERSION); }

static void on_moved(void *owner, struct conn *c, struct conn *local)
{
    struct end *e = owner;
    e->moves++;
    e->conn = local;
    send_hello(local, 0);
}

static const struct conn_events events = {on_hello, on_message, on_closed, NULL, on_ready, on_trouble, on_moved};

static bool identity(void *arg, struct tls_identity **ret_i)
{
    *ret_i = ((struct end *)arg)->identity;
    return true;
}

static bool needs_proof(void *arg, const char *addr) { return true; }
static const struct conns_handshake strict = {identity, .local_addr = ""};
static const struct conns_handshake lenient = {identity}, wary = {identity, .needs_proof = needs_proof};

static void on_connection(uv_stream_t *listener, int status)
{
    struct world *w = listener->data;
    struct conn *c = conns_accept(w->in.conns, listener, &events, &w->in);
    w->in.conn = c ? c : w->in.conn;
}

static void end_init(struct world *w, struct end *e)
{
    struct key_secret own;
    key_new(&own);
    e->conns = conns_new(&w->loop);
    e->identity = tls_identity_new(&w->cluster, &own, 0);
    e->keyed = true;
    conns_guard(e->conns, &strict, e);
}

static int setup(void **state)
{
    struct world *w = mem_zalloc(sizeof(*w));
    struct buf why = {0};
    struct addr_parts parts;
    uv_loop_init(&w->loop);
    key_new(&w->cluster);
    end_init(w, &w->in);
    end_init(w, &w->out);
    assert_int_equal(listener_bind(&w->loop, &w->listener, &(struct listener_options){.addr = "127.0.0.1:0"}, w->addr,
                                   &why),
                     RGKV_OK);
    w->listener.data = w;
    assert_int_equal(listener_start(&w->listener, w->addr, on_connection, &why), RGKV_OK);
    assert_int_equal(addr_split(w->addr, &parts), RGKV_OK);
    assert_int_equal(addr_numeric(&parts, &w->sa), RGKV_OK);
    uv_pipe_init(&w->loop, &w->local, 0);
    w->local.data = w;
    assert_int_equal(local_listen(&w->local, on_connection, w->local_addr, &why), RGKV_OK);
    w->with_local = (struct conns_handshake){identity, .local_addr = w->local_addr};
    *state = w;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    conns_close_all(w->in.conns);
    conns_close_all(w->out.conns);
    uv_close((uv_handle_t *)&w->listener, NULL);
    uv_close((uv_handle_t *)&w->local, NULL);
    uv_run(&w->loop, UV_RUN_DEFAULT);
    conns_free(w->in.conns);
    conns_free(w->out.conns);
    tls_identity_unref(w->in.identity);
    tls_identity_unref(w->out.identity);
    buf_release(&w->in.why);
    buf_release(&w->out.why);
    int rc = uv_loop_close(&w->loop);
    mem_free(w);
    return rc;
}

static void round_of(struct world *w)
{
    conns_flush(w->in.conns);
    conns_flush(w->out.conns);
    uv_run(&w->loop, UV_RUN_NOWAIT);
}

#define UNTIL(w, condition)                                                                                            \
    while (!(condition))                                                                                               \
    round_of(w)

static void send_large(struct conn *c, uint64_t id)
{
    static uint8_t data[LARGE];
    conn_send_msg(c, &(struct msg){.kind = MSG_KV_REPLY, .id = id, .kv_reply = {.data = bytes_of(data, sizeof(data))}});
}

static void connect_silently(struct world *w)
{
    w->out.conn = conns_connect(w->out.conns, (struct sockaddr *)&w->sa, &events, &w->out);
    assert_non_null(w->out.conn);
    if (w->out.keyed)
        conn_set_mode(w->out.conn, CONN_MODE_KEY);
}

static void connect_out(struct world *w)
{
    connect_silently(w);
    send_hello(w->out.conn, 0);
}

static int connect_raw(struct world *w)
{
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    struct conn *before = w->in.conn;
    assert_int_equal(connect(fd, (struct sockaddr *)&w->sa, sizeof(struct sockaddr_in)), 0);
    UNTIL(w, w->in.conn != before);
    return fd;
}

static void send_raw(int fd, const struct msg *m)
{
    struct buf frame = {0};
    msg_encode(m, &frame);
    assert_int_equal(send(fd, frame.data, frame.len, MSG_NOSIGNAL), frame.len);
    buf_release(&frame);
}

static bool hung_up(struct world *w, int fd)
{
    uint8_t some[4096];
    ssize_t n;
    for (unsigned i = 0; i < 100000; i++) {
        round_of(w);
        if ((n = recv(fd, some, sizeof(some), MSG_DONTWAIT)) == 0 || (n < 0 && errno == ECONNRESET))
            return true;
    }
    return false;
}

/* ---- with the key ---- */

static void large_and_small_messages_arrive_whole_and_in_order_both_ways(void **state)
{
    struct world *w = *state;
    connect_out(w);
    UNTIL(w, w->in.hellos == 1);
    send_hello(w->in.conn, 0);
    for (uint64_t id = 1; id <= 40; id++) {
        send_large(w->out.conn, id);
        conn_send_msg(w->out.conn,
                      &(struct msg){.kind = MSG_CTRL_READ, .id = id, .ctrl_read = {.what = CTRL_READ_STATUS}});
        send_large(w->in.conn, id);
        if (id % 8 == 0)
            round_of(w);
    }
    assert_true(conn_queued(w->out.conn) > LARGE); /* more than a socket takes at once */
    UNTIL(w, w->in.messages == 80 && w->out.messages == 40);
    assert_int_equal(w->in.last_id, 40);
    assert_int_equal(w->in.bytes, 40ull * LARGE);
    assert_int_equal(w->out.bytes, 40ull * LARGE);
    assert_int_equal(w->in.closed + w->out.closed, 0);
    UNTIL(w, conn_queued(w->out.conn) == 0 && conn_queued(w->in.conn) == 0);
}

static void encoded_frames_arrive_whole_when_the_socket_takes_only_a_part(void **state)
{
    static uint8_t data[LARGE];
    struct world *w = *state;
    struct buf frames = {0};
    connect_out(w);
    UNTIL(w, w->in.hellos == 1);
    for (uint64_t id = 1; id <= 40; id++) {
        msg_encode(&(struct msg){.kind = MSG_KV_REPLY, .id = id, .kv_reply.data = bytes_of(data, LARGE)}, &frames);
        if (id % 20)
            continue;
        conn_send(w->out.conn, buf_bytes(&frames));
        assert_in_range(conn_queued(w->out.conn), 1, id * frames.len / 20 - 1); /* A part has left at once. */
        buf_release(&frames);
    }
    UNTIL(w, w->in.messages == 40 || w->in.closed);
    assert_true(w->in.last_id == 40 && w->in.bytes == 40ull * LARGE && !w->in.closed);
}

static void frames_right_behind_the_handshake_do_not_count_as_unauthenticated(void **state)
{
    struct world *w = *state;
    connect_out(w);
    send_large(w->out.conn, 1);
    UNTIL(w, w->in.messages == 1 || w->in.closed);
    assert_int_equal(w->in.closed, 0);
}

/* Sends the first bytes of a large frame, and returns the memory that the accepting set then counts for its input. */
static size_t memory_for_a_begun_frame(struct world *w)
{
    static uint8_t data[LARGE];
    struct buf frame = {0};
    msg_encode(&(struct msg){.kind = MSG_KV_REPLY, .kv_reply.data = bytes_of(data, LARGE)}, &frame);
    conn_send(w->out.conn, bytes_first(buf_bytes(&frame), 1000));
    buf_release(&frame);
    UNTIL(w, w->in.conn->in.need > LARGE);
    return w->in.conns->in_bytes;
}

static void a_large_frame_of_a_peer_with_the_key_is_allocated_and_counted_at_once(void **state)
{
    struct world *w = *state;
    connect_out(w);
    UNTIL(w, w->in.hellos == 1);
    assert_in_range(memory_for_a_begun_frame(w), LARGE, LARGE + 4096);
    assert_in_range(w->in.conn->in.partial.cap, LARGE, LARGE + 4096);
}

static void a_node_id_must_match_the_key(void **state)
{
    struct world *w = *state;
    connect_silently(w);
    send_hello(w->out.conn, tls_identity_id(w->out.identity));
    UNTIL(w, w->in.hellos == 1);
    connect_silently(w);
    send_hello(w->out.conn, tls_identity_id(w->in.identity));
    UNTIL(w, w->in.closed == 1);
    assert_int_equal(w->in.hellos, 1);
}

/* ---- without it ---- */

static void the_connecting_side_reports_another_clusters_key(void **state)
{
    struct world *w = *state;
    struct key_secret other;
    key_new(&other);
    tls_identity_unref(w->out.identity);
    w->out.identity = tls_identity_new(&other, &other, 0);
    connect_out(w);
    UNTIL(w, w->in.closed == 1 && w->out.closed == 1);
    assert_int_equal(w->out.trouble, CONN_OTHER_KEY);
    assert_int_equal(w->in.hellos + w->in.ready, 0);
    assert_int_equal(conns_counters(w->in.conns)->unproven, 1);
}

static void a_peer_in_clear_text_gets_only_refusals(void **state)
{
    struct world *w = *state;
    tls_identity_unref(w->out.identity);
    w->out.identity = NULL;
    connect_out(w);
    conn_send_msg(w->out.conn, &(struct msg){.kind = MSG_CTRL_READ, .id = 7, .ctrl_read = {.what = CTRL_READ_STATUS}});
    UNTIL(w, w->out.messages == 1);
    assert_int_equal(w->out.last_id, 7);
    assert_non_null(memmem(w->out.why.data, w->out.why.len, "wants a key", 11));
    assert_int_equal(w->in.hellos + w->in.messages, 0);
    for (unsigned i = 0; i < 1000 && !w->out.closed; i++) {
        conn_send_msg(w->out.conn, &(struct msg){.kind = MSG_CTRL_READ, .ctrl_read = {.what = CTRL_READ_STATUS}});
        round_of(w);
    }
    UNTIL(w, w->out.closed == 1); /* it exceeded CONN_UNAUTHENTICATED_BYTES */
}

static void a_peer_without_a_key_gets_little_memory_even_from_an_open_set(void **state)
{
    static const struct conns_handshake open = {identity, .local_addr = "", .open = true};
    struct world *w = *state;
    conns_guard(w->in.conns, &open, &w->in);
    tls_identity_unref(w->out.identity);
    w->out.identity = NULL;
    connect_out(w);
    UNTIL(w, w->in.hellos == 1);
    assert_true(memory_for_a_begun_frame(w) < LARGE / 8);
}

static void a_peer_whose_key_is_refused_gets_little_memory(void **state)
{
    struct world *w = *state;
    struct key_secret own;
    uint8_t cluster_key[ED25519_BYTES];
    key_new(&own);
    key_public(&w->cluster, cluster_key);
    tls_identity_unref(w->out.identity);
    w->out.identity = tls_identity_of_mount(cluster_key, &own);
    connect_out(w);
    UNTIL(w, w->out.hellos == 1);
    assert_true(w->in.conn->rejected && conn_is_encrypted(w->in.conn));
    assert_true(memory_for_a_begun_frame(w) < LARGE / 8);
}

static void the_connecting_side_reports_a_node_without_a_key(void **state)
{
    struct world *w = *state;
    conns_guard(w->in.conns, NULL, NULL);
    connect_out(w);
    UNTIL(w, w->in.conn);
    send_hello(w->in.conn, 0);
    UNTIL(w, w->out.closed == 1);
    assert_int_equal(w->out.trouble, CONN_SPEAKS_CLEAR);
    assert_int_equal(w->in.hellos, 0);
}

static void unauthenticated_peers_are_limited_in_number_bytes_and_time(void **state)
{
    struct world *w = *state;
    int fds[CONN_UNAUTHENTICATED_MAX + 1];
    for (unsigned i = 0; i < CONN_UNAUTHENTICATED_MAX; i++)
        fds[i] = connect_raw(w);
    connect_out(w); /* is accepted, and displaces the oldest one */
    UNTIL(w, w->in.hellos == 1);
    assert_true(hung_up(w, fds[0]));
    fds[CONN_UNAUTHENTICATED_MAX] = connect_raw(w);
    assert_int_equal(w->in.closed, 1);
    uint8_t large[CONN_UNAUTHENTICATED_BYTES + 1] = {TLS_FIRST_BYTE, 3, 1, 0x40, 0}; /* a record that never ends */
    assert_int_equal(send(fds[1], large, sizeof(large), MSG_NOSIGNAL), sizeof(large));
    assert_true(hung_up(w, fds[1]));
    conns_sweep(w->in.conns, uv_hrtime() / 1000 + CONN_HELLO_US + 1000000);
    assert_true(hung_up(w, fds[2]));
    UNTIL(w, conns_count(w->in.conns) == 1);
    assert_int_equal(w->out.closed, 0);
    for (unsigned i = 0; i < ARRAY_LEN(fds); i++)
        close(fds[i]);
}

/* ---- the same user ---- */

static void connect_as_same_user(struct world *w, const struct conns_handshake *handshake)
{
    if (geteuid() == 65534) /* The id of nobody also stands for unmapped users, so it never counts as the same. */
        skip();
    w->out.keyed = false;
    conns_guard(w->out.conns, handshake, &w->out);
}

static void processes_of_one_user_need_no_key(void **state)
{
    struct world *w = *state;
    conns_guard(w->in.conns, &lenient, &w->in);
    connect_as_same_user(w, &lenient);
    int fd = connect_raw(w);
    assert_int_equal(w->in.ready, 0); /* It may still present a credential. */
    send_raw(fd, &(struct msg){.kind = MSG_HELLO, .hello = {.client = 1, .version = PACKAGE_VERSION}});
    UNTIL(w, w->in.hellos == 1);
    assert_int_equal(w->in.ready, 1);
    connect_out(w);
    UNTIL(w, w->in.hellos == 2);
    assert_int_equal(conns_counters(w->in.conns)->unproven, 0);
    close(fd);
}

/* As through a tunnel: the listener runs as our user, but the node cannot see that the client does. */
static void a_node_behind_a_tunnel_is_reached_with_the_key(void **state)
{
    struct world *w = *state;
    connect_as_same_user(w, &lenient);
    connect_out(w);
    UNTIL(w, w->out.closed == 1);
    assert_int_equal(w->out.trouble, CONN_WANTS_KEY);
    connect_out(w);
    conn_set_mode(w->out.conn, CONN_MODE_KEY);
    UNTIL(w, w->in.hellos == 1);
}

/* ---- the local socket ---- */

static void our_user_moves_to_the_local_socket_and_needs_no_key_there(void **state)
{
    struct world *w = *state;
    conns_guard(w->in.conns, &w->with_local, &w->in);
    connect_as_same_user(w, &wary);
    tls_identity_unref(w->out.identity);
    w->out.identity = NULL;
    connect_out(w);
    UNTIL(w, w->in.hellos == 1);
    assert_int_equal(w->out.moves, 1);
    send_hello(w->in.conn, 7);
    send_large(w->in.conn, 1);
    send_large(w->out.conn, 2);
    UNTIL(w, w->in.bytes == LARGE && w->out.bytes == LARGE);
    assert_int_equal(w->out.closed + conns_counters(w->in.conns)->unproven, 0);
}

static void a_node_with_a_local_socket_refuses_our_user_over_tcp(void **state)
{
    struct world *w = *state;
    conns_guard(w->in.conns, &w->with_local, &w->in);
    int fd = connect_raw(w);
    send_raw(fd, &(struct msg){.kind = MSG_HELLO, .hello = {.client = 1, .version = PACKAGE_VERSION}});
    send_raw(fd, &(struct msg){.kind = MSG_CTRL_READ, .ctrl_read = {.what = CTRL_READ_STATUS}});
    UNTIL(w, conns_counters(w->in.conns)->unproven || w->in.messages);
    assert_int_equal(w->in.hellos + w->in.messages + w->in.ready, 0);
    close(fd);
}

static void a_far_end_without_proof_gets_only_a_hello_and_is_not_believed(void **state)
{
    struct world *w = *state;
    conns_guard(w->in.conns, &lenient, &w->in);
    connect_as_same_user(w, &wary);
    connect_out(w);
    send_large(w->out.conn, 1);
    UNTIL(w, w->in.hellos == 1);
    send_large(w->out.conn, 2);
    send_hello(w->in.conn, 7);
    UNTIL(w, w->in.closed || w->out.hellos);
    assert_int_equal(w->out.trouble, CONN_WANTS_KEY);
    assert_int_equal(w->out.hellos + w->in.messages, 0);
}

/* As behind a tunnel to another machine. */
static void a_local_socket_that_is_not_here_leads_to_the_key(void **state)
{
    struct world *w = *state;
    w->local_addr[strlen(w->local_addr) - 1] = 'x';
    conns_guard(w->in.conns, &w->with_local, &w->in);
    connect_as_same_user(w, &lenient);
    connect_out(w);
    UNTIL(w, w->out.closed == 1);
    assert_true(w->out.trouble == CONN_WANTS_KEY && w->out.moves == 0);
}

/* ---- old releases (P153) ---- */

/* Sends a HELLO and a request on a new connection, and waits until the request has arrived or is refused. */
static void greet_as(struct world *w, uint64_t node, const char *release)
{
    w->in.hellos = w->in.messages = w->out.hellos = w->out.messages = 0;
    buf_clear(&w->out.why);
    connect_silently(w);
    send_hello_of(w->out.conn, node, release);
    conn_send_msg(w->out.conn, &(struct msg){.kind = MSG_CTRL_READ, .id = 7, .ctrl_read = {.what = CTRL_READ_STATUS}});
    UNTIL(w, w->in.messages || w->out.messages || w->out.closed);
    assert_int_equal(w->out.closed, 0);
}

static void assert_admits_only_the_window(struct world *w, uint64_t node, bool is_encrypted)
{
    static const char *const refused[] = {"0.15.0", "0.15.9 locks=local", "0.8.0", ""};
    static const char *const admitted[] = {"0.16.0", "0.16.0 locks=local", PACKAGE_VERSION, "0.100.0", "1.0.0"};
    for (unsigned i = 0; i < ARRAY_LEN(refused); i++) {
        greet_as(w, node, refused[i]);
        assert_int_equal(conn_is_encrypted(w->in.conn), is_encrypted);
        assert_int_equal(w->in.hellos + w->in.messages, 0);
        assert_int_equal(w->out.hellos, 1); /* A mount sends no request before it has a HELLO. */
        assert_int_equal(w->out.last_id, 7);
        assert_non_null(strstr(buf_string(&w->out.why), "this program is too old for the cluster"));
    }
    for (unsigned i = 0; i < ARRAY_LEN(admitted); i++) {
        greet_as(w, node, admitted[i]);
        assert_true(w->in.hellos == 1 && w->in.messages == 1 && w->out.messages == 0);
    }
    assert_int_equal(conns_counters(w->in.conns)->unproven, 0);
}

static void P153_an_old_mount_with_the_key_gets_only_refusals(void **state)
{
    assert_admits_only_the_window(*state, 0, true);
}

static void P153_an_old_node_with_the_key_gets_only_refusals(void **state)
{
    struct world *w = *state;
    assert_admits_only_the_window(w, tls_identity_id(w->out.identity), true);
}

static void P153_an_old_mount_in_clear_text_gets_only_refusals_even_from_an_open_set(void **state)
{
    static const struct conns_handshake open = {identity, .local_addr = "", .open = true};
    struct world *w = *state;
    conns_guard(w->in.conns, &open, &w->in);
    conns_guard(w->out.conns, NULL, NULL);
    assert_admits_only_the_window(w, 0, false);
}

/* Returns true if boot epochs from a peer of release 0.15.0 arrive, and false if they are refused. */
static bool old_epochs_arrive(struct world *w, uint64_t node)
{
    const struct boot_epoch epoch = {.node = 5, .number = 1, .boot = 1};
    greet_as(w, node, "0.15.0");
    conn_send_msg(w->out.conn, &(struct msg){.kind = MSG_BOOT_EPOCHS, .id = 8, .epochs = {5, 1, &epoch}});
    UNTIL(w, w->in.messages || w->out.messages == 2);
    return w->in.messages;
}

static void P153_only_an_old_node_with_the_key_exchanges_boot_epochs(void **state)
{
    static const struct conns_handshake guarded = {identity, .local_addr = ""};
    struct world *w = *state;
    const uint64_t node = tls_identity_id(w->out.identity);
    assert_true(old_epochs_arrive(w, node));
    assert_false(old_epochs_arrive(w, 0));
    assert_false(old_epochs_arrive(w, node + 1));
    conns_guard(w->in.conns, &guarded, &w->in);
    conns_guard(w->out.conns, NULL, NULL);
    assert_false(old_epochs_arrive(w, node));
}

static void P153_the_connecting_side_reports_an_old_node_and_closes(void **state)
{
    struct world *w = *state;
    connect_out(w);
    UNTIL(w, w->in.hellos == 1);
    send_hello_of(w->in.conn, tls_identity_id(w->in.identity), "0.15.0");
    send_large(w->in.conn, 1);
    UNTIL(w, w->out.closed || w->out.hellos);
    assert_int_equal(w->out.trouble, CONN_OLD_RELEASE);
    assert_int_equal(w->out.hellos + w->out.messages, 0);
    connect_out(w);
    UNTIL(w, w->in.hellos == 2);
    send_hello_of(w->in.conn, tls_identity_id(w->in.identity), "0.16.0");
    UNTIL(w, w->out.closed == 2 || w->out.hellos);
    assert_int_equal(w->out.closed, 1);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(large_and_small_messages_arrive_whole_and_in_order_both_ways),
        TEST(encoded_frames_arrive_whole_when_the_socket_takes_only_a_part),
        TEST(frames_right_behind_the_handshake_do_not_count_as_unauthenticated),
        TEST(a_large_frame_of_a_peer_with_the_key_is_allocated_and_counted_at_once),
        TEST(a_node_id_must_match_the_key),
        TEST(the_connecting_side_reports_another_clusters_key),
        TEST(a_peer_in_clear_text_gets_only_refusals),
        TEST(a_peer_without_a_key_gets_little_memory_even_from_an_open_set),
        TEST(a_peer_whose_key_is_refused_gets_little_memory),
        TEST(the_connecting_side_reports_a_node_without_a_key),
        TEST(unauthenticated_peers_are_limited_in_number_bytes_and_time),
        TEST(processes_of_one_user_need_no_key),
        TEST(a_node_behind_a_tunnel_is_reached_with_the_key),
        TEST(our_user_moves_to_the_local_socket_and_needs_no_key_there),
        TEST(a_node_with_a_local_socket_refuses_our_user_over_tcp),
        TEST(a_far_end_without_proof_gets_only_a_hello_and_is_not_believed),
        TEST(a_local_socket_that_is_not_here_leads_to_the_key),
        TEST(P153_an_old_mount_with_the_key_gets_only_refusals),
        TEST(P153_an_old_node_with_the_key_gets_only_refusals),
        TEST(P153_an_old_mount_in_clear_text_gets_only_refusals_even_from_an_open_set),
        TEST(P153_only_an_old_node_with_the_key_exchanges_boot_epochs),
        TEST(P153_the_connecting_side_reports_an_old_node_and_closes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
