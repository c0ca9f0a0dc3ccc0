/* What clients and shards send each other about watches (FORMAT_WATCHES; P54).
 *
 *     client                                  shard
 *       ── KV_WATCH ───────────────────────────▶  logged: the shard keeps a history of its events for WATCH_KEEP_US
 *       ◀─ the shard's revision ────────────────
 *       ── KV_WATCH_POLL: after that revision ─▶  the leader holds it until there are events, or for WATCH_HOLD_US
 *       ◀─ events, and the revision reached ────  after the recalls of read leases have ended
 *       ── KV_WATCH_POLL: after that revision ─▶
 *
 * The history consists of rows, so every later leader and every group that gets the shard has it. A poll names its own
 * position, so it may be lost or repeated, and no node has to remember a watcher.
 *
 * KV_WATCH with a key fails unless that directory exists, or with KV_IF_INO that file. Its data is empty, or the le64
 * revision after which the client resumes; it is STALE if the history lacks events after that one. The version in the
 * reply is the shard's revision. A client that polls the shard already starts further watches with KV_WATCH_JOIN, which
 * is the same as a read.
 *
 * A write counts as the close of its file, too, unless it has KV_UNCLOSED (FORMAT_RECOVERY). Then a later write without
 * that flag, or a KV_CLOSED, reports the close. */
#ifndef RGKV_KV_WATCH_PROTOCOL_H
#define RGKV_KV_WATCH_PROTOCOL_H

#include "kv/watch/event.h"

#define WATCH_HISTORY_EVENTS 65536u
#define WATCH_RESUME_US (3600ull * 1000000u)                /* A history outlives its last poll by so long. */
#define WATCH_KEEP_US (WATCH_RESUME_US + 600ull * 1000000u) /* So a client renews it every ten minutes. */
#define WATCH_HOLD_US 2000000u
#define WATCH_BATCH_US 4000u
#define WATCH_NAMES_MAX 256u /* A change of a file with more names has events for so many. */

/* ---- paths ---- */

/* A path is a sequence of steps, from the top. The steps after WATCH_PATH_NAME_BYTES of names have no name, and the
 * directories after WATCH_PATH_LEVELS are left out. The last step is always whole. */
#define WATCH_PATH_NAME_BYTES 4096u
#define WATCH_PATH_LEVELS 256u
struct watch_step {
    uint64_t dir; /* Inode number of the directory that has the name. 0: the root. */
    struct bytes name;
    bool guarded; /* Not everybody may list and enter the directory. Only then are the next four set. */
    uint32_t mode, uid, gid;
    bool is_private; /* kv/private.h */
};
void watch_step_put(struct buf *out, const struct watch_step *s);
bool watch_step_next(struct reader *r, struct watch_step *ret_s); /* False: at the end, or r->ok is false. */
struct watch_step watch_path_last(struct bytes path);             /* Of an empty path: zeros. */
bool watch_path_passes(struct bytes path, uint64_t dir);

/* ---- records ---- */

/* An event as it is stored and sent. */
struct watch_record {
    enum watch_op op;
    uint64_t revision;
    uint64_t client; /* It has made the change, outside of a transaction; or 0. A reply names no other client. */
    struct watch_file file, other;
    uint64_t size, other_size;
    /* Only the redirect of a top-level name has changed. The directory's own shard has the event of the rename. */
    bool redirect;
    bool crosses;        /* MOVED_IN, MOVED_OUT: the other name is in another shard. */
    bool unclosed;       /* CREATE, WRITE: the request had KV_UNCLOSED. */
    struct bytes at, to; /* Borrowed paths. An empty one is the root, or the directory of watch_record_confine(). */
};
static inline bool watch_op_has_two_places(enum watch_op op) { return op == WATCH_RENAME || op == WATCH_EXCHANGE; }
void watch_record_put(struct buf *out, const struct watch_record *e);
bool watch_record_next(struct reader *r, struct watch_record *ret_e); /* False: at the end, or r->ok is false. */
/* Makes it the event that a watcher sees who sees only the directory `dir`; 0 changes nothing. False: there is none. */
MUST_USE bool watch_record_confine(struct watch_record *e, uint64_t dir);

/* ---- KV_WATCH_POLL ---- */

/* A Bloom filter of what the client watches, so that the leader sends few other events. An empty one passes all.
 * The move of a directory always passes, because the client does not know what is above its watches. */
#define WATCH_FILTER_BYTES_MAX 4096u
enum watch_reach {
    WATCH_NEAR, /* The inode, and the names in it. */
    WATCH_DEEP, /* Everything below it. */
};
void watch_filter_init(struct buf *filter, size_t n_keys);
void watch_filter_add(struct buf *filter, uint64_t ino, enum watch_reach reach);
bool watch_filter_has(struct bytes filter, uint64_t ino, enum watch_reach reach);
bool watch_filter_passes(struct bytes filter, const struct watch_record *e);

struct watch_poll {
    uint64_t after;
    struct bytes filter;
    bool batches; /* The leader collects events for WATCH_BATCH_US before it replies. */
};
void watch_poll_put(struct buf *out, const struct watch_poll *p);
MUST_USE bool watch_poll_parse(struct bytes in, struct watch_poll *ret_p);

/* The reply is this head and records, in the order of their revisions. */
struct watch_page {
    /* The records are all that pass the filter, up to this revision. With `lost`: no poll after a lower one works. */
    uint64_t position;
    bool lost;  /* The history lacks events that the poll asks for. No record follows. */
    bool renew; /* The client should send another KV_WATCH, which needs no key. */
    /* The page is no backlog, and the poll has batched or has waited less than half of WATCH_BATCH_US. */
    bool prompt;
};
#define WATCH_PAGE_HEAD_BYTES 9u
void watch_page_write(uint8_t to[WATCH_PAGE_HEAD_BYTES], const struct watch_page *p);
void watch_page_read(struct reader *r, struct watch_page *ret_p); /* Clears r->ok if it is malformed. */

#endif
