/* The inside of the planner, for plan*.c and ctrl/status.
 *
 *   plan.c           one round: state and reports in, commands out
 *   plan_moves.c     the rules of shards on the way
 *   plan_progress.c  how far moves and new members have come
 *   plan_members.c   slots, addresses, and members that come and go
 *   plan_format.c    the format that all nodes know
 *   plan_unreachable.c  nodes that are silent, and what their groups can still bear
 *   plan_health.c    whether each member stores, reads and keeps up
 *   plan_machines.c  which nodes run on one machine
 *   plan_lag.c       how well each member keeps up with its leader
 *   plan_probe.c     silent nodes that still reply
 *   plan_reports.c   what nodes said, and whom to believe
 *   plan_memory.c    what was asked lately, and since when something is seen */
#ifndef RGKV_CTRL_PLAN_STATE_H
#define RGKV_CTRL_PLAN_STATE_H

#include "base/hash_table.h"
#include "ctrl/growth/round.h"
#include "ctrl/machines/watch.h"
#include "ctrl/plan/plan.h"
#include "ctrl/plan/plan_duplicates.h"
#include "ctrl/plan/plan_health.h"
#include "ctrl/plan/plan_progress.h"
#include "ctrl/plan/plan_lag.h"
#include "ctrl/plan/plan_probe.h"
#include "ctrl/repair/memory.h"

#define REPORT_FRESH_US 3000000u      /* a leader or node that said nothing for longer does not answer */
#define SOURCE_SILENT_US 1500000u     /* a move whose source said nothing for longer takes no other's turn */
#define MOVE_STALLED_US 10000000u     /* A stalled move is aborted after this, unless it may wait (P137). */
#define ABSENCE_US_MAX (UINT64_C(24) * 3600 * 1000000) /* A copy or a move waits at most so long. */
#define ASK_AGAIN_US 1000000u
#define BACKOFF_US_MAX 30000000u
#define ABORTS_ALARM 2u               /* `status` shows a move that was aborted so often. */
#define MOVES_PER_GROUP_MAX 4u
#define MOVE_WEIGHT 16u               /* of a shard that is copied while it is served; of one that goes in a single piece: 1 */
#define SMALL_BYTES (32u << 10)
#define ASKED_MAX 8192u               /* commands of the last second */

struct plan_node {
    struct ctrl_report report;        /* arrays are ours; shards sorted */
    uint64_t received_us;
};

enum plan_abort_reason {
    PLAN_ABORT_NONE,
    PLAN_ABORT_ROWS,                  /* These three are the destination's refusals (enum ctrl_refusal). */
    PLAN_ABORT_CHECKSUM,
    PLAN_ABORT_DISK_FULL,
    PLAN_ABORT_TARGET_SILENT,
    PLAN_ABORT_SOURCE_SILENT,
    PLAN_ABORT_STALLED,
};

/* The failed attempts, in a row, to move a shard from its holder to one group. */
struct plan_aborts {
    unsigned count;
    uint64_t target;
    uint64_t epoch;                   /* Epoch of the last attempt. */
    enum plan_abort_reason reason;    /* Reason of the last abort. */
    uint64_t retry_us;                /* Earliest time of the next attempt. */
};

/* What the planner saw of a shard: state of this leader only, begun anew by the next. */
struct plan_track {
    uint64_t holder, epoch, target;   /* as seen in the last round; a change begins a new track */
    uint64_t wanted;                  /* A change begins a new track unless the shard is being copied. */
    uint64_t since_us;
    uint64_t heard_us;                /* newest report of the destination's leader */
    uint64_t progress_us;
    uint64_t keys, bytes, progress;
    enum kv_shard_state state;
    enum { ARRIVED_UNKNOWN, ARRIVED_NOTHING, ARRIVED_ROWS } arrived;
    uint64_t table_bytes;             /* The size of the arrived rows in the destination's table. */
    uint64_t excused_us;              /* When the move was last allowed to wait. The short timeouts count from here. */
    struct plan_aborts aborts;
};

struct plan_key {                     /* all 64 bits: compared as bytes */
    uint64_t op, gid, incarnation, member, node, shard, epoch, addr_hash, view_version;
};
struct plan_asked {
    struct plan_key key;
    uint64_t at_us;
    UT_hash_handle hh;
};
struct plan_since {                   /* a drop or a tombstone, since when it is there */
    struct plan_key key;
    uint64_t us, version, round;
    UT_hash_handle hh;
};

/* What the status texts show of the inventory. The pointers are borrowed from the node, or NULL. */
struct plan_inventory {
    const struct inventory *stored;
    const struct sightings *sightings;
    uint64_t wall_s;                  /* The time of the current read. */
    bool shows_directories;           /* Its reader may see the names of top-level directories. */
};

/* How the controller's leader hears the other voters, at the time of the current read. These are member ids. */
struct plan_contacts {
    uint64_t own;
    uint64_t stutterer;               /* The majority needs this voter, whose messages keep pausing. 0: there is none. */
    uint64_t silent[MEMBERS_MAX];
    unsigned n_silent;
};

struct ctrl_plan {
    struct plan_node *nodes;          /* sorted by id */
    unsigned n_nodes;
    struct plan_asked *asked;
    struct plan_since *since;
    struct plan_track *tracks;
    uint32_t n_tracks;
    struct plan_progress progress;
    uint64_t round;
    uint64_t began_us;                /* before, nobody reported to this leader */
    uint64_t time_ahead_us;           /* logged time is so much ahead of this leader's clock, modulo 2^64 */
    struct ctrl_unreachable *unreachable;           /* as ctrl_unreachable has them */
    unsigned n_unreachable;
    uint64_t logged_us;               /* The time of the newest applied entry. */
    struct plan_inventory inventory;
    struct machine_watches machines;
    struct growth_watch growth;
    struct plan_lags lags;
    struct plan_contacts contacts;
    struct plan_probes probes;
    struct plan_verification verification;
    struct plan_repairs repairs;
    struct plan_snapshots snapshots;
    struct plan_backup backup;
    const struct plan_duplicates *duplicates; /* Borrowed from the node, or NULL. */
    const struct plan_addresses *addresses;   /* The same. */
};

/* A group's leader as reported: NULL replica if none is known to answer. */
struct plan_leader {
    const struct ctrl_report_replica *replica;
    const struct plan_node *node;
    const struct ctrl_plan *plan;     /* These three are the arguments of plan_leader(), which borrows the group. */
    const struct ctrl_group *group;
    uint64_t now_us;
};

void plan_report_release(struct ctrl_report *r);
const struct plan_node *plan_node(const struct ctrl_plan *p, uint64_t id);               /* or NULL */
const struct plan_node *plan_node_fresh(const struct ctrl_plan *p, uint64_t id, uint64_t now_us);
bool plan_fresh(const struct plan_node *n, uint64_t now_us);
uint64_t plan_metric(const struct plan_node *n, enum ctrl_metric id);                    /* of the node itself; 0: it did not tell it */
const struct ctrl_report_replica *plan_replica(const struct plan_node *n, uint64_t gid, uint64_t incarnation, uint64_t member);
uint64_t plan_replica_metric(const struct plan_node *n, const struct ctrl_report_replica *r, enum ctrl_metric id); /* `r` is of `n` */
uint64_t plan_member_metric(const struct plan_leader *l, enum ctrl_metric id, uint64_t member); /* `l` is known */
/* Does it say that this member has an older copy of its data? NULL: nobody says so. */
bool plan_is_old(const struct plan_node *n, const struct ctrl_group *g, uint64_t member);
struct plan_leader plan_leader(const struct ctrl_plan *p, const struct ctrl_group *g, uint64_t now_us);
bool plan_disk_full(const struct plan_leader *l); /* nothing can be copied to it (P29) */
/* NULL: the leader has nothing of the shard, or there is no leader. */
const struct ctrl_report_shard *plan_shard(const struct plan_leader *l, uint32_t shard);
/* The leader's reason to refuse the import of the shard at this epoch, or CTRL_REFUSAL_NONE. */
enum ctrl_refusal plan_refusal(const struct plan_leader *l, uint32_t shard, uint64_t epoch);

/* One call of ctrl_plan_next. */
struct plan_group {
    struct plan_leader leader;
    unsigned moves;                   /* towards it, with those just asked for: their weights */
    bool busy;                        /* holds, imports or must drop something */
    uint64_t progress_us;             /* newest of the moves towards it */
};
struct plan_round {
    struct ctrl_plan *p;
    const struct ctrl_view *v;
    const struct ctrl_drop *drops;
    unsigned n_drops;
    uint64_t now_us;
    struct plan_group *groups;        /* as v->groups */
    struct ctrl_command *out;
    unsigned n, max;
};
struct plan_group *plan_round_group(const struct plan_round *r, uint64_t gid); /* NULL: unknown */
/* Puts the command out unless it was asked within the last second; true if it went out. */
bool plan_ask(struct plan_round *r, const struct ctrl_command *k);
void plan_forget_asked(struct ctrl_plan *p, uint64_t now_us);
bool plan_source_answers(const struct plan_round *r, uint64_t holder); /* false, too, if there is none */
unsigned plan_move_weight(const struct plan_round *r, uint32_t shard); /* 0: its source does not answer */
/* Prepares on the way count against their destination. */
void plan_count_asked(struct plan_round *r);
const struct plan_since *plan_since(struct plan_round *r, const struct ctrl_command *thing);
void plan_forget_since(struct ctrl_plan *p);
void plan_memory_release(struct ctrl_plan *p);

void plan_slots(struct plan_round *r);        /* binds free slots, and follows changed addresses */
void plan_members(struct plan_round *r);      /* promoted, removed; and all of the controller's own */
/* Was this said by somebody who could know that the thing is there? */
bool plan_said_after(const struct plan_node *n, const struct plan_since *since);
/* What the group's leader says of a member of its configuration, or NULL. */
const struct ctrl_report_member *plan_member(const struct plan_leader *l, uint64_t id);

void plan_format(struct plan_round *r);
uint32_t plan_newest_format(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t now_us); /* of the cluster, or that a node knows */

void plan_unreachable(struct plan_round *r);
uint64_t plan_silent_us(const struct ctrl_plan *p, uint64_t node, uint64_t now_us); /* 0: it reports, or nobody can know yet */
/* True for a voter that the leader hears, and that takes entries. */
bool plan_member_commits(const struct plan_leader *l, uint64_t member);
bool plan_member_is_dependable(const struct plan_leader *l, uint64_t member); /* It also has room, and a sound copy. */
struct plan_strength {
    bool led;
    unsigned voters, up;           /* up: those that help to commit */
};
struct plan_strength plan_strength(const struct plan_leader *l);
/* The number of further machines that may fail without stopping the group. 0 if the group has no leader. */
unsigned plan_may_fail(const struct ctrl_plan *p, const struct ctrl_view *v, const struct ctrl_group *g, uint64_t now_us);

void plan_tracks_follow(struct plan_round *r);
/* True if the shard is being copied, and its destination has rows, or has not reported to this leader yet. */
bool plan_move_has_progress(const struct ctrl_plan *p, const struct ctrl_view *v, uint32_t shard);
void plan_moves_end(struct plan_round *r);    /* commit, abort, active */
void plan_moves_begin(struct plan_round *r);  /* prepare */

#endif
