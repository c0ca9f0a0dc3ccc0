/*     request    le64 parent, the secret, le64 group, le64 member, le32 segment
 *     reply      one byte with the descriptor. A refusal only ends the connection.
 *
 * The mount need not authenticate the node here, because its checksums come through the local channel. */
#include "net/segment_socket.h"

#include <fcntl.h>
#include <unistd.h>
#include <utlist.h>

#include "net/local.h"

#define REQUEST_BYTES (3 * sizeof(uint64_t) + CHANNEL_SECRET_BYTES + sizeof(uint32_t))
#define PEERS_MAX 64u

struct reply {
    struct msghdr header;
    struct iovec data;
    uint8_t byte;
    alignas(struct cmsghdr) uint8_t control[CMSG_SPACE(sizeof(int))];
};

static void reply_init(struct reply *r)
{
    *r = (struct reply){.data = {&r->byte, 1}};
    r->header = (struct msghdr){.msg_iov = &r->data,
                                .msg_iovlen = 1,
                                .msg_control = r->control,
                                .msg_controllen = CMSG_LEN(sizeof(int))};
}

/* ---- the mount ---- */

static bool send_request(int socket, const struct segment_request *q)
{
    uint8_t room[REQUEST_BYTES];
    struct buf out = {.data = room, .cap = sizeof room};
    buf_put_le64(&out, q->pass.parent);
    buf_put(&out, bytes_of(q->pass.secret, sizeof q->pass.secret));
    map_source_put(&out, q->source);
    buf_put_le32(&out, q->segment);
    return send(socket, out.data, out.len, MSG_NOSIGNAL) == REQUEST_BYTES;
}

int segment_socket_fetch(const struct segment_request *q)
{
    struct reply r;
    int fd = -1, socket = local_connect_any(q->pass.addr);
    if (socket < 0)
        return -1;
    reply_init(&r);
    if (!fcntl(socket, F_SETFL, 0) && send_request(socket, q) && recvmsg(socket, &r.header, MSG_CMSG_CLOEXEC) == 1) {
        const struct cmsghdr *c = CMSG_FIRSTHDR(&r.header);
        if (c && c->cmsg_type == SCM_RIGHTS && c->cmsg_len == CMSG_LEN(sizeof fd))
            memcpy(&fd, CMSG_DATA(c), sizeof fd);
    }
    close(socket);
    return fd;
}

/* ---- the node ---- */

struct peer {
    uv_pipe_t pipe;
    int socket;
    struct segment_server *server;
    uint8_t request[REQUEST_BYTES];
    size_t received_bytes;
    struct peer *prev, *next;
};

struct segment_server {
    uv_pipe_t listener;
    char addr[ADDR_BYTES_MAX];
    struct pool *pool;
    segment_resolver *resolve;
    void *arg;
    struct peer *peers; /* Oldest first. */
    unsigned n_peers;
    struct pool_job job;
    struct peer *served; /* The job's peer, or NULL. */
    struct buf path;     /* The job's file. */
};

static void peer_closed(uv_handle_t *handle) { mem_free(handle->data); }

static void peer_close(struct peer *p)
{
    DL_DELETE(p->server->peers, p);
    p->server->n_peers--;
    uv_close((uv_handle_t *)&p->pipe, peer_closed);
}

static bool is_admitted(struct segment_server *s, const struct peer *p)
{
    struct reader r = reader_of(bytes_of(p->request, REQUEST_BYTES));
    struct segment_request q = {.pass.parent = read_le64(&r)};
    for (size_t i = 0; i < sizeof q.pass.secret; i++)
        q.pass.secret[i] = read_u8(&r);
    q.source = map_source_take(&r);
    q.segment = read_le32(&r);
    buf_clear(&s->path);
    return s->resolve(s->arg, &q, &s->path);
}

static void serve_next(struct segment_server *s)
{
    for (struct peer *p = s->peers, *next; p && !s->served; p = next) {
        next = p->next;
        if (p->received_bytes < REQUEST_BYTES)
            continue;
        if (is_admitted(s, p)) {
            s->served = p;
            pool_run(s->pool, &s->job);
        } else {
            peer_close(p);
        }
    }
}

static void hand_over(struct pool_job *j)
{
    struct segment_server *s = CONTAINER_OF(j, segment_server, job);
    struct reply r;
    int fd = open(buf_string(&s->path), O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    reply_init(&r);
    const struct cmsghdr head = {.cmsg_len = CMSG_LEN(sizeof fd), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(r.control, &head, sizeof head);
    memcpy(r.control + CMSG_LEN(0), &fd, sizeof fd);
    (void)sendmsg(s->served->socket, &r.header, MSG_NOSIGNAL);
    close(fd);
}

static void handed_over(struct pool_job *j)
{
    struct segment_server *s = CONTAINER_OF(j, segment_server, job);
    peer_close(s->served);
    s->served = NULL;
    serve_next(s);
}

static void on_room(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
    struct peer *p = handle->data;
    *ret_buf = uv_buf_init((char *)p->request + p->received_bytes, (unsigned)(REQUEST_BYTES - p->received_bytes));
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct peer *p = stream->data;
    if (n < 0) {
        peer_close(p);
        return;
    }
    p->received_bytes += (size_t)n;
    if (p->received_bytes < REQUEST_BYTES)
        return;
    uv_read_stop(stream);
    serve_next(p->server);
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct segment_server *s = listener->data;
    if (status)
        return;
    struct peer *p = mem_zalloc(sizeof *p);
    uv_stream_t *stream = (uv_stream_t *)&p->pipe;
    uv_pipe_init(listener->loop, &p->pipe, 0);
    p->pipe.data = p;
    p->server = s;
    DL_APPEND(s->peers, p);
    s->n_peers++;
    if (uv_accept(listener, stream) || s->n_peers > PEERS_MAX || !local_peer_is_root(&p->pipe) ||
        uv_fileno((uv_handle_t *)stream, &p->socket) || uv_read_start(stream, on_room, on_read))
        peer_close(p);
}

struct segment_server *segment_server_new(uv_loop_t *loop, struct pool *pool, segment_resolver *resolve, void *arg)
{
    struct segment_server *s = mem_alloc(sizeof *s);
    struct buf why = {0};
    *s = (struct segment_server){.pool = pool, .resolve = resolve, .arg = arg, .job = {hand_over, handed_over}};
    uv_pipe_init(loop, &s->listener, 0);
    s->listener.data = s;
    if (local_listen(&s->listener, on_connection, s->addr, &why))
        buf_release(&why); /* The node then serves all reads itself. */
    return s;
}

const char *segment_server_addr(const struct segment_server *s) { return s->addr; }

void segment_server_close(struct segment_server *s)
{
    uv_close((uv_handle_t *)&s->listener, NULL);
    for (struct peer *p = s->peers, *next; p; p = next) {
        next = p->next;
        if (p != s->served)
            peer_close(p);
    }
}

void segment_server_free(struct segment_server *s)
{
    ASSERT(!s->peers);
    buf_release(&s->path);
    mem_free(s);
}
