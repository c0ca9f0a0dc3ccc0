#include "fuse/csi/message.h"

#include "base/utf8.h"

#define SENTENCE_BYTES_MAX 3000u /* Some clients accept only 8 KiB of headers. */

/* ---- protocol buffers ---- */

static uint64_t read_varint(struct reader *r)
{
    uint64_t n = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
        uint8_t byte = read_u8(r);
        n |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80)
            return n;
    }
    r->ok = false;
    return 0;
}

/* Returns the content of a field that has a length, and skips any other. */
static struct bytes read_value(struct reader *r, unsigned wire_type)
{
    if (wire_type == PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED)
        return read_bytes(r, read_varint(r));
    if (wire_type == PROTOBUF_C_WIRE_TYPE_VARINT)
        (void)read_varint(r);
    else if (wire_type == PROTOBUF_C_WIRE_TYPE_32BIT || wire_type == PROTOBUF_C_WIRE_TYPE_64BIT)
        (void)read_bytes(r, wire_type == PROTOBUF_C_WIRE_TYPE_32BIT ? 4 : 8);
    else
        r->ok = false;
    return BYTES_EMPTY;
}

static bool is_text(struct bytes text)
{
    while (text.len) {
        uint32_t character = utf8_take(&text);
        if (!character || character == UTF8_INVALID)
            return false;
    }
    return true;
}

/* Validates the strings, because protobuf-c does not: "db\0x" would become "db". Our messages have only strings,
 * messages and varints, and none contains its own type, so the .proto file bounds the recursion. */
static bool check_fields(struct bytes message, const ProtobufCMessageDescriptor *type, struct buf *why)
{
    for (struct reader r = reader_of(message); r.rest.len;) {
        uint64_t key = read_varint(&r);
        unsigned wire_type = key & 7;
        struct bytes value = read_value(&r, wire_type);
        if (!r.ok || key > UINT32_MAX || key < 8)
            return FAILURE(why, false, "the message %s is malformed", type->short_name);
        const ProtobufCFieldDescriptor *field = protobuf_c_message_descriptor_get_field(type, key >> 3);
        if (!field)
            continue;
        bool has_length = field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_MESSAGE;
        if (wire_type != (has_length ? PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED : PROTOBUF_C_WIRE_TYPE_VARINT))
            return FAILURE(why, false, "the field %s of %s has the wrong type", field->name, type->short_name);
        if (field->type == PROTOBUF_C_TYPE_STRING && !is_text(value))
            return FAILURE(why, false, "the field %s of %s has a NUL or is not UTF-8", field->name, type->short_name);
        if (field->type == PROTOBUF_C_TYPE_MESSAGE && !check_fields(value, field->descriptor, why))
            return false;
    }
    return true;
}

/* ---- gRPC ---- */

enum grpc_status grpc_check_start(struct bytes body, struct buf *why)
{
    struct reader r = reader_of(body);
    uint8_t is_compressed = read_u8(&r);
    uint32_t len = read_be32(&r);
    if (is_compressed)
        return FAILURE(why, GRPC_UNIMPLEMENTED, "the driver accepts no compressed message");
    if (len > GRPC_REQUEST_BYTES_MAX)
        return FAILURE(why, GRPC_RESOURCE_EXHAUSTED, "the message has %u bytes, and the limit is %u", len,
                       GRPC_REQUEST_BYTES_MAX);
    if (r.ok && r.rest.len > len)
        return FAILURE(why, GRPC_INVALID_ARGUMENT, "the request has more than one message");
    return GRPC_OK;
}

enum grpc_status grpc_decode(struct bytes body, const ProtobufCMessageDescriptor *type, ProtobufCMessage **ret_message,
                             struct buf *why)
{
    enum grpc_status status = grpc_check_start(body, why);
    if (status)
        return status;
    struct reader r = reader_of(body);
    (void)read_u8(&r);
    struct bytes content = read_bytes(&r, read_be32(&r));
    if (!r.ok)
        return FAILURE(why, GRPC_INVALID_ARGUMENT, "the request ends before its message does");
    if (!check_fields(content, type, why))
        return GRPC_INVALID_ARGUMENT;
    ProtobufCMessage *message = protobuf_c_message_unpack(type, NULL, content.len, content.data);
    if (!message)
        return FAILURE(why, GRPC_INVALID_ARGUMENT, "the message %s is malformed", type->short_name);
    *ret_message = message;
    return GRPC_OK;
}

void grpc_put_prefix(struct buf *out, size_t len)
{
    buf_put_u8(out, 0);
    buf_put(out, bytes_of(&(uint32_t){htobe32((uint32_t)len)}, 4));
}

/* A header's value must not begin or end with a space. Invalid UTF-8 would fail where a sidecar passes the text on. */
void grpc_put_sentence(struct buf *out, struct bytes sentence)
{
    const size_t start = out->len;
    while (sentence.len && out->len - start < SENTENCE_BYTES_MAX) {
        const uint8_t *first = sentence.data;
        uint32_t character = utf8_take(&sentence);
        bool is_inside = out->len > start && sentence.len && out->len - start + 1 < SENTENCE_BYTES_MAX;
        if (character == UTF8_INVALID)
            buf_put_u8(out, '?');
        else if (character == ' ' ? is_inside : character > ' ' && character <= '~' && character != '%')
            buf_put_u8(out, *first);
        else
            for (const uint8_t *byte = first; byte < sentence.data; byte++)
                buf_printf(out, "%%%02X", *byte);
    }
}
