/* The judgement of the cluster. `status`, `health`, `rgkvfs check`, the metrics, all JSON and the web page derive from
 * it, so they cannot disagree. Pure.
 *
 *     view, reports ──status_init()──▶ struct status ──▶ overview_print(), ctrl_print_status()   texts for people
 *                     status.c: facts                 ├─▶ status_json()         status_json.h
 *                     judge_*.c: problems             └─▶ ctrl_print_metrics()
 *
 * How to add a kind of problem: append a line to PROBLEM_KINDS, and call problem_add() from a function that
 * status_init() calls (judge.h), and then remedy_add(). Every output then has it. */
#ifndef RGKV_CTRL_STATUS_H
#define RGKV_CTRL_STATUS_H

#include "ctrl/growth/outlook.h"
#include "ctrl/inventory/presence.h"
#include "ctrl/machines/roles.h"
#include "ctrl/plan/plan.h"

/* The values are the exit status of `rgkvfs check`, and the metric rgkv_cluster_state. */
enum cluster_state {
    CLUSTER_SOUND,
    CLUSTER_DEGRADED, /* All files can be read, but something needs repair. */
    CLUSTER_DOWN,     /* Some or all files cannot be used. */
};
const char *cluster_state_word(enum cluster_state state);

/* Programs read the words, so these never change. A kind whose state is SOUND is only a notice. Within one state,
 * causes come before their effects, because the first problem becomes the summary. The OTHER kinds stand for those of
 * a newer release.
 *
 *    name             word               state */
#define PROBLEM_KINDS(X)                                                                                               \
    X(NO_CONTROLLER, "no_controller", DOWN)                                                                            \
    X(NO_GROUP, "no_group", DOWN)                                                                                      \
    X(WRITES_HANG, "writes_hang", DOWN)                                                                                \
    X(GROUP_DOWN, "group_down", DOWN)                                                                                  \
    X(GROUP_UNREACHABLE, "group_unreachable", DOWN)                                                                    \
    X(RECOVERING, "recovering", DOWN)                                                                                  \
    X(UNSERVED, "unserved_shards", DOWN)                                                                               \
    X(DIRECTORY_MISSING, "directory_missing", DOWN)                                                                    \
    X(VOLUME_LOST, "volume_lost", DOWN)                                                                                \
    X(LOCK_LOST, "lock_lost", DOWN)                                                                                    \
    X(OTHER_OUTAGE, "other_outage", DOWN)                                                                              \
    X(CONTROLLER_UNREACHED, "controller_unreached", DEGRADED)                                                          \
    X(WRITES_REFUSED, "writes_refused", DEGRADED)                                                                      \
    X(FILES_DAMAGED, "files_damaged", DEGRADED)                                                                        \
    X(REINSTALLED, "machine_reinstalled", DEGRADED)                                                                    \
    X(NEW_ADDRESS, "machine_new_address", DEGRADED)                                                                    \
    X(OTHER_SECRET, "machine_other_secret", DEGRADED)                                                                  \
    X(LOST, "machine_lost", DEGRADED)                                                                                  \
    X(CUT_OFF, "machine_cut_off", DEGRADED)                                                                            \
    X(ONE_WAY, "machine_one_way", DEGRADED)                                                                            \
    X(DISK_FAILS, "disk_fails", DEGRADED)                                                                              \
    X(SHORTAGE, "machine_lacks_resources", DEGRADED)                                                                   \
    X(DISK_HANGS, "disk_hangs", DEGRADED)                                                                              \
    X(OLD_COPY_NEEDS_SPACE, "old_copy_needs_space", DEGRADED)                                                          \
    X(DISK_FULL, "disk_full", DEGRADED)                                                                                \
    X(REPLICA_FAULTY, "replica_faulty", DEGRADED)                                                                      \
    X(OLD_COPY, "replica_old", DEGRADED)                                                                               \
    X(NO_ROOM, "replica_without_room", DEGRADED)                                                                       \
    X(REPLICA_LOST, "replica_lost", DEGRADED)                                                                          \
    X(DISK_SLOW, "disk_slow", DEGRADED)                                                                                \
    X(SLOW, "machine_slow", DEGRADED)                                                                                  \
    X(UNSTEADY, "majority_unsteady", DEGRADED)                                                                         \
    X(LAGGING, "machine_lagging", DEGRADED)                                                                            \
    X(PORT_CLOSED, "port_closed", DEGRADED)                                                                            \
    X(DISK_LOW, "disk_nearly_full", DEGRADED)                                                                          \
    X(NODE_MISSING, "node_missing", DEGRADED)                                                                          \
    X(GROUP_IDLE, "group_without_leader", DEGRADED)                                                                    \
    X(RECOVERY_OPEN, "recovery_open", DEGRADED)                                                                        \
    X(RIVAL_SHARDS, "rival_shards", DEGRADED)                                                                          \
    X(MOVE_STUCK, "move_stuck", DEGRADED)                                                                              \
    X(SNAPSHOT_FAILED, "snapshot_failed", DEGRADED)                                                                    \
    X(NEW_LEADER, "new_leader", DEGRADED)                                                                              \
    X(FEWER_COPIES, "fewer_copies", DEGRADED)                                                                          \
    X(BACKUP_FAILED, "backup_failed", DEGRADED)                                                                        \
    X(BACKUP_OVERDUE, "backup_overdue", DEGRADED)                                                                      \
    X(OTHER_FAULT, "other_fault", DEGRADED)                                                                            \
    X(ROLLBACK_UNFINISHED, "rollback_unfinished", SOUND)                                                               \
    X(VOLUME_FULL, "volume_full", SOUND)                                                                               \
    X(OWNER_SILENT, "owner_silent", SOUND)                                                                             \
    X(DISK_FILLING, "disk_filling", SOUND)                                                                             \
    X(VOLUME_NEARLY_FULL, "volume_nearly_full", SOUND)                                                                 \
    X(COPY_YIELDS, "copy_gives_way", SOUND)                                                                            \
    X(DRAIN_BLOCKED, "drain_blocked", SOUND)                                                                           \
    X(BALANCE_BLOCKED, "balancing_blocked", SOUND)                                                                     \
    X(DIRECTORY_LARGE, "directory_near_maximum", SOUND)                                                                \
    X(GROWTH_PAUSED, "growth_paused", SOUND)                                                                           \
    X(DISK_UNRELIABLE, "disk_unreliable", SOUND)                                                                       \
    X(REPLICA_REPAIRED, "replica_repaired", SOUND)                                                                     \
    X(BACKUP_NEVER_SUCCEEDED, "backup_never_succeeded", SOUND)                                                         \
    X(ONE_DISK, "one_disk", SOUND)                                                                                     \
    X(SHARED_MACHINE, "two_votes_on_one_machine", SOUND)                                                               \
    X(MACHINES_WANTED, "machines_wanted", SOUND)                                                                       \
    X(SPARE_LOST, "spare_lost", SOUND)                                                                                 \
    X(SMALL_GROUP, "small_group", SOUND)                                                                               \
    X(LAST_GROUP_LEFT, "last_group_left", SOUND)                                                                       \
    X(CLONED, "machine_cloned", SOUND)                                                                                 \
    X(MOVED, "machine_moved", SOUND)                                                                                   \
    X(OLD_COPY_KEPT, "old_copy_kept", SOUND)                                                                           \
    X(RECOVERED, "recovered", SOUND)                                                                                   \
    X(MEMBER_CHANGE, "member_change", SOUND)                                                                           \
    X(STALE_CREDENTIALS, "stale_credentials", SOUND)                                                                   \
    X(SNAPSHOT_INCOMPLETE, "snapshot_incomplete", SOUND)                                                               \
    X(SNAPSHOTS_NOT_OFF, "snapshots_not_off", SOUND)                                                                   \
    X(UPGRADE, "upgrade", SOUND)                                                                                       \
    X(RENEWAL, "secret_renewal", SOUND)                                                                                \
    X(SPARES_IDLE, "spares_idle", SOUND)                                                                               \
    X(OTHER_NOTICE, "other_notice", SOUND)

enum problem_kind {
#define X(name, word, state) PROBLEM_##name,
    PROBLEM_KINDS(X)
#undef X
        PROBLEM_KIND_COUNT
};
const char *problem_word(enum problem_kind kind);
enum cluster_state problem_state(enum problem_kind kind);

/* The texts name no secret, and no file but a top-level directory that their reader may see. Control files are written
 * as " .ctrl/NAME". */
struct problem {
    enum problem_kind kind;
    char machine[ADDR_BYTES_MAX]; /* The machine at fault, or "". */
    struct buf volume;            /* The name of the top-level directory at fault, or nothing. */
    struct buf text;              /* What is wrong: one sentence without a full stop. */
    struct buf detail;            /* Causes and consequences: whole sentences, or nothing. */
    struct remedy *remedies;      /* What to do (remedy.h). */
    unsigned n_remedies;
};
void problem_release(struct problem *p);

/* Sorted by state, the worst first, and then by kind. {0} is empty. */
struct problems {
    struct problem *all;
    unsigned n;
};
#define PROBLEM_TEXT_BYTES_MAX 1024u /* problem_add() cuts a longer text. */
/* The caller may add a detail and remedies to the result, until the next call. `machine` may be NULL. */
struct problem *problem_add(struct problems *list, enum problem_kind kind, const char *machine, const char *format, ...)
    PRINTF(4, 5);
/* Adds what the view alone shows: that there is no group, or that shards have never been served. */
void problems_add_placement(struct problems *list, const struct ctrl_view *v);
/* The arguments are those of status_init_unreached(). */
void problems_add_no_controller(struct problems *list, const struct ctrl_view *v,
                                const char (*controllers)[ADDR_BYTES_MAX], unsigned n_controllers);
/* Rewrites the problem that problems_add_no_controller() has added, if a better cause than a lost majority is known.
 * `leader` is the one that other controllers name, and `refusing` a controller with another secret. NULL: none. */
void problems_explain_no_controller(struct problems *list, const char *leader, const char *refusing);
const struct problem *problem_find(const struct problems *list, enum problem_kind kind); /* The first, or NULL. */
/* True if a problem of this kind is about this machine. */
bool problems_name(const struct problems *list, enum problem_kind kind, const char *machine);
enum cluster_state problems_state(const struct problems *list);
bool problems_allow_service(const struct problems *list); /* True if all files can be read and written. */
/* Appends the state, a colon and the worst problem, without a newline. For a sound cluster it names an
 * unfinished rollback, or else a full directory, or else a silent owner, and no other notice. */
void problems_print_summary(const struct problems *list, struct buf *out);
/* Appends the text and the remedy for two machines whose messages keep pausing. */
void problem_explain_stutter(struct problem *p, const char *addr, const char *other);
void problems_release(struct problems *list);

enum attendance { ATTENDANCE_UNKNOWN, ATTENDANCE_ANSWERING, ATTENDANCE_SILENT }; /* See roll_call.h. */

/* A node that has reported to the controller's leader, or that is a member of a group. */
struct status_machine {
    uint64_t node;
    char addr[ADDR_BYTES_MAX];
    const struct ctrl_report *report; /* Its last report. NULL: this leader has none. */
    bool up;                          /* The report is fresh. */
    uint64_t age_us;                  /* Age of the report. */
    uint64_t silent_us;               /* Length of the outage. 0: it is up, or the leader is too new to know. */
    uint64_t disk_used;               /* Bytes of its replicas. */
    enum attendance attendance;
    char called_host[HOST_BYTES_MAX]; /* Its name from a roll call, or "". A leader has roster_host(). */
    bool avoids_leading;
    const char *secret; /* "old" or "new" while the cluster secret is renewed, else NULL. */
};

enum group_state { GROUP_UNKNOWN, GROUP_FORMING, GROUP_UP, GROUP_LEAVING, GROUP_DOWN };
const char *group_state_word(enum group_state state);

struct status_group {
    struct ctrl_group group; /* gid 0 is the controller. */
    enum group_state state;
    unsigned silent;           /* Members whose node is known to be silent. */
    unsigned shards, arriving; /* Shards that it holds, and that move to it. */
    uint64_t leader;           /* Member id. 0: none reports, and `keys` and `bytes` are 0. */
    uint64_t silent_leader;    /* The id of a member that does not report, but that a majority follows; or 0. */
    unsigned voters, spare;    /* Spare: how many more members may fail. Both are 0 without either leader. */
    uint64_t keys, bytes;
};

/* It borrows the view and the plan, and is valid until either changes. */
struct status {
    const struct ctrl_view *view;
    const struct ctrl_plan *plan; /* NULL: only the placement is known. */
    uint64_t now_us;
    struct problems problems;
    unsigned shards_served, shards_moving;
    struct status_machine *machines;
    unsigned n_machines;
    struct status_group *groups; /* The controller, then the view's groups. */
    unsigned n_groups;
    const struct status_machine *least_free; /* Of those that are up and store files. NULL: none is known. */
    struct offered_spares offered;
    struct growth_outlook outlook; /* Not known while growth is off. */
};

/* Judges the cluster. Only the controller's leader has a plan; without one the judgement rests on the view alone. */
void status_init(struct status *s, const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us);
/* The judgement of a node or mount that no controller answers: the state is down. `v` is its last view, or NULL.
 * `controllers` are the addresses that it was started with, which are named if there is no view. */
void status_init_unreached(struct status *s, const struct ctrl_view *v, const char (*controllers)[ADDR_BYTES_MAX],
                           unsigned n_controllers);
void status_release(struct status *s);

#endif
