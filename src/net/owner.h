/* Finds the user at the other end of a connection within this machine, so that processes of one user need no keys
 * among themselves. For TCP it uses sock_diag(7), and the process that it finds may be a forwarder (local.h). */
#ifndef RGKV_NET_OWNER_H
#define RGKV_NET_OWNER_H

#include <sys/socket.h>
#include <uv.h>

#include "base/bytes.h"

enum owner {
    OWNER_UNKNOWN, /* the peer is on another machine, or the kernel gives no answer */
    OWNER_SAME,    /* the user that this process runs as */
    OWNER_ROOT,
    OWNER_OTHER,
};

struct owners {
    int netlink; /* 0: not open yet */
    uint32_t sequence;
};
void owners_release(struct owners *o);

/* The user of the process that connected to us. */
enum owner owner_of_client(struct owners *o, const uv_tcp_t *accepted);
/* The user of the process that has accepted our connection, or else of the one that listens at its address.
 * *ret_uid is meaningless with OWNER_UNKNOWN. */
enum owner owner_of_server(struct owners *o, const uv_tcp_t *connected, uid_t *ret_uid);
/* The user at the other end of a Unix socket. Without an answer *ret_peer has the user id -1. */
enum owner owner_of_local(int fd, struct ucred *ret_peer);

#endif
