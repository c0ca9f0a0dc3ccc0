/* What clients and groups send each other about read leases (FORMAT_READ_LEASES; P43 to P46). A `_read` function clears
 * r->ok if its input is malformed.
 *
 * A read lease names a *lease key*: an inode number, or the hash of a name in the root. It promises that the inode's
 * attributes, extended attributes and contents are current; a directory's contents are its names. A client has one
 * *stream* with the leader of each group. All its leases there belong to that stream, and end with it.
 *
 *     client                                     leader
 *       ── KV_CACHE_RENEW ───────────────────────▶   every 0.4 s; a confirmation counts for 1 s from its first copy
 *       ── a read, with the stream ──────────────▶
 *       ◀─ the reply, with facts ─────────────────   each fact grants a lease on its key
 *                                                    another client's change is applied; the shard's replies are held
 *       ◀─ MSG_RECALL ────────────────────────────
 *       ── KV_CACHE_RENEW, acknowledging it ─────▶   the held replies go out */
#ifndef RGKV_KV_CACHE_READ_LEASE_H
#define RGKV_KV_CACHE_READ_LEASE_H

#include "rows/attr.h"

#define READ_LEASE_RENEW_US 400000u
#define READ_LEASE_US 1000000u
/* A leader waits so much longer, from the arrival of the last confirmed renewal: for clocks that differ, and for a
 * kernel that starts a timeout late. */
#define READ_LEASE_MARGIN_US 30000u
#define READ_LEASE_KERNEL_MARGIN_US 900000u

#define FACTS_BYTES_MAX (2u << 20)
#define SUSPENDED_KEYS_MAX 5u
/* The limits of one batch (kv_request.batch_files). The bytes are those of its values. */
#define READ_BATCH_FILES_MAX 1024u
#define READ_BATCH_BYTES_MAX (512u << 10)
/* A listing includes ACLs of up to this size. The root has no batches, so its listing includes such values too. */
#define READ_TINY_BYTES 256u

/* No inode number is this small, but two names may share a key. */
static inline uint64_t lease_key_of_root_name(struct bytes name) { return hash64(name) >> 14 | 1; }

/* ---- kv_request.lease ---- */

struct lease_request {
    uint64_t stream;
    /* Of a change: the leases that the client does not use until it has the reply. The leader does not recall them
     * from this client, if `stream` is still its stream. */
    unsigned n_suspended;
    uint64_t suspended[SUSPENDED_KEYS_MAX];
};
#define LEASE_REQUEST_BYTES_MAX (8u + 8u * SUSPENDED_KEYS_MAX)
void lease_request_put(struct buf *out, const struct lease_request *q);
MUST_USE bool lease_request_parse(struct bytes in, struct lease_request *ret_q); /* Empty input gives stream 0. */

/* ---- facts: what a read has seen, or what a change has done ---- */

enum fact_kind {
    FACT_ATTR = 1,  /* The inode `key` has `attr`, with `base`, `links`, `indexed` and `xattrs`. */
    FACT_NAME,      /* In the directory `key`, `name` leads to `ino`; 0: to nothing. */
    FACT_PAGE,      /* The facts before it have all names of `key` from the request's `list_after` up to `name`. */
    FACT_LAST_PAGE, /* The same, up to the directory's end. A change reports it for a new directory. */
    FACT_GONE,      /* Of a change: the inode `key` is no longer in this shard, or is about to leave it. */
    FACT_UNCHANGED, /* Of a change: it has left the suspended lease `key` alone. */
    FACT_VALUE,     /* Of a batch: `value` is the whole value of the file in the FACT_ATTR right before it. */
    FACT_SHARD,     /* Of a listing of the root: the facts that follow are about the shard `key`. */
    FACT_ACL,       /* Of a listing: `value` is the access ACL of the file in the last FACT_ATTR. */
};

struct fact {
    enum fact_kind kind;
    uint64_t key;
    struct kv_attr attr;
    struct bytes name, value; /* Borrowed. */
    uint64_t ino;
};
void fact_put(struct buf *out, const struct fact *f);
void fact_read(struct reader *r, struct fact *ret_f);

/* kv_reply.facts is empty, or this head and facts. They are about keys that the client has leases on from now on,
 * except for FACT_GONE and FACT_SHARD. The reply to a change has the facts of its suspended keys in the order in which
 * they happened, and those of the inode that it created. The client drops a suspended lease that no fact names. */
struct facts_head {
    uint64_t gid, stream;
    uint64_t number; /* Of the stream's newest recall when the facts were true. */
};
void facts_head_put(struct buf *out, const struct facts_head *h);
void facts_head_read(struct reader *r, struct facts_head *ret_h);

/* ---- recalls ---- */

enum recall_kind {
    RECALL_KEY = 1, /* The lease on `key` ends. */
    RECALL_NAME,    /* The same, because `name` in it has changed. Only a client with kernel timeouts gets these. */
    RECALL_SHARD,   /* All leases in `shard` end. */
    RECALL_ALL,     /* All leases of the stream end. */
};

struct read_recall {
    enum recall_kind kind;
    uint64_t key;
    uint32_t shard;
    struct bytes name; /* Borrowed. */
};
void read_recall_put(struct buf *out, const struct read_recall *recall);
void read_recall_read(struct reader *r, struct read_recall *ret_recall);

/* MSG_RECALL is this head and recalls. A stream numbers its recalls 1, 2, 3, and so on. */
struct recalls_head {
    uint64_t gid, stream;
    uint64_t first; /* The number of the first recall that follows. */
};
void recalls_head_put(struct buf *out, const struct recalls_head *h);
void recalls_head_read(struct reader *r, struct recalls_head *ret_h);

/* ---- KV_CACHE_RENEW ---- */

enum stream_flag {
    STREAM_KERNEL = 1,  /* The client gives timeouts to its kernel. It is fixed for the life of a stream. */
    STREAM_ABANDON = 2, /* The client has dropped all leases of `stream`, which ends. */
    STREAM_FLAGS_ALL = 3,
};

/* A request that names another stream than the leader's changes no lease, so a late copy does no harm. A request that
 * names the leader's stream promises that the client has dropped the leases of all other streams of the group. */
struct stream_renewal {
    uint64_t gid, stream;
    uint64_t acked; /* The recalls up to this number are carried out. */
    uint8_t flags;
};
void stream_renewal_put(struct buf *out, const struct stream_renewal *q);
MUST_USE bool stream_renewal_parse(struct bytes in, struct stream_renewal *ret_q);

/* The reply is one of these bytes, a struct recalls_head with the leader's stream, and all unacknowledged recalls. */
enum stream_verdict {
    STREAM_CONFIRMED,
    STREAM_UNCONFIRMED, /* The stream is another one, or has unacknowledged recalls. The client renews again at once. */
    STREAM_NONE,        /* The leader has no stream for the client: it was abandoned, or there are too many. */
};

#endif
