/* Input: with FUZZ_RAW in the first byte, the rest is an HTTP/2 connection after its magic, and the other bits give the
 * size of its pieces. Otherwise the first byte selects a method, and the rest is its request without the prefix.
 *
 * A decoded string must be UTF-8 and as long as it was on the wire. Each call has one reply or one cancellation. */
#include <stdlib.h>

#include "base/utf8.h"
#include "fuse/csi/csi.pb-c.h"
#include "fuse/csi/registration.pb-c.h"
#include "fuse/csi/session.h"
#include "tests/fuzz/fuzz.h"

static const ProtobufCServiceDescriptor *const services[] = {&csi__v1__identity__descriptor,
                                                             &csi__v1__controller__descriptor,
                                                             &csi__v1__node__descriptor,
                                                             &pluginregistration__registration__descriptor};
static bool was_accepted;

bool fuzz_was_accepted(void) { return was_accepted; }

/* ---- a message ---- */

/* Each block begins with its size, from which the checks learn a string's length on the wire. */
static void *allocate(void *unused, size_t size)
{
    size_t *block = mem_alloc(sizeof *block + size);
    *block = size;
    return block + 1;
}
static void release(void *unused, void *memory) { mem_free((size_t *)memory - 1); }

static void check_string(const char *text)
{
    ASSERT(text == protobuf_c_empty_string || ((const size_t *)text)[-1] == strlen(text) + 1);
    for (struct bytes rest = bytes_str(text); rest.len;)
        ASSERT(utf8_take(&rest) != UTF8_INVALID);
}

static void check_strings(const ProtobufCMessage *message)
{
    ARRAY_FOR_EACH(const ProtobufCFieldDescriptor, f, message->descriptor->fields, message->descriptor->n_fields) {
        const char *base = (const char *)message;
        bool repeats = f->label == PROTOBUF_C_LABEL_REPEATED;
        if (f->type != PROTOBUF_C_TYPE_STRING && f->type != PROTOBUF_C_TYPE_MESSAGE)
            continue;
        void *const *values = repeats ? *(void *const *const *)(base + f->offset) : (void *const *)(base + f->offset);
        for (size_t i = 0; i < (repeats ? *(const size_t *)(base + f->quantifier_offset) : 1); i++)
            if (f->type == PROTOBUF_C_TYPE_STRING)
                check_string(values[i]);
            else if (values[i])
                check_strings(values[i]);
    }
}

static void decode(uint8_t choice, struct bytes content)
{
    const ProtobufCServiceDescriptor *service = services[choice / 16 % ARRAY_LEN(services)];
    const ProtobufCMessageDescriptor *type = service->methods[choice % 16 % service->n_methods].input;
    ProtobufCAllocator sized = {allocate, release};
    ProtobufCMessage *message;
    struct buf body = {0}, why = {0};
    grpc_put_prefix(&body, content.len);
    buf_put(&body, content);
    struct blob *exact = blob_new(buf_bytes(&body));
    was_accepted = !grpc_decode(blob_bytes(exact), type, &message, &why);
    ASSERT(was_accepted == !why.len);
    if (was_accepted) {
        protobuf_c_message_free_unpacked(message, NULL);
        message = protobuf_c_message_unpack(type, &sized, content.len, content.data);
        check_strings(message);
        protobuf_c_message_free_unpacked(message, &sized);
    }
    blob_unref(exact);
    buf_release(&body);
    buf_release(&why);
}

/* ---- a connection ---- */

struct waiting {
    struct grpc_stream *streams[GRPC_STREAMS_MAX];
    size_t n;
};

static void on_called(void *user, struct grpc_stream *stream, const struct grpc_request *request)
{
    struct waiting *w = user;
    ASSERT(w->n < GRPC_STREAMS_MAX && request->message->descriptor == request->method->input);
    w->streams[w->n++] = stream;
    was_accepted = true;
}

static void on_cancelled(void *user, struct grpc_stream *stream)
{
    struct waiting *w = user;
    size_t i = 0;
    while (i < w->n && w->streams[i] != stream)
        i++;
    ASSERT(i < w->n);
    w->streams[i] = w->streams[--w->n];
}

static void on_refused(void *user, struct bytes path, struct bytes sentence) { ASSERT(sentence.len); }

/* Feeds the input in pieces. After each piece, one waiting call is answered with that piece as its response or its
 * error message. */
static void converse(size_t piece_bytes, struct bytes rest)
{
    struct waiting w = {0};
    struct buf out = {0};
    struct grpc_session *s =
        grpc_session_new(&(struct grpc_owner){services, ARRAY_LEN(services), &w, on_called, on_cancelled, on_refused});
    bool goes_on = grpc_session_receive(s, bytes_str("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"));
    while (goes_on && rest.len) {
        struct bytes piece = bytes_first(rest, MIN(rest.len, piece_bytes));
        rest = bytes_from(rest, piece.len);
        goes_on = grpc_session_receive(s, piece);
        if (goes_on && w.n)
            grpc_reply(w.streams[--w.n], piece.data[0] & 1 ? GRPC_NOT_FOUND : GRPC_OK, piece);
        goes_on = goes_on && grpc_session_send(s, &out);
    }
    grpc_session_free(s);
    ASSERT(!w.n);
    buf_release(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader r = reader_of(bytes_of(data, size));
    uint8_t first = read_u8(&r);
    size_t low = first & ~FUZZ_RAW;
    was_accepted = false;
    if (first & FUZZ_RAW)
        converse(1 + low * low, r.rest);
    else
        decode(first, r.rest);
    return 0;
}
