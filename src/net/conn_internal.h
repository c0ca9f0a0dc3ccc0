/* A connection from inside: conn.c (what goes out and comes in), door.c (identifies the peer, and encrypts). */
#ifndef RGKV_NET_CONN_INTERNAL_H
#define RGKV_NET_CONN_INTERNAL_H

#include "net/conn.h"
#include "net/frame_in.h"
#include "net/owner.h"

#define uthash_malloc(bytes) mem_alloc(bytes)
#define uthash_free(p, bytes) mem_free(p)
#include <uthash.h>

enum conn_stage {
    CONN_CLEAR,      /* frames as they are */
    CONN_FIRST_BYTE, /* accepted: what comes first tells how it goes on */
    CONN_HANDSHAKE,
    CONN_SEALED, /* frames in TLS records */
};

struct conns {
    uv_loop_t *loop;
    struct conn *by_id; /* uthash */
    struct conn *dirty; /* with something queued since the last flush */
    unsigned max;
    size_t bytes_max, full_bytes;
    uint64_t last_id;
    size_t out_bytes, in_bytes; /* out: of those that were accepted and are not closing */
    struct conn_counters counters;
    struct line_limit log;
    struct arena arena; /* of the message being handled */
    struct frame_scratch scratch;

    const struct conns_handshake *door; /* NULL: an open set, in clear text */
    void *door_arg;
    struct owners owners;
    struct conn *strangers; /* utlist: accepted and not identified yet; the oldest first */
    unsigned n_strangers;
    unsigned steps;  /* of handshakes, since the last flush */
    uint8_t *sealed; /* SEALED_BYTES, where connections that are not in clear text are read to */
};

struct conn {
    uv_tcp_t tcp;
    struct conns *set;
    uint64_t id;
    UT_hash_handle hh;
    const struct conn_events *events; /* NULL: abandoned */
    void *owner;
    bool connected; /* frames may go out */
    bool greeted, closing, dirty, writing_now, full;
    bool refused;   /* by the other end's system: nobody listens there */
    bool own, node; /* we connected it; the peer says that it is one */
    struct conn *next_dirty;
    struct buf out;     /* queued */
    size_t out_sealed;  /* of that: what went into records already */
    struct buf writing; /* given to libuv, untouched until it is done */
    uv_write_t write;
    uv_connect_t connect;
    uint64_t born_us, frame_since_us;
    uint64_t stuck_since_us; /* what libuv has to write has been `stuck_bytes` since then */
    size_t stuck_bytes;
    size_t in_held; /* its share of in_bytes */
    struct frame_in in;
    char peer[ADDR_BYTES_MAX];

    enum conn_stage stage;
    struct tls *tls;       /* HANDSHAKE, SEALED */
    bool stranger;         /* it is in the set's list */
    bool unwelcome;        /* in clear text and without a right to it: it is told so, and nothing else */
    enum owner by;         /* the user of the process that connected to us */
    size_t stranger_bytes; /* what it had sent while it was one */
    bool pending;          /* the door's owner is asked about its key */
    struct buf early;      /* what it has said meanwhile */
    uint64_t client;       /* of its HELLO */
    enum conn_way way;
    bool vouched;             /* we connected it, and the kernel says that our user listens there */
    bool heard;               /* we connected it, and it has answered */
    struct conn *prev, *next; /* of strangers */
};

/* ---- conn.c ---- */

void conn_refuse(struct conn *c, uint64_t *counter, const char *why); /* counts and closes */
void conn_ready(struct conn *c);                                      /* frames may go out from now on */
void conn_dirty(struct conn *c);                                      /* the next flush looks at it */
/* What came in clear text: room for it, then how much was put there. */
uint8_t *conn_room(struct conn *c, size_t *ret_len);
void conn_filled(struct conn *c, size_t n);

/* ---- door.c ---- */

void door_release(struct conns *s);
void door_begin(struct conn *c);                     /* TCP is connected */
void door_end(struct conn *c);                       /* it closes */
uint8_t *door_room(struct conn *c, size_t *ret_len); /* unless CONN_CLEAR; no room: not now */
void door_read(struct conn *c, size_t n);
bool door_hears(struct conn *c,
                size_t n); /* n more bytes from a stranger; false: that was too much, and it is closed */
bool door_admits(struct conn *c, const struct msg *m); /* false: it was answered */

#endif
