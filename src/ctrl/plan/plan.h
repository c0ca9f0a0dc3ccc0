/* What the controller's leader should do next: nodes' reports and the time in, commands out.
 *
 * Reports are hints that live in memory of the leader only; every decision made from them is a logged command that compares and
 * sets (P17), so a report of yesterday does no harm. */
#ifndef RGKV_CTRL_PLAN_H
#define RGKV_CTRL_PLAN_H

#include "base/progress.h"
#include "ctrl/ctrl.h"
#include "ctrl/metric.h"
#include "kv/kv.h"

struct ctrl_report_shard {
    uint32_t shard;
    enum kv_shard_state state;
    uint64_t epoch;
    uint64_t keys, bytes;
    uint64_t progress;             /* of an import: a change says that it goes on */
    uint64_t table_bytes;          /* Its real size (kv/move/table_bytes.h). 0 unless the replica `has_sizes`. */
    struct shard_lineage lineage;
};
/* Estimates the size of the rows of so many keys and bytes of values. */
static inline uint64_t ctrl_row_bytes(uint64_t keys, uint64_t value_bytes) { return keys * 192 + value_bytes; }

struct ctrl_report_member {        /* of the raft configuration in force, as its leader sees it */
    uint64_t id;
    bool voter;
    bool recent;                   /* was heard of lately */
    uint64_t behind;               /* entries that it lacks */
};

enum directory_fact {              /* The numbers are sent. */
    DIRECTORY_NEAR_LIMIT,
    DIRECTORY_FULL,
    DIRECTORY_LARGEST,             /* It is the largest one of the group's largest shard. */
    DIRECTORY_ROLLBACK,            /* It is a volume whose rollback was interrupted. */
    DIRECTORY_SILENT_OWNER,        /* It is a volume whose owner does not reply. */
    DIRECTORY_FACT_COUNT,
};
/* A top-level directory that `status` may have to mention (base/near_limit.h). Fields that do not apply are 0. */
struct ctrl_report_directory {
    enum directory_fact fact;
    uint32_t shard;                /* LARGEST */
    uint64_t used_bytes;           /* NEAR_LIMIT, FULL, LARGEST */
    uint64_t limit_bytes;          /* NEAR_LIMIT, FULL */
    char name[KEY_COMPONENT_BYTES_MAX + 1];
    char snapshot[UINT8_MAX + 1];  /* ROLLBACK */
};
#define REPORT_DIRECTORIES_MAX 256u /* Of all replicas of a report. */

enum {                             /* The numbers are sent. */
    OLD_COPY_INSPECTED = 1,        /* `change_index` and `change_term` are valid. */
    OLD_COPY_USABLE = 2,           /* The inspection has found that the copy could continue its group. */
    OLD_COPY_DELETING = 4,
};
struct old_copy {                  /* A copy that has files, but takes no part in its group (ctrl/repair/old_copies.h). */
    uint64_t gid, incarnation, member;
    uint64_t history;              /* The id of the last recovery that the copy has taken part in, or 0. */
    uint64_t stamp;                /* For RECOVER_DISCARD. */
    uint64_t change_index, change_term; /* No later entry of its log changes a file or a setting. */
    uint64_t flags;
};

struct ctrl_report_replica {
    uint64_t gid, incarnation, member;
    bool leader;                   /* only a leader that heard of a quorum lately says so; its shards are believed */
    uint64_t term, applied, leader_member;
    uint64_t log_bytes, disk_bytes;
    bool lost;                     /* its log is gone: it takes no part, and is there to be deleted (P1) */
    bool configured;               /* only of leaders: `members` are committed, no change is under way */
    unsigned n_members;            /* only of leaders */
    struct ctrl_report_member members[MEMBERS_MAX];
    unsigned n_shards;             /* only of leaders; shards that are not KV_NONE */
    const struct ctrl_report_shard *shards;
    bool has_sizes;                /* The table has been measured. */
    uint64_t table_bytes;          /* Of the whole table, with garbage. 0 unless `has_sizes`. */
    uint64_t disk_flags;           /* Of enum disk_flag. A replica that has halted reports them too. */
    bool awaits_space;             /* The member has stopped for lack of disk space. */
    uint64_t returning_stamp_us;   /* See node/space/returning.h. */
    struct recovery_fork fork;     /* Only of a leader that is the survivor of its group's last recovery. */
    uint64_t dropped_epoch;        /* Only while the controller recovers: the highest epoch of the leader's KV_NONE shards. */
    unsigned n_directories;        /* only of leaders */
    const struct ctrl_report_directory *directories;
};
struct ctrl_report {
    uint64_t node;                 /* node id */
    char addr[ADDR_BYTES_MAX];
    char version[32];
    uint64_t boot_us;              /* uptime */
    uint64_t view;                 /* placement version that the node had when it made this; 0: none yet */
    uint64_t disk_free, disk_total;
    uint64_t memory_bytes;         /* resident */
    uint64_t stall_us;             /* the longest that the node's loop stood still in the last 10 to 20 s */
    unsigned n_replicas;
    const struct ctrl_report_replica *replicas;
    unsigned n_metrics;            /* at most METRICS_PER_REPORT_MAX */
    const struct ctrl_report_metric *metrics;
    uint32_t format;               /* The newest one that the node knows. At most UINT8_MAX. */
    uint64_t machine_id;           /* See plan_machines.h. 0: not known. */
    uint64_t mended_boot;          /* The process that has counted CTRL_METRIC_MENDED_ROWS; 0 if the count is 0. */
    uint64_t write_min_us, write_max_us; /* As in struct disk_signs. */
    bool waits_for_read;           /* CTRL_METRIC_DISK_WAIT is the age of a read, not of a write. */
    bool copies_on_write;          /* The data directory is on ZFS or btrfs. */
    unsigned n_old_copies;         /* at most REPLICAS_MAX */
    const struct old_copy *old_copies;
};
uint64_t ctrl_report_metric(const struct ctrl_report *r, uint32_t scope, enum ctrl_metric id); /* 0 if it has none. */

/* What the status texts show of verification. The node's verifier keeps it current. */
struct plan_verification {
    const struct verify_record *record; /* Borrowed from the controller's machine. NULL: not known. */
    struct progress progress;           /* Of the run in progress. */
    uint64_t audited_gid;               /* The shard group whose audit is in progress, or 0. */
    struct progress audit_progress;
};

/* What the status texts show of the file system's snapshots. */
struct plan_snapshots {
    const struct fs_snapshots *all; /* Borrowed from the controller's machine. NULL: not known. */
    uint64_t held_bytes;
    struct bytes shard_notes; /* Borrowed for one read (ctrl/snapshot/list.h). */
};

/* What the status texts show of backups. */
struct plan_backup {
    const struct backup_record *record; /* Borrowed from the controller's machine. NULL: not known. */
    uint64_t wall_s;                    /* The leader's clock, in seconds since 1970. */
};

struct ctrl_plan;
struct ctrl_plan *ctrl_plan_new(uint64_t now_us);
void ctrl_plan_free(struct ctrl_plan *p);
struct plan_verification *ctrl_plan_verification(struct ctrl_plan *p);
struct plan_snapshots *ctrl_plan_snapshots(struct ctrl_plan *p);
struct plan_backup *ctrl_plan_backup(struct ctrl_plan *p);
/* Copies what it keeps. A newer report of a node replaces the older. One without node id or beyond the limits is ignored. */
void ctrl_plan_report(struct ctrl_plan *p, const struct ctrl_report *r, uint64_t now_us);
/* The commands that are due now, at most `max`; none is repeated within 1 s unless the state changed. Called after reports, after applies
 * and at ticks. Rules: bind free slots to the nodes that listen at their addresses (never a node twice in a group); prepare what
 * the config wants, at most 4 moves per destination at once (first assignments have nothing to copy and are not
 * counted), only to a group whose leader reported within 3 s, holder
 * active (P15, P16), first assignments included (P13); commit on a fresh prepared(e) report, active on serving(e); abort after 3 s without a
 * report of the destination's leader or when the target is no longer wanted (P17: a target that is still wanted lives through new configs);
 * dropped, retire, buried, and members promoted and removed (P20), from reports. A move whose copy makes no progress for 10 s is aborted too, with back-off, and none is
 * prepared while its holder does not answer (P16): it would only wait. A move that its destination refuses is
 * aborted at once. Neither timeout applies while a shard is served and has partly arrived (P137). time_us of the
 * commands is the proposer's to set. */
unsigned ctrl_plan_next(struct ctrl_plan *p, const struct ctrl *c, uint64_t now_us, struct ctrl_command *ret_commands, unsigned max);
/* The logged time at `now_us` of this leader's clock: said before the first ctrl_plan_next, and if it jumps. */
void ctrl_plan_time(struct ctrl_plan *p, uint64_t time_us, uint64_t now_us);
/* The leader of a group (0: the controller) as reported within 3 s: its member id and where its node listens; 0: none is known. */
uint64_t ctrl_plan_leader(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t gid, uint64_t now_us, char ret_addr[ADDR_BYTES_MAX]);
/* What that leader says of a member of its configuration; false: it is none. */
bool ctrl_plan_member(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t gid, uint64_t member, uint64_t now_us,
                      struct ctrl_report_member *ret_m);
/* True for a voter that this leader hears, and that takes entries. */
bool ctrl_plan_member_commits(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t gid, uint64_t member,
                              uint64_t now_us);
/* Has it been there for so long that who answers has reported? Before, silence says nothing. */
bool ctrl_plan_settled_in(const struct ctrl_plan *p, uint64_t now_us);
/* Does a leader of the group answer? */
bool ctrl_plan_led(const struct ctrl_plan *p, const struct ctrl *c, uint64_t gid, uint64_t now_us);

#endif
