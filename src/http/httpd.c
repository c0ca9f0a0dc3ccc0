/* libmicrohttpd watches its sockets with one epoll descriptor, which the loop polls.
 *
 *     waiting ──readable, or a time-out──▶ MHD_run ──▶ resting, REST_FACTOR times as long as the run ──▶ waiting */
#include "http/httpd.h"

#include <fcntl.h>
#include <microhttpd.h>
#include <unistd.h>

#include "loop/clock.h"
#include "net/listener.h"

#define IDLE_TIMEOUT_S 10u
#define CONN_BYTES                                                                                                     \
    (32u << 10) /* For a request's headers. A browser also sends the cookies of the host's other ports. */
#define SEND_BUFFER_BYTES (64 << 10)
#define REST_FACTOR 19u
#define REST_MS_MAX 250u /* A long run means that the machine is busy, not that the clients are. */

/* The page needs nothing from another origin, and no script can turn text into markup. */
#define CONTENT_SECURITY_POLICY                                                                                        \
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; "    \
    "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

struct client_slot {
    struct MHD_Connection *conn; /* NULL: the slot is free. */
    uint64_t active_us;          /* Time of the accept, or of the last request. */
};

struct httpd {
    struct httpd_options options;
    char addr[ADDR_BYTES_MAX];
    struct MHD_Daemon *daemon;
    uv_tcp_t binder; /* Only binds: libmicrohttpd gets a duplicate of its socket. */
    uv_poll_t poll;
    uv_timer_t timer;
    unsigned n_handles;
    bool conn_closed; /* In the last run. libmicrohttpd needs another run to accept connections again. */
    struct client_slot slots[HTTPD_CONNS_MAX];
};

/* ---- connections ---- */

static int socket_of(struct MHD_Connection *conn)
{
    return MHD_get_connection_info(conn, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
}

static struct client_slot *slot_of(struct httpd *h, const struct MHD_Connection *conn)
{
    for (unsigned i = 0; i < h->options.conns_max; i++)
        if (h->slots[i].conn == conn)
            return &h->slots[i];
    return NULL;
}

static void evict_idlest(struct httpd *h)
{
    struct client_slot *idlest = &h->slots[0];
    for (unsigned i = 1; i < h->options.conns_max; i++)
        if (h->slots[i].active_us < idlest->active_us)
            idlest = &h->slots[i];
    (void)shutdown(socket_of(idlest->conn), SHUT_RDWR); /* The next run finds it closed. */
}

static void on_connection(void *arg, struct MHD_Connection *conn, void **context,
                          enum MHD_ConnectionNotificationCode code)
{
    struct httpd *h = arg;
    bool started = code == MHD_CONNECTION_NOTIFY_STARTED;
    struct client_slot *slot = slot_of(h, started ? NULL : conn);
    ASSERT(slot); /* libmicrohttpd has the same limit. */
    *slot = (struct client_slot){.conn = started ? conn : NULL, .active_us = clock_now_us()};
    h->conn_closed |= !started;
    if (!slot_of(h, NULL))
        evict_idlest(h);
}

/* ---- requests ---- */

static void release_body(void *body) { blob_unref(body); }

static enum MHD_Result respond(struct MHD_Connection *conn, const struct httpd_reply *reply)
{
    struct blob *body = reply->body;
    struct MHD_Response *r =
        MHD_create_response_from_buffer_with_free_callback_cls(body->len, body->data, release_body, body);
    if (!r)
        return MHD_NO;
    blob_ref(body);
    const char *const headers[][2] = {
        {"Content-Type", reply->content_type},
        {"Content-Security-Policy", CONTENT_SECURITY_POLICY},
        {"X-Content-Type-Options", "nosniff"},
        {"Cache-Control", "no-store"},
        {"Allow", "GET, HEAD"},
    };
    enum MHD_Result result = MHD_YES;
    for (unsigned i = 0; i < ARRAY_LEN(headers) && result == MHD_YES; i++)
        result = MHD_add_response_header(r, headers[i][0], headers[i][1]);
    if (result == MHD_YES)
        result = MHD_queue_response(conn, reply->status, r);
    MHD_destroy_response(r);
    return result;
}

static enum MHD_Result refuse(struct MHD_Connection *conn, unsigned status, const char *text)
{
    struct httpd_reply reply = {status, "text/plain; charset=utf-8", blob_new(bytes_str(text))};
    enum MHD_Result result = respond(conn, &reply);
    blob_unref(reply.body);
    return result;
}

/* The first call comes after the headers, the last after the body. A reply in the first closes the connection. */
static enum MHD_Result on_request(void *arg, struct MHD_Connection *conn, const char *path, const char *method,
                                  const char *version, const char *body, size_t *body_len, void **request)
{
    struct httpd *h = arg;
    struct httpd_reply reply;
    if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0)
        return refuse(conn, MHD_HTTP_METHOD_NOT_ALLOWED, "this server is read-only: it answers GET and HEAD\n");
    if (*body_len)
        return MHD_NO;
    if (!*request) {
        *request = h;
        return MHD_YES;
    }
    struct client_slot *slot = slot_of(h, conn);
    ASSERT(slot);
    slot->active_us = clock_now_us();
    if (!h->options.get(h->options.arg, path, &reply))
        return refuse(conn, MHD_HTTP_NOT_FOUND, "no such page: try /, /health, /metrics or /status.json\n");
    return respond(conn, &reply);
}

/* ---- the loop ---- */

static void run(struct httpd *h);
static void on_readable(uv_poll_t *poll, int status, int events) { run(poll->data); }
static void on_timeout(uv_timer_t *timer) { run(timer->data); }

static void wait_for_work(struct httpd *h)
{
    MHD_UNSIGNED_LONG_LONG timeout_ms = 0;
    uv_poll_start(&h->poll, UV_READABLE, on_readable);
    if (h->conn_closed || MHD_get_timeout(h->daemon, &timeout_ms) == MHD_YES)
        uv_timer_start(&h->timer, on_timeout, timeout_ms, 0);
}

static void on_rested(uv_timer_t *timer) { wait_for_work(timer->data); }

static void run(struct httpd *h)
{
    uint64_t began_us = clock_now_us();
    h->conn_closed = false;
    MHD_run(h->daemon);
    uint64_t rest_ms = (clock_now_us() - began_us) * REST_FACTOR / 1000 + 1;
    uv_poll_stop(&h->poll);
    uv_update_time(h->options.loop);
    uv_timer_start(&h->timer, on_rested, MIN(rest_ms, REST_MS_MAX), 0);
}

/* ---- start and end ---- */

static void on_handle_closed(uv_handle_t *handle)
{
    struct httpd *h = handle->data;
    if (--h->n_handles == 0)
        mem_free(h);
}

static void on_binder_connection(uv_stream_t *binder, int status) {} /* The binder closes before the loop polls. */

static enum rgkv_err open_listener(struct httpd *h, int *ret_fd, struct buf *why)
{
    struct listener_options o = {.addr = h->options.addr, .beyond_loopback = true};
    uv_os_fd_t fd;
    enum rgkv_err err = listener_bind(h->options.loop, &h->binder, &o, h->addr, why);
    if (!err)
        err = listener_start(&h->binder, h->addr, on_binder_connection, why);
    if (!err && (uv_fileno((uv_handle_t *)&h->binder, &fd) != 0 || (*ret_fd = fcntl(fd, F_DUPFD_CLOEXEC, 0)) < 0))
        err = FAILURE(why, RGKV_IO, "cannot listen on %s: %s", h->addr, strerror(errno));
    h->binder.data = h;
    h->n_handles++;
    uv_close((uv_handle_t *)&h->binder, on_handle_closed);
    return err;
}

static enum rgkv_err start_daemon(struct httpd *h, int listener, struct buf *why)
{
    /* Connections inherit this bound on the kernel's memory for a client that does not read. */
    (void)setsockopt(listener, SOL_SOCKET, SO_SNDBUF, &(int){SEND_BUFFER_BYTES}, sizeof(int));
    struct MHD_OptionItem options[] = {
        {MHD_OPTION_LISTEN_SOCKET, listener, NULL},
        {MHD_OPTION_CONNECTION_LIMIT, h->options.conns_max, NULL},
        {MHD_OPTION_CONNECTION_TIMEOUT, IDLE_TIMEOUT_S, NULL},
        {MHD_OPTION_CONNECTION_MEMORY_LIMIT, CONN_BYTES, NULL},
        {MHD_OPTION_END, 0, NULL},
    };
    h->daemon = MHD_start_daemon(MHD_USE_EPOLL, 0, NULL, NULL, on_request, h, MHD_OPTION_ARRAY, options,
                                 MHD_OPTION_NOTIFY_CONNECTION, on_connection, h, MHD_OPTION_END);
    if (!h->daemon)
        return FAILURE(why, RGKV_IO, "libmicrohttpd does not start on %s: %s", h->addr, strerror(errno));
    return RGKV_OK;
}

enum rgkv_err httpd_new(const struct httpd_options *o, struct httpd **ret_h, struct buf *why)
{
    ASSERT(o->conns_max >= HTTPD_CONNS_MIN && o->conns_max <= HTTPD_CONNS_MAX);
    struct httpd *h = mem_zalloc(sizeof(*h));
    int listener = -1;
    h->options = *o;
    enum rgkv_err err = open_listener(h, &listener, why);
    if (err || (err = start_daemon(h, listener, why)))
        return err;
    int rc = uv_poll_init(o->loop, &h->poll, MHD_get_daemon_info(h->daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd);
    ASSERT(rc == 0);
    uv_timer_init(o->loop, &h->timer);
    h->poll.data = h->timer.data = h;
    h->n_handles += 2;
    wait_for_work(h);
    *ret_h = h;
    return RGKV_OK;
}

const char *httpd_addr(const struct httpd *h) { return h->addr; }

void httpd_close(struct httpd *h)
{
    uv_close((uv_handle_t *)&h->poll, on_handle_closed);
    uv_close((uv_handle_t *)&h->timer, on_handle_closed);
    MHD_stop_daemon(h->daemon);
}
