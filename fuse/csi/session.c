#include "fuse/csi/session.h"

#include <nghttp2/nghttp2.h>
#include <stdio.h>

#define PATH_BYTES_MAX 200u /* It is longer than each method's path. */
#define CONTENT_TYPE "application/grpc"

struct grpc_stream {
    struct grpc_session *session;
    int32_t id; /* 0: the slot is free. */
    enum { STREAM_READING, STREAM_CALLED, STREAM_REPLIED } state;
    bool is_post, is_grpc;
    struct buf path, body, reply;
    size_t sent; /* The bytes of `reply` that are sent. */
    struct grpc_request request;
};

struct grpc_session {
    nghttp2_session *http;
    struct grpc_owner owner;
    struct grpc_stream streams[GRPC_STREAMS_MAX];
};

/* ---- replies ---- */

static nghttp2_nv header(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value), NGHTTP2_NV_FLAG_NONE};
}

static ssize_t give_reply(nghttp2_session *http, int32_t id, uint8_t *to, size_t room, uint32_t *flags,
                          nghttp2_data_source *source, void *user)
{
    struct grpc_stream *stream = source->ptr;
    const nghttp2_nv trailer = header("grpc-status", "0");
    size_t len = MIN(room, stream->reply.len - stream->sent);
    memcpy(to, stream->reply.data + stream->sent, len);
    stream->sent += len;
    if (stream->sent < stream->reply.len)
        return (ssize_t)len;
    *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    return nghttp2_submit_trailer(http, id, &trailer, 1) ? NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE : (ssize_t)len;
}

/* An error has only headers. A client that does not speak gRPC gets HTTP status 415, as 200 would mean success. */
void grpc_reply(struct grpc_stream *stream, enum grpc_status status, struct bytes content)
{
    nghttp2_session *http = stream->session->http;
    const nghttp2_data_provider reply = {.source.ptr = stream, .read_callback = give_reply};
    struct buf sentence = {0};
    char number[16];
    ASSERT(stream->state == STREAM_CALLED);
    stream->state = STREAM_REPLIED;
    if (status) {
        grpc_put_sentence(&sentence, content);
    } else {
        grpc_put_prefix(&stream->reply, content.len);
        buf_put(&stream->reply, content);
    }
    (void)snprintf(number, sizeof number, "%u", status);
    const nghttp2_nv headers[] = {header(":status", stream->is_grpc ? "200" : "415"),
                                  header("content-type", CONTENT_TYPE), header("grpc-accept-encoding", "identity"),
                                  header("grpc-status", number), header("grpc-message", buf_string(&sentence))};
    if (nghttp2_submit_response(http, stream->id, headers, ARRAY_LEN(headers) - (status ? 0 : 2),
                                status ? NULL : &reply))
        (void)nghttp2_session_terminate_session(http, NGHTTP2_INTERNAL_ERROR);
    buf_release(&sentence);
}

/* The rest of the request is dropped as it arrives. */
static void refuse(struct grpc_stream *stream, enum grpc_status status, struct bytes sentence)
{
    const struct grpc_owner *owner = &stream->session->owner;
    owner->refused(owner->user, buf_bytes(&stream->path), sentence);
    stream->state = STREAM_CALLED;
    buf_release(&stream->body);
    grpc_reply(stream, status, sentence);
}

/* ---- requests ---- */

static enum grpc_status find_method(struct grpc_stream *stream, struct buf *why)
{
    const struct grpc_owner *owner = &stream->session->owner;
    if (!stream->is_post || !stream->is_grpc)
        return FAILURE(why, GRPC_INVALID_ARGUMENT, "a call is a POST with the content type " CONTENT_TYPE);
    for (size_t i = 0; i < owner->n_services; i++) {
        const ProtobufCServiceDescriptor *service = owner->services[i];
        ARRAY_FOR_EACH(const ProtobufCMethodDescriptor, method, service->methods, service->n_methods) {
            char path[PATH_BYTES_MAX];
            (void)snprintf(path, sizeof path, "/%s/%s", service->name, method->name);
            if (bytes_eq(bytes_str(path), buf_bytes(&stream->path))) {
                stream->request = (struct grpc_request){.service = i, .method = method};
                return GRPC_OK;
            }
        }
    }
    return FAILURE(why, GRPC_UNIMPLEMENTED, "this socket has no such method");
}

static enum grpc_status call_owner(struct grpc_stream *stream, struct buf *why)
{
    const struct grpc_owner *owner = &stream->session->owner;
    struct grpc_request request = stream->request;
    ProtobufCMessage *message;
    enum grpc_status status = grpc_decode(buf_bytes(&stream->body), request.method->input, &message, why);
    if (status)
        return status;
    request.message = message;
    stream->state = STREAM_CALLED;
    owner->called(owner->user, stream, &request);
    protobuf_c_message_free_unpacked(message, NULL);
    buf_release(&stream->body);
    return GRPC_OK;
}

/* A later call may succeed, so the status is UNAVAILABLE. */
static enum grpc_status check_unfinished(const struct grpc_stream *stream, struct buf *why)
{
    size_t bytes = 0;
    ARRAY_FOR_EACH(const struct grpc_stream, each, stream->session->streams, GRPC_STREAMS_MAX)
        bytes += each->body.len;
    enum grpc_status status = grpc_check_start(buf_bytes(&stream->body), why);
    if (!status && bytes > GRPC_UNFINISHED_BYTES_MAX)
        return FAILURE(why, GRPC_UNAVAILABLE, "the connection has too many unfinished requests");
    return status;
}

static struct grpc_stream *find_stream(struct grpc_session *s, int32_t id)
{
    ARRAY_FOR_EACH(struct grpc_stream, stream, s->streams, GRPC_STREAMS_MAX)
        if (stream->id == id)
            return stream;
    return NULL;
}

static struct grpc_stream *find_reading(struct grpc_session *s, int32_t id)
{
    struct grpc_stream *stream = id ? find_stream(s, id) : NULL;
    return stream && stream->state == STREAM_READING ? stream : NULL;
}

static void end_stream(struct grpc_stream *stream)
{
    const struct grpc_owner *owner = &stream->session->owner;
    if (stream->state == STREAM_CALLED)
        owner->cancelled(owner->user, stream);
    buf_release(&stream->path);
    buf_release(&stream->body);
    buf_release(&stream->reply);
    *stream = (struct grpc_stream){0};
}

/* ---- the callbacks of nghttp2 ---- */

static bool opens_stream(const nghttp2_frame *frame)
{
    return frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST;
}

static int on_begin_headers(nghttp2_session *http, const nghttp2_frame *frame, void *user)
{
    if (!opens_stream(frame))
        return 0;
    struct grpc_stream *stream = find_stream(user, 0);
    if (!stream)
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    *stream = (struct grpc_stream){.session = user, .id = frame->hd.stream_id};
    return 0;
}

static int on_header(nghttp2_session *http, const nghttp2_frame *frame, const uint8_t *name_data, size_t name_len,
                     const uint8_t *value_data, size_t value_len, uint8_t flags, void *user)
{
    struct grpc_stream *stream = find_reading(user, frame->hd.stream_id);
    struct bytes name = bytes_of(name_data, name_len), value = bytes_of(value_data, value_len);
    if (!stream || !opens_stream(frame))
        return 0;
    if (bytes_eq(name, bytes_str(":path"))) {
        buf_set(&stream->path, bytes_first(value, MIN(value.len, PATH_BYTES_MAX)));
    } else if (bytes_eq(name, bytes_str(":method"))) {
        stream->is_post = bytes_eq(value, bytes_str("POST"));
    } else if (bytes_eq(name, bytes_str("content-type"))) {
        struct bytes type = bytes_take_field(&value, ';');
        stream->is_grpc = bytes_eq(type, bytes_str(CONTENT_TYPE)) || bytes_eq(type, bytes_str(CONTENT_TYPE "+proto"));
    }
    return 0;
}

static int on_data(nghttp2_session *http, uint8_t flags, int32_t id, const uint8_t *data, size_t len, void *user)
{
    struct grpc_stream *stream = find_reading(user, id);
    if (stream)
        buf_put(&stream->body, bytes_of(data, len));
    return 0;
}

/* A frame has at most 16 KiB, which bounds the body. Wrong headers get their error with the first data: curl hangs if a
 * reply comes before that, and loses the reply if the stream is reset. */
static int on_frame(nghttp2_session *http, const nghttp2_frame *frame, void *user)
{
    struct grpc_stream *stream = find_reading(user, frame->hd.stream_id);
    struct buf why = {0};
    bool is_last = frame->hd.flags & NGHTTP2_FLAG_END_STREAM;
    if (!stream || !(frame->hd.type == NGHTTP2_DATA || (frame->hd.type == NGHTTP2_HEADERS && is_last)))
        return 0;
    enum grpc_status status = stream->request.method ? GRPC_OK : find_method(stream, &why);
    if (!status)
        status = is_last ? call_owner(stream, &why) : check_unfinished(stream, &why);
    if (status)
        refuse(stream, status, buf_bytes(&why));
    buf_release(&why);
    return 0;
}

static int on_close(nghttp2_session *http, int32_t id, uint32_t error, void *user)
{
    struct grpc_stream *stream = find_stream(user, id);
    if (stream && id)
        end_stream(stream);
    return 0;
}

/* ---- the session ---- */

struct grpc_session *grpc_session_new(const struct grpc_owner *owner)
{
    const nghttp2_settings_entry limit = {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, GRPC_STREAMS_MAX};
    struct grpc_session *s = mem_zalloc(sizeof *s);
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *options;
    s->owner = *owner;
    bool has_memory = !nghttp2_session_callbacks_new(&callbacks) && !nghttp2_option_new(&options);
    ASSERT(has_memory);
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    /* Some clients send the socket's path as :authority, which HTTP's rules forbid. */
    nghttp2_option_set_no_http_messaging(options, 1);
    nghttp2_option_set_no_closed_streams(options, 1);
    has_memory = !nghttp2_session_server_new2(&s->http, callbacks, s, options) &&
                 !nghttp2_submit_settings(s->http, NGHTTP2_FLAG_NONE, &limit, 1);
    ASSERT(has_memory);
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_option_del(options);
    return s;
}

void grpc_session_free(struct grpc_session *s)
{
    nghttp2_session_del(s->http);
    ARRAY_FOR_EACH(struct grpc_stream, stream, s->streams, GRPC_STREAMS_MAX)
        if (stream->id)
            end_stream(stream);
    mem_free(s);
}

bool grpc_session_receive(struct grpc_session *s, struct bytes input)
{
    return nghttp2_session_mem_recv(s->http, input.data, input.len) >= 0;
}

bool grpc_session_send(struct grpc_session *s, struct buf *out)
{
    const uint8_t *data;
    ssize_t len;
    while ((len = nghttp2_session_mem_send(s->http, &data)) > 0)
        buf_put(out, bytes_of(data, (size_t)len));
    return !len && (nghttp2_session_want_read(s->http) || nghttp2_session_want_write(s->http));
}
