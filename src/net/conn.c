#include "net/conn_internal.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <unistd.h>
#include <utlist.h>

#include "net/addr.h"
#include "net/local.h"
#include "net/own_addr.h"
#include "loop/clock.h"
#include "wire/frame.h"

#define OUT_KEEP_BYTES (1u << 20)      /* memory that an empty queue may keep while its connection is busy */
#define SMALL_BYTES (32u << 10)        /* a queue of CONN_FAIR_BYTES is not the reason for a full house, nor one this short for one twice as full */
#define NODES_SHARE 16u                /* of the places */
#define OUT_UNCONNECTED_BYTES (1u << 20)
#define SEAL_BYTES (256u << 10)        /* in one go: a tenth of a millisecond */
#define DIRECT_BYTES_MIN (64u << 10)   /* frames of so many together are offered to the socket before they are copied */
#define BULK_BYTES (64u << 10)         /* so many sent bytes wake the pacer */
#define LOCAL_SEND_BYTES (1 << 20)     /* The buffer of a Unix socket does not grow by itself. The kernel may grant less. */

/* ---- the set ---- */

struct conns *conns_new(uv_loop_t *loop)
{
    struct conns *s = mem_zalloc(sizeof(*s));
    s->loop = loop;
    conns_limit(s, CONNS_MAX, CONNS_BYTES_MAX);
    return s;
}

void conns_free(struct conns *s)
{
    if (!s)
        return;
    ASSERT(s->by_id == NULL && s->dirty == NULL && s->accept_queue == NULL);
    arena_release(&s->arena);
    handshake_release(s);
    mem_free(s);
}

void conns_log(struct conns *s, void (*line)(void *arg, const char *text), void *arg)
{
    s->log = (struct line_limit){.line = line, .arg = arg};
}

void conns_limit(struct conns *s, unsigned max, size_t bytes)
{
    s->max = max;
    s->bytes_max = bytes;
    s->full_bytes = MIN(MAX(bytes / 16, CONN_FAIR_BYTES), CONN_FULL_BYTES);
}

void conns_pace_own(struct conns *s) { s->paces_own = true; }
const struct conn_counters *conns_counters(const struct conns *s) { return &s->counters; }
unsigned conns_count(const struct conns *s) { return HASH_COUNT(s->by_id); }

struct conn *conns_find(const struct conns *s, uint64_t id)
{
    struct conn *c;
    HASH_FIND(hh, s->by_id, &id, sizeof(id), c);
    return c && !c->closing ? c : NULL;
}

void conns_each(struct conns *s, void (*each)(void *arg, struct conn *c), void *arg)
{
    for (struct conn *c = s->by_id; c; c = c->hh.next)
        if (!c->closing)
            each(arg, c);
}

uint64_t conn_id(const struct conn *c) { return c->id; }
uint64_t conn_client(const struct conn *c) { return c->client; }
const char *conn_peer(const struct conn *c) { return c->peer; }
bool conn_pending(const struct conn *c) { return c->pending; }
size_t conn_queued(const struct conn *c) { return c->out.len - c->out_sealed + c->writing.len; }
size_t conn_memory(const struct conn *c) { return c->out.cap + c->writing.cap; }

static bool hoards(size_t mine, size_t fair, size_t all, size_t all_max)
{
    return all > all_max && mine > (all > 2 * all_max ? SMALL_BYTES : fair);
}

/* Links have bounds of their own (links_send), and who closes them for others' sake stops groups. */
static void out_count(struct conn *c, size_t more, size_t less)
{
    if (!c->own && !c->closing)
        c->set->out_bytes += more - less;
}

/* ---- the end of a connection ---- */

static void on_closed(uv_handle_t *handle)
{
    struct conn *c = handle->data;
    if (c->events)
        c->events->closed(c->owner, c);
    HASH_DEL(c->set->by_id, c);
    c->set->in_bytes -= c->in_held;
    frame_in_release(&c->in);
    buf_release(&c->out);
    buf_release(&c->writing);
    buf_release(&c->early);
    tls_free(c->tls);
    tls_identity_unref(c->identity);
    mem_free(c);
}

static void undirty(struct conn *c)
{
    if (c->dirty)
        LL_DELETE2(c->set->dirty, c, next_dirty);
    c->dirty = false;
}

void conn_close(struct conn *c, const char *why)
{
    if (c->closing)
        return;
    if (why)
        line_limit_printf(&c->set->log, clock_now_us(), "closed the connection of %s: %s", c->peer, why);
    out_count(c, 0, conn_queued(c)); /* at once: who is sent to before it is gone need not be closed, too */
    c->closing = true;
    undirty(c);
    handshake_end(c);
    pacer_close(c->pacer);
    uv_close(&c->handle, on_closed);
}

void conn_abandon(struct conn *c)
{
    c->events = NULL;
    conn_close(c, NULL);
}

void conns_close_all(struct conns *s)
{
    accept_queue_close(s);
    for (struct conn *c = s->by_id; c; c = c->hh.next)
        conn_close(c, NULL);
}

/* ---- bulk data ---- */

static void tell_busy(void *arg)
{
    struct conn *c = arg;
    if (c->closing || !c->events->busy || clock_now_us() < c->busy_us + PACER_SAMPLE_MS * 1000)
        return;
    c->busy_us = clock_now_us();
    c->events->busy(c->owner, c);
}

/* Nodes do not pace each other: they have no leases with each other, and a slower log would delay every write. */
static void note_written(struct conn *c, size_t len)
{
    bool paces = !conn_is_local(c) && (c->own ? c->set->paces_own : !c->node);
    if (!paces || (c->unpaced_bytes += len) < BULK_BYTES)
        return;
    c->unpaced_bytes = 0;
    if (!c->pacer)
        c->pacer = pacer_new(&c->tcp, tell_busy, c);
    pacer_wake(c->pacer);
}

/* ---- out ---- */

static void flush(struct conn *c);

/* Who is full has something to be written, and hears of less when it was. */
static void tell_full(struct conn *c)
{
    const struct conns *s = c->set;
    size_t limit = s->out_bytes > s->bytes_max / 2 ? CONN_FAIR_BYTES : s->full_bytes;
    bool full = conn_queued(c) > (c->full ? limit / 4 : limit);
    if (full == c->full || c->closing)
        return;
    c->full = full;
    if (c->events && c->events->full)
        c->events->full(c->owner, c, full);
}

/* An empty queue gives large memory back: a peer that was slow once would hold it for ever. */
static void queue_clear(struct buf *b)
{
    buf_clear(b);
    if (b->cap > OUT_KEEP_BYTES)
        buf_release(b);
}

static void on_written(uv_write_t *request, int status)
{
    struct conn *c = request->data;
    out_count(c, 0, c->writing.len);
    queue_clear(&c->writing);
    c->writing_now = false;
    if (status == UV_ECANCELED || c->closing)
        return;
    if (status < 0) {
        conn_close(c, NULL);
        return;
    }
    flush(c);
    tell_full(c);
}

/* What the socket would not take at once waits in libuv, from `from` on; the next frames are queued behind it. */
static void write_later(struct conn *c, struct buf *out, size_t from)
{
    struct buf empty = c->writing;
    c->writing = *out;
    *out = empty;
    out_count(c, c->writing.len, 0);
    c->writing_now = true;
    c->write.data = c;
    uv_buf_t rest = uv_buf_init((char *)c->writing.data + from, (unsigned)(c->writing.len - from));
    if (uv_write(&c->write, &c->stream, &rest, 1, on_written) < 0) {
        c->writing_now = false;
        conn_close(c, NULL);
    }
}

/* What is in `out` is not counted any more; it is again if it has to wait. */
static void write_now(struct conn *c, struct buf *out)
{
    uv_buf_t all = uv_buf_init((char *)out->data, (unsigned)out->len);
    note_written(c, out->len);
    int n = uv_try_write(&c->stream, &all, 1);
    if (n >= 0 && n < (int)out->len)
        write_later(c, out, (size_t)n);
    else if (n == UV_EAGAIN)
        write_later(c, out, 0);
    else
        queue_clear(out);
    if (n < 0 && n != UV_EAGAIN)
        conn_close(c, NULL);
}

/* Behind tls_out; a part at a time, for what the socket will not take need not be sealed yet. */
static void seal_some(struct conn *c)
{
    struct bytes left = bytes_from(buf_bytes(&c->out), c->out_sealed), now = bytes_first(left, MIN(left.len, SEAL_BYTES));
    tls_write(c->tls, now);
    out_count(c, 0, now.len);
    c->out_sealed += now.len;
    if (c->out_sealed < c->out.len / 2)
        return;
    c->out.len -= c->out_sealed;
    memmove(c->out.data, c->out.data + c->out_sealed, c->out.len);
    c->out_sealed = 0;
    if (c->out.len == 0)
        queue_clear(&c->out);
}

static void flush_sealed(struct conn *c)
{
    struct buf *records = tls_out(c->tls);
    do {
        if (c->connected && c->out.len)
            seal_some(c);
        if (records->len)
            write_now(c, records);
    } while (!c->closing && !c->writing_now && c->connected && c->out.len);
}

static void flush(struct conn *c)
{
    if (c->closing || c->writing_now)
        return;
    if (c->tls) {
        flush_sealed(c);
    } else if (c->connected && c->out.len) {
        out_count(c, 0, c->out.len);
        write_now(c, &c->out);
    }
}

void conns_flush(struct conns *s)
{
    s->begun = 0;
    read_share_end_turn(&s->read_share);
    while (s->dirty) {
        struct conn *c = s->dirty;
        s->dirty = c->next_dirty;
        c->dirty = false;
        flush(c);
        tell_full(c);
    }
}

/* NULL: it may keep what is queued. */
static const char *too_much(const struct conn *c)
{
    const struct conns *s = c->set;
    if (conn_queued(c) > CONN_OUT_BYTES_MAX)
        return "it does not read its answers";
    if (!c->own && hoards(conn_queued(c), c->node ? SIZE_MAX : CONN_FAIR_BYTES, s->out_bytes, s->bytes_max))
        return "too many answers wait for slow readers, and it has many of them";
    return NULL;
}

void conn_dirty(struct conn *c)
{
    struct conns *s = c->set;
    if (c->dirty || c->closing)
        return;
    c->dirty = true;
    c->next_dirty = s->dirty;
    s->dirty = c;
}

static void queued(struct conn *c, size_t len)
{
    struct conns *s = c->set;
    out_count(c, len, 0);
    const char *why = too_much(c);
    if (why) {
        s->counters.unread++;
        conn_close(c, why);
        return;
    }
    conn_dirty(c);
}

/* Frames to a peer that is not there yet are worth little; they are dropped when there are many. */
static bool takes(const struct conn *c)
{
    return !c->closing && !c->probing && (c->connected || c->out.len <= OUT_UNCONNECTED_BYTES);
}

static size_t seal_direct(struct conn *c, struct bytes frames)
{
    size_t sealed = 0;
    while (sealed < frames.len && !c->closing && !c->writing_now) {
        struct bytes part = bytes_of(frames.data + sealed, MIN(frames.len - sealed, SEAL_BYTES));
        tls_write(c->tls, part);
        sealed += part.len;
        if (tls_out(c->tls)->len)
            write_now(c, tls_out(c->tls));
    }
    conn_dirty(c); /* The last part may have made it full. */
    return sealed;
}

/* How much went out at once. An error is met again by the flush of what is queued then, which is all. */
static size_t write_direct(struct conn *c, struct bytes frames)
{
    if (frames.len < DIRECT_BYTES_MIN || !c->connected || c->writing_now || c->out.len)
        return 0;
    if (c->tls)
        return seal_direct(c, frames);
    uv_buf_t all = uv_buf_init((char *)(uintptr_t)frames.data, (unsigned)frames.len);
    int n = uv_try_write(&c->stream, &all, 1);
    size_t written = n > 0 ? (size_t)n : 0;
    note_written(c, written);
    return written;
}

void conn_send(struct conn *c, struct bytes frames)
{
    if (!takes(c) || frames.len == 0)
        return;
    frames = bytes_from(frames, write_direct(c, frames));
    if (frames.len == 0 || c->closing)
        return;
    buf_put(&c->out, frames);
    queued(c, frames.len);
}

void conn_send_msg(struct conn *c, const struct msg *m)
{
    if (!takes(c))
        return;
    size_t before = c->out.len;
    msg_encode(m, &c->out);
    queued(c, c->out.len - before);
}

/* ---- in ---- */

void conn_refuse(struct conn *c, uint64_t *counter, const char *why)
{
    ++*counter;
    conn_close(c, why);
}

/* A node that starts again must find a place, or its groups are without it as long as others have them all. */
static bool takes_a_nodes_place(const struct conn *c)
{
    return !c->own && !c->node && conns_count(c->set) > c->set->max - c->set->max / NODES_SHARE;
}

/* False: the connection is closed. */
static bool take_place(struct conn *c)
{
    c->greeted = true;
    if (takes_a_nodes_place(c))
        conn_refuse(c, &c->set->counters.refused_full, "there are too many connections, and the last places are for nodes");
    return !c->closing;
}

void conn_authenticated(struct conn *c)
{
    handshake_end(c);
    c->in.trusted = c->own;
    take_place(c);
}

static void take_hello(struct conn *c, const struct msg *m)
{
    c->node = m->hello.node != 0;
    c->client = m->hello.client;
    c->in.trusted = conn_is_encrypted(c); /* Under TLS only a peer with a valid key gets this far. */
    if (take_place(c))
        c->events->hello(c->owner, c, m);
}

static void take_message(struct conn *c, const struct msg *m)
{
    if (c->events->owner_authenticates) {
        c->events->message(c->owner, c, m);
        return;
    }
    if (!handshake_admits(c, m))
        return;
    if (!c->greeted && m->kind != MSG_HELLO)
        conn_refuse(c, &c->set->counters.bad_frames, "it did not say hello first");
    else if (m->kind != MSG_HELLO)
        c->events->message(c->owner, c, m);
    else if (!c->greeted)
        take_hello(c, m);
}

/* A frame that was damaged on its way may well come whole the next time. */
static void report_undecodable_reply(struct conn *c, struct bytes frame)
{
    struct frame_header h;
    bool intact = c->stage == CONN_ENCRYPTED || frame_sealed(frame);
    if (c->greeted && c->events->undecodable_reply && intact && !frame_header_read(frame.data, &h) &&
        h.kind == MSG_KV_REPLY)
        c->events->undecodable_reply(c->owner, c, h.id, h.cluster);
}

static void take_frame(struct conn *c, struct bytes frame)
{
    struct msg m;
    arena_reset(&c->set->arena);
    bool intact = c->stage == CONN_ENCRYPTED || (conn_is_local(c) && c->greeted); /* A Unix socket damages nothing. */
    enum rgkv_err err = intact ? msg_decode_proven(frame, &c->set->arena, &m) : msg_decode(frame, &c->set->arena, &m);
    if (err) {
        report_undecodable_reply(c, frame);
        conn_refuse(c, &c->set->counters.bad_frames, "it sent a message that is damaged or unknown");
        return;
    }
    take_message(c, &m);
    msg_release(&m);
}

static void take_frames(struct conn *c)
{
    struct bytes frame;
    while (!c->closing) {
        if (frame_in_next(&c->in, &frame)) {
            conn_refuse(c, &c->set->counters.bad_frames, "it does not speak this protocol");
            return;
        }
        if (frame.len == 0)
            return;
        take_frame(c, frame);
    }
}

static void note_held(struct conn *c)
{
    struct conns *s = c->set;
    size_t held = frame_in_held(&c->in);
    s->in_bytes = s->in_bytes - c->in_held + held;
    c->in_held = held;
    if (hoards(held, c->node ? SIZE_MAX : FRAME_SCRATCH_BYTES, s->in_bytes, s->bytes_max))
        conn_refuse(c, &s->counters.greedy, "too many large requests are being received, and it has many of them");
}

uint8_t *conn_room(struct conn *c, size_t *ret_len) { return frame_in_room(&c->in, &c->set->scratch, ret_len); }

void conn_filled(struct conn *c, size_t n)
{
    bool in_frame = frame_in_started(&c->in);
    frame_in_filled(&c->in, &c->set->scratch, n);
    size_t before = c->in.view.len;
    take_frames(c);
    bool took = c->in.view.len < before;
    frame_in_keep(&c->in);
    if (!in_frame || took)
        c->frame_since_us = 0; /* conns_sweep starts the clock of the next one */
    if (!c->closing)
        note_held(c);
    if (frame_in_started(&c->in))
        tell_busy(c);
}

static void on_room(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
    struct conn *c = handle->data;
    size_t len;
    bool is_client = !c->own && c->greeted && !c->node; /* Handshakes and nodes are always read. */
    if (is_client && !read_share_allows(&c->set->read_share, &c->read_round, clock_now_us())) {
        *ret_buf = uv_buf_init(NULL, 0);
        return;
    }
    uint8_t *to = c->stage == CONN_CLEAR ? conn_room(c, &len) : handshake_buffer(c, &len);
    *ret_buf = uv_buf_init((char *)to, (unsigned)len);
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct conn *c = stream->data;
    if (n < 0 && n != UV_ENOBUFS) /* that is on_room's "not now" */
        conn_close(c, NULL);
    if (n <= 0 || c->closing)
        return;
    if (c->stage != CONN_CLEAR)
        handshake_read(c, (size_t)n);
    else if (handshake_charge(c, (size_t)n))
        conn_filled(c, (size_t)n);
}

/* ---- the beginning of a connection ---- */

static struct conn *conn_new(struct conns *s, uv_handle_type type, const struct conn_events *events, void *owner)
{
    struct conn *c = mem_zalloc(sizeof(*c));
    c->set = s;
    c->id = ++s->last_id;
    c->events = events;
    c->owner = owner;
    c->born_us = clock_now_us();
    int rc = type == UV_TCP ? uv_tcp_init(s->loop, &c->tcp) : uv_pipe_init(s->loop, &c->pipe, 0);
    ASSERT(rc == 0);
    c->handle.data = c;
    HASH_ADD(hh, s->by_id, id, sizeof(c->id), c);
    return c;
}

/* Small frames leave at once; a peer that vanished without a word is noticed within 2 s, busy or idle. */
static void tune(struct conn *c)
{
    int fd, one = 1;
    unsigned dead_ms = CONN_DEAD_MS;
    uv_tcp_nodelay(&c->tcp, 1);
    uv_tcp_keepalive(&c->tcp, 1, 1);
    if (uv_fileno(&c->handle, &fd) == 0) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &one, sizeof(one));
        (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &dead_ms, sizeof(dead_ms));
    }
}

static void note_peer(struct conn *c)
{
    struct sockaddr_storage sa;
    int len = sizeof(sa);
    if (uv_tcp_getpeername(&c->tcp, (struct sockaddr *)&sa, &len) == 0)
        addr_print((const struct sockaddr *)&sa, c->peer);
}

static void start(struct conn *c)
{
    if (!conn_is_local(c)) {
        note_peer(c);
        tune(c);
    } else {
        uv_send_buffer_size(&c->handle, &(int){LOCAL_SEND_BYTES});
    }
    if (uv_read_start(&c->stream, on_room, on_read) < 0)
        conn_close(c, NULL);
    else
        handshake_begin(c);
}

void conn_ready(struct conn *c)
{
    c->connected = true;
    conn_dirty(c);
    if (c->events->ready)
        c->events->ready(c->owner, c);
}

/* `taken` is false if the connection has got no socket. */
static struct conn *start_accepted(struct conn *c, bool taken)
{
    struct conns *s = c->set;
    bool full = conns_count(s) > s->max;
    if (!taken || full) {
        s->counters.refused_full += full;
        conn_abandon(c);
        return NULL;
    }
    s->counters.accepted++;
    start(c);
    return c->closing ? NULL : c;
}

struct conn *conns_accept(struct conns *s, uv_stream_t *listener, const struct conn_events *events, void *owner)
{
    struct conn *c = conn_new(s, listener->type, events, owner);
    return start_accepted(c, uv_accept(listener, &c->stream) == 0);
}

/* A socket that has waited usually has its first bytes. Reading them now saves the peer a turn of the loop. */
void conns_adopt(struct conns *s, int fd, uv_handle_type type, const struct conn_events *events, void *owner)
{
    struct conn *c = conn_new(s, type, events, owner);
    bool taken = (conn_is_local(c) ? uv_pipe_open(&c->pipe, fd) : uv_tcp_open(&c->tcp, fd)) == 0;
    if (!taken)
        close(fd);
    if (!start_accepted(c, taken))
        return;
    uv_buf_t room;
    on_room(&c->handle, 0, &room);
    ssize_t n = recv(fd, room.base, room.len, MSG_DONTWAIT);
    if (n > 0)
        on_read(&c->stream, n, &room);
}

static void on_connected(uv_connect_t *request, int status)
{
    struct conn *c = request->data;
    if (status == UV_ECANCELED || c->closing)
        return;
    if (status < 0) {
        c->refused = status == UV_ECONNREFUSED;
        conn_close(c, NULL);
        return;
    }
    start(c);
    flush(c);
}

bool conn_refused(const struct conn *c) { return c->refused; }

struct conn *conns_connect(struct conns *s, const struct sockaddr *to, const struct conn_events *events, void *owner)
{
    struct conn *c = conn_new(s, UV_TCP, events, owner);
    addr_print(to, c->peer);
    c->own = true;
    c->connect.data = c;
    if (uv_tcp_connect(&c->connect, &c->tcp, to, on_connected) < 0) {
        conn_abandon(c);
        return NULL;
    }
    return c;
}

/* The kernel connects to one of its own addresses from that same address. */
bool conn_stays_on_machine(const struct conn *c)
{
    struct sockaddr_storage ours, theirs;
    int our_len = sizeof(ours), their_len = sizeof(theirs);
    if (conn_is_local(c))
        return true;
    if (uv_tcp_getsockname(&c->tcp, (struct sockaddr *)&ours, &our_len) != 0 ||
        uv_tcp_getpeername(&c->tcp, (struct sockaddr *)&theirs, &their_len) != 0)
        return false;
    return addr_is_loopback((const struct sockaddr *)&theirs) || own_addr_same_host(&ours, &theirs);
}

struct conn *conn_connect_twin(struct conn *c, const struct conn_events *events, void *owner)
{
    struct sockaddr_storage sa;
    int len = sizeof(sa);
    if (conn_is_local(c) || c->closing || uv_tcp_getpeername(&c->tcp, (struct sockaddr *)&sa, &len) != 0)
        return NULL;
    struct conn *twin = conns_connect(c->set, (const struct sockaddr *)&sa, events, owner);
    if (twin && c->identity)
        twin->identity = tls_identity_ref(c->identity);
    else if (twin)
        twin->mode = CONN_MODE_CLEAR;
    return twin;
}

static void start_local(struct conn *c, int fd)
{
    if (uv_pipe_open(&c->pipe, fd) == 0) {
        start(c);
    } else {
        close(fd);
        conn_close(c, NULL);
    }
}

struct conn *conns_connect_local(struct conns *s, const char *addr, const struct conn_events *events, void *owner)
{
    ASSERT(events->owner_authenticates);
    int fd = local_connect_any(addr);
    if (fd < 0)
        return NULL;
    struct conn *c = conn_new(s, UV_NAMED_PIPE, events, owner);
    memcpy(c->peer, addr, strlen(addr) + 1);
    c->own = true;
    start_local(c, fd);
    return c;
}

void conn_move(struct conn *c, int fd, enum conn_mode mode)
{
    struct conn *local = conn_new(c->set, UV_NAMED_PIPE, c->events, c->owner);
    memcpy(local->peer, c->peer, sizeof(local->peer));
    local->own = true;
    local->mode = mode;
    conn_abandon(c);
    local->events->moved(local->owner, c, local);
    start_local(local, fd);
}

/* ---- the impatient ---- */

static void idle_release(struct conn *c)
{
    if (c->out.len || c->writing_now)
        return;
    buf_release(&c->out);
    buf_release(&c->writing);
}

/* It answers the kernel's probes, so TCP believes in it for ever. */
static bool never_reads(struct conn *c, uint64_t now_us)
{
    size_t left = c->writing_now ? uv_stream_get_write_queue_size(&c->stream) : 0;
    if (left == 0 || left != c->stuck_bytes) {
        c->stuck_bytes = left;
        c->stuck_since_us = now_us;
    }
    return now_us - c->stuck_since_us > CONN_FRAME_US;
}

static void sweep_one(struct conn *c, uint64_t now_us)
{
    idle_release(c);
    if (never_reads(c, now_us)) {
        conn_refuse(c, &c->set->counters.unread, "it does not read its answers");
        return;
    }
    if (!c->greeted && now_us - c->born_us > CONN_HELLO_US) {
        conn_refuse(c, &c->set->counters.strangers, "it did not identify itself");
        return;
    }
    if (!frame_in_started(&c->in)) {
        c->frame_since_us = 0;
        return;
    }
    if (c->frame_since_us == 0)
        c->frame_since_us = now_us;
    if (now_us - c->frame_since_us > CONN_FRAME_US)
        conn_refuse(c, &c->set->counters.slow, "it takes for ever to send one frame");
}

void conns_sweep(struct conns *s, uint64_t now_us)
{
    for (struct conn *c = s->by_id; c; c = c->hh.next)
        if (!c->closing)
            sweep_one(c, now_us);
}
