/* A request to a shard. Each field has one meaning, and a field that an operation does not name is ignored.
 * wire/fields_kv.c maps the fields to the numbers that are sent and logged. */
#ifndef RGKV_KV_REQUEST_H
#define RGKV_KV_REQUEST_H

#include "kv/ops.h"
#include "rows/attr.h"
#include "rows/key.h"

enum kv_flag {
    KV_CREATE_ONLY = 1 << 0, /* EXISTS if the key exists. */
    KV_IF_VERSION = 1 << 1,  /* VERSION unless the key has `version`; 0: it must not exist. */
    KV_MUST_EXIST = 1 << 2,  /* PUT, APPEND: NOT_FOUND instead of creating the file. */
    KV_TRUNCATE = 1 << 3,    /* PATCH, UPLOAD_WRITE: sets the size to `new_size` before the ranges are written. */
    KV_CLEAR_SUID = 1 << 4,  /* The writer is not root, so the write clears setuid and setgid. */
    KV_UPLOADED = 1 << 5,    /* PUT: the value is `upload`, and `data` is empty. */
    KV_IF_EMPTY = 1 << 6,    /* PUT: VERSION if the file exists and is not empty. */
    /* The request is for the file `ino`. Since FORMAT_INODES see kv_by_number; PUT, HARD_LINK and UPLOAD_… need that
     * format. Before it: PATCH, SETATTR and XATTR_… follow a rename within the shard, or are NOT_FOUND; GET with
     * KV_IF_VERSION reads that file; STAT and APPEND follow a rename if they can, and else use the key. */
    KV_IF_INO = 1 << 7,
    /* LIST of the root: a struct kv_part for `shard` and for the group's next shards, as far as a page goes.
     * TIME: the data has le32 shard, le64 time for each shard that the group serves. STAT of the root: see root.h. */
    KV_ALL_SHARDS = 1 << 8,
    KV_AS_INO = 1 << 9,  /* PUT, APPEND: a file that this creates gets the number `new_ino`, from KV_NUMBERS. */
    KV_PARENT = 1 << 10, /* STAT: of the key's directory. IS_DIR: that is the root. */
    /* With KV_IF_INO: the file must be at the key. The node adds this flag for a mount that may see only one directory,
     * so that it cannot follow a file out of it or guess numbers (auth/access.h). */
    KV_HERE = 1 << 11,
    KV_FOLLOWS_REDIRECTS = 1 << 12, /* The client understands ELSEWHERE (FORMAT_REDIRECTS). */
    KV_NAME_REDIRECTED = 1 << 13,   /* The client has followed one, so this may not be the shard of the key. */
    /* PUT: the value shares the rows of the file `key2`, and `data` is empty. STALE: that file does not match `clone`,
     * or cannot be cloned; CROSS_SHARD. The client then copies the bytes. See also kv_clones_prefix. */
    KV_CLONE = 1 << 14,
    /* LIST: the reply begins with the key's last `list.path_dirs` directories, the listed one included. It also lists
     * `list_after` itself, and reports `indexed` for directories. */
    KV_PATH_LOOKUP = 1 << 15,
    KV_CHOWN = 1 << 16,       /* SETATTR of a file: clears setuid and setgid before `set` is applied. */
    KV_BASE_BEFORE = 1 << 17, /* PUT, PATCH, APPEND: the reply has `base_before`. */
    /* With kv_by_number: the client has followed an ELSEWHERE, so a shard without the file does not send it back. */
    KV_NUMBER_REDIRECTED = 1 << 18,
    KV_SHARED_ONLY = 1 << 19, /* LOCK: the claim gets no exclusive holdings. The node adds it for a read-only key. */
    KV_ONLY_NAME = 1 << 20,   /* LIST with KV_ALL_SHARDS in a snapshot: lists only the name `list_after`. */
    /* RENAME_TARGET: the data ends with the file's lifetime. LOCK_LIST: ephemeral files are listed, too. */
    KV_LIFETIMES = 1 << 21,
    KV_MAY_WAIT = 1 << 22, /* WATCH_POLL: the leader may hold it until there are events. */
    /* For watchers (watch/protocol.h; FORMAT_RECOVERY). */
    KV_UNCLOSED = 1 << 23, /* PUT, APPEND, PATCH: no close of the file comes with this write. */
    KV_CLOSED = 1 << 24,   /* SETATTR without `set`: a writer has closed the file, which does not change. */
    /* For holes; all need `large`. With one of the first two a PATCH has no ranges and no KV_TRUNCATE. */
    KV_PUNCH = 1 << 25, /* PATCH: `span` becomes zeros, as far as the file goes. PUT: chunks of zeros become holes. */
    KV_GROW = 1 << 26,  /* PATCH: a shorter file gets the size `span.to`. */
    /* GET: the reply has no bytes of the file, but le64 from, to: its first run of data from `offset` on. Both are the
     * size if only a hole follows. */
    KV_EXTENT = 1 << 27,
    KV_KNOWS_VOLUMES = 1 << 28, /* Every change has it since FORMAT_VOLUMES. A mount may then create its volume. */
    /* With kv_by_number: the file may also be removed or nameless (pin/protocol.h; FORMAT_LARGE). A change pins it, and
     * has the errors of KV_PIN. KV_LOCK does not. */
    KV_NAMELESS = 1 << 29,
    KV_CLEAR_SGID = 1 << 30, /* XATTR_SET: the caller is not in the file's group, so setgid goes. It needs `acls`. */
};
/* GET (FORMAT_ABSENCES): lists the unreserved holes in at most `length` regions from `offset` on. The reply covers only
 * whole regions, and at least one. Its data is: le64 the end of the reserved ranges (V11), le32 the chunk at which the
 * list ends, and then le32 from, to (in chunks) for each run of holes. */
#define KV_HOLE_MAP (KV_EXTENT | KV_PUNCH)
#define HOLE_MAP_REGION_BYTES (256u << 20)
enum { KV_SET_MODE = 1, KV_SET_UID = 2, KV_SET_GID = 4, KV_SET_ATIME = 8, KV_SET_MTIME = 16, KV_SET_ALL = 31 };

#define KV_NUMBERS_MAX 65536u
#define KV_STAMPS_MAX 16u /* The logged times in the data of a KV_TIME. */

struct kv_range {
    uint64_t offset;
    uint32_t len;
};

struct kv_span {
    uint64_t from, to; /* Offsets; `to` is the first byte behind it. */
};

/* A commit that does not match what was uploaded is STALE and changes nothing. */
struct kv_upload {
    uint64_t id;
    uint64_t pieces; /* Number of KV_UPLOAD_WRITE. */
    uint64_t length; /* Size of the value. Bytes that were not written are zeros. */
    uint64_t hash;   /* Sum of kv_piece_hash over the pieces, modulo 2^64. */
};

struct kv_clone {
    uint64_t ino, version;
};

/* The shard that had a top-level name when the sender last heard of it. */
struct kv_shard_hint {
    bool known;
    uint64_t shard;
};

/* The cross-shard rename that a step belongs to. */
struct kv_intent_ref {
    uint64_t source, number; /* The intent's shard and its number there. KV_SETTLE is in that shard: no `source`. */
    uint64_t floor;          /* RENAME_TARGET: the source has settled all lower numbers with this target. */
    uint64_t outcome;        /* SETTLE, and RENAME_TARGET that aborts: an enum rgkv_err. */
    uint64_t redirect;       /* RELEASE: the number of the intent that made it; 0: any number below `number`. */
};

/* The file that a cross-shard rename brings. Mode, owner and times are in the request. */
struct kv_target {
    uint64_t type; /* An enum kv_type. */
    uint64_t ino, size;
    uint64_t version, base; /* In the old shard. 0 before FORMAT_INODES. */
    uint64_t origin;        /* Also in the old shard. It needs FORMAT_FOLLOWERS. */
    uint64_t client;        /* It has asked for the rename. 0 before FORMAT_WATCHES. */
    uint64_t skipped;       /* The bytes of a hole right before the range. It needs `large`. */
};

/* What a replica must have applied to serve a local read. The owner of a volume names its token and a batch (V14;
 * FORMAT_PAGES). Any other client names a version (P150; FORMAT_LOCAL_FILES). All 0 in other requests. */
struct kv_local_read {
    uint64_t token;   /* Of the sender's volume. */
    uint64_t batch;   /* The last one that the store has confirmed to the sender. Not 0. */
    uint64_t version; /* GET with kv_by_number: the reply shows exactly this version of the file, or is an error. */
};

/* Hints from the caller of a GET or a STAT to the client engine. They are never sent. */
struct kv_read_hints {
    uint64_t file_bytes; /* The size of the file, or 0 if the caller does not know it. */
    /* The caller can handle a reply that arrives after another reply with a newer version of the file. Only then may
     * the local node serve a read of the newest version. */
    bool may_be_overtaken;
    /* The caller's own client holds the file (P154). Neither the cache nor the local node may answer, because they may
     * have the unfinished value. */
    bool is_held;
    /* STAT: the caller shows a directory's times as if its own buffered creations were stored, and ignores its version.
     * The cache may then answer while such creations are in flight (P166). */
    bool foresees_creations;
};

static inline bool kv_flags_ask_hole_map(uint32_t flags) { return (flags & KV_HOLE_MAP) == KV_HOLE_MAP; }

/* When the descriptor that makes a change was opened (volume/rolled_back.c; FORMAT_HISTORIES). {0}: there is none. */
struct kv_opened {
    uint64_t shard, time_us; /* The file's shard at that moment, and its newest logged time that the client knew. */
    uint64_t wall_ns;        /* The client's wall clock. It is not 0. */
};

/* Bytes and ranges are borrowed. Numbers come from outside: only kv_request_check makes them trustworthy. */
struct kv_request {
    uint64_t client, seq; /* The sequence counts from 1 for each client and shard; reads have 0. */
    uint64_t floor;       /* The client has finished or abandoned every lower sequence. */
    uint64_t born_us;     /* The newest shard time that the client knew when it first sent the request (P5). */
    uint32_t shard;
    enum kv_op op;
    uint32_t flags, set;
    bool large;    /* The sender knows holes, and sizes beyond OLD_VALUE_BYTES_MAX (FORMAT_LARGE). */
    bool acls;     /* The sender knows `security` in attributes (rights.h; FORMAT_APPLICATIONS). */
    bool follows;  /* The sender knows `origin` in attributes. Its view has FORMAT_FOLLOWERS; the group need not. */
    bool reserves; /* PATCH: `span` counts as allocated (V11). Only a batch makes such a request; it is never sent. */
    /* For the buffered writes of a shared mount (usage/margin.h; FORMAT_MARGINS). */
    /* PUT, PATCH: the reply has `margin_bytes`. From FORMAT_HOLDS on, UPLOAD_WRITE and STAT may ask, too. Such a STAT
     * reports the margin also with NOT_FOUND, and fails with OWNED in another mount's volume. */
    bool asks_margin;
    /* PATCH: the program cannot get an error any more, so the overdraft and the reserve apply. From FORMAT_HOLDS on
     * also for PUT, UPLOAD_OPEN and UPLOAD_WRITE. */
    bool acknowledged;
    bool omits_zeros; /* GET: the sender can decode a reply without its runs of zeros (FORMAT_LOCAL_FILES). */
    struct bytes key;
    union { /* The operation selects one. */
        struct bytes key2, xattr_name, list_after;
    };
    struct bytes data;
    struct bytes lease;   /* The client caches (cache/read_lease.h). Empty: it does not. */
    struct bytes fence;   /* The locks under which it was made (lock/fence.h). Empty: none. */
    uint64_t within;      /* Inode number of a directory; all outside it is NOT_FOUND (FORMAT_INODES). 0: no limit. */
    uint64_t max_bytes;   /* The credential's limit for `within` (usage/limits.h). 0: none. */
    uint64_t fs_snapshot; /* Id of the snapshot that is read or cloned from (snapshot/fs_snapshot.h). 0: none. */
    int64_t now_ns;       /* The client's wall clock: the ctime, and the mtime of a write. */
    /* The next two need FORMAT_HOLDS. */
    int64_t parent_ns; /* PUT: the time for the directory if the file is created. 0: `now_ns`. */
    uint64_t hold;     /* PUT, PATCH, APPEND, RENAME, RENAME_TARGET: the client's hold on the file (P154). 0: none. */

    uint32_t mode, uid, gid; /* The mode has permission bits only (07777). */
    uint32_t umask;          /* For a new file whose directory has no default list. It needs `acls`. */
    int64_t atime_ns, mtime_ns;
    uint64_t root_changes; /* SETATTR of the root's mtime: see kv_root_setattr. */

    uint64_t version;        /* KV_IF_VERSION */
    uint64_t ino;            /* KV_IF_INO */
    uint64_t new_ino;        /* KV_AS_INO */
    uint64_t new_size;       /* KV_TRUNCATE */
    uint64_t n_numbers;      /* NUMBERS */
    uint64_t reports_hash;   /* LOCK_RENEW: see lock/protocol.h. */
    uint64_t offset, length; /* GET */
    /* GET, LIST with `lease`: the maximum number of small files whose values the facts include (cache/facts.h).
     * STAT: the size of the largest directory whose listing they include. The sender's view must have FORMAT_KEYS, but
     * the group need not. */
    uint64_t batch_files;
    struct {
        uint64_t names_max; /* 0: a full page. */
        uint64_t path_dirs; /* KV_PATH_LOOKUP */
    } list;
    unsigned n_ranges; /* PATCH, UPLOAD_WRITE, RENAME_TARGET */
    const struct kv_range *ranges;
    struct kv_span span;            /* PATCH with KV_PUNCH or KV_GROW */
    struct kv_upload upload;        /* KV_UPLOADED; UPLOAD_WRITE and UPLOAD_DROP have only the id. */
    struct kv_clone clone;          /* KV_CLONE */
    struct kv_shard_hint key2_hint; /* RENAME, and SETTLE with ELSEWHERE: for the top-level name of the target. */
    struct kv_intent_ref intent;    /* RENAME_TARGET, SETTLE, RELEASE */
    struct kv_target target;        /* RENAME_TARGET */
    struct kv_local_read local;     /* GET, STAT, LIST, XATTR_GET and XATTR_LIST */
    struct kv_opened opened;        /* Only if kv_changes_contents(). */
    struct kv_read_hints hints;     /* GET, STAT */
};

static inline bool kv_is_local_read(const struct kv_request *q) { return q->local.token || q->local.version; }

/* True for the operations by which a descriptor writes to its file, or changes its size. */
static inline bool kv_changes_contents(const struct kv_request *q)
{
    return q->op == KV_PUT || q->op == KV_PATCH || q->op == KV_APPEND || q->op == KV_SETATTR;
}

static inline bool kv_has_key2(const struct kv_request *q)
{
    return kv_op_info(q->op)->keys == KV_KEYS_TWO || q->flags & KV_CLONE;
}
static inline bool kv_allocates(const struct kv_request *q)
{
    return q->op == KV_PATCH && (q->flags & (KV_PUNCH | KV_GROW) || q->reserves);
}
/* Such a clone has only the first `new_size` bytes of its source. STALE: the source is shorter. */
static inline bool kv_clones_prefix(const struct kv_request *q)
{
    return q->op == KV_PUT && q->large && q->flags & KV_CLONE && q->flags & KV_TRUNCATE;
}
/* The attributes as the sender of `q` can decode them. */
static inline struct kv_attr kv_attr_for(const struct kv_request *q, struct kv_attr a)
{
    a.hole_bytes = q->large ? a.hole_bytes : 0;
    a.security = q->acls ? a.security : 0;
    a.origin = q->follows ? a.origin : 0;
    return a;
}
const char *kv_op_name(uint32_t op); /* "put". NULL for an operation that clients do not send. */

/* Since FORMAT_INODES such a request reaches the file `ino` or is NOT_FOUND. Its key is only a hint for routing, and it
 * creates nothing. But a file in the root that was never renamed is found by its name alone. */
static inline bool kv_by_number(const struct kv_request *q)
{
    bool may_use_key = q->op == KV_STAT || q->op == KV_GET || q->op == KV_APPEND;
    return q->flags & KV_IF_INO && !(q->flags & KV_HERE) && (!may_use_key || q->flags & KV_MUST_EXIST);
}

/* The checks that need no state: OK, INVALID, NAME_TOO_LONG, TOO_LARGE, CROSS_SHARD, RANGE. */
MUST_USE enum rgkv_err kv_request_check(const struct kv_request *q, uint32_t nshards);
uint32_t kv_request_format(const struct kv_request *q); /* The oldest format that has all that the request uses. */
uint64_t kv_piece_hash(const struct kv_request *piece);
uint32_t kv_mode_cleared(uint32_t mode); /* The mode after KV_CLEAR_SUID. */
/* The same for a stored file. With an access control list, its mask counts as the group's bits. */
static inline uint32_t kv_attr_mode_cleared(const struct kv_attr *a)
{
    return a->mode & kv_mode_cleared(security_mode(a->mode, a->security));
}

#endif
