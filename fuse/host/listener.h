/* A Unix socket that only root can use. */
#ifndef RGKV_FUSE_HOST_LISTENER_H
#define RGKV_FUSE_HOST_LISTENER_H

#include <sys/socket.h>
#include <sys/un.h>

#include "base/bytes.h"

/* Makes the socket anew, and its directory if that is missing. Only a socket on which nobody listens is replaced. The
 * descriptor does not block. INVALID: the path is too long. BUSY: another program listens. EXISTS, IO. */
MUST_USE enum rgkv_err listener_open(const char *path, int *ret_fd, struct buf *why);
/* The last step of listener_open(), for a caller that has cleared the path itself. IO. */
MUST_USE enum rgkv_err listener_bind(const struct sockaddr_un *address, int *ret_fd, struct buf *why);
struct ucred listener_peer(int connection); /* After a failure the pid is 0, and the uid and gid are -1. */
/* Returns a connection that does not block. -1: there is none, or its peer is not root. */
int listener_accept(int listener);

#endif
