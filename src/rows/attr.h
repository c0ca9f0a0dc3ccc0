/* The attributes of a file, as rows store them and replies carry them. */
#ifndef RGKV_ROWS_ATTR_H
#define RGKV_ROWS_ATTR_H

#include "base/bytes.h"

enum kv_type { KV_FILE = 1, KV_DIR, KV_LINK };

/* What a file's extended attributes mean for its rights (kv/rights.h; FORMAT_APPLICATIONS). */
enum {
    SECURITY_WITHHELD = 077, /* The bits of the mode that are not in the safe mode. */
    SECURITY_ACCESS_ACL = 1 << 6,
    SECURITY_DEFAULT_ACL = 1 << 7,
    SECURITY_CAPABILITY = 1 << 8,
    SECURITY_PRIVATE = 1 << 9,                             /* kv/private.h; FORMAT_RESERVES. */
    SECURITY_ROLLBACK = 1 << 10,                           /* kv/volume/rollback_mark.h; FORMAT_ROLLBACK. */
    SECURITY_MARKS = SECURITY_PRIVATE | SECURITY_ROLLBACK, /* No stored attribute gives these. A listing lacks them. */
    SECURITY_ACLS = SECURITY_ACCESS_ACL | SECURITY_DEFAULT_ACL,
    SECURITY_ALL = SECURITY_WITHHELD | SECURITY_ACLS | SECURITY_CAPABILITY | SECURITY_MARKS,
};
/* The mode that goes with the file's list. Only a reader that enforces the list may use it. */
static inline uint32_t security_mode(uint32_t safe_mode, uint16_t security)
{
    return safe_mode | (security & SECURITY_WITHHELD);
}

#define KV_LINKS_SOME 2u
struct kv_attr {
    enum kv_type type;
    uint32_t mode, uid, gid; /* With an access control list, the mode is its safe mode. */
    uint16_t security;       /* SECURITY_…. Sent only in reply to a request with `acls`. */
    uint64_t size;
    uint64_t hole_bytes; /* The part of `size` that takes no space. Sent only in reply to a request with `large`. */
    uint64_t version;    /* Revision of the last change. It always grows, also when the shard moves. */
    /* The value has only grown since this version, so bytes that were read from any later version are still valid.
     * A listing has 0 here. */
    uint64_t base;
    /* If the value was changed in place: the version in which it was last replaced, which is below `base`. Otherwise 0,
     * as always before FORMAT_FOLLOWERS and in a listing. Sent only in reply to a request with `follows`. */
    uint64_t origin;
    uint64_t ino; /* Unique in the cluster (kv/fs/numbers.c). Puts and renames keep it. */
    int64_t atime_ns, mtime_ns, ctime_ns;
    uint32_t links; /* Number of names; 0 means one. A listing has KV_LINKS_SOME for more than one. */
    bool xattrs;    /* The file has extended attributes. Clients get it only in listings and facts. */
    bool indexed;   /* The inode index has the file, so its number finds it. Not sent in a listing. */
    bool alias;     /* The row is one of several names of the file `ino` (kv/fs/links.c). Not sent to clients. */
};

/* True if the file is at that version, or has only grown since, so that it still has all bytes of that version. */
static inline bool kv_attr_continues(const struct kv_attr *a, uint64_t version)
{
    return a->base <= version && version <= a->version;
}
/* The version in which the value was last replaced, by a Put or by a truncation to 0 (P155). */
static inline uint64_t kv_attr_origin(const struct kv_attr *a) { return a->origin ? a->origin : a->base; }
static inline uint64_t kv_attr_allocated(const struct kv_attr *a) { return a->size - MIN(a->hole_bytes, a->size); }

/* The attributes that KV_SETATTR stored for the root (kv/root.h). */
struct kv_root_attrs {
    uint64_t version; /* Revision of the last KV_SETATTR, or 0. */
    uint32_t set;     /* KV_SET_… of the attributes that were ever set. */
    uint32_t mode, uid, gid;
    int64_t atime_ns, mtime_ns, ctime_ns;
    uint64_t changes; /* mtime_ns is valid until the sum of all shards' changes exceeds this. */
};
void kv_root_attrs_encode(const struct kv_root_attrs *a, struct buf *out);
void kv_root_attrs_decode(struct reader *r, struct kv_root_attrs *ret_a); /* Clears r->ok if bytes are missing. */

#endif
