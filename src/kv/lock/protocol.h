/* What mounts and groups send each other about locks (FORMAT_LOCKS). All of it travels as the data of requests, replies
 * and notices. A `_read` function clears r->ok if its input is malformed; a `_parse` function returns false, also if
 * bytes are left over.
 *
 * A mount has one *lock session* for each top-level directory in which it locks, and one in each shard for the files
 * directly in the root. The session's *token* is the revision that created it. A session has a *claim* on each file:
 *
 *     holdings    the positions that the mount may lock for its programs without asking. Holdings of different claims
 *                 never conflict. They outlast an unlock. Exclusive holdings of everything are a *delegation*
 *     wants       the positions that programs of the mount wait for. The wants of a file are served in their order
 *
 * A want that conflicts with another claim's holdings is a *recall*. That mount gives up what it does not use, and
 * acknowledges the recall. Only then is a remaining conflict known to be a real lock.
 *
 *     mount A                         shard                           mount B
 *     (delegation)                      ◀── KV_LOCK: a want ─────────
 *       ◀── notice: B's want ──────     ─── status: WANT_RECALLING ─▶
 *     sends its buffered writes
 *       ─── KV_LOCK: less, `seen` ─▶    ─── notice: WANT_GRANTED ───▶  or WANT_BLOCKED, until A gives up more
 *
 * Replies, notices and renewals all carry the whole status of a claim, so any of them may be lost or repeated. */
#ifndef RGKV_KV_LOCK_PROTOCOL_H
#define RGKV_KV_LOCK_PROTOCOL_H

#include "kv/lock/range_set.h"

#define LEASE_RENEW_US 400000u           /* Between two renewals. */
#define LEASE_TRUST_US 4000000u          /* A mount grants locks for so long after it sent a confirmed renewal. */
#define LEASE_EXPIRY_US 9000000u         /* After this silence a session ends as soon as it is recalled. */
#define LEASE_ABANDONED_US 3600000000ull /* After this silence it ends in any case. */
static_assert(2 * LEASE_TRUST_US < LEASE_EXPIRY_US, "a holder has time to stop before its lock passes on");

#define LOCK_HOLDINGS_MAX 4096u /* Ranges of one claim. */
#define LOCK_WANTS_MAX 256u     /* Wants of one claim. */
#define LOCK_RECALLS_MAX 256u   /* Recalls in one status. */
#define LOCK_REPORTS_MAX 4096u  /* Reported locks in one renewal. */
#define LOCK_SESSIONS_MAX 1024u /* Sessions of one mount in directories. */
#define LOCK_HOST_BYTES_MAX 255u
#define LOCK_ROOT 0u                 /* In place of a directory's inode number. */
#define LOCK_OWNER UINT64_MAX        /* The same for an owner session, which has no claims (kv/lifetime.h). */
#define LOCK_VOLUME (UINT64_MAX - 1) /* The same for the owner of a volume (kv/volume/protocol.h). */

/* ---- KV_LOCK ---- */

enum want_flag {
    WANT_OVERTAKES = 1, /* Earlier wants do not delay it. */
    WANT_WHOLE = 2,     /* It conflicts like an exclusive lock of everything, and is granted only as a delegation. */
    WANT_TEST = 4,      /* F_GETLK: it recalls, but it delays no other want, and WANT_GRANTED adds no holdings. */
    WANT_FLAGS_ALL = 7,
};

struct lock_want {
    uint64_t id; /* The mount's choice. A want keeps its place in the queue while each update repeats its id. */
    struct lock_range range;
    uint8_t flags;
};
/* The positions that other claims must not hold. */
static inline struct lock_range lock_want_range(const struct lock_want *w)
{
    return w->flags & WANT_WHOLE ? lock_everything(LOCK_EXCLUSIVE) : w->range;
}

/* The flags of an update need FORMAT_ABSENCES, and apply until the claim's next update. */
enum update_flag {
    /* The claim gets only the positions of its wants. Without this flag it gets all that other claims allow. */
    UPDATE_EXACT = 1,
    /* The claim stays even if it has neither holdings nor wants, so that the file can be locked after its removal. */
    UPDATE_STAYS = 2,
    UPDATE_FLAGS_ALL = 3,
};

/* The whole claim as the mount wishes it; applying it twice changes nothing. A claim without holdings and wants is
 * deleted, unless it has UPDATE_STAYS. */
struct lock_update {
    uint64_t ino;
    /* 0 opens the claim, and a session if needed. The request then addresses the file by number (kv_by_number).
     * Otherwise the request has no key, and is FENCED unless this session of the client is live. */
    uint64_t token;
    uint64_t serial;           /* Grows with each update of the mount. Statuses echo it. */
    uint64_t seen;             /* Acknowledges the recalls in the status of this revision. */
    struct range_set holdings; /* To keep. The claim keeps what it has of these, and what its wants were granted. */
    unsigned n_wants;
    struct lock_want wants[LOCK_WANTS_MAX];
    uint8_t flags;       /* enum update_flag */
    uint64_t root_epoch; /* For a new session in the root: see fence.h. */
    struct bytes host;   /* For a new session. Borrowed. */
};
void lock_update_put(struct buf *out, const struct lock_update *u);
/* The caller releases ret_u->holdings, also after a failure. */
MUST_USE bool lock_update_parse(struct bytes in, struct lock_update *ret_u);
/* True if the encoded update names LOCK_MAPPING. */
bool lock_update_has_mapping(struct bytes in);
/* True if the encoded update has any `flags`. */
bool lock_update_has_flags(struct bytes in);

enum want_state {
    WANT_GRANTED,   /* The holdings cover it. Of WANT_TEST: nothing conflicts. */
    WANT_RECALLING, /* Holdings conflict, and none of their mounts has acknowledged the recall. */
    WANT_BLOCKED,   /* A mount has acknowledged the recall and kept `conflict`. */
    WANT_QUEUED,    /* Only an earlier want of another claim conflicts. */
    WANT_DENIED,    /* It is exclusive, and the request had KV_SHARED_ONLY. */
    WANT_TOO_MANY,  /* The holdings would exceed LOCK_HOLDINGS_MAX. */
};

struct want_status {
    uint64_t id;
    enum want_state state;
    struct lock_range conflict; /* WANT_BLOCKED */
};

/* The data of a reply to KV_LOCK. A notice has any number of them. */
struct lock_status {
    uint64_t ino;
    uint32_t shard;
    uint64_t token;    /* 0: the client has no claim on the file, and all fields below are 0. */
    uint64_t dir;      /* The session's top-level directory, or LOCK_ROOT. */
    uint64_t revision; /* Of the shard. Of two statuses of a claim, the one with the higher revision is the newer. */
    uint64_t serial;   /* Of the last update that was applied. */
    bool must_ack;     /* A recall is newer than the claim's `seen`. */
    bool renaming;     /* A rename has recalled the whole claim, and `seen` is older than that. */
    struct range_set holdings;
    unsigned n_wants, n_recalls;
    struct want_status wants[LOCK_WANTS_MAX];
    /* The ranges of other claims' waiting wants that conflict with the holdings. If they are too many, the last one
     * spans the rest. */
    struct lock_range recalls[LOCK_RECALLS_MAX];
};
/* A bound of its encoding, in which no field is larger than in memory. */
#define LOCK_STATUS_BYTES_MAX (sizeof(struct lock_status) + (size_t)LOCK_HOLDINGS_MAX * LOCK_RANGE_BYTES)
void lock_status_put(struct buf *out, const struct lock_status *s);
/* The caller releases ret_s->holdings, also after a failure. */
void lock_status_read(struct reader *r, struct lock_status *ret_s);

/* ---- KV_LOCK_RENEW ---- */

/* A lock that a program holds or waits for. The leader keeps the newest reports in memory, for KV_LOCK_LIST.
 *
 * The reply's attr.version names the reports that the leader has for the confirmed sessions. While those are true, the
 * mount sends that number as the request's `reports_hash`, and no reports. A leader that lacks them replies 0. So does
 * one of an older release, which therefore gets all reports each time. */
struct lock_report {
    uint64_t ino;
    struct lock_range range;
    bool waiting;
    uint32_t pid;
    uint64_t age_us;
};
#define LOCK_REPORT_BYTES (21u + LOCK_RANGE_BYTES)
void lock_report_put(struct buf *out, const struct lock_report *report);
void lock_report_read(struct reader *r, struct lock_report *ret_report);

/* The request has one of these for each session of the mount in the group. */
struct lock_renewal {
    uint32_t shard;
    uint64_t token;
    uint32_t n_locks;     /* Held by programs. It exceeds the number of reports if those are too many. */
    struct bytes reports; /* Borrowed. */
};
void lock_renewal_put(struct buf *out, const struct lock_renewal *renewal);
void lock_renewal_read(struct reader *r, struct lock_renewal *ret_renewal);

/* The reply has one byte for each session of the request, in its order. Then come statuses, of at least those claims
 * of confirmed sessions that have wants or recalls. */
enum session_verdict {
    SESSION_CONFIRMED,
    SESSION_LOST,
    SESSION_UNCONFIRMED, /* The group does not serve the shard, or is about to end the session. */
};

/* ---- KV_LOCK_CLOSE, KV_LOCK_END, KV_LOCK_EXPIRE, KV_LOCK_BARRED, KV_LOCK_BAR ---- */

/* Their data. */
struct lock_target {
    uint64_t client;
    union { /* The operation selects one. */
        uint64_t token;
        uint64_t root_epoch; /* KV_LOCK_BAR */
    };
};
void lock_target_put(struct buf *out, const struct lock_target *t);
MUST_USE bool lock_target_parse(struct bytes in, struct lock_target *ret_t);

#endif
