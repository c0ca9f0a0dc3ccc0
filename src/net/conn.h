/* Framed connections, accepted and own, of one loop: by TCP, or through a node's local socket (local.h).
 *
 * Frames that are sent during one round of the loop leave together at conns_flush. Each connection's queue is bounded:
 * a peer that does not read is closed. The queues of all accepted connections together are bounded, too; peers that say that they are nodes are closed
 * last for that, for groups wait for nodes. A peer is also closed if it sends what is no frame, sends no HELLO within 5 s, takes a minute for one frame, or
 * reads nothing for a minute though frames wait for it. Each case is counted, and logged at most once a second.
 *
 * A guarded set (conns_guard) identifies each peer before it reads or sends a frame: processes of its own user by what the kernel says, all others
 * by their key, in TLS. Without a guard everything is sent in clear text, and every peer is accepted.
 *
 * The first frame each way is a HELLO; `hello` and `message` are called for what comes in, `closed` once, from the
 * loop, after which the connection is gone. Nothing is called for a connection after conn_close but `closed`. */
#ifndef RGKV_NET_CONN_H
#define RGKV_NET_CONN_H

#include <uv.h>

#include "loop/line_limit.h"
#include "tls/tls.h"
#include "wire/msg.h"

#define CONN_HELLO_US (5u * 1000000u)
#define CONN_FRAME_US (60u * 1000000u)
#define CONN_DEAD_MS 2000u                  /* TCP_USER_TIMEOUT: unacknowledged for so long is dead */
#define CONN_FULL_BYTES (8u << 20)          /* queued on one connection, or a sixteenth of what all may have if that is less: nothing large should
                                             * be added; told again at a quarter of it */
#define CONN_FAIR_BYTES (1u << 20)          /* the same limit once all together hold half of what they may: slow readers wait */
#define CONNS_BYTES_MAX (512u << 20)        /* queued on all that were accepted, and as much held of unfinished large frames on all:
                                             * beyond, the ones that hold much are closed */

#define CONN_UNAUTHENTICATED_MAX 256u             /* of a guarded set: of more the oldest is closed */
#define CONN_UNAUTHENTICATED_BYTES (16u << 10)     /* what a peer may send before it has proven its key */

struct conns;
struct conn;

enum conn_trouble {           /* why a connection of ours cannot be used */
    CONN_OTHER_KEY = 1,       /* the peer has another cluster's key */
    CONN_SPEAKS_CLEAR,        /* the peer has none */
    CONN_WANTS_KEY,           /* our user listens here, but may only forward what we send: keys are needed */
    CONN_LOCAL_OTHER_KEY,     /* as the first two, but the peer runs as our user, and so admits us without a key */
    CONN_LOCAL_SPEAKS_CLEAR,
    CONN_OLD_RELEASE,         /* the peer is a node of a release before FLOOR_RELEASE */
};

/* The arguments of printf that explain CONN_OLD_RELEASE. */
#define CONN_OLD_RELEASE_SENTENCE(addr) \
    "%s runs a release before %s, which this release does not work with: upgrade that node as rgkv-upgrade(7) describes", (addr), FLOOR_RELEASE

enum conn_mode { CONN_MODE_AUTO, CONN_MODE_CLEAR, CONN_MODE_KEY }; /* as handshake.c finds best; in clear text; with the key, if there is one */

struct conn_events {
    void (*hello)(void *owner, struct conn *c, const struct msg *m);
    void (*message)(void *owner, struct conn *c, const struct msg *m); /* borrowed for the call */
    void (*closed)(void *owner, struct conn *c);
    void (*full)(void *owner, struct conn *c, bool full); /* may be NULL: much is queued on it, or little again */
    void (*ready)(void *owner, struct conn *c);        /* may be NULL: the peer is known, and what is sent goes out. Before conns_accept returns, or later */
    void (*trouble)(void *owner, struct conn *c, enum conn_trouble what); /* may be NULL; `closed` follows */
    /* May be NULL. `local` takes the place of `c`, with the same events and owner; nothing has been sent on it.
     * Nothing is called for `c` any more. */
    void (*moved)(void *owner, struct conn *c, struct conn *local);
    /* May be NULL. A long transfer in either direction has advanced; called at most every 50 ms. */
    void (*busy)(void *owner, struct conn *c);
    /* May be NULL. A KV_REPLY has arrived intact, and cannot be decoded. `closed` follows. */
    void (*undecodable_reply)(void *owner, struct conn *c, uint64_t request_id, uint64_t cluster);
    /* The owner authenticates the peer itself, on a Unix socket. There is no TLS and no HELLO, and `message` gets all
     * frames. Until conn_authenticated() the peer has the limits of an unauthenticated one. */
    bool owner_authenticates;
};

/* Our identity for peers that do not run as our user. */
struct conns_handshake {
    /* Borrowed; NULL: we have no key, and speak in clear text where we connect. False: we have one and it cannot be used: the connection is
     * closed. An accepting set always has one. */
    bool (*identity)(void *arg, struct tls_identity **ret_i);
    /* A mount has connected with a key of its own (conn_key), which the cluster's has not signed. Answered by conn_admit, now or later; until then
     * the mount is a stranger. NULL: such mounts are refused. */
    void (*authorize)(void *arg, struct conn *c);
    /* May be NULL. Over TCP our own user and root need a key, too. Their refusal names this local socket,
     * unless it is "". Borrowed. */
    const char *local_addr;
    /* May be NULL. True: our user's TCP listener at `addr` may be a forwarder. The peer must prove itself, by
     * its local socket or by its key. */
    bool (*needs_proof)(void *arg, const char *addr);
    bool open;                 /* peers in clear text are accepted, too: a cluster gets its keys while it runs */
    /* May be NULL. True: our key limits our rights, so peers that run as our user get it, too. */
    bool (*has_credential)(void *arg);
    bool (*misses_key)(void *arg); /* May be NULL. True: `identity` would fail, because there is no key file. */
    /* May be NULL. Called whenever another user listens where we connect. True: that user counts as our own. */
    bool (*trusts_user)(void *arg, uid_t user);
};

struct conn_counters {
    uint64_t accepted, refused_full, bad_frames, strangers, slow, unread, greedy;
    uint64_t unproven;                                 /* without the cluster's key */
};

struct conns *conns_new(uv_loop_t *loop);
/* When all are closed and uv_run has returned. */
void conns_free(struct conns *s);
void conns_log(struct conns *s, void (*line)(void *arg, const char *text), void *arg);
/* How many there may be, and the bytes of both directions, each; defaults CONNS_MAX, CONNS_BYTES_MAX. A sixteenth of the places is for peers
 * whose hello names a node, and for those that have not said theirs yet. */
void conns_limit(struct conns *s, unsigned max, size_t bytes);
/* What is sent to clients is paced (pacer.h). A client's set calls this, to pace what it sends to nodes. */
void conns_pace_own(struct conns *s);
/* From then on, for new connections. `handshake` is borrowed for as long as the set is there. */
void conns_guard(struct conns *s, const struct conns_handshake *handshake, void *arg);
/* The set has another identity now. Closes connections to peers whose cluster key it does not know, and, while the cluster's key is renewed, those
 * of mounts with a key of their own. */
void conns_rekeyed(struct conns *s, const struct tls_identity *i);
const struct conn_counters *conns_counters(const struct conns *s);
unsigned conns_count(const struct conns *s);
void conns_close_all(struct conns *s);
/* Writes what was queued since the last flush. At the end of every round. */
void conns_flush(struct conns *s);
/* Closes strangers and the slow; about once a second. */
void conns_sweep(struct conns *s, uint64_t now_us);

/* Takes the next connection of a listening stream; NULL: refused (too many) or gone already. */
struct conn *conns_accept(struct conns *s, uv_stream_t *listener, const struct conn_events *events, void *owner);
/* As conns_accept(), for a server: also accepts the rest of the backlog. Those connections are started a few in each
 * turn of the loop, the newest first. */
void conns_accept_all(struct conns *s, uv_stream_t *listener, const struct conn_events *events, void *owner);
void conn_admit(struct conn *c, bool admitted);
void conn_authenticated(struct conn *c);           /* See owner_authenticates. It may close the connection. */
bool conn_is_encrypted(const struct conn *c);
/* The public half of the connected mount's own key; NULL: the cluster's key has signed the peer's, or it needs none. */
const uint8_t *conn_key(const struct conn *c);
/* The cluster has a new key in place of the one that we know the peer by: its public half. NULL: it has not. */
const uint8_t *conn_successor(const struct conn *c);
uint64_t conn_node(const struct conn *c);          /* the id that its key proves, signed by the cluster's; 0: none */
bool conn_pending(const struct conn *c);           /* conn_admit is waited for */
uint64_t conn_client(const struct conn *c);        /* as its HELLO named itself; 0: it has not */
/* True if the peer is in this network namespace: on a local socket, on loopback, or at our own end's address. */
bool conn_stays_on_machine(const struct conn *c);
const char *conn_peer(const struct conn *c);       /* "address:port" of the other end, or "localhost: process N" */
void conns_each(struct conns *s, void (*each)(void *arg, struct conn *c), void *arg); /* that is not closing; `each` may close it */
/* Of a connection that conns_connect has just given. */
void conn_set_mode(struct conn *c, enum conn_mode mode);
/* NULL: the system refuses even to try. What is sent before TCP is connected waits, within bounds. */
struct conn *conns_connect(struct conns *s, const struct sockaddr *to, const struct conn_events *events, void *owner);
/* A second connection to the peer of one that is ready, with the same key or none. NULL also for a local one,
 * which has no line to share. */
struct conn *conn_connect_twin(struct conn *c, const struct conn_events *events, void *owner);
/* Connects to a Unix socket (local.h) of any user. `events` must have owner_authenticates. NULL: nobody listens. */
struct conn *conns_connect_local(struct conns *s, const char *addr, const struct conn_events *events, void *owner);
struct conn *conns_find(const struct conns *s, uint64_t id); /* NULL: gone */

uint64_t conn_id(const struct conn *c);            /* never used twice; not 0 */
void conn_send(struct conn *c, struct bytes frames);
void conn_send_msg(struct conn *c, const struct msg *m);
/* `why` NULL: nobody's fault, no line about it. */
void conn_close(struct conn *c, const char *why);
/* Its owner goes away: closes, and calls nothing of it any more. */
void conn_abandon(struct conn *c);
bool conn_refused(const struct conn *c);           /* one of ours that is closed: nobody listens there */
size_t conn_queued(const struct conn *c);
size_t conn_memory(const struct conn *c);          /* of its queues, used or not */

#endif
