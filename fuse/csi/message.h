/* The statuses of gRPC, and the message of a unary call: a flag byte, a 32-bit length, and a protocol buffer. Pure. */
#ifndef RGKV_FUSE_CSI_MESSAGE_H
#define RGKV_FUSE_CSI_MESSAGE_H

#include <protobuf-c/protobuf-c.h>

#include "base/bytes.h"

#define GRPC_REQUEST_BYTES_MAX (64u << 10) /* CSI limits each map of a request to 4 KiB. */
#define GRPC_REPLY_BYTES_MAX (4u << 20)    /* A gRPC client accepts no more by default. */

/* The numbers are gRPC's. */
enum grpc_status {
    GRPC_OK = 0,
    GRPC_CANCELLED = 1,
    GRPC_INVALID_ARGUMENT = 3,
    GRPC_NOT_FOUND = 5,
    GRPC_ALREADY_EXISTS = 6,
    GRPC_PERMISSION_DENIED = 7,
    GRPC_RESOURCE_EXHAUSTED = 8,
    GRPC_FAILED_PRECONDITION = 9,
    GRPC_ABORTED = 10,
    GRPC_OUT_OF_RANGE = 11,
    GRPC_UNIMPLEMENTED = 12,
    GRPC_INTERNAL = 13,
    GRPC_UNAVAILABLE = 14,
};

/* Checks the part of a request's body that has arrived. GRPC_OK: it may still become one acceptable message. */
MUST_USE enum grpc_status grpc_check_start(struct bytes body, struct buf *why);
/* Decodes a whole body. Each string is UTF-8 and has no NUL. The caller frees the message with protobuf-c. */
MUST_USE enum grpc_status grpc_decode(struct bytes body, const ProtobufCMessageDescriptor *type,
                                      ProtobufCMessage **ret_message, struct buf *why);
/* Appends the prefix of a message that has `len` bytes. */
void grpc_put_prefix(struct buf *out, size_t len);
/* Appends a sentence as the value of grpc-message: percent-encoded, and cut between characters if it is long. */
void grpc_put_sentence(struct buf *out, struct bytes sentence);

#endif
