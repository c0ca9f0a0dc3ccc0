/* A group's leader's part in snapshots of the file system: it serves the steps of wire/fs_snapshot.h. */
#ifndef RGKV_NODE_FS_BARRIER_H
#define RGKV_NODE_FS_BARRIER_H

#include "node/core/pending.h"
#include "node/disk/prefetch.h"

#define BARRIER_PAUSE_US_MAX 1600000u

/*     [DRAINING ──BARRIER──▶] CLEARING ──no hold──▶ LOGGING ──applied──▶ PAUSED ──CONFIRM──▶ CONFIRMING
 *         └──────────────────────┴─────────────────────┴──────────┬─────────┘                    │ read round
 *                     refused, CANCEL, or the wait is over        ▼                              ▼
 *                                                               FAILED                       CONFIRMED */
enum fs_barrier_state {
    BARRIER_FAILED,
    BARRIER_DRAINING,
    BARRIER_CLEARING,
    BARRIER_LOGGING,
    BARRIER_PAUSED,
    BARRIER_CONFIRMING,
    BARRIER_CONFIRMED,
};

struct fs_barrier { /* The newest barrier that this leader has proposed in its term. {0}: none. */
    enum fs_barrier_state state;
    uint64_t id, index; /* The snapshot, and the barrier's position in the log. */
    enum kv_cover cover;
    uint32_t shard; /* KV_COVER_SHARD */
    uint64_t proposed_us, pause_us;
    uint64_t resume_us;              /* CLEARING, PAUSED: it fails at this time. */
    uint64_t read_id;                /* CONFIRMING: the read round. */
    struct pending_list waiter;      /* The one request that waits for the next state. */
    struct buf shards;               /* A bit for each shard that has the snapshot. */
    uint64_t drop_index;             /* Position of the last proposed KV_DROP_SNAPSHOT. */
    struct prefetch_wait notes_wait; /* Of the notes on shards, with which it answers a SYNC. */
};

void fs_barrier_request(struct node *n, uint64_t conn, const struct msg *m);
/* Called for each KV_BARRIER, before `applied` moves on. The run must end after it. */
void fs_barrier_applied(struct node *n, struct replica *r, enum rgkv_err result);
bool fs_barrier_pauses(const struct fs_barrier *b);               /* True if no entry may be applied now. */
void fs_barrier_check_drained(struct node *n, struct replica *r); /* Called after txns_tick. */
void fs_barrier_reads_served(struct node *n, struct replica *r);
void fs_barrier_tick(struct node *n, struct replica *r);
uint64_t fs_barrier_deadline_us(const struct node *n, const struct replica *r);
void fs_barrier_step_down(struct node *n, struct replica *r);

#endif
