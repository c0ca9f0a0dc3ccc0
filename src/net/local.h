/* The local socket of a node: a Unix socket in the abstract namespace, for processes on the node's machine.
 *
 * The owner of a TCP socket may be a forwarder that acts for anybody. A TCP forwarder does not reach a Unix socket, and
 * the kernel reports the user at each end of one (SO_PEERCRED). So a node that refuses clear text over TCP names its
 * local socket in the refusal, as "@rgkvd/UID/RANDOM". The random part keeps other users from taking the name first. */
#ifndef RGKV_NET_LOCAL_H
#define RGKV_NET_LOCAL_H

#include <uv.h>

#include "base/bytes.h"

/* `pipe` is the caller's, and initialised. Its `data` is not touched. IO, with a sentence. */
MUST_USE enum rgkv_err local_listen(uv_pipe_t *pipe, uv_connection_cb on_connection,
                                    char ret_addr[static ADDR_BYTES_MAX], struct buf *why);
/* Returns a connected socket that does not block, or -1. `addr` may be any text from a peer. The listener must run as
 * the user that `addr` names. Only root connects to another user's socket. */
int local_connect(const char *addr);
int local_connect_any(const char *addr); /* The same for a listener of any user, which the caller must authenticate. */
bool local_peer_is_root(const uv_pipe_t *connected);
/* Identifies this kernel's boot and our network namespace. Processes with the same number reach the same socket by an
 * abstract name. 0: the system does not say. */
uint64_t local_netns(void);
/* What local_netns() returns in our network namespace to a process outside the service's sandbox. 0: unknown. */
uint64_t local_netns_outside_sandbox(void);

#endif
