#include "fuse/plugin/docker/http.h"

#include <microhttpd.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/base.h"
#include "fuse/plugin/docker/protocol.h"

#define BODY_BYTES_MAX 65536u
#define SILENCE_S 10u
#define TURN_MS 1000

struct exchange {
    int connection;
    bool has_headers, has_ended;
    struct buf body, reply;
};

static enum MHD_Result respond(struct MHD_Connection *conn, unsigned status, struct bytes text)
{
    struct MHD_Response *r = MHD_create_response_from_buffer(text.len, (void *)text.data, MHD_RESPMEM_PERSISTENT);
    if (!r)
        return MHD_NO;
    bool queued =
        MHD_add_response_header(r, MHD_HTTP_HEADER_CONTENT_TYPE, "application/vnd.docker.plugins.v1.2+json") &&
        MHD_add_response_header(r, MHD_HTTP_HEADER_CONNECTION, "close") && MHD_queue_response(conn, status, r);
    MHD_destroy_response(r);
    return queued ? MHD_YES : MHD_NO;
}

/* The library calls this after the headers, for each piece of the body, and at its end. */
static enum MHD_Result on_request(void *arg, struct MHD_Connection *conn, const char *path, const char *method,
                                  const char *version, const char *data, size_t *n_bytes, void **context)
{
    struct exchange *x = arg;
    if (!x->has_headers || *n_bytes) {
        if (x->body.len <= BODY_BYTES_MAX)
            buf_put(&x->body, bytes_of(data, *n_bytes));
        x->has_headers = true;
        *n_bytes = 0;
        return MHD_YES;
    }
    if (strcmp(method, MHD_HTTP_METHOD_POST) != 0)
        return respond(conn, MHD_HTTP_METHOD_NOT_ALLOWED, bytes_str("{\"Err\":\"the plug-in takes only POST\"}\n"));
    if (x->body.len > BODY_BYTES_MAX)
        return respond(conn, MHD_HTTP_CONTENT_TOO_LARGE, bytes_str("{\"Err\":\"the request is too large\"}\n"));
    (void)MHD_set_connection_option(conn, MHD_CONNECTION_OPTION_TIMEOUT, 0u); /* The call's time is no silence. */
    unsigned status = protocol_call(path, buf_bytes(&x->body), x->connection, &x->reply);
    (void)MHD_set_connection_option(conn, MHD_CONNECTION_OPTION_TIMEOUT, SILENCE_S);
    return respond(conn, status, buf_bytes(&x->reply));
}

static void on_connection(void *arg, struct MHD_Connection *conn, void **context,
                          enum MHD_ConnectionNotificationCode code)
{
    ((struct exchange *)arg)->has_ended = code == MHD_CONNECTION_NOTIFY_CLOSED;
}

void http_serve(int connection)
{
    struct exchange x = {.connection = connection};
    const struct sockaddr_un peer = {.sun_family = AF_UNIX};
    struct MHD_Daemon *daemon = MHD_start_daemon(MHD_USE_NO_LISTEN_SOCKET | MHD_USE_EPOLL, 0, NULL, NULL, on_request,
                                                 &x, MHD_OPTION_CONNECTION_TIMEOUT, SILENCE_S,
                                                 MHD_OPTION_NOTIFY_CONNECTION, on_connection, &x, MHD_OPTION_END);
    if (!daemon) {
        close(connection);
        return;
    }
    bool runs = MHD_add_connection(daemon, connection, (const struct sockaddr *)&peer, sizeof peer);
    while (runs && !x.has_ended)
        runs = MHD_run_wait(daemon, TURN_MS);
    MHD_stop_daemon(daemon);
    buf_release(&x.body);
    buf_release(&x.reply);
}
