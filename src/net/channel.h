/* A mount's local channels (P112). A *local channel* is a Unix socket that carries local reads (V14) without
 * encryption. It belongs to a TLS connection, its *parent*, has the parent's rights, and ends with the parent.
 *
 *     mount                                                node (channel_server.h)
 *       ├── TLS ───── REQUEST: my network namespace ────────▶│  no reply if the node is in another namespace
 *       │◀─ TLS ───── OFFER: socket name, ticket, proof ─────┤  two random secrets, for one use
 *       ├── socket ── TICKET ───────────────────────────────▶│  the node now knows the mount
 *       │◀─ socket ── PROOF ─────────────────────────────────┤  the mount now knows the node
 *
 * The first local read begins this exchange, and no read waits for it: until the proof the parent carries the reads.
 * The PROOF may also bring a pass for segments (segment_socket.h), in the fields of an OFFER. */
#ifndef RGKV_NET_CHANNEL_H
#define RGKV_NET_CHANNEL_H

#include "net/link.h"
#include "net/segment_socket.h"

struct net_client;

struct pass_counts {
    uint64_t valid, ended;
};

struct channels {
    struct conns *conns;
    const struct links_events *events; /* Borrowed. Only `message` and `busy` are called. */
    void *arg;
    struct channel *by_addr;
    struct pass_counts passes;
};

/* Returns the connection for a local read to `addr`: the channel if it is up, or else `parent`. */
struct conn *channels_choose(struct channels *all, const char *addr, struct conn *parent, uint64_t now_us);
void channels_offered(struct channels *all, const char *addr, const struct msg_channel *offer); /* From the parent. */
void channels_drop(struct channels *all, const char *addr); /* The parent has ended. */
void channels_drop_all(struct channels *all);
const struct segment_pass *channels_pass(const struct channels *all, const char *addr); /* Or NULL. */
bool channels_is_up(const struct channels *all, const char *addr);

const struct channels *net_client_channels(const struct net_client *c);
bool net_client_has_tls(const struct net_client *c, const char *addr); /* False if `addr` is not connected. */

#endif
