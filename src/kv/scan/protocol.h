/* The requests that read a whole tree (FORMAT_KEYS; P162).
 *
 *     client                                   shard
 *       ── KV_SNAPSHOT_LEASE: take ─────────────▶  logged: the shard keeps its current rows for SNAPSHOT_LEASE_US
 *       ── KV_SCAN of that snapshot ────────────▶
 *       ◀─ a page of entries ────────────────────
 *       ── KV_SCAN, after the page's last entry ▶
 *       ── KV_SNAPSHOT_LEASE: renew, or drop ───▶  logged
 *
 * A KV_SCAN visits the file or directory `key` and all that is below it, depth first and in the byte order of the
 * names. The empty key stands for the names that `shard` has in the root. A scan follows no symbolic link. Each page is
 * consistent, and with a snapshot all pages show the same point in time. Nodes keep no state between pages.
 *
 * A *leased snapshot* is a snapshot of one shard (snapshot/fs_snapshot.h) that the controller does not know. It ends by
 * itself, so any reader may take one. Taking it also starts the shard's history for watches (watch/protocol.h).
 *
 * Each *holder* has its own limit, so that no tenant can lock out another. The holder is the request's `within`.
 * Requests without one form two holders: those with KV_SHARED_ONLY, which a node sets for a read-only credential, and
 * the rest. */
#ifndef RGKV_KV_SCAN_PROTOCOL_H
#define RGKV_KV_SCAN_PROTOCOL_H

#include "kv/txn/txn.h"

#define SCAN_NEEDS_UPGRADE FORMAT_NEEDED("this command needs", FORMAT_KEYS)

/* ---- KV_SNAPSHOT_LEASE ---- */

#define SNAPSHOT_LEASE_US 30000000u
#define LEASED_SNAPSHOTS_MAX 256u        /* Of one holder in one shard. */
#define LEASED_SNAPSHOT_BIT (1ull << 63) /* In the id. The controller's ids lack it. */
static inline bool snapshot_is_leased(uint64_t id) { return id & LEASED_SNAPSHOT_BIT; }

enum snapshot_lease_action {
    SNAPSHOT_LEASE_TAKE,  /* EXISTS; NO_LOCKS: the holder has LEASED_SNAPSHOTS_MAX. */
    SNAPSHOT_LEASE_RENEW, /* STALE: the lease has ended. */
    SNAPSHOT_LEASE_DROP,
};

/* The data of the request, which has no key. The client chooses a random id, so that no other client can guess it. */
struct snapshot_lease {
    enum snapshot_lease_action action;
    uint64_t id;
};
void snapshot_lease_put(struct buf *out, const struct snapshot_lease *l);
MUST_USE bool snapshot_lease_parse(struct bytes in, struct snapshot_lease *ret_l);

/* ---- KV_SCAN ---- */

#define SCAN_PAGE_NAMES_MAX 1024u
#define SCAN_PAGE_BYTES_MIN 8192u
#define SCAN_PATH_BYTES_MAX 4096u

/* The data of the request. Paths are borrowed, and lead from its key. The errors are those of a path's lookup, DENIED
 * for the key itself, and STALE if the shard lacks the snapshot, or if a directory has since been moved or closed so
 * that the scan cannot go on without showing what the caller may not read. */
struct scan_request {
    struct txn_caller caller;
    bool applies_acls;             /* Otherwise the safe mode (kv/rights.h) stands in for a file's ACL. */
    bool has_values;               /* The page has the contents of files, and the targets of symbolic links. */
    uint64_t snapshot;             /* A leased snapshot, or 0 for the current state. */
    uint32_t names_max, bytes_max; /* The limits of the page. Larger values are clamped to the maximum. */
    struct bytes prefix;           /* Selects the names directly in `key` that begin with these bytes. */
    struct bytes hidden; /* The paths that are DENIED to the caller whatever their modes are, each with a NUL. */
    /* A later page continues after the path `after`. If `offset` is not 0, it resumes that file's value at `offset`. */
    bool continues;
    struct bytes after;
    uint64_t offset;
};
void scan_request_put(struct buf *out, const struct scan_request *s);
MUST_USE bool scan_request_parse(struct bytes in, struct scan_request *ret_s);

/* The data of the reply is this head, followed by entries. `more` in the reply is not used. */
struct scan_page {
    uint64_t revision; /* A watch that resumes after this revision gets all later changes. */
    uint32_t shard, nshards;
    bool has_more; /* The scan continues after the last entry. */
};
#define SCAN_PAGE_HEAD_BYTES 17u
void scan_page_put(struct buf *out, const struct scan_page *p);
struct scan_page scan_page_read(struct reader *r); /* Clears r->ok if it is malformed. */

struct scan_entry {
    /* DENIED: the caller may not read the file, or list and enter the directory. DAMAGED: bytes of the file are lost.
     * NAME_TOO_LONG: paths in the directory could exceed SCAN_PATH_BYTES_MAX, so it is not entered.
     * NOT_FOUND: the entry is a placeholder, which only marks where the next page begins. */
    enum rgkv_err err;
    struct bytes path;   /* Empty for the request's key itself. */
    struct kv_attr attr; /* Only type, mode, size, version and ino. */
    uint32_t ttl_s;      /* The time to live that a copy of the file gets now (LIFETIME_KEPT_XATTR), or 0. */
    bool is_removable;   /* The modes allow the caller to remove the name. */
    uint64_t offset;     /* Of `data` in the value. A value that ends beyond the page continues in the next one. */
    struct bytes data;
};
#define SCAN_ENTRY_HEAD_BYTES 49u /* The size of an encoded entry without its path and data. */
void scan_entry_put(struct buf *out, const struct scan_entry *e);
bool scan_entry_next(struct reader *r, struct scan_entry *ret_e); /* False: at the end, or r->ok is false. */
/* Makes `s` the request for the page that follows this entry. It borrows the entry's path. */
void scan_request_continue(struct scan_request *s, const struct scan_entry *last);

#endif
