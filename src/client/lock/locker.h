/* The locks of one mount: it decides programs' lock calls, keeps its claims and leases (kv/lock/protocol.h), and makes
 * the fences of its requests (kv/lock/fence.h). Pure.
 *
 * After any input the caller takes effects from locker_next() until it returns false. It may give further inputs while
 * it does so. `now_us` is a clock that also runs while the machine is suspended (CLOCK_BOOTTIME). */
#ifndef RGKV_CLIENT_LOCK_LOCKER_H
#define RGKV_CLIENT_LOCK_LOCKER_H

#include "client/client.h"
#include "client/lock/table.h"

#define LOCKS_HELD_MAX 65536u  /* By the programs of one mount. */
#define LOCK_TRY_US 1000000u   /* A non-blocking call waits so long for a recall, and any call for earlier wants. */
#define LOCK_IDLE_US 60000000u /* A claim or session that is unused for so long is given back. */
/* Positions that no program has locked for so long are given back. */
#define LOCK_RECENT_US 5000000u

struct locker;

struct locker_options {
    const struct client *engine; /* For its view and its id. It must outlive the locker. */
    const char *host;            /* For operators. Copied. */
    uint64_t timeout_us;         /* A non-blocking call fails after so long without a reply. 0: never. */
};
struct locker *locker_new(const struct locker_options *o);
void locker_set_timeout(struct locker *l, uint64_t timeout_us); /* For later calls. */
void locker_free(struct locker *l);                             /* Waiting calls are forgotten. */

/* ---- the calls of programs ---- */

struct lock_file {
    /* The store's inode number. Locks of a `local` file never leave the mount, and its id is any number. */
    uint64_t id;
    bool local;
};

enum lock_call_kind {
    LOCK_CALL_TRY,  /* F_SETLK, LOCK_NB; also every unlock. */
    LOCK_CALL_WAIT, /* F_SETLKW, flock */
    LOCK_CALL_TEST, /* F_GETLK. For LOCK_NONE the conflict is an overlapping lock of the same owner. */
    /* The file is being mapped, so the mount needs the delegation if it holds a lock. `want` is ignored. From now on
     * the file counts as `mapped`, until its programs hold no lock. */
    LOCK_CALL_MAP,
    /* Follows a LOCK_CALL_MAP that has failed with EAGAIN. It waits until no other mount maps the file, and then
     * keeps other mounts from mapping it or locking it exclusively, until the programs hold no lock. EAGAIN: another
     * mount holds an exclusive lock already. After success the mapping may be read, but not written. */
    LOCK_CALL_MAP_BESIDE,
};

struct lock_call {
    enum lock_call_kind kind;
    struct lock_file file;
    struct bytes key; /* Leads a request by number to the file's shard. Copied. */
    bool mapped;      /* The file is locked only by delegation, and no recall is served while it has locks. */
    struct lock want; /* `since_us` is ignored. */
    void *tag;        /* Comes back with the result. */
    /* This mount has removed the file. Once a removed file has no claims, the shard opens no further one. From then on
     * only this mount grants locks on it, and the calls of all others fail. */
    bool removed_here;
    bool temporary; /* The file is of O_TMPFILE and may yet get a name, so it is locked in the cluster. */
    /* For an exclusive LOCK_CALL_WAIT: if other programs of this mount hold shared locks on the range, the call gets a
     * shared lock instead of waiting for those programs. */
    bool shared_fallback;
};

struct lock_result {
    /* 0; EAGAIN: a conflict; EDEADLK: among this mount's programs; ENOLCK: too many; EIO: programs still hold lost
     * locks there; EACCES: the mount's key may not lock so; EHOSTDOWN: the cluster did not reply in time;
     * ESTALE: the file is gone and has no claims, and the call is not `removed_here`. */
    int err;
    struct lock conflict; /* LOCK_CALL_TEST. LOCK_NONE: there is none. Another mount's lock has pid 0. */
    /* The lock is granted, and another mount may have held a lock on the file since this mount last did. Whatever the
     * mount has cached of the file and its neighbours is then out of date. */
    bool from_cluster;
};

/* Returns 0 and the result; or the id of a waiting call, which LOCKER_DONE or locker_cancel() ends. */
uint64_t locker_call(struct locker *l, const struct lock_call *c, uint64_t now_us, struct lock_result *ret_r);
/* False: the call has ended already, and its LOCKER_DONE is still to be taken. */
bool locker_cancel(struct locker *l, uint64_t id, uint64_t now_us);
void locker_closed(struct locker *l, struct lock_file file, uint64_t owner, uint64_t now_us); /* lock_table_close */
void locker_released(struct locker *l, struct lock_file file, uint64_t handle,
                     uint64_t now_us); /* lock_table_release */
/* For an unmount, when no call waits: releases all locks and closes all sessions. locker_is_idle() says when. */
void locker_stop(struct locker *l, uint64_t now_us);
bool locker_is_idle(const struct locker *l); /* It has no session and no request in flight. */

/* ---- fences ---- */

/* A logical time. The mount notes it when it accepts a change: at the start of a call, or at the first write into an
 * empty buffer. The change is fenced by all locks that were held then or later, even if it is sent after the unlock. */
uint64_t locker_stamp(const struct locker *l);
/* Sets the fence of a request that was accepted at `stamp`; it is valid until the next call on the locker. `ino` is the
 * file that the request is for, or 0. A read gets a fence only if that file is locked. FENCED: do not send it. */
MUST_USE enum rgkv_err locker_fence(struct locker *l, uint64_t stamp, uint64_t ino, struct kv_request *q);
/* Takes the outcome of each request that had a fence. */
void locker_fenced_done(struct locker *l, const struct client_effect *done, uint64_t now_us);

/* ---- what a hand-over waits for (P41) ---- */

#define ANY_SHARD UINT32_MAX

struct flush_scope {
    uint64_t stamp; /* No later call is awaited: it may be a rename that waits for this very flush. */
    uint32_t shard; /* Of the lock. ANY_SHARD: every change counts as being in it. */
    /* A lock in the root covers all shards, from this stamp on. UINT64_MAX: the lock is in a directory. */
    uint64_t root_stamp;
};
/* For a call that has not returned yet, so that no program can rely on its change. */
bool flush_awaits_call(const struct flush_scope *s, uint64_t stamp, bool in_shard);

/* Writes that have returned, and are still in a buffer or a mapping. */
struct buffered_writes {
    bool in_shard;
    bool of_holder;  /* They may be from a program that has held the lock. */
    bool is_blocked; /* Their group is down (locker_group_is_down), or they wait for space. */
};
bool flush_awaits_writes(const struct flush_scope *s, struct buffered_writes w);
bool locker_group_is_down(const struct locker *l, uint32_t shard); /* It has not replied for some seconds. */

/* ---- effects and their results ---- */

enum locker_effect_kind {
    LOCKER_DONE = 1, /* A waiting call has ended: `tag`, `result`. */
    LOCKER_SUBMIT,   /* Submit `request` as it is, with `timeout_us` (0: none). Then call locker_replied(`id`). */
    /* Send the buffered writes to the file `ino`, and the other buffered writes in `scope` that programs regard as
     * visible. Call locker_flushed(`id`) when these, and the calls in `scope`, have ended. The calls are changes,
     * and the reads of `ino` that have a fence. `ino` may be 0. */
    LOCKER_FLUSH,
    LOCKER_LOST, /* For the error log: `lost` on the file `ino` is lost, and its program must release it. */
    /* Call locker_drained() with the oldest stamp of all buffers and calls, or with locker_stamp() if there is none. */
    LOCKER_DRAIN,
};

struct locker_effect { /* It borrows until the next call on the locker. */
    enum locker_effect_kind kind;
    uint64_t id, ino, timeout_us;
    struct flush_scope scope;
    void *tag;
    struct lock_result result;
    const struct kv_request *request;
    struct lock lost;
    bool lost_in_root; /* LOCKER_LOST: the whole mount fails, not only one top-level directory. */
};
bool locker_next(struct locker *l, struct locker_effect *ret_e);

void locker_replied(struct locker *l, uint64_t id, const struct client_effect *done, uint64_t now_us);
void locker_flushed(struct locker *l, uint64_t id, uint64_t now_us);
/* The flush `id` waits for a rename, which may in turn wait for the holdings that the flush is to give back. */
void locker_flush_awaits_rename(struct locker *l, uint64_t id, uint64_t now_us);
void locker_drained(struct locker *l, uint64_t oldest_stamp);
void locker_notice(struct locker *l, struct bytes statuses, uint64_t now_us); /* Of a CLIENT_NOTICE. */
void locker_tick(struct locker *l, uint64_t now_us);
uint64_t locker_deadline_us(const struct locker *l); /* The next tick that has work. UINT64_MAX: none. */

/* ---- what is known ---- */

enum lock_health { LOCK_UNLOCKED, LOCK_LOCAL, LOCK_LEASED, LOCK_LOST };
/* Of the locks that programs hold on a file. LOCK_LEASED sets the time at which the last confirmed renewal was sent:
 * only an operator can pass the locks on before LEASE_EXPIRY_US have passed since. */
enum lock_health locker_health(const struct locker *l, struct lock_file file, uint64_t *ret_confirmed_us);

enum lock_delegation {
    DELEGATION_NEEDLESS, /* Programs hold no lock on the file in the cluster. */
    DELEGATION_MISSING,  /* They hold locks, and none was taken as `mapped`. */
    DELEGATION_REFUSED,  /* The same, and a LOCK_CALL_MAP_BESIDE has failed with EAGAIN. */
    DELEGATION_SHARED,   /* The same, and one has succeeded. */
    DELEGATION_HELD,
};
enum lock_delegation locker_delegation(const struct locker *l, struct lock_file file);
bool locker_has_owner(const struct locker *l, struct lock_file file, uint64_t owner); /* The owner holds a lock. */
/* True if a program holds an exclusive lock on one of these positions. */
bool locker_holds_exclusive(const struct locker *l, struct lock_file file, uint64_t first, uint64_t last);
/* True if `want` turns an exclusive lock of its owner into a shared one. */
bool locker_downgrades(const struct locker *l, struct lock_file file, const struct lock *want);

struct locker_stats {
    uint64_t held, waiting, lost; /* Now. Lost locks count as held until their programs release them. */
    uint64_t sessions;
    uint64_t losses, updates, renewals; /* So far: locks that were lost; requests. */
};
void locker_stats(const struct locker *l, struct locker_stats *ret_s);

#endif
