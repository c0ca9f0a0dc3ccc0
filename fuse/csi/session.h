/* The server's side of one connection: unary gRPC calls over HTTP/2. It takes bytes and gives bytes, and has no socket.
 * A request that is malformed, too large or for an unknown method gets its error without a wait for its end. */
#ifndef RGKV_FUSE_CSI_SESSION_H
#define RGKV_FUSE_CSI_SESSION_H

#include "fuse/csi/message.h"

#define GRPC_STREAMS_MAX 32u /* Per connection. A client queues further calls. */
/* Limit for the total size of one connection's unfinished requests. A request that exceeds it is refused. */
#define GRPC_UNFINISHED_BYTES_MAX (128u << 10)

struct grpc_session;
struct grpc_stream;

struct grpc_request {
    size_t service; /* An index into grpc_owner.services. */
    const ProtobufCMethodDescriptor *method;
    const ProtobufCMessage *message;
};

struct grpc_owner {
    const ProtobufCServiceDescriptor *const *services;
    size_t n_services;
    void *user;
    /* The owner calls grpc_reply() once, now or later. The request is borrowed for this call. */
    void (*called)(void *user, struct grpc_stream *stream, const struct grpc_request *request);
    /* The caller has given up before the reply. The stream is invalid afterwards. */
    void (*cancelled)(void *user, struct grpc_stream *stream);
    /* The session has replied by itself. The path is the caller's text. */
    void (*refused)(void *user, struct bytes path, struct bytes sentence);
};

struct grpc_session *grpc_session_new(const struct grpc_owner *owner); /* It copies the struct. */
void grpc_session_free(struct grpc_session *s);                        /* It cancels the calls that have no reply. */
/* False: the peer does not speak HTTP/2, and the connection must be closed. */
MUST_USE bool grpc_session_receive(struct grpc_session *s, struct bytes input);
/* Appends what is to be sent. False: the connection must be closed after these bytes. */
MUST_USE bool grpc_session_send(struct grpc_session *s, struct buf *out);

/* `content` is the encoded response after GRPC_OK, and a sentence otherwise. The stream is invalid afterwards. */
void grpc_reply(struct grpc_stream *stream, enum grpc_status status, struct bytes content);

#endif
