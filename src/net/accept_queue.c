/* Sockets that are accepted, and wait to become connections.
 *
 * A peer abandons a connection attempt after LINK_CONNECT_US, and retries at once. A CPU-starved node that served a
 * crowd of such peers in order of arrival would reach each one too late, and finish no handshake. So the node empties
 * the kernel's backlog, which costs little, and starts the newest sockets first. Each success shrinks the crowd. */
#include "net/conn_internal.h"

#include <poll.h>
#include <unistd.h>

#include "loop/clock.h"

#define WAITING_MAX 1024u   /* A listener's whole backlog. */
#define STARTING_US 100000u /* Time budget for starting sockets in one turn of the loop. */

struct waiting_socket {
    int fd;
    uv_handle_type type;
    const struct conn_events *events;
    void *owner;
};

struct accept_queue { /* Allocated only while a socket waits. */
    uv_idle_t each_turn;
    unsigned oldest, n;
    struct waiting_socket ring[WAITING_MAX];
};

static struct waiting_socket *slot(struct accept_queue *q, unsigned i)
{
    return &q->ring[(q->oldest + i) % WAITING_MAX];
}

static void close_oldest(struct accept_queue *q)
{
    close(slot(q, 0)->fd);
    q->oldest = (q->oldest + 1) % WAITING_MAX;
    q->n--;
}

static void on_closed(uv_handle_t *handle) { mem_free(CONTAINER_OF((uv_idle_t *)handle, accept_queue, each_turn)); }

void accept_queue_close(struct conns *s)
{
    struct accept_queue *q = s->accept_queue;
    if (!q)
        return;
    while (q->n)
        close_oldest(q);
    uv_close((uv_handle_t *)&q->each_turn, on_closed);
    s->accept_queue = NULL;
}

/* True if the peer has begun TLS and then hung up. Frames in clear text are still worth reading. */
static bool is_abandoned(int fd)
{
    struct pollfd hang_up = {.fd = fd, .events = POLLRDHUP};
    uint8_t first;
    return poll(&hang_up, 1, 0) > 0 && recv(fd, &first, 1, MSG_PEEK | MSG_DONTWAIT) == 1 && first == TLS_FIRST_BYTE;
}

static void start_newest(uv_idle_t *each_turn)
{
    struct conns *s = each_turn->data;
    struct accept_queue *q = s->accept_queue;
    uint64_t until_us = clock_now_us() + STARTING_US;
    unsigned started = 0;
    while (q->n && started < CONN_HANDSHAKES_MAX) {
        struct waiting_socket newest = *slot(q, --q->n);
        if (is_abandoned(newest.fd)) {
            close(newest.fd);
        } else {
            conns_adopt(s, newest.fd, newest.type, newest.events, newest.owner);
            started++;
        }
        if (clock_now_us() > until_us)
            break;
    }
    if (!q->n)
        accept_queue_close(s);
}

static struct accept_queue *queue_of(struct conns *s)
{
    if (s->accept_queue)
        return s->accept_queue;
    struct accept_queue *q = s->accept_queue = mem_zalloc(sizeof(*q));
    uv_idle_init(s->loop, &q->each_turn);
    q->each_turn.data = s;
    uv_idle_start(&q->each_turn, start_newest);
    return q;
}

/* A waiting socket needs a descriptor, so it counts against the limit of connections. */
static void add(struct conns *s, struct waiting_socket socket)
{
    struct accept_queue *q = queue_of(s);
    *slot(q, q->n++) = socket;
    if (q->n < WAITING_MAX && conns_count(s) + q->n <= s->max)
        return;
    s->counters.refused_full++;
    close_oldest(q);
}

/* libuv has already accepted the first socket. Errors of accept4() are ignored here, because libuv meets the same error
 * at its next accept and reports it. */
void conns_accept_all(struct conns *s, uv_stream_t *listener, const struct conn_events *events, void *owner)
{
    int listening = -1;
    (void)conns_accept(s, listener, events, owner);
    (void)uv_fileno((uv_handle_t *)listener, &listening);
    for (unsigned i = 0; i < WAITING_MAX; i++) {
        int fd = accept4(listening, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
        if (fd < 0)
            return;
        add(s, (struct waiting_socket){fd, listener->type, events, owner});
    }
}
