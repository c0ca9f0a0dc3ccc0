/* The controller: what the administrator wants (config) and what is (placement), as the state machine of group 0,
 * and the pure decisions around it.
 *
 * Split by idea:
 *   balance.h   config × change -> shards to groups (pure, deterministic, minimal)
 *   ctrl.h      the replicated machine: commands in, state over a table, views out
 *   plan.h      what the leader should propose next, from state, nodes' reports and the time
 *   text.h      control-file texts: parsing what people write, printing what they read
 *
 * Group ids are numbers > 0 that the administrator chose; 0 is the controller. An incarnation is the number of the
 * config that a group joined with (P3). Epochs come only from here: + 1 on each prepare and each abort (P14).
 *
 * One shard's placement:
 *
 *     holder H active ──prepare(T)──▶ moving H→T, epoch e+1 ──commit──▶ holder T, epoch e+1, not active yet
 *            ▲                              │ abort: epoch e+2                       │ T reported serving(e+1)
 *            └──────────────────────────────┘◀───────────────────────────────────────┘ active
 */
#ifndef RGKV_CTRL_CTRL_H
#define RGKV_CTRL_CTRL_H

#include "base/bytes.h"
#include "base/format.h"
#include "ctrl/backup/backup.h"
#include "ctrl/growth/command.h"
#include "ctrl/machines/command.h"
#include "ctrl/recovery.h"
#include "ctrl/repair/command.h"
#include "ctrl/snapshot/snapshot.h"
#include "ctrl/verify/verify.h"
#include "rows/table.h"

/* ---- config: numbered, immutable ---- */

struct ctrl_config_group {
    uint64_t gid, incarnation;
    unsigned n;
    char addrs[MEMBERS_MAX][ADDR_BYTES_MAX]; /* as joined, in order */
};
struct ctrl_config {
    uint64_t num;
    uint32_t nshards;
    uint64_t *shards;              /* gid per shard, 0 = none */
    unsigned n_groups;             /* sorted by gid */
    struct ctrl_config_group *groups;
};
void ctrl_config_release(struct ctrl_config *c);
void ctrl_config_copy(const struct ctrl_config *from, struct ctrl_config *ret_to);

/* ---- view: what nodes and clients are told ---- */

/* What is wanted of a member and not yet done (P20); the group's own log does it:
 *
 *     add ──▶ JOINING ──promoted──▶ IN ──remove──▶ LEAVING ──removed──▶ a tombstone
 *                ├───────────────remove──────────────▲ │
 *                ▲─────────────────────────keep────────┴─┘
 */
enum ctrl_member_state { CTRL_MEMBER_IN, CTRL_MEMBER_JOINING, CTRL_MEMBER_LEAVING };
struct ctrl_member {
    uint64_t id;                   /* raft member id: unique in the cluster, never reused */
    uint64_t node;                 /* 0: no node has taken the slot yet */
    bool founding;                 /* may start with the founding list (P1, P20) */
    enum ctrl_member_state state;
    uint64_t replaces;             /* JOINING: the member that leaves once this one votes; 0: none. Not told to nodes */
    char addr[ADDR_BYTES_MAX];
    bool non_voter;                /* JOINING: it copies, and has no vote until this is cleared (P80) */
    bool unsound;                  /* It is damaged, differs or is disputed (V14) */
    bool shares_machine;           /* Set on a member and its successor on another node of its machine, until one of the two
                                      is gone. Only one of them votes at a time (P93). */
    bool paced;                    /* JOINING for balancing, so its copy leaves time for programs. */
};
struct ctrl_group {
    uint64_t gid, incarnation;
    bool in_config;                /* false: it left, but still holds something */
    bool founded;                  /* all founding slots were bound: members may create their replicas */
    unsigned n;
    struct ctrl_member members[MEMBERS_MAX];
    struct ctrl_recovery recovery;
};
struct ctrl_shard {
    uint64_t holder;               /* gid, 0: never assigned */
    uint64_t epoch;
    uint64_t target;               /* gid, 0: not moving */
    bool active;                   /* the holder reported serving(epoch) */
    uint64_t wanted;               /* what the newest config says */
    struct shard_recovery recovery;
};
/* True if the shard moves from its holder to that same group (recovery.h). */
static inline bool ctrl_shard_revives(const struct ctrl_shard *s) { return s->target && s->target == s->holder; }
struct ctrl_tombstone {            /* a replica that is to be deleted (P4): by committed decision only */
    uint64_t gid, incarnation, member, node;
};
struct ctrl_view {
    uint64_t cluster;
    uint64_t version;              /* placement version: grows with every change of anything here */
    uint64_t config_num;
    uint32_t format;               /* an enum format, or a newer release's: what all nodes know */
    uint32_t founding_format;      /* the format that the cluster began with; 0: one before FORMAT_RESERVES */
    uint64_t abandon_version;      /* the version in which a group was last abandoned, or 0 */
    uint64_t balancing_target;     /* The group to which balancing moves data, or 0. */
    uint32_t nshards;
    struct ctrl_shard *shards;
    unsigned n_groups;             /* sorted by gid */
    struct ctrl_group *groups;
    unsigned n_controllers;
    struct ctrl_member controllers[MEMBERS_MAX];
    unsigned n_tombstones;
    struct ctrl_tombstone *tombstones;
    struct ctrl_recovery recovery; /* of the controller */
};
/* True if the cluster's file handles carry a generation that derives from its id. Clients keep handles indefinitely, so
 * a cluster that was founded without such generations never gets them. */
static inline bool ctrl_view_has_handle_generations(const struct ctrl_view *v) { return v->founding_format >= FORMAT_ABSENCES; }
void ctrl_view_release(struct ctrl_view *v);
void ctrl_view_copy(const struct ctrl_view *from, struct ctrl_view *ret_to);
const struct ctrl_group *ctrl_view_group(const struct ctrl_view *v, uint64_t gid); /* or NULL */
bool ctrl_view_is_holder(const struct ctrl_view *v, uint64_t gid);   /* Of any shard. */
bool ctrl_view_group_holds(const struct ctrl_view *v, uint64_t gid); /* It is the holder or the target of one. */
/* The controllers as a group (gid 0, founded), for what looks at groups. */
void ctrl_view_controllers(const struct ctrl_view *v, struct ctrl_group *ret_g);
/* Copies the group at index `i`, where the controllers come first. False: `i` is past the last group. */
bool ctrl_view_group_at(const struct ctrl_view *v, unsigned i, struct ctrl_group *ret_g);
/* Copies the group with this id, or the controllers for 0. False: there is no such group. */
bool ctrl_view_copy_group(const struct ctrl_view *v, uint64_t gid, struct ctrl_group *ret_g);
const struct ctrl_member *ctrl_member_find(const struct ctrl_member *members, unsigned n, uint64_t id); /* or NULL */
const struct ctrl_member *ctrl_member_on_node(const struct ctrl_member *members, unsigned n, uint64_t node);
const struct ctrl_member *ctrl_member_at_addr(const struct ctrl_member *members, unsigned n, const char *addr);
/* Returns the member that replaces member `id`, or NULL. */
const struct ctrl_member *ctrl_member_successor(const struct ctrl_member *members, unsigned n, uint64_t id);
const char *ctrl_group_name(uint64_t gid, char to[32]); /* "group 101", or "the controller" */
bool ctrl_group_has_node(const struct ctrl_group *g, uint64_t node);

/* ---- commands: what the log of group 0 holds ---- */

enum ctrl_op {
    CTRL_INIT = 1,   /* cluster, nshards, groups[0] and gids: the founding controllers' addresses and node ids, in
                        the order of their member ids 1, 2, …; only the first one counts */
    CTRL_JOIN,       /* groups */
    CTRL_LEAVE,      /* gids */
    CTRL_MOVE,       /* shard -> gid */
    /* proposed by the controller's leader (plan.h), compare-and-set at apply (P17) */
    CTRL_BIND,       /* gid, incarnation, member takes node, addr: only if the slot is free (P1). epoch: the newest format that the node knows */
    CTRL_ADDR,       /* node now listens at addr */
    CTRL_PREPARE,    /* shard, epoch (the current one), gid = target */
    CTRL_COMMIT,     /* shard, epoch */
    CTRL_ACTIVE,     /* shard, epoch */
    CTRL_ABORT,      /* shard, epoch */
    CTRL_DROPPED,    /* gid, shard, epoch: the old holder reported that it holds nothing of the shard */
    CTRL_RETIRE,     /* gid, incarnation: left, holds nothing, nothing to drop -> tombstones */
    CTRL_BURIED,     /* gid, incarnation, member: the node reported the replica deleted */
    CTRL_ADD_MEMBER, /* admin: gid (0: the controller) gets a member at addr; member: the one that it replaces, or 0 */
    CTRL_REMOVE_MEMBER, /* admin: gid, member */
    CTRL_PROMOTED,   /* gid, incarnation, member: the group has committed that it votes */
    CTRL_REMOVED,    /* gid, incarnation, member: the group has committed that it is no member -> tombstone */
    CTRL_TRANSFER,   /* admin, never logged: gid's member shall lead (the node's handover.c) */
    CTRL_KEEP_MEMBER, /* admin: gid, member: it leaves no more */
    CTRL_ABANDON,    /* admin: gid is gone for ever: its shards begin empty (P19) */
    CTRL_FORMAT,     /* epoch: the format that all nodes know (base/format.h). Never one that this release does not know */
    CTRL_RENEW,      /* gid, incarnation, member: its node has an older copy of its data (node/core/boot_epoch.c): a new member there takes its place.
                        Since FORMAT_BOOT_EPOCHS */
    CTRL_UNREACHABLE,       /* node: it has been silent for UNREACHABLE_US (epoch 1), or is there again (0). Since FORMAT_BOOT_EPOCHS */
    /* Since FORMAT_SNAPSHOTS, with their fields in `snapshot` (snapshot/snapshot.h): */
    CTRL_SNAPSHOT_TAKE,     /* admin: name. The result comes when the snapshot is complete, or has failed */
    CTRL_SNAPSHOT_DROP,     /* admin: name */
    CTRL_SNAPSHOT_SCHEDULE, /* admin: schedule */
    CTRL_SNAPSHOT_DUE,      /* time_s: the schedule takes a snapshot */
    CTRL_SNAPSHOT_RETRY,    /* id: the attempt has failed, and the next one gets a new id */
    CTRL_SNAPSHOT_END,      /* id, err, why */
    /* Since FORMAT_SNAPSHOTS, with their fields in `verify` (verify/verify.h): */
    CTRL_VERIFY,      /* admin */
    CTRL_VERIFY_STEP, /* of the controller's leader */
    /* Since FORMAT_RECOVERY (recovery.h): */
    CTRL_RECOVER,      /* gid (0: the controller), incarnation, recovery_id; since FORMAT_GUIDED the three fork_ fields */
    CTRL_ADOPT,        /* gid, incarnation, member, node, addr */
    CTRL_KEEP_SHARD,   /* shard, epoch, next_epoch, gid: the group that serves it */
    CTRL_REVIVE_SHARD, /* shard, epoch, next_epoch, gid: the group with the newest copy; 0: there is none */
    CTRL_RECOVERED,    /* gid, incarnation, recovery_id */
    CTRL_ACKNOWLEDGE,  /* admin: `status` no longer shows the losses of recoveries. With `epoch`, which must be
                        * ctrl_recovery_version(), it ends the recoveries instead, so that the rivals are deleted. */
    /* Since FORMAT_MACHINES: */
    CTRL_INVENTORY, /* inventory */
    CTRL_MACHINES,      /* admin: machines (machines/command.h) */
    CTRL_MACHINES_STEP, /* of the controller's leader: machines */
    /* Since FORMAT_APPLICATIONS (backup/backup.h): */
    CTRL_BACKUP,        /* admin: backup */
    CTRL_BACKUP_EXPIRE, /* of the controller's leader: it ends a run whose lease has expired */
    /* Since FORMAT_HEALTH: */
    CTRL_REPAIR, /* of the controller's leader: repair (repair/command.h) */
    /* Since FORMAT_GROWTH, with their fields in `growth` (growth/command.h): */
    CTRL_GROWTH,      /* admin */
    CTRL_GROWTH_STEP, /* of the controller's leader */
    CTRL_OP_LAST = CTRL_GROWTH_STEP
};
static inline bool ctrl_op_snapshot(enum ctrl_op op) { return op >= CTRL_SNAPSHOT_TAKE && op <= CTRL_SNAPSHOT_END; }
static inline bool ctrl_op_verify(enum ctrl_op op) { return op == CTRL_VERIFY || op == CTRL_VERIFY_STEP; }
static inline bool ctrl_op_machines(enum ctrl_op op) { return op == CTRL_MACHINES || op == CTRL_MACHINES_STEP; }
static inline bool ctrl_op_growth(enum ctrl_op op) { return op == CTRL_GROWTH || op == CTRL_GROWTH_STEP; }
#define VERIFY_NEEDS_UPGRADE FORMAT_NEEDED("verification needs", FORMAT_SNAPSHOTS)
/* The commands of an administrator that are logged, exactly once. */
static inline bool ctrl_op_admin(enum ctrl_op op)
{
    return op == CTRL_JOIN || op == CTRL_LEAVE || op == CTRL_MOVE || op == CTRL_ADD_MEMBER ||
           op == CTRL_REMOVE_MEMBER || op == CTRL_KEEP_MEMBER || op == CTRL_ABANDON || op == CTRL_VERIFY ||
           op == CTRL_ACKNOWLEDGE || op == CTRL_MACHINES || op == CTRL_BACKUP || op == CTRL_GROWTH ||
           (op >= CTRL_SNAPSHOT_TAKE && op <= CTRL_SNAPSHOT_SCHEDULE);
}

#define INVENTORY_CHANGES_BYTES_MAX 32768u

struct ctrl_join_group {
    uint64_t gid;
    unsigned n;
    char addrs[MEMBERS_MAX][ADDR_BYTES_MAX];
};
struct ctrl_command {
    enum ctrl_op op;
    uint64_t time_us;              /* logged time of group 0 */
    uint64_t client, seq, born_us; /* admin commands: exactly once */
    unsigned n_groups;
    const struct ctrl_join_group *groups;
    unsigned n_gids;
    const uint64_t *gids;
    uint64_t gid;
    union { /* The operation selects one member of each union. */
        uint64_t member, fork_index;
    };
    union {
        uint64_t node, fork_term;
    };
    union {
        uint64_t cluster, fork_parent;
        uint64_t shares_machine; /* Of a replacement. 1: the successor is on the machine of the replaced member. */
    };
    union {
        uint64_t incarnation, next_epoch;
    };
    union {
        uint64_t epoch, recovery_id;
    };
    uint32_t shard, nshards;
    char addr[ADDR_BYTES_MAX];
    struct bytes inventory;        /* The changes (inventory/records.h). */
    struct fs_snapshot_command snapshot;
    struct verify_command verify;
    struct machines_command machines;
    struct backup_command backup;
    struct repair_command repair;
    struct growth_command growth;
};
/* What can be said without state. INVALID, RANGE; the sentence goes into `why` (may be NULL). */
MUST_USE enum rgkv_err ctrl_command_check(const struct ctrl_command *c, struct buf *why);

struct ctrl_result {
    enum rgkv_err err;
    uint64_t config_num;           /* admin commands: the new config's number */
    char why[160];                 /* a sentence for a person; if OK, a warning or "" */
    bool duplicate;
};

/* ---- the machine ---- */

struct ctrl;
MUST_USE enum rgkv_err ctrl_open(struct table *t, struct ctrl **ret_c); /* reads its state from the table */
void ctrl_free(struct ctrl *c);
/* As kv_apply / kv_finish: an error is the disk's. What the command was answered is in the result: commands of the
 * controller itself that do not fit the state (any more) change nothing and give STALE, BUSY, NOT_FOUND or CONFLICT. */
MUST_USE enum rgkv_err ctrl_apply(struct ctrl *c, const struct ctrl_command *command, struct ctrl_result *ret_r);
MUST_USE enum rgkv_err ctrl_finish(struct ctrl *c, struct bytes applied); /* again with the same row: tries again after NO_SPACE */

bool ctrl_has_result(const struct ctrl *c, const struct ctrl_command *command); /* of an admin command: a copy of it is answered so */
bool ctrl_recorded_result(const struct ctrl *c, uint64_t client, uint64_t seq, struct ctrl_result *ret_r);
bool ctrl_initialised(const struct ctrl *c);
uint64_t ctrl_time_us(const struct ctrl *c);
/* Of the state as applied (finished or not: call after ctrl_finish). Borrowed until the next apply. */
const struct ctrl_view *ctrl_view(const struct ctrl *c);
/* num UINT64_MAX = newest. NOT_FOUND; NO_SPACE: it may be among what the table does not take. Given to the caller. */
MUST_USE enum rgkv_err ctrl_query(struct ctrl *c, uint64_t num, struct ctrl_config *ret_config);
/* Pending drops: (gid, shard, epoch). */
struct ctrl_drop {
    uint64_t gid, epoch;
    uint32_t shard;
};
/* Nodes that are silent, and since when: so that a new leader of the controller knows it, too. Sorted by node. */
#define UNREACHABLE_US 10000000u          /* so long a node is silent before that is logged: a restart takes less */
struct ctrl_unreachable {
    uint64_t node, since_us;       /* logged time */
};
const struct ctrl_unreachable *ctrl_unreachable(const struct ctrl *c, unsigned *ret_n);
const struct ctrl_drop *ctrl_drops(const struct ctrl *c, unsigned *ret_n);
const struct verify_record *ctrl_verification(const struct ctrl *c); /* verify/record.h. As long as the machine. */
const struct backup_record *ctrl_backup(const struct ctrl *c); /* As long as the machine. */
const struct fs_snapshots *ctrl_snapshots(const struct ctrl *c); /* Borrowed until the next apply. */

#endif
