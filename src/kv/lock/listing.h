/* The request and the reply of KV_LOCK_LIST. A leader lists what the mounts have reported in their renewals, so a
 * listing may be one renewal old. Pages are no snapshot: a lock that changes between two may be missing or repeated.
 *
 * A page begins at the request's `shard`, and goes on with the higher shards that the group serves.
 *
 *     request    le64 token, le32 entry: the cursor in that shard; u8 hide_clients; then `within_key`
 *     reply      le32 count, le32 for each shard that ends in this page; u8 more, then le32 shard and the cursor at
 *                which the next page begins; then the entries */
#ifndef RGKV_KV_LOCK_LISTING_H
#define RGKV_KV_LOCK_LISTING_H

#include "kv/lock/protocol.h"

enum lock_entry_kind {
    LOCK_ENTRY_HELD,    /* A program holds the range. */
    LOCK_ENTRY_WAITING, /* A program waits for the range. */
    /* The leader has no report of the mount, which may be dead. The range spans the holdings. No pid and no age. */
    LOCK_ENTRY_HOLDINGS,
    LOCK_ENTRY_OMITTED, /* The session has `n_omitted` more locks than the mount has reported. No path and no range. */
    LOCK_ENTRY_OWNED,   /* With KV_LIFETIMES: the file is ephemeral, and this is its mount. The range is everything. */
};

struct lock_entry {
    enum lock_entry_kind kind;
    uint32_t shard;
    uint64_t client;   /* 0: it is hidden. */
    struct bytes host; /* Borrowed. */
    /* Borrowed. The file's key. Empty: the file has no name any more. */
    struct bytes path;
    uint64_t ino;
    struct lock_range range;
    uint32_t pid, n_omitted;
    uint64_t age_us;
};
void lock_entry_put(struct buf *out, const struct lock_entry *e);
bool lock_entry_next(struct reader *r, struct lock_entry *ret_e); /* False: at the end, or r->ok is false. */

struct lock_cursor { /* The first entry of a page. Sessions are listed in the order of their tokens. */
    uint32_t shard;
    uint64_t token;
    uint32_t entry;
};

struct lock_list_request { /* The node fills in the last two fields for a mount with limited rights (auth/access.h). */
    struct lock_cursor from; /* Its shard is that of the struct kv_request. */
    /* The ids of other clients are left out. A node believes the id that a mount states, so a mount that knows
     * another's id can act in that mount's sessions. */
    bool hide_clients;
    struct bytes within_key; /* Borrowed. With `within`: the key that the paths show for that directory. */
};
void lock_list_request_put(struct buf *out, const struct lock_list_request *q);
MUST_USE bool lock_list_request_parse(uint32_t shard, struct bytes in, struct lock_list_request *ret_q);

struct lock_page {
    struct bytes shards; /* Borrowed. le32 for each shard that ends in this page. */
    bool more;           /* The page ends at `next`. */
    struct lock_cursor next;
    struct bytes entries; /* Borrowed. */
};
void lock_page_put(struct buf *out, const struct lock_page *page);
MUST_USE bool lock_page_parse(struct bytes in, struct lock_page *ret_page);

/* Collects the locks of a whole cluster, with one request for each group unless it has more than a page:
 *
 *     while (lock_scan_request(&scan, &request.shard, &data))
 *         send KV_LOCK_LIST, and pass the data of the reply to lock_scan_reply */
struct lock_scan {
    uint32_t nshards;
    bool *done;              /* For each shard. */
    struct lock_cursor next; /* Its shard is `nshards` at the end. */
    struct buf entries;      /* The result, for lock_entry_next. */
};
void lock_scan_init(struct lock_scan *s, uint32_t nshards);
void lock_scan_release(struct lock_scan *s);
/* Replaces *data with the data of the next request. False: all shards are listed. */
bool lock_scan_request(const struct lock_scan *s, uint32_t *ret_shard, struct buf *data);
MUST_USE bool lock_scan_reply(struct lock_scan *s, struct bytes data); /* False: it is malformed; the scan must end. */

#endif
