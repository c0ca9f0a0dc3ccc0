/* Makes an owned volume, the *target*, equal to a directory of a snapshot, the *source*. Pure.
 *
 *     mirror_new ──▶ survey ──▶ MIRROR_SURVEYED ──mirror_apply──▶ move ──▶ prune ──▶ fill ──▶ MIRROR_EQUAL
 *                       ▲                                          │
 *                       └────────── a directory has moved ─────────┘
 *
 * The survey only compares listings. The move renames directories back. The prune removes and shrinks files, so
 * afterwards the usage only grows, up to the source's. The fill adds what is missing, and sets attributes.
 *
 * A mirror has no persistent state. It may be freed at any time, and a new mirror continues the work, even from another
 * source. Nothing else may change the volume's files meanwhile. The ctimes and the top directory's settings are not
 * restored. A copied file lacks the ranges that fallocate reserved in its holes or beyond its end. A changed file gets
 * the snapshot's lifetime in place of its own (kv/lifetime.h); for that the volume must have been taken `for_rollback`.
 *
 * Memory grows with the depth of the tree, and by about 200 bytes for each file with hard links.
 *
 * After any input the caller submits requests from mirror_next() until it returns false, and also drives the volume. */
#ifndef RGKV_CLIENT_MIRROR_MIRROR_H
#define RGKV_CLIENT_MIRROR_MIRROR_H

#include "client/mirror/source.h"
#include "client/volume/volume.h"

struct mirror;

/* `v` must be owned, and must outlive the result. The survey keeps up to `cache_bytes` of differences, so that the
 * later passes need not list those directories again. */
struct mirror *mirror_new(struct volume *v, const struct mirror_source *source, uint64_t cache_bytes);
void mirror_free(struct mirror *m);  /* Cancels volume calls, and forgets requests in flight. NULL is fine. */
void mirror_apply(struct mirror *m); /* Only in MIRROR_SURVEYED. */

enum mirror_state {
    MIRROR_WORKING,
    MIRROR_SURVEYED, /* Nothing has changed yet, and `cost` is complete. */
    MIRROR_EQUAL,    /* The store has all changes. */
    MIRROR_FAILED,
};

struct mirror_status {
    enum mirror_state state;
    enum rgkv_err err; /* STALE: the snapshot was dropped. NOT_FOUND: it lacks the directory. Or any call's error. */
    const char *why;   /* A sentence, or "". It borrows from `m`. */
    bool surveys;      /* `cost` is still growing. */
    struct mirror_cost cost;
    uint64_t done_bytes; /* Of `cost.total_bytes`. */
};
struct mirror_status mirror_status(const struct mirror *m);

struct mirror_request { /* A read, or the setting of a private flag. Valid until the next call on the mirror. */
    uint64_t id;        /* Ids begin at 1. */
    struct kv_request kv;
};
/* `now_ns` is the wall clock, for the ctimes. */
bool mirror_next(struct mirror *m, uint64_t now_us, int64_t now_ns, struct mirror_request *ret_r);
void mirror_replied(struct mirror *m, uint64_t id, const struct client_effect *done);
void mirror_call_done(void *tag, const struct volume_result *r); /* Takes the VOLUME_DONE of a mirror's call. */

#endif
