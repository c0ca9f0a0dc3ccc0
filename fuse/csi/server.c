#include "fuse/csi/server.h"

#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/csi/registration.pb-c.h"
#include "fuse/csi/worker.h"
#include "fuse/host/files.h"
#include "fuse/host/listener.h"
#include "fuse/host/local.h"
#include "fuse/host/program.h"
#include "loop/clock.h"
#include "loop/notify.h"

#define CONNECTIONS_MAX 128u /* The kubelet opens one for each call. Further ones wait in the socket's queue. */
#define WORKERS_MAX 128u
#define TICK_MS 2000
#define RENEWAL_MIN_US 2000000u /* The pause after a failed registration. It doubles up to the maximum. */
#define RENEWAL_MAX_US 16000000u

/* ---- the table of calls ---- */

enum { IDENTITY, CONTROLLER, NODE, REGISTRATION, SERVICES };

static const ProtobufCServiceDescriptor *const services[SERVICES] = {
    [IDENTITY] = &csi__v1__identity__descriptor,
    [CONTROLLER] = &csi__v1__controller__descriptor,
    [NODE] = &csi__v1__node__descriptor,
    [REGISTRATION] = &pluginregistration__registration__descriptor,
};

static const struct csi_method *const methods[SERVICES] = {
    [IDENTITY] = csi_identity_methods,
    [CONTROLLER] = csi_controller_methods,
    [NODE] = csi_node_methods,
    [REGISTRATION] = csi_registration_methods,
};

enum { ENDPOINT, SIDECARS, SOCKETS };

/* Each socket serves this many services, from the start of the table. */
static const size_t n_services[SOCKETS] = {[ENDPOINT] = SERVICES, [SIDECARS] = CONTROLLER + 1};

/* ---- calls ---- */

struct connection {
    struct grpc_session *session; /* NULL: the struct is free. */
    int fd;
    struct buf out;
    size_t sent; /* The bytes of `out` that are written. */
};

struct server {
    int signals, listeners[SOCKETS];
    bool stopping;
    uint64_t renewal_due_us, renewal_pause_us; /* 0: the last registration has not failed. */
    struct connection connections[CONNECTIONS_MAX];
    struct worker workers[WORKERS_MAX];
};

static struct worker *find_worker(struct server *s, pid_t pid)
{
    ARRAY_FOR_EACH(struct worker, w, s->workers, WORKERS_MAX)
        if (w->pid == pid)
            return w;
    return NULL;
}

static void on_refused(void *user, struct bytes path, struct bytes sentence)
{
    struct buf name = {0};
    quote_name(&name, path);
    local_log("%s is refused: %.*s", buf_string(&name), (int)sentence.len, (const char *)sentence.data);
    buf_release(&name);
}

static void refuse(struct grpc_stream *stream, const char *method, enum grpc_status status, const char *sentence)
{
    on_refused(NULL, bytes_str(method), bytes_str(sentence));
    grpc_reply(stream, status, bytes_str(sentence));
}

/* The kubelet does not repeat a failed registration until it sees a new socket. A registration fails if the API server
 * is silent at that moment, as it often is at a boot. */
static void note_registration(struct server *s, const Pluginregistration__RegistrationStatus *status)
{
    if (status->plugin_registered) {
        s->renewal_due_us = s->renewal_pause_us = 0;
        return;
    }
    s->renewal_pause_us = MIN(MAX(2 * s->renewal_pause_us, RENEWAL_MIN_US), RENEWAL_MAX_US);
    s->renewal_due_us = clock_now_us() + s->renewal_pause_us;
}

static void on_called(void *user, struct grpc_stream *stream, const struct grpc_request *request)
{
    const char *name = request->method->name;
    const struct csi_method *method = methods[request->service];
    struct worker *w = find_worker(user, 0);
    if (request->method->input == &pluginregistration__registration_status__descriptor)
        note_registration(user, (const void *)request->message);
    while (method->name && strcmp(method->name, name) != 0)
        method++;
    if (!method->name)
        refuse(stream, name, GRPC_UNIMPLEMENTED, "this socket has no such method");
    else if (!w)
        refuse(stream, name, GRPC_UNAVAILABLE, "the driver has too many calls under way");
    else
        worker_start(w, method, stream, request->message);
}

static void on_cancelled(void *user, struct grpc_stream *stream)
{
    struct server *s = user;
    ARRAY_FOR_EACH(struct worker, w, s->workers, WORKERS_MAX)
        if (w->stream == stream)
            worker_cancel(w);
}

/* ---- connections ---- */

static struct connection *free_connection(struct server *s)
{
    ARRAY_FOR_EACH(struct connection, c, s->connections, CONNECTIONS_MAX)
        if (!c->session)
            return c;
    return NULL;
}

static void accept_connection(struct server *s, size_t socket)
{
    const struct grpc_owner owner = {services, n_services[socket], s, on_called, on_cancelled, on_refused};
    struct connection *c = free_connection(s);
    int fd = c ? listener_accept(s->listeners[socket]) : -1;
    if (fd >= 0)
        *c = (struct connection){.session = grpc_session_new(&owner), .fd = fd};
}

static void close_connection(struct connection *c)
{
    grpc_session_free(c->session);
    close(c->fd);
    buf_release(&c->out);
    *c = (struct connection){0};
}

static bool receive(struct connection *c)
{
    uint8_t input[16384];
    ssize_t n = read(c->fd, input, sizeof input);
    return n > 0 ? grpc_session_receive(c->session, bytes_of(input, (size_t)n)) : n && errno == EAGAIN;
}

static bool flush(struct connection *c)
{
    bool goes_on = grpc_session_send(c->session, &c->out);
    ssize_t n = c->out.len ? write(c->fd, c->out.data + c->sent, c->out.len - c->sent) : 0;
    if (n < 0)
        return goes_on && errno == EAGAIN;
    c->sent += (size_t)n;
    if (c->sent == c->out.len) {
        buf_release(&c->out);
        c->sent = 0;
    }
    return goes_on;
}

/* ---- the loop ---- */

struct watched {
    struct pollfd signals, listeners[SOCKETS], connections[CONNECTIONS_MAX], workers[WORKERS_MAX];
};

/* Does not read from a peer while its replies are unsent, which bounds the output buffer. */
static void await_events(struct server *s, struct watched *ret_w)
{
    ret_w->signals = (struct pollfd){s->signals, POLLIN};
    for (size_t i = 0; i < SOCKETS; i++)
        ret_w->listeners[i] = (struct pollfd){free_connection(s) ? s->listeners[i] : -1, POLLIN};
    for (size_t i = 0; i < CONNECTIONS_MAX; i++) {
        const struct connection *c = &s->connections[i];
        ret_w->connections[i] = (struct pollfd){c->session ? c->fd : -1, c->out.len ? POLLOUT : POLLIN};
    }
    for (size_t i = 0; i < WORKERS_MAX; i++)
        ret_w->workers[i] = (struct pollfd){s->workers[i].stream ? s->workers[i].pipe : -1, POLLIN};
    (void)poll((struct pollfd *)ret_w, sizeof *ret_w / sizeof(struct pollfd), TICK_MS);
}

static void take_signals(struct server *s)
{
    for (struct signalfd_siginfo info; read(s->signals, &info, sizeof info) > 0;)
        s->stopping |= info.ssi_signo != SIGCHLD;
    for (pid_t child; (child = waitpid(-1, NULL, WNOHANG)) > 0;) {
        struct worker *w = find_worker(s, child);
        if (w)
            worker_reaped(w);
    }
}

static void step(struct server *s)
{
    struct watched w;
    await_events(s, &w);
    for (size_t i = 0; i < WORKERS_MAX; i++)
        if (w.workers[i].revents)
            worker_read(&s->workers[i]);
    if (w.signals.revents)
        take_signals(s);
    for (size_t i = 0; i < SOCKETS; i++)
        if (w.listeners[i].revents)
            accept_connection(s, i);
    for (size_t i = 0; i < CONNECTIONS_MAX; i++) {
        struct connection *c = &s->connections[i];
        if (c->session && ((w.connections[i].revents & POLLIN && !receive(c)) || !flush(c)))
            close_connection(c);
    }
}

/* Open connections and their calls go on. */
static enum rgkv_err renew_endpoint(struct server *s, const char *endpoint, struct buf *why)
{
    local_log("the driver makes %s anew, so that the kubelet repeats the registration", endpoint);
    s->renewal_due_us = 0;
    (void)unlink(endpoint);
    close(s->listeners[ENDPOINT]);
    return listener_open(endpoint, &s->listeners[ENDPOINT], why);
}

/* The sockets are not removed at exit, or the kubelet would take the driver off its node's CSINode object. */
enum rgkv_err csi_serve(const char *endpoint, const char *sidecars, struct buf *why)
{
    struct server s = {.signals = program_watch_signals(), .listeners = {-1, -1}};
    enum rgkv_err err = s.signals < 0 ? file_failure("signals", "watched", why) : RGKV_OK;
    if (!err && sidecars)
        err = listener_open(sidecars, &s.listeners[SIDECARS], why);
    if (!err)
        err = listener_open(endpoint, &s.listeners[ENDPOINT], why);
    if (err)
        return err;
    (void)signal(SIGPIPE, SIG_IGN);
    notify_systemd("READY=1");
    unsetenv("NOTIFY_SOCKET");
    local_log("the driver serves %s", endpoint);
    /* The removal of Kubernetes takes the socket away. rgkvfs-csi.path starts a new driver for the next kubelet. */
    while (!err && !s.stopping && !access(endpoint, F_OK))
        if (s.renewal_due_us && clock_now_us() >= s.renewal_due_us)
            err = renew_endpoint(&s, endpoint, why);
        else
            step(&s);
    if (!err && !s.stopping)
        local_log("the driver ends, because %s was removed", endpoint);
    ARRAY_FOR_EACH(struct connection, c, s.connections, CONNECTIONS_MAX)
        if (c->session)
            close_connection(c);
    return err;
}
