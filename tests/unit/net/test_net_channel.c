/* Local channels (P112): a node's end and a mount's end in one loop, and a third party that knows no secret. */
#include "tests/unit/unit.h"

#include <fcntl.h>
#include <unistd.h>

#include "loop/clock.h"
#include "net/addr.h"
#include "net/channel.h"
#include "net/channel_server.h"
#include "net/listener.h"
#include "net/local.h"

#define NODE "node:1"
#define SECOND_US 1000000u

static struct world {
    uv_loop_t loop;
    uv_tcp_t listener;
    uv_pipe_t third_listener;
    struct tls_identity *identity;
    struct conns *node, *mount;
    struct channel_server *server;
    struct channels channels;
    struct conn *parent, *accepted; /* The two ends of the TLS connection. */
    struct conn *third;
    struct msg_channel offer;
    struct buf ticket;
    struct buf proof;
    unsigned offers, reads, replies, echoes, channels_closed, third_messages, third_closed;
    bool read_closes_parent;
} w;

static const struct msg hello = {.kind = MSG_HELLO, .hello = {.client = 1, .version = PACKAGE_VERSION}};
static const struct msg local_read = {.kind = MSG_KV_REQUEST, .kv_request.request = {.op = KV_GET, .local = {1, 1}}};
static const struct msg reply = {.kind = MSG_KV_REPLY, .kv_reply = {0}};

/* ---- the node ---- */

static void ignore(void *owner, struct conn *c, const struct msg *m) {}
static void ignore_end(void *owner, struct conn *c) {}
static void echo(void *owner, struct conn *c, const struct msg *m) { conn_send_msg(c, m); }

static void on_request(void *owner, struct conn *c, const struct msg *m)
{
    if (m->kind == MSG_CHANNEL)
        channel_server_request(w.server, c, &m->channel);
    else
        echo(owner, c, m);
}

static void on_parent_closed(void *owner, struct conn *c) { channel_server_parent_closed(w.server, c); }
static void on_channel_closed(void *arg, struct conn *c) { w.channels_closed++; }

static void on_read(void *arg, struct conn *channel, struct conn *parent, const struct msg *m)
{
    assert_ptr_equal(parent, w.accepted);
    w.reads++;
    conn_send_msg(channel, &reply);
    if (w.read_closes_parent)
        conn_close(parent, NULL);
}

static void on_connection(uv_stream_t *listener, int status)
{
    static const struct conn_events events = {echo, on_request, on_parent_closed};
    w.accepted = conns_accept(w.node, listener, &events, NULL);
}

/* ---- the mount and the third party ---- */

static void on_parent_message(void *owner, struct conn *c, const struct msg *m)
{
    w.echoes += m->kind != MSG_CHANNEL;
    if (m->kind != MSG_CHANNEL)
        return;
    w.offers++;
    w.offer = m->channel;
    buf_set(&w.ticket, m->channel.ticket);
    buf_set(&w.proof, m->channel.proof);
    w.offer.ticket = buf_bytes(&w.ticket);
    w.offer.proof = buf_bytes(&w.proof);
}

static void on_reply(void *arg, const char *addr, struct conn *c, const struct msg *m) { w.replies++; }
static void on_third_message(void *owner, struct conn *c, const struct msg *m) { w.third_messages++; }
static void on_third_closed(void *owner, struct conn *c) { w.third_closed++; }

static const struct conn_events third_events = {.message = on_third_message,
                                                .closed = on_third_closed,
                                                .owner_authenticates = true};

static void on_third_connection(uv_stream_t *listener, int status)
{
    w.third = conns_accept(w.node, listener, &third_events, NULL);
}

/* ---- the fixture ---- */

static void turn(void)
{
    conns_flush(w.node);
    conns_flush(w.mount);
    uv_run(&w.loop, UV_RUN_NOWAIT);
}

#define UNTIL(condition)                                                                                               \
    while (!(condition))                                                                                               \
    turn()

/* Afterwards the node has answered all earlier messages of the parent. */
static void round_trip(void)
{
    unsigned before = w.echoes;
    conn_send_msg(w.parent, &reply);
    UNTIL(w.echoes > before);
}

static bool identity(void *arg, struct tls_identity **ret_i)
{
    *ret_i = w.identity;
    return true;
}

static void connect_parent(void)
{
    static const struct conn_events events = {ignore, on_parent_message, ignore_end};
    char addr[ADDR_BYTES_MAX];
    struct buf why = {0};
    struct addr_parts parts;
    struct sockaddr_storage sa;
    assert_false(listener_bind(&w.loop, &w.listener, &(struct listener_options){.addr = "127.0.0.1:0"}, addr, &why));
    assert_false(listener_start(&w.listener, addr, on_connection, &why));
    assert_false(addr_split(addr, &parts) || addr_numeric(&parts, &sa));
    w.parent = conns_connect(w.mount, (struct sockaddr *)&sa, &events, NULL);
    conn_set_mode(w.parent, CONN_MODE_KEY);
    conn_send_msg(w.parent, &hello);
    round_trip();
}

static int setup(void **state)
{
    static const struct conns_handshake handshake = {identity, .local_addr = ""};
    static const struct channel_events server_events = {on_read, on_channel_closed};
    static const struct links_events mount_events = {.message = on_reply};
    struct key_secret key;
    key_new(&key);
    w = (struct world){.identity = tls_identity_new(&key, &key, 0)};
    uv_loop_init(&w.loop);
    uv_pipe_init(&w.loop, &w.third_listener, 0);
    w.node = conns_new(&w.loop);
    w.mount = conns_new(&w.loop);
    conns_guard(w.node, &handshake, NULL);
    conns_guard(w.mount, &handshake, NULL);
    w.server = channel_server_new(&w.loop, w.node, &server_events, NULL);
    w.channels = (struct channels){.conns = w.mount, .events = &mount_events};
    connect_parent();
    return 0;
}

static int teardown(void **state)
{
    channels_drop_all(&w.channels);
    channel_server_close(w.server);
    conns_close_all(w.node);
    conns_close_all(w.mount);
    uv_close((uv_handle_t *)&w.listener, NULL);
    uv_close((uv_handle_t *)&w.third_listener, NULL);
    uv_run(&w.loop, UV_RUN_DEFAULT);
    channel_server_free(w.server);
    conns_free(w.node);
    conns_free(w.mount);
    tls_identity_unref(w.identity);
    buf_release(&w.ticket);
    buf_release(&w.proof);
    return uv_loop_close(&w.loop);
}

static struct conn *chosen(uint64_t now_us) { return channels_choose(&w.channels, NODE, w.parent, now_us); }

static void get_offer(uint64_t now_us)
{
    unsigned before = w.offers;
    assert_ptr_equal(chosen(now_us), w.parent);
    round_trip();
    assert_int_equal(w.offers, before + 1);
}

static struct conn *take_offer(void)
{
    channels_offered(&w.channels, NODE, &w.offer);
    assert_ptr_equal(chosen(0), w.parent);
    UNTIL(chosen(0) != w.parent);
    return chosen(0);
}

static void assert_serves(struct conn *channel)
{
    unsigned before = w.replies;
    conn_send_msg(channel, &local_read);
    UNTIL(w.replies > before);
}

static void assert_third_party_refused(const struct msg *first)
{
    struct conn *c = conns_connect_local(w.mount, w.offer.addr, &third_events, NULL);
    w.third_closed = 0;
    conn_send_msg(c, first);
    conn_send_msg(c, &local_read);
    UNTIL(w.third_closed || w.third_messages);
    assert_int_equal(w.third_messages + w.reads, 0);
}

static void assert_ticket_refused(struct bytes ticket)
{
    const struct msg_channel m = {CHANNEL_TICKET, .parent = w.offer.parent, .ticket = ticket};
    assert_third_party_refused(&(struct msg){.kind = MSG_CHANNEL, .channel = m});
}

/* ---- tests ---- */

static void a_proven_channel_has_no_encryption_and_none_of_a_strangers_limits(void **state)
{
    get_offer(0);
    struct conn *channel = take_offer();
    assert_false(conn_is_encrypted(channel));
    conns_sweep(w.node, clock_now_us() + CONN_HELLO_US + 1);
    conns_sweep(w.mount, clock_now_us() + CONN_HELLO_US + 1);
    unsigned count = CONN_UNAUTHENTICATED_BYTES / FRAME_HEADER_BYTES;
    for (unsigned i = 0; i < count; i++)
        conn_send_msg(channel, &local_read);
    UNTIL(w.replies == count || w.channels_closed);
    assert_int_equal(w.replies, count);
}

static void a_process_that_connects_first_gets_nothing_and_spoils_nothing(void **state)
{
    get_offer(0);
    assert_third_party_refused(&hello);
    assert_third_party_refused(&local_read);
    assert_ticket_refused(BYTES_EMPTY);
    assert_ticket_refused(w.offer.proof);
    assert_serves(take_offer());
}

static void a_silent_process_is_closed(void **state)
{
    get_offer(0);
    assert_non_null(conns_connect_local(w.mount, w.offer.addr, &third_events, NULL));
    UNTIL(conns_count(w.node) == 2);
    conns_sweep(w.node, clock_now_us() + CONN_HELLO_US + 1);
    assert_int_equal(conns_counters(w.node)->strangers, 1);
}

static void a_ticket_works_once(void **state)
{
    get_offer(0);
    struct conn *channel = take_offer();
    assert_ticket_refused(w.offer.ticket);
    conn_close(channel, NULL);
    UNTIL(conns_count(w.node) == 1);
    assert_ticket_refused(w.offer.ticket);
}

static void a_listener_without_the_proof_gets_no_read_and_is_not_believed(void **state)
{
    struct buf why = {0};
    get_offer(0);
    assert_false(local_listen(&w.third_listener, on_third_connection, w.offer.addr, &why));
    channels_offered(&w.channels, NODE, &w.offer);
    UNTIL(w.third_messages);
    conn_send_msg(w.third, &(struct msg){.kind = MSG_CHANNEL, .channel = {CHANNEL_PROOF, .proof = w.offer.ticket}});
    conn_send_msg(w.third, &reply);
    UNTIL(w.third_closed || w.replies);
    assert_int_equal(w.replies, 0);
    assert_ptr_equal(chosen(0), w.parent);
}

static void a_mount_in_another_network_namespace_gets_no_offer(void **state)
{
    conn_send_msg(w.parent, &(struct msg){.kind = MSG_CHANNEL, .channel = {CHANNEL_REQUEST, local_netns() + 2}});
    conn_send_msg(w.parent, &(struct msg){.kind = MSG_CHANNEL, .channel = {CHANNEL_REQUEST, 0}});
    round_trip();
    assert_int_equal(w.offers, 0);
}

static void no_read_passes_once_the_parent_is_closed(void **state)
{
    get_offer(0);
    struct conn *channel = take_offer();
    w.read_closes_parent = true;
    conn_send_msg(channel, &local_read);
    conn_send_msg(channel, &local_read);
    UNTIL(w.channels_closed);
    assert_int_equal(w.reads, 1);
}

static void another_request_ends_the_channel_and_a_new_one_opens_after_a_second(void **state)
{
    get_offer(0);
    conn_send_msg(take_offer(), &(struct msg){.kind = MSG_KV_REQUEST, .kv_request.request.op = KV_PUT});
    UNTIL(w.reads || chosen(SECOND_US - 1) == w.parent);
    round_trip();
    assert_true(w.reads == 0 && w.offers == 1);
    get_offer(SECOND_US);
    assert_serves(take_offer());
}

/* ---- passes for segments (V17) ---- */

#define OTHER_USER 4343

struct fetch {
    struct pool_job job;
    struct segment_request request;
    int fd;
    bool is_done;
};

static void fetch_work(struct pool_job *j)
{
    struct fetch *f = CONTAINER_OF(j, fetch, job);
    f->fd = segment_socket_fetch(&f->request);
}

static void fetch_done(struct pool_job *j) { CONTAINER_OF(j, fetch, job)->is_done = true; }

static bool gets_descriptor(struct pool *pool, const struct segment_pass *pass)
{
    struct fetch f = {{fetch_work, fetch_done}, {*pass}};
    pool_run(pool, &f.job);
    UNTIL(f.is_done);
    if (f.fd < 0)
        return false;
    assert_int_equal(fcntl(f.fd, F_GETFL) & O_ACCMODE, O_RDONLY);
    assert_int_equal(fcntl(f.fd, F_GETFD), FD_CLOEXEC);
    return !close(f.fd);
}

static bool resolve(void *arg, const struct segment_request *q, struct buf *path)
{
    buf_printf(path, "/dev/null");
    return channel_server_knows_pass(w.server, &q->pass);
}

static void check_pass_of_root(struct pool *pool, struct conn *channel)
{
    struct segment_pass pass = *channels_pass(&w.channels, NODE), wrong = pass;
    wrong.secret[0] ^= 1;
    assert_true(gets_descriptor(pool, &pass));
    assert_false(gets_descriptor(pool, &wrong));
    bool is_other = !seteuid(OTHER_USER); /* A user namespace may have no second user. */
    assert_int_equal(gets_descriptor(pool, &pass), !is_other);
    conn_close(channel, NULL);
    UNTIL(w.channels_closed && w.channels.passes.ended);
    get_offer(SECOND_US);
    take_offer();
    assert_int_equal(w.channels.passes.valid, !is_other);
    assert_false(seteuid(0));
    assert_false(gets_descriptor(pool, &pass));
}

static void only_root_gets_descriptors_and_only_while_its_channel_lasts(void **state)
{
    struct pool *pool;
    assert_false(pool_new(&w.loop, 2, &pool, &(struct buf){0}));
    struct segment_server *segments = segment_server_new(&w.loop, pool, resolve, NULL);
    channel_server_give_passes(w.server, segment_server_addr(segments));
    get_offer(0);
    struct conn *channel = take_offer();
    assert_int_equal(w.channels.passes.valid, !geteuid());
    if (!geteuid())
        check_pass_of_root(pool, channel);
    segment_server_close(segments);
    pool_close(pool);
    turn();
    segment_server_free(segments);
    pool_free(pool);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_proven_channel_has_no_encryption_and_none_of_a_strangers_limits),
        TEST(a_process_that_connects_first_gets_nothing_and_spoils_nothing),
        TEST(a_silent_process_is_closed),
        TEST(a_ticket_works_once),
        TEST(a_listener_without_the_proof_gets_no_read_and_is_not_believed),
        TEST(a_mount_in_another_network_namespace_gets_no_offer),
        TEST(no_read_passes_once_the_parent_is_closed),
        TEST(another_request_ends_the_channel_and_a_new_one_opens_after_a_second),
        TEST(only_root_gets_descriptors_and_only_while_its_channel_lasts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
