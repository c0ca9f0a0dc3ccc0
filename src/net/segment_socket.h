/* The socket on which a node hands out descriptors of its segments (V17). Each connection carries one request.
 *
 * A segment holds the data of all directories of its group. So the peer must be root, and must show a *pass*. Only the
 * local channel (channel.h) of a mount with the cluster secret gets a pass, which ends with that channel. */
#ifndef RGKV_NET_SEGMENT_SOCKET_H
#define RGKV_NET_SEGMENT_SOCKET_H

#include "loop/pool.h"
#include "rows/extent_map.h"
#include "wire/msg.h"

struct segment_pass {
    char addr[ADDR_BYTES_MAX]; /* The name of the socket. */
    uint64_t parent;           /* The node's id of the TLS connection. */
    uint8_t secret[CHANNEL_SECRET_BYTES];
};

struct segment_request {
    struct segment_pass pass;
    struct map_source source;
    uint32_t segment;
};

/* Returns a read-only descriptor that closes at an exec, or -1. It blocks until the node replies. */
int segment_socket_fetch(const struct segment_request *q);

struct segment_server;

/* Checks the pass, which lacks `addr`, and appends the segment's path. False: the request is refused. */
typedef bool segment_resolver(void *arg, const struct segment_request *q, struct buf *path);

/* Files are opened and closed on one thread of the pool at a time. */
struct segment_server *segment_server_new(uv_loop_t *loop, struct pool *pool, segment_resolver *resolve, void *arg);
const char *segment_server_addr(const struct segment_server *s); /* "": the server cannot listen. */
void segment_server_close(struct segment_server *s);
void segment_server_free(struct segment_server *s); /* After uv_run has returned. */

#endif
