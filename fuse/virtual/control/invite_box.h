/* Passes the key file of an invite from `echo … > invite` to `cat invite`. Pure.
 *
 * Nothing connects these two descriptors: they may belong to two ssh sessions, and two jobs may share one shell. The
 * mount therefore counts writes and reads. A *request* is one write, and expects one reader even if it fails. If a
 * second request begins while a reader is still expected, the requests *overlap*: no reader gets a key until all
 * expected readers have come.
 *
 * A request never times out, because its late reader would then take the key of a later request. */
#ifndef RGKV_FUSE_CONTROL_INVITE_BOX_H
#define RGKV_FUSE_CONTROL_INVITE_BOX_H

#include "base/archive.h"

/* Programs of different origins never see each other's requests. */
struct invite_origin {
    uint32_t uid;
    uint64_t mount_namespace; /* 0: the mount cannot see it. */
};

/* An upgrade saves these numbers. */
enum invite_state {
    INVITE_ASKED,       /* One request, which has no result yet. */
    INVITE_FAILED,      /* One request, which has failed. */
    INVITE_READY,       /* One request, with its key. */
    INVITE_INHERITED,   /* The last key of release 0.16.0, which has not recorded whether anybody has read it. */
    INVITE_OVERLAPPING, /* Several requests. Their keys are dropped. */
};

/* The requests of one origin. A box exists only while a reader is due. */
struct invite_box {
    struct invite_origin origin;
    enum invite_state state;
    uint64_t readers; /* The number of readers that are due. */
    uint64_t ticket;  /* The number of the latest request. */
    int thread;       /* The thread of the latest request; 0: unknown. */
    struct buf key;
};

/* Only administrators make requests, and the kernel reuses the numbers of namespaces, so there are few boxes. */
struct invite_boxes {
    struct invite_box *all;
    unsigned n;
    uint64_t last_ticket;
};

/* Begins a request, and returns its ticket, which is never 0. A thread that repeats its own failed request, as after a
 * typing error, still expects only one reader. */
uint64_t invite_boxes_ask(struct invite_boxes *b, struct invite_origin origin, int thread);
/* Stores the result of a request: a copy of `key`, which is empty after a failure. Only the first result counts. */
void invite_boxes_answer(struct invite_boxes *b, uint64_t ticket, struct bytes key);
/* Stores a key that the next reader gets, unless a new request comes first. The origin must have no requests. */
void invite_boxes_inherit(struct invite_boxes *b, struct invite_origin origin, struct bytes key);

enum invite_outcome { INVITE_TAKEN, INVITE_NO_KEY, INVITE_AMBIGUOUS };
/* Counts a reader. With INVITE_TAKEN it moves the key to `ret_key`, which must hold no memory. */
enum invite_outcome invite_boxes_take(struct invite_boxes *b, struct invite_origin origin, struct buf *ret_key);

void invite_boxes_release(struct invite_boxes *b);
void invite_boxes_archive(struct archive *a, struct invite_boxes *b);
void invite_origin_archive(struct archive *a, struct invite_origin *origin);
void invite_key_release(struct buf *key); /* Erases the key from memory, and releases the buffer. */

#endif
