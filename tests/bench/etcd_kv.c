#include "tests/bench/etcd_kv.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <unistd.h>

enum frame_kind { DATA, HEADERS, RESET = 3, SETTINGS, PING = 6, GO_AWAY, WINDOW_UPDATE };
enum frame_flag { END_STREAM = 1, ACK = 1, END_HEADERS = 4 };
enum field { FIELD_KEY = 1, FIELD_PUT_VALUE = 2, FIELD_STORED_VALUE = 5 };

#define FRAME_HEAD_BYTES 9u
#define PAYLOAD_BYTES_MAX 16384u /* The default of HTTP/2. */
#define WINDOW_DEFAULT 65535u

struct etcd_kv {
    FILE *in;
    uint32_t stream; /* Of the current call. */
    struct buf out, part, body;
    uint8_t payload[PAYLOAD_BYTES_MAX]; /* Of the last frame. */
    size_t payload_len;
};

static void put_u32(struct buf *out, uint32_t n) { buf_put(out, bytes_of(&(uint32_t){htonl(n)}, sizeof n)); }

static uint32_t u32_at(const uint8_t *at)
{
    uint32_t n;
    memcpy(&n, at, sizeof n);
    return ntohl(n);
}

static void put_frame(struct buf *out, enum frame_kind kind, uint8_t flags, uint32_t stream, struct bytes payload)
{
    ASSERT(payload.len <= PAYLOAD_BYTES_MAX);
    put_u32(out, (uint32_t)payload.len << 8 | kind);
    buf_put_u8(out, flags);
    put_u32(out, stream);
    buf_put(out, payload);
}

/* Appends a field of a protocol buffer. */
static void put_field(struct buf *out, enum field number, struct bytes value)
{
    size_t len = value.len;
    buf_put_u8(out, (uint8_t)(number << 3 | 2));
    for (; len >= 128; len >>= 7)
        buf_put_u8(out, (uint8_t)(len | 128));
    buf_put_u8(out, (uint8_t)len);
    buf_put(out, value);
}

static void put_header(struct buf *out, const char *name, const char *value)
{
    buf_put_u8(out, 0);
    buf_printf(out, "%c%s%c%s", (char)strlen(name), name, (char)strlen(value), value);
}

static bool flush(struct etcd_kv *e)
{
    bool sent = send(fileno(e->in), e->out.data, e->out.len, MSG_NOSIGNAL) == (ssize_t)e->out.len;
    buf_clear(&e->out);
    return sent;
}

struct etcd_kv *etcd_kv_new(uint16_t port)
{
    const struct sockaddr_in to = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {0}};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return NULL;
    bool connected = !connect(fd, (const struct sockaddr *)&to, sizeof to) &&
                     !setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    FILE *in = connected ? fdopen(fd, "r") : NULL;
    if (!in) {
        close(fd);
        return NULL;
    }
    struct etcd_kv *e = mem_zalloc(sizeof *e);
    e->in = in;
    buf_printf(&e->out, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    put_frame(&e->out, SETTINGS, 0, 0, BYTES_EMPTY);
    put_u32(&e->part, INT32_MAX - WINDOW_DEFAULT);
    put_frame(&e->out, WINDOW_UPDATE, 0, 0, buf_bytes(&e->part));
    return e;
}

void etcd_kv_free(struct etcd_kv *e)
{
    if (!e)
        return;
    (void)fclose(e->in);
    buf_release(&e->out);
    buf_release(&e->part);
    buf_release(&e->body);
    mem_free(e);
}

/* Reads frames until the call's message is in `payload`. False: the call or the connection has ended without one. */
static bool receive(struct etcd_kv *e)
{
    for (uint8_t head[FRAME_HEAD_BYTES]; fread(head, sizeof head, 1, e->in) == 1;) {
        uint8_t kind = head[3], flags = head[4];
        bool is_ours = u32_at(head + 5) == e->stream;
        size_t len = e->payload_len = u32_at(head) >> 8;
        if (len > sizeof e->payload || fread(e->payload, 1, len, e->in) != len || kind == GO_AWAY)
            return false;
        if (is_ours && (kind == DATA || kind == RESET || (kind == HEADERS && flags & END_STREAM)))
            return kind == DATA && len;
        if ((kind != SETTINGS && kind != PING) || flags & ACK)
            continue;
        put_frame(&e->out, kind, ACK, 0, bytes_of(e->payload, kind == PING ? len : 0));
        if (!flush(e))
            return false;
    }
    return false;
}

/* Sends `body` to the method, and waits for the reply. */
static bool call(struct etcd_kv *e, const char *method)
{
    const char *const headers[][2] = {{":method", "POST"},
                                      {":scheme", "http"},
                                      {":path", method},
                                      {":authority", "etcd"},
                                      {"content-type", "application/grpc"},
                                      {"te", "trailers"}};
    e->stream += e->stream ? 2 : 1;
    buf_clear(&e->part);
    for (size_t i = 0; i < ARRAY_LEN(headers); i++)
        put_header(&e->part, headers[i][0], headers[i][1]);
    put_frame(&e->out, HEADERS, END_HEADERS, e->stream, buf_bytes(&e->part));
    buf_clear(&e->part);
    buf_put_u8(&e->part, 0); /* The message is not compressed. */
    put_u32(&e->part, (uint32_t)e->body.len);
    buf_put(&e->part, buf_bytes(&e->body));
    put_frame(&e->out, DATA, END_STREAM, e->stream, buf_bytes(&e->part));
    buf_clear(&e->body);
    return flush(e) && receive(e);
}

bool etcd_kv_put(struct etcd_kv *e, struct bytes key, struct bytes value)
{
    put_field(&e->body, FIELD_KEY, key);
    put_field(&e->body, FIELD_PUT_VALUE, value);
    return call(e, "/etcdserverpb.KV/Put");
}

bool etcd_kv_holds(struct etcd_kv *e, struct bytes key, struct bytes value)
{
    put_field(&e->body, FIELD_KEY, key);
    if (!call(e, "/etcdserverpb.KV/Range"))
        return false;
    buf_clear(&e->part);
    put_field(&e->part, FIELD_STORED_VALUE, value);
    return memmem(e->payload, e->payload_len, e->part.data, e->part.len) != NULL;
}
