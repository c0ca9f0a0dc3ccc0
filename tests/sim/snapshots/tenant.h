/* A *tenant* is a client with one top-level directory. It changes that tree, renames it, sets and clears snapshots=off,
 * takes and drops snapshots whose scope is that directory (tenant.c), and rolls the directory back (rollback.c).
 * Meanwhile the administrator and the schedule take snapshots of the whole cluster. The checks:
 *
 *   - A snapshot with a scope equals its full copy (copies.c), is in no other shard, and is not in the cluster's list.
 *   - A snapshot leaves a shard out exactly if the snapshot is a scheduled one and all top-level names of the shard
 *     have snapshots=off (copies.c).
 *   - A directory that was left out never looks empty, so no rollback restores it. A dropped snapshot gives STALE, and
 *     never looks empty either.
 *   - A snapshot that is taken during a rollback has the rollback marker, or the tree from before the rollback, or the
 *     source's tree.
 *   - The rollback marker keeps other owners and writers out.
 *   - A rollback that is killed and repeated ends with its source's tree. */
#ifndef RGKV_TESTS_SIM_SNAPSHOTS_TENANT_H
#define RGKV_TESTS_SIM_SNAPSHOTS_TENANT_H

#include "tests/sim/snapshots/model.h"

/* The tenant's snapshots are s0 to s2: the same names as the administrator uses. s0 is the undo of a rollback. */
#define TENANT_SNAPSHOTS 3u
#define TENANT_LISTED_MAX (LISTED_MAX + TENANT_SNAPSHOTS)

typedef void tenant_then(struct sim *s, const struct client_effect *e);

enum rollback_phase {
    ROLLBACK_TAKING,
    ROLLBACK_SURVEYING,
    ROLLBACK_MARKING,
    ROLLBACK_WALKING,
    ROLLBACK_CLEARING,
    ROLLBACK_RELEASING,
};

struct rollback {
    uint64_t undo, source; /* Ids of snapshots. `undo` is 0 while no rollback is unfinished. */
    uint64_t first_source; /* The original source. `source` may have changed to `undo` since. */
    struct volume *volume; /* NULL: no attempt is running. */
    struct mirror *mirror;
    enum rollback_phase phase;
    bool is_calling;      /* A call of the volume has no result yet. */
    enum rgkv_err err;    /* Of the last such call. */
    unsigned sends_left;  /* The attempt is killed after so many requests. */
    bool is_equal;        /* The last attempt has finished: it cleared the mark and released the volume. */
    bool needs_engine;    /* The client engine belongs to an ended attempt, and must be replaced. */
    uint64_t deadline_us; /* Of the volume's next event. */
};

struct tenant {
    struct prng prng;
    struct sim_caller *caller;
    char names[2][FILE_NAME_BYTES], neighbour[FILE_NAME_BYTES];
    unsigned at; /* Index of the directory's current name in `names`. */
    uint64_t ino;
    uint32_t shard;
    bool has_neighbours; /* The tenant sometimes puts a file beside its directory. */

    tenant_then *then; /* Gets the reply to the one request in flight. NULL: there is none. */
    uint64_t due_us;   /* Of the next step. */
    uint64_t until_us; /* The tenant begins nothing new after that time. */
    bool is_idle;      /* The tenant has finished its work, and begins nothing new. */
    unsigned changes;  /* Changes left in the current burst, which has no pauses. */
    int64_t clock_ns;  /* Grows with each request, so that no two changes have the same time. */
    bool exists[TENANT_SNAPSHOTS];
    unsigned name; /* Number of the snapshot that was last taken or dropped: 1 for s1. */
    tenant_then *listed_then;
    struct fs_snapshot listed[TENANT_LISTED_MAX];
    unsigned n_listed;
    uint64_t dropped, reading; /* Ids of snapshots. */
    struct rollback rollback;
};

static inline struct tenant *tenant_of(const struct sim *s) { return s->snapshots->tenant; }
static inline unsigned tenant_draw(struct tenant *t, uint64_t below) { return (unsigned)prng_below(&t->prng, below); }

/* ---- tenant.c ---- */

/* Starts the tenant, which works until the callers are idle. */
void tenant_begin(struct sim *s, uint32_t shard, bool has_neighbours);
void tenant_run(struct sim *s, uint64_t us); /* Lets the tenant work for `us`, and finish what it has begun. */
void tenant_end(struct sim *s);              /* Compares the tenant's snapshots with their copies, and drops them. */
void tenant_free(struct tenant *t);          /* NULL is allowed. */
void tenant_event(struct sim *s, const struct sim_event *e);
void tenant_later(struct sim *s, uint64_t delay_us);
void tenant_ask(struct sim *s, struct kv_request q, tenant_then *then);
/* Takes snapshot number `name`, after dropping an older snapshot of that name, and reads the list again. Calls `then`
 * only if all steps succeed. */
void tenant_take(struct sim *s, unsigned name, tenant_then *then);
uint64_t tenant_id_of(const struct tenant *t, unsigned name); /* The id in the last list, or 0. */
void tenant_pause(struct sim *s, const struct client_effect *unused);

/* ---- rollback.c ---- */

void rollback_begin(struct sim *s);
void rollback_go_on(struct sim *s); /* Makes another attempt, or checks the result of a finished one. */
void rollback_pump(struct sim *s);
void rollback_replied(struct sim *s, const struct client_effect *e);
void rollback_check_copy(struct sim *s, const struct shard_copy *copy); /* `copy`: a new one of the tenant's shard. */
void rollback_release(struct rollback *r);

#endif
