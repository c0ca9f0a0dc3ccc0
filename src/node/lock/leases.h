/* What a leader knows about the lock sessions of the shards that it serves (kv/lock/protocol.h). A lease begins
 * when the leader first sees its session, and goes with the session, the shard or the leadership. Its silence then
 * begins with the session's logged one (silences.h), so the time without a leader does not count.
 *
 * Silence is measured on the *lease clock*, which leaves out stalls of the node. A node that was frozen could not
 * confirm renewals, and its mounts need time to connect again. */
#ifndef RGKV_NODE_LEASES_H
#define RGKV_NODE_LEASES_H

#include "kv/lock/state.h"
#include "node/node.h"

#define LEASE_STALL_US 1000000u /* A longer pause between two ticks counts as this long. */
#define EXPIRIES_MAX 256u       /* Proposed and not applied. */

struct lease_report { /* From the last confirmed renewal that did not leave its reports out. */
    bool known;       /* False: this leader has confirmed none. */
    uint64_t hash;    /* As in the reply to that renewal. */
    uint64_t received_us;
    uint32_t n_held, n_waiting;
    uint32_t n_omitted; /* Held locks that are not in `locks`. */
    struct buf locks;   /* For lock_report_read. */
};

struct lease {
    uint64_t token, client;
    uint64_t heard_us;      /* Start of the silence, on the lease clock. */
    uint64_t renewed_us;    /* The last confirmation, or the start of the lease. */
    uint64_t gaps_us[2];    /* Between the last three of those times. */
    uint64_t silence_index; /* Of the last KV_SILENCES that may name the session. */
    uint64_t n_wanted;      /* As the session of a volume had it at the last update, … */
    uint64_t wanted_us;     /* … and when that last grew, or 0. */
    bool owns_files;        /* It is of an owner session (kv/lifetime.h). */
    bool ending;            /* The session was ending at the last update. */
    struct lease_report report;
};

struct shard_leases {
    struct lease *leases; /* Sorted by token. */
    unsigned n, cap;
    bool stale; /* The shard is in `stale_shards`. */
};

struct proposed_expiry {
    uint32_t shard;
    uint64_t token, index;
};

struct leases {
    struct shard_leases *shards; /* NULL until the leader sees a session. */
    uint32_t nshards;
    uint32_t *stale_shards; /* Their sessions may have changed since the last update. */
    unsigned n_stale;
    uint64_t n_leases;
    uint64_t n_held, n_waiting, report_bytes; /* Sums over the reports. */
    uint64_t clock_us, clock_read_us;         /* The lease clock, and the node's time when it had that value. */
    uint64_t due_us;                          /* No lease expires before this time on the lease clock. */
    uint64_t silences_due_us;                 /* No KV_SILENCES is needed before this time on the lease clock. */
    uint64_t silences_index;                  /* Of the last one that this leader has proposed. */
    uint64_t endings;                         /* Grows when a session is first seen to be ending. */
    struct proposed_expiry expiries[EXPIRIES_MAX];
    unsigned n_expiries;
};

const struct lease *leases_find(const struct leases *l, uint32_t shard, uint64_t token); /* Or NULL. */

void leases_begin(struct node *n, struct replica *r);      /* After an election, when leases_step_down() has run. */
void leases_follow_all(struct node *n, struct replica *r); /* Sessions were opened without KV_LOCK. */
void leases_step_down(struct node *n, struct replica *r);
void leases_applied(struct node *n, struct replica *r, const struct kv_command *c); /* After each command. */
void leases_update(struct node *n, struct replica *r); /* After a run of commands, and at each tick. */
uint64_t leases_deadline_us(const struct node *n, const struct replica *r); /* The lease clock needs ticks. */

/* Ends the silence of a live session. */
void leases_confirm(struct node *n, struct replica *r, const struct lock_renewal *renewal);
/* The reports must be valid. Nothing happens if the session has no lease yet. */
void leases_keep_report(struct leases *l, const struct lock_renewal *renewal, uint64_t hash, uint64_t now_us);

void leases_end_silence(struct node *n, struct replica *r, const struct lock_session *s); /* Without a confirmation. */
uint64_t lease_interval_us(const struct lease *lease); /* At which its renewals are expected. */
bool leases_are_own(const struct replica *r);          /* It leads, and has applied all entries of earlier leaders. */
void leases_note_silences(struct leases *l, struct bytes silences, uint64_t index); /* They were proposed there. */

/* The time on the lease clock at which the session expires. UINT64_MAX: it is ending, or about to. */
uint64_t leases_expiry_us(const struct replica *r, const struct lock_session *s);
void leases_find_due(struct node *n, struct replica *r); /* Makes `due_us` exact. It visits all sessions. */
/* Proposes KV_LOCK_EXPIRE. BUSY: too many are in flight. Other errors are those of replica_propose(). */
MUST_USE enum rgkv_err leases_expire(struct node *n, struct replica *r, const struct lock_session *s);
bool leases_is_expiring(const struct replica *r, const struct lock_session *s); /* That entry is not applied yet. */

/* Proposes a KV_LOCK_EXPIRE or KV_LOCK_BARRED for the session, and gives the index of the entry. */
MUST_USE enum rgkv_err leases_propose(struct node *n, struct replica *r, enum kv_op op, const struct lock_session *s,
                                      uint64_t *ret_index);

/* The next session of all served shards; NULL gives the first, and comes after the last. `*position` begins at 0. */
const struct lock_session *leases_next_session(const struct replica *r, const struct lock_session *s,
                                               unsigned *position);

#endif
