/* The inside of the locker. Calls run only downwards:
 *
 *     locker.c     the inputs and outputs of locker.h
 *     calls.c      decides lock calls, and keeps those that wait
 *     claim.c      keeps a file's claim in step with the shard
 *     lease.c      renews and closes sessions
 *     recent.c     gives back the holdings that programs no longer use
 *     recall.c     chooses the holdings to keep when another mount wants some
 *     fencing.c    makes fences
 *     sessions.c   begins and loses sessions
 *     barrier.c    waits until earlier changes can no longer be applied
 *     files.c      the locked files, and the counts of their locks
 *     effects.c    queues effects, and keeps the requests in flight
 *
 * A lower file never calls back. It changes state and wakes the file or the leases, and locker.c advances those. */
#ifndef RGKV_CLIENT_LOCK_INTERNAL_H
#define RGKV_CLIENT_LOCK_INTERNAL_H

#include <utlist.h>

#include "base/hash_table.h"
#include "base/timers.h"
#include "client/lock/locker.h"
#include "kv/lock/fence.h"

enum barrier_state { BARRIER_NONE, BARRIER_FLUSHING, BARRIER_SETTLING };
struct barrier {
    enum barrier_state state;
    uint64_t id;           /* Of its LOCKER_FLUSH. */
    uint32_t shard;        /* Of the session. */
    bool in_root;          /* The session is, so the changes of all shards count. */
    struct own_file *file; /* It is woken at the end. NULL: the leases are. */
    bool awaits_rename;    /* Its flush waits for a rename of this mount. */
    struct barrier *prev, *next;
};

/* A shard in which a fenced change ended without an outcome. */
struct unsettled {
    uint32_t shard;
    uint64_t id;     /* Barriers and requests with lower ids are older than that end. */
    bool in_flight;  /* The request that settles it. */
    uint32_t target; /* The shard that it may still change: another one for a rename or a transaction; or ANY_SHARD. */
    struct unsettled *prev, *next;
};

enum close_state { CLOSE_NONE, CLOSE_FLUSHING, CLOSE_SENT, CLOSE_DONE };
struct session_key {
    uint64_t shard, token;
};
struct reported {
    uint64_t hash; /* Of the reports that the leader has kept (kv/lock/protocol.h); 0: none. */
    bool outdated; /* Locks or waiters have changed since the last renewal was sent. */
};
struct own_session {
    struct session_key key;
    UT_hash_handle hh;
    uint64_t dir;
    struct own_file *files; /* With a claim in it. Once it is lost: with locks that programs still hold. */
    unsigned n_locks;
    uint64_t used_us;

    bool confirmed, renewing, awaited; /* Awaited: a call waits for the next confirmation. */
    uint64_t confirmed_us, renew_us;   /* When the last confirmed renewal was sent; when the next one is due. */
    struct reported reported;

    bool lost;
    enum close_state close;
    struct barrier barrier;
    uint64_t close_us; /* A close that failed is not repeated before this time. */
    uint64_t ended_id; /* Opening requests with lower ids may still name the session in their replies. */

    bool fencing;            /* It is in locker.fencing. */
    uint64_t released_stamp; /* When its last lock was released. */
    struct own_session *prev, *next;
};

struct waiter {
    uint64_t id; /* Also that of its want. */
    UT_hash_handle hh, by_owner;
    struct own_file *file;
    struct lock_call call; /* Without the key. */
    uint64_t began_us;
    int err; /* The cluster has refused it. */

    enum { WAITS_FOR_PROGRAM, WAITS_FOR_HOLDINGS, WAITS_FOR_LEASE, WAITS_FOR_RETRY } waits_for;
    uint8_t flags, sent_flags; /* Of its want: now, and in the last update. */
    bool sent, answered;       /* The last update listed it; `status` is known. */
    struct want_status status;
    uint64_t status_us;         /* When status.state last changed. */
    uint64_t reserved_until_us; /* Of own_file.reservation. */
    struct waiter *prev, *next;
};

struct claim {
    struct own_session *session; /* NULL: the mount knows of no claim. */
    struct range_set holdings;   /* Never more than the shard has for this claim. */
    uint64_t serial, revision;   /* Of the newest update, even if it is not sent yet; of the newest status. */
    uint64_t seen;               /* The newest revision whose recalls were answered. */
    bool must_ack, renaming;
    unsigned n_recalls;
    struct lock_range *recalls;
    unsigned n_open_wants; /* The wants in the shard that are not known to be granted. */
    bool has_wants;        /* A status since the last update lists any, even granted ones. */
    bool is_exact;         /* The last update had UPDATE_EXACT. */

    bool in_flight;
    bool due;          /* An update must follow the barrier, or repeat one that failed. */
    uint64_t retry_us; /* No update goes out before this time. */
    struct barrier barrier;
    bool grown;               /* The holdings have grown since the last lock was granted. */
    bool used_exclusive;      /* An exclusive lock was granted since they last grew. */
    bool unflushed;           /* A lock was released or weakened since the last barrier began. */
    uint64_t unflushed_stamp; /* When that last happened. */
    uint64_t locked_stamp;    /* When the oldest lock was granted that no barrier has followed yet. */
};

/* How programs have used a file in the current period (recent.c). */
struct recent {
    struct range_set used;       /* The positions that they held when it began, or have locked since. */
    unsigned n_misses;           /* Their calls for positions outside `used` or outside the holdings. */
    unsigned n_exclusive_misses; /* Those of them that asked for an exclusive lock. */
    bool was_busy;               /* The file was busy in the previous period. */
    uint64_t end_us;             /* 0: no period runs, because nothing is left to give back. */
};

struct file_key {
    uint64_t id, local;
};
struct own_file {
    struct file_key key;
    UT_hash_handle hh;
    struct buf route; /* lock_call.key */
    bool temporary;   /* lock_call.temporary */
    struct lock_table *table;
    struct waiter *waiters;     /* The oldest first. */
    struct waiter *reservation; /* One of them whose call was refused, and is expected again; or NULL. */
    bool gone;                  /* The store has no such file, so its locks are local. */
    bool mapped;                /* lock_call.mapped of a lock that was granted since the file last had none. */
    bool maps_alone;            /* A LOCK_CALL_MAP_BESIDE has got LOCK_MAPPING since then, */
    bool bars_writers;          /* and shared holdings of everything, */
    bool map_refused;           /* or has failed to get those. */
    bool evicted;               /* Its claim is to be given back, unless it is used first. */
    uint64_t busy_us, used_us;  /* When it last got its first lock; when it last changed. */
    struct claim claim;
    struct recent recent;
    uint64_t fence_token, released_stamp; /* The session of its last lock, until the claim is given back in order. */
    uint64_t lost_stamp; /* When its last lock of a lost session was released. Changes up to then are refused. */
    struct timer timer;
    bool woken;
    struct own_file *next_woken;
    struct own_file *prev, *next;               /* In claim.session->files. */
    struct own_file *prev_unused, *next_unused; /* In locker.unused. `prev_unused` is NULL outside. */
};

enum request_kind { REQUEST_UPDATE, REQUEST_RENEW, REQUEST_CLOSE, REQUEST_SETTLE, REQUEST_LOST };
struct lock_request {
    uint64_t id;
    UT_hash_handle hh;
    enum request_kind kind;
    struct kv_request kv;
    struct buf key, data, fence;
    uint64_t sent_us;
    struct own_file *file;       /* UPDATE */
    uint64_t token, root_epoch;  /* UPDATE */
    bool keeps_holdings;         /* UPDATE */
    bool repeats;                /* UPDATE: an earlier one may have been applied. */
    struct own_session *session; /* CLOSE */
    struct unsettled *unsettled; /* SETTLE */
};

struct locker {
    const struct client *engine;
    struct buf host;
    uint64_t timeout_us, now_us;
    uint64_t last_id; /* Of calls, requests, barriers and serials. */
    bool stopping;
    struct locker_stats stats;

    struct own_file *files, *woken;
    struct timers timers; /* Of files. */
    struct waiter *waiters, *waiters_by_owner;
    struct own_file *unused; /* The files without locks and waiters, the longest unused first. */
    unsigned n_unused;
    uint64_t sweep_us; /* When idle files are looked for next. */

    struct own_session *sessions;
    uint64_t leases_us; /* When lease_advance has work. */
    uint64_t root_epoch;
    unsigned n_lost_in_root; /* Locks that programs still hold. */

    uint64_t stamp, oldest_stamp;
    struct own_session *fencing;      /* Sessions that fence some stamp from `oldest_stamp` on. */
    unsigned n_fencing, n_with_locks; /* Of sessions in directories. */
    struct buf fence;

    struct barrier *barriers;
    struct unsettled *unsettled;
    struct lock_request *requests;
    struct queued_effect *effects;
};

static inline bool file_is_local(const struct own_file *f) { return f->key.local || f->gone; }
static inline bool file_is_lost(const struct own_file *f) { return f->claim.session && f->claim.session->lost; }
static inline bool file_has_locks(const struct own_file *f) { return lock_table_count(f->table) > 0; }
/* The holdings that a call needs. A mapped file is locked only as a whole. */
static inline struct lock_range lock_call_need(const struct lock_call *c)
{
    return c->mapped ? lock_everything(LOCK_EXCLUSIVE) : c->want.range;
}
static inline void file_outdate_reports(const struct own_file *f)
{
    if (f->claim.session)
        f->claim.session->reported.outdated = true;
}

/* ---- effects.c ---- */
void effect_push(struct locker *l, const struct locker_effect *e);
bool effect_pop(struct locker *l, struct locker_effect *ret_e);
struct lock_request *lock_request_new(struct locker *l, enum request_kind kind, enum kv_op op, uint32_t shard);
void lock_request_submit(struct locker *l, struct lock_request *r, uint64_t timeout_us);
struct lock_request *lock_request_take(struct locker *l, uint64_t id); /* The caller frees it. */
void lock_request_free(struct lock_request *r);
/* True if a logged request with a lower id is in flight and may be in that shard. */
bool lock_request_precedes(const struct locker *l, uint64_t id, uint32_t shard);

/* ---- files.c ---- */
struct own_file *own_file_find(const struct locker *l, struct lock_file file);
struct own_file *own_file_new(struct locker *l, struct lock_file file);
void own_file_free(struct locker *l, struct own_file *f);
void own_file_wake(struct locker *l, struct own_file *f);
void own_file_set_unused(struct locker *l, struct own_file *f, bool unused); /* Keeps locker.unused. */
/* Must follow each change of the table. `released`: a lock may have been released or weakened. */
void own_file_count(struct locker *l, struct own_file *f, unsigned count_before, bool released);

/* ---- barrier.c ---- */
void barrier_begin(struct locker *l, struct barrier *b, const struct own_session *s, struct own_file *f);
void barrier_cancel(struct locker *l, struct barrier *b);
void barrier_flushed(struct locker *l, uint64_t id);
void barrier_note_rename(struct locker *l, uint64_t id);
void barrier_note_unknown(struct locker *l, const struct client_effect *done);
void barrier_settled(struct locker *l, struct unsettled *u, enum rgkv_err err);
void barriers_advance(struct locker *l);

/* ---- sessions.c ---- */
struct own_session *own_session_find(const struct locker *l, uint32_t shard, uint64_t token);
/* The session in the reply to an opening request. NULL: it has ended. */
struct own_session *own_session_join(struct locker *l, const struct lock_status *status, uint64_t root_epoch);
void own_session_free(struct locker *l, struct own_session *s);
void own_session_lose(struct locker *l, struct own_session *s);
void own_session_lose_root(struct locker *l); /* All of them; a new epoch begins. */
bool own_session_is_trusted(const struct locker *l, const struct own_session *s);
/* True if programs still hold locks of an earlier session in the same directory. */
bool own_session_follows_lost_locks(const struct locker *l, const struct own_session *s);
void own_session_detach(struct locker *l, struct own_file *f); /* The mount forgets the claim. */

/* ---- fencing.c ---- */
void fencing_prune(struct locker *l);

/* ---- recall.c ---- */
/* The time from which the claim's recalls are to be answered. UINT64_MAX: nothing is to be answered. */
uint64_t recall_due_us(const struct own_file *f);
bool recall_conflicts(const struct claim *c, struct lock_range range);
void recall_keep(const struct own_file *f, struct range_set *ret_keep); /* The holdings that answer the recalls. */
void recall_compact(const struct own_file *f, struct range_set *keep);  /* Drops unused ones if they are many. */
/* The positions that the file's locks and mappings need. With very many locks, that is the whole file. */
void recall_held(const struct own_file *f, struct range_set *ret_held);

/* ---- recent.c ---- */
uint8_t recent_update_flags(const struct own_file *f); /* For the claim's next update. */
/* Must follow an unlock, and a growth of the holdings. It does nothing while a period runs. */
void recent_begin_period(const struct locker *l, struct own_file *f);
void recent_note_call(const struct locker *l, struct own_file *f, const struct lock_call *c); /* A new lock or test. */
void recent_note_grant(struct own_file *f, const struct lock_call *c);
/* Ends the period. True: the claim needs an update with the holdings `ret_keep`, which the caller then owns. */
bool recent_end_period(const struct locker *l, struct own_file *f, struct range_set *ret_keep);

/* ---- lease.c ---- */
void lease_advance(struct locker *l);
/* Returns the statuses that follow the verdicts. */
struct bytes lease_renewed(struct locker *l, const struct lock_request *r, const struct client_effect *done);
void lease_closed(struct locker *l, struct own_session *s, enum rgkv_err err);

/* ---- claim.c ---- */
uint64_t claim_advance(struct locker *l, struct own_file *f); /* Returns the time of its next work. */
void claim_replied(struct locker *l, const struct lock_request *r, const struct client_effect *done);
void claims_take_statuses(struct locker *l, struct bytes statuses);

/* ---- calls.c ---- */
uint64_t lock_call_begin(struct locker *l, struct own_file *f, const struct lock_call *c, struct lock_result *ret_r);
uint64_t lock_calls_advance(struct locker *l, struct own_file *f); /* Returns the time of their next work. */
struct waiter *lock_call_find(const struct locker *l, uint64_t id);
void lock_call_forget(struct locker *l, struct waiter *w);

#endif
