/* State shared by conn.c (queues and frames), accept_queue.c and handshake.c (authentication and encryption). */
#ifndef RGKV_NET_CONN_INTERNAL_H
#define RGKV_NET_CONN_INTERNAL_H

#include "base/hash_table.h"
#include "net/conn.h"
#include "net/frame_in.h"
#include "net/owner.h"
#include "net/pacer.h"
#include "net/read_share.h"

#define CONN_HANDSHAKES_MAX 4u /* handshakes that peers may begin in one turn of the loop */

enum conn_stage {
    CONN_CLEAR,      /* frames in clear text */
    CONN_FIRST_BYTE, /* accepted; the first byte decides between TLS and clear text */
    CONN_HANDSHAKE,
    CONN_ENCRYPTED, /* frames in TLS records */
};

struct conns {
    uv_loop_t *loop;
    struct conn *by_id; /* uthash */
    struct conn *dirty; /* connections with output queued since the last flush */
    unsigned max;
    size_t bytes_max, full_bytes;
    bool paces_own;
    uint64_t last_id;
    size_t out_bytes, in_bytes; /* out_bytes counts only accepted connections that are not closing */
    struct read_share read_share;
    struct accept_queue *accept_queue; /* NULL: no socket waits */
    struct conn_counters counters;
    struct line_limit log;
    struct arena arena; /* memory of the message being handled */
    struct frame_scratch scratch;

    const struct conns_handshake *handshake; /* NULL: no authentication, clear text */
    void *handshake_arg;
    struct owners owners;
    struct conn *unauthenticated; /* utlist of accepted connections, the oldest first */
    unsigned n_unauthenticated;
    unsigned begun; /* handshakes that peers have begun since the last flush */
    uint8_t *input; /* shared read buffer (INPUT_BYTES) for all stages but CONN_CLEAR */
};

enum rejection { REJECTED_NO, REJECTED_KEY, REJECTED_RELEASE };

struct conn {
    union {
        uv_handle_t handle;
        uv_stream_t stream;
        uv_tcp_t tcp;
        uv_pipe_t pipe; /* see conn_is_local */
    };
    struct conns *set;
    uint64_t id;
    UT_hash_handle hh;
    const struct conn_events *events; /* NULL: abandoned */
    void *owner;
    bool connected; /* frames may go out */
    bool greeted, closing, dirty, writing_now, full;
    bool refused;   /* connect() failed with ECONNREFUSED */
    bool own, node; /* own: outgoing; node: the peer's HELLO names a node */
    struct conn *next_dirty;
    struct buf out;     /* queued */
    size_t out_sealed;  /* bytes of `out` that are encrypted already */
    struct buf writing; /* given to libuv, untouched until it is done */
    uv_write_t write;
    uv_connect_t connect;
    uint64_t born_us, frame_since_us;
    uint64_t stuck_since_us; /* libuv's write queue has had `stuck_bytes` since this time */
    size_t stuck_bytes;
    size_t in_held; /* its share of in_bytes */
    struct frame_in in;
    uint64_t read_round;  /* see read_share_allows */
    struct pacer *pacer;  /* NULL until it has sent bulk data */
    size_t unpaced_bytes; /* sent since the pacer was last woken */
    uint64_t busy_us;     /* of the last `busy` event */
    char peer[ADDR_BYTES_MAX];

    enum conn_stage stage;
    struct tls *tls;               /* in CONN_HANDSHAKE and CONN_ENCRYPTED */
    struct tls_identity *identity; /* ours in `tls`; a twin has it from the start */
    bool unauthenticated;          /* the connection is in the set's list of that name */
    enum rejection rejected;       /* why the peer gets only refusals */
    enum owner peer_user;          /* the user of the process that connected to us */
    size_t unauthenticated_bytes;  /* bytes received before authentication */
    bool pending;                  /* conn_admit has not been called yet */
    struct buf early;              /* decrypted input received while pending */
    uint64_t client;               /* client id from the peer's HELLO */
    enum conn_mode mode;
    bool same_user;           /* outgoing, and the kernel says that our user listens there */
    bool probing;             /* outgoing: only our HELLO is sent, to learn the peer's local socket */
    bool mute;                /* the log gets no more lines about refusals */
    bool received;            /* the peer has sent at least one byte */
    struct conn *prev, *next; /* links of the set's `unauthenticated` list */
};

static inline bool conn_is_local(const struct conn *c) { return c->handle.type == UV_NAMED_PIPE; }

/* ---- conn.c ---- */

/* Makes a connection of the accepted socket `fd`, which is taken. `type` is that of its listener. */
void conns_adopt(struct conns *s, int fd, uv_handle_type type, const struct conn_events *events, void *owner);
/* Replaces an outgoing connection by one through the connected Unix socket `fd`, which is taken. */
void conn_move(struct conn *c, int fd, enum conn_mode mode);
void conn_refuse(struct conn *c, uint64_t *counter, const char *why); /* counts and closes */
void conn_ready(struct conn *c);                                      /* frames may go out from now on */
void conn_dirty(struct conn *c);                                      /* marks it for the next flush */
/* Clear-text input: conn_room returns the buffer, and conn_filled handles the `n` bytes that were put there. */
uint8_t *conn_room(struct conn *c, size_t *ret_len);
void conn_filled(struct conn *c, size_t n);

/* ---- accept_queue.c ---- */

void accept_queue_close(struct conns *s); /* closes the sockets that wait */

/* ---- handshake.c ---- */

void handshake_release(struct conns *s);
void handshake_begin(struct conn *c); /* the socket is connected */
void handshake_end(struct conn *c);   /* the connection is closing, or its owner has authenticated the peer */
/* The read buffer for all stages but CONN_CLEAR. A length of 0 postpones the read. */
uint8_t *handshake_buffer(struct conn *c, size_t *ret_len);
void handshake_read(struct conn *c, size_t n);
/* Counts `n` bytes from an unauthenticated peer. False: the peer sent too much, and the connection is closed. */
bool handshake_charge(struct conn *c, size_t n);
bool handshake_admits(struct conn *c, const struct msg *m); /* false: the message was refused */

#endif
