/* The locks of a machine, as the node reads them. Only kv_lock_path reads rows; all else is in memory.
 *
 * A shard that is not serving or frozen has no sessions. Pointers stay valid until the next kv_apply. */
#ifndef RGKV_KV_LOCK_STATE_H
#define RGKV_KV_LOCK_STATE_H

#include "kv/kv.h"
#include "kv/lock/protocol.h"

/* Appends the status of the client's claim on a file (lock_status_put). Its token is 0 if there is no such claim,
 * or if its session is ending. */
void kv_lock_status(const struct kv *k, uint32_t shard, uint64_t client, uint64_t ino, struct buf *out);

struct lock_change {
    uint32_t shard;
    uint64_t client, ino;
};
/* The claims whose status the last kv_apply changed, each once; NULL after the last one. The claims of ended and
 * ending sessions are left out, and so is the claim that a KV_LOCK updated, because the reply has its status. */
const struct lock_change *kv_lock_change_at(const struct kv *k, size_t i);

/* The part of a session with LOCK_VOLUME (kv/volume/protocol.h). */
struct session_volume {
    uint64_t dir;
    bool taking;         /* It does not own the directory yet. */
    int64_t since_ns;    /* The mount's wall clock when the session began. */
    uint8_t batches[48]; /* An encoded struct batch_state (kv/volume/batch.h). */
    uint64_t n_wanted;   /* Grows with each KV_VOLUME_TAKE of another mount. It is a hint, and not in the row. */
};

struct lock_session {
    uint32_t shard;
    uint64_t client, token;
    uint64_t dir;        /* A top-level directory, LOCK_ROOT, LOCK_OWNER or LOCK_VOLUME. */
    uint64_t root_epoch; /* LOCK_ROOT */
    struct bytes host;
    bool ending;         /* It is lost, and waits for KV_LOCK_BARRED in the root, or else for its open renames. */
    bool revoked;        /* An operator has made it `ending`, and its mount may still trust the lease (P159). */
    bool barred;         /* It is in the root, and this shard has barred its epoch. Renewals report it as lost. */
    uint32_t silence_us; /* No renewal was confirmed for at least so long (silence.h). At most LEASE_EXPIRY_US. */
    uint32_t n_claims;
    uint32_t n_recalled; /* Its claims that conflict with a waiting want, or that a rename has recalled. */
    struct session_volume volume;
};
/* True while the session waits for the end of its lease. */
static inline bool session_has_lease(const struct lock_session *s) { return !s->ending || s->revoked; }
static inline bool session_owns_volume(const struct lock_session *s)
{
    return s->dir == LOCK_VOLUME && !s->volume.taking;
}
uint64_t kv_volume_stored_batch(const struct lock_session *s); /* The number of its last one, or 0. */
const struct lock_session *kv_lock_session(const struct kv *k, uint32_t shard, uint64_t token); /* Or NULL. */
/* The shard's session with the lowest token above `token`, or NULL. 0 gives the first. */
const struct lock_session *kv_lock_session_after(const struct kv *k, uint32_t shard, uint64_t token);
/* The shards that have sessions, in no order. False after the last one. */
bool kv_lock_shard_at(const struct kv *k, unsigned i, uint32_t *ret_shard);

/* Appends the statuses of the session's claims that have wants or recalls. It visits no other claim. */
void kv_lock_contended_statuses(const struct kv *k, const struct lock_session *s, struct buf *out);

struct lock_claim {
    uint64_t ino;
    struct range_set holdings;
    unsigned n_waiting; /* Wants that are neither granted nor refused. */
};
/* The session's claim with the lowest inode number above `ino`, or NULL. 0 gives the first. */
const struct lock_claim *kv_lock_claim_after(const struct lock_session *s, uint64_t ino);

/* Appends the path of a claimed file below the directory `within` (0: the root), between runs. NOT_FOUND: the file is
 * gone, outside that directory, or too deep for a key. PENDING: the rows that were added to `cold` are needed first, as
 * for kv_read_now; with a NULL `cold` the call waits for the disk. Any other error is the disk's. */
MUST_USE enum rgkv_err kv_lock_path(struct kv *k, uint32_t shard, uint64_t ino, uint64_t within, struct buf *out,
                                    struct buf *cold);

struct lock_counts {
    uint64_t sessions, claims, waiting_wants;
    uint64_t volumes; /* Among the sessions. */
};
struct lock_counts kv_lock_counts(const struct kv *k); /* Of all shards. */

#endif
