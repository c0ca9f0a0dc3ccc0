/* One replica of a group, and the helpers that all its parts use. */
#ifndef RGKV_NODE_REPLICA_H
#define RGKV_NODE_REPLICA_H

#include "ctrl/growth/leaders.h"
#include "node/cache/grants.h"
#include "node/cache/holdback.h"
#include "node/cache/streams.h"
#include "node/catch_up/duty_cycle.h"
#include "node/catch_up/install.h"
#include "node/catch_up/pass.h"
#include "node/catch_up/rebuild.h"
#include "node/catch_up/transfer.h"
#include "node/core/apply_lag.h"
#include "node/core/holds.h"
#include "node/core/reads.h"
#include "node/core/recovery.h"
#include "node/cross/intents.h"
#include "node/cross/moves.h"
#include "node/cross/txns.h"
#include "node/ctrl/admin.h"
#include "node/ctrl/fs_snapshot_sync.h"
#include "node/ctrl/fs_snapshots.h"
#include "node/ctrl/limit_monitor.h"
#include "node/ctrl/silent_owners.h"
#include "node/disk/hold_gate.h"
#include "node/disk/pipeline.h"
#include "node/disk/precheck.h"
#include "node/disk/prefetch.h"
#include "node/disk/save.h"
#include "node/disk/save_offer.h"
#include "node/disk/trim.h"
#include "node/health/disk_watch.h"
#include "node/health/halt.h"
#include "node/health/inspector.h"
#include "node/health/leadership.h"
#include "node/health/log_only.h"
#include "node/health/member_health.h"
#include "node/health/mend_supply.h"
#include "node/health/mender.h"
#include "node/lock/bars.h"
#include "node/lock/expiry.h"
#include "node/lock/leases.h"
#include "node/lock/notices.h"
#include "node/lock/reaper.h"
#include "node/log/backlog.h"
#include "node/log/compact.h"
#include "node/log/relays.h"
#include "node/log/withhold.h"
#include "node/member/avoid_leading.h"
#include "node/member/members.h"
#include "node/request/apply.h"
#include "node/request/bulk.h"
#include "node/request/fs_barrier.h"
#include "node/request/serve.h"
#include "node/request/trial.h"
#include "node/request/volume_space.h"
#include "node/space/evictions.h"
#include "node/space/member_disks.h"
#include "node/space/returning.h"
#include "node/space/shortage.h"
#include "node/space/table_sizes.h"
#include "node/verify/reading.h"
#include "node/verify/repairer.h"
#include "node/verify/verifier.h"
#include "node/watch/watch_polls.h"

enum replica_state {
    REPLICA_NEW, /* It waits until the manifest that names it is durable. */
    REPLICA_OPENING,
    REPLICA_SAVING, /* It is open, and waits until the manifest no longer calls it blank. */
    REPLICA_RUNNING,
    REPLICA_REBUILDING, /* Its table is being replaced in place. It has no state machine, and only votes (P63). */
    REPLICA_LOG_ONLY,   /* It has no table and no state machine. It votes and takes entries (P133). */
    REPLICA_INSTALLING,
    REPLICA_HALTING, /* It has met a disk error, and waits for the end of its disk jobs (P87). */
    REPLICA_DELETING,
    REPLICA_DELETED, /* Its files are gone. The durable manifest may still name it. */
    REPLICA_REFUSED, /* Its data is lost, damaged or old. It takes no part in its group. */
};

enum replica_files_state { FILES_KEPT, FILES_DISCARDING, FILES_DISCARDED }; /* Of a retired member. */

struct leader_clock {                    /* The source of the time in new entries (P18). */
    uint64_t time_base_us, mono_base_us; /* Logged and monotonic time at the election. */
    uint64_t index, term;                /* Position of the last proposed KV_CLOCK or KV_FORMAT. */
};

struct waiter { /* A request that waits for the outcome of a proposed entry, also under another leader. */
    struct pending pending;
    uint64_t index, term; /* Position of the entry. */
};

struct replica {
    uint32_t id;
    enum replica_state state;
    enum replica_files_state files;
    struct manifest_replica desc;
    struct raft *raft;
    struct table *table;
    struct kv *kv; /* The state machine is `ctrl` in group 0, and `kv` in all others. */
    struct ctrl *ctrl;
    bool dirty;          /* The replica needs a collect. */
    enum raft_role role; /* Role and term as of the last collect. */
    uint64_t role_term;
    uint64_t elections;               /* Elections won in this run. */
    uint64_t disk_bytes;              /* Size of the log's files. */
    uint64_t delete_retry_us;         /* Time to repeat a failed deletion. 0: none has failed. */
    bool deletion_failed;             /* Only the first failure is logged. */
    bool loss_unlogged;               /* Its log is missing, and the node has not said so yet. */
    uint64_t stranger, stranger_conn; /* The last sender whose address is not known, and its connection. */
    struct leader_clock clock;
    struct pending *pending;     /* All replies that the replica owes. */
    struct pending_list waiters; /* Sorted by index. */

    /* The parts (parts.c). Any file may read a part, but only its own file changes it. */
    struct pipeline pipeline;
    struct replica_faults faults;
    struct halt halt;
    struct mender mender;
    struct mend_supply *supplies;
    struct log_only log_only;
    struct inspector inspector;
    struct recovery_order order;
    struct member_healths healths;
    struct leadership leadership;
    struct trial trial;
    struct member_disks member_disks;
    struct applied applied;
    struct apply_queue to_apply;
    struct save save;
    struct save_offer save_offer;
    struct compact compact;
    struct trim trim;
    struct replica_returning returning;
    struct replica_evictions evictions;
    struct table_sizes table_sizes;
    struct prefetch prefetch;
    struct precheck precheck;
    struct reads reads;
    struct members members;
    struct backlogs backlogs;
    struct apply_lag apply_lag;
    struct limit_monitor limit_monitor;
    struct silent_owners silent_owners;
    struct avoid_leading avoid_leading;
    struct moves moves;
    struct intents intents;
    struct txns txns;
    struct leases leases;
    struct expiry expiry;
    struct reaper reaper;
    struct bars bars;
    struct notices notices;
    struct streams streams;
    struct grants grants;
    struct holdback holdback;
    struct holds holds;
    struct hold_gate hold_gate;
    struct bulk bulk;
    struct volume_space volume_space;
    struct watch_polls watch_polls;
    struct fs_barrier fs_barrier;
    struct install install;
    struct rebuild rebuild;
    struct shortage shortage;
    struct duty_cycle duty_cycle;
    struct withhold withhold;
    struct relays relays;
    struct pass *passes; /* pass.c */
    struct pass_summary pass_summary;
    struct reading reading;
    struct outgoing *outgoing; /* transfer.c */
    struct admin admin;
    struct pending_list handovers; /* handover.c */
    struct leader_spread leaders;  /* handover.c */
    struct fs_snapshot_take take;
    struct fs_snapshot_sync sync;
    struct verifier verifier;
    struct repairer repairer;
    struct ctrl_plan *plan; /* admin.c. NULL unless the replica leads group 0. */
};

struct replica *replica_create(struct node *n, const struct manifest_replica *desc);
void replica_close_machine(struct replica *r);
void replica_save_flags(struct node *n, const struct replica *r); /* From r->desc into the manifest. */
struct replica *node_replica(const struct node *n, uint32_t id);  /* By the number that the outside knows, or NULL. */
struct replica *node_member(struct node *n, uint64_t gid, uint64_t incarnation, uint64_t member); /* In any state. */
struct replica *node_group(struct node *n, uint64_t gid); /* The running replica of the newest incarnation, or NULL. */
struct replica *node_kv_leader(struct node *n, uint64_t gid); /* The same, if it serves requests for keys. */
unsigned node_long_jobs(const struct node *n);                /* Flushes and trims in flight. */

/* As the newest view has the member, or NULL. */
const struct ctrl_member *replica_member_in_view(const struct node *n, const struct replica *r, uint64_t member);
uint64_t replica_member_node(const struct node *n, const struct replica *r, uint64_t member);    /* 0: unknown. */
const char *replica_member_addr(const struct node *n, const struct replica *r, uint64_t member); /* NULL: unknown. */
const char *replica_leader_addr(const struct node *n, const struct replica *r, uint64_t *ret_member); /* "": unknown. */
struct buf *replica_out_to(struct node *n, const struct replica *r, uint64_t member); /* NULL: it is unreachable. */
/* Replies to a request for keys. NOT_LEADER comes with a hint, unless `r` is NULL. */
void replica_refuse(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id, enum rgkv_err err);

static inline bool replica_uses_table(const struct replica *r)
{
    return r->state == REPLICA_RUNNING || r->state == REPLICA_REBUILDING;
}
static inline bool replica_votes(const struct replica *r) /* True if its raft takes inputs. */
{
    return replica_uses_table(r) || r->state == REPLICA_LOG_ONLY;
}
static inline bool replica_has_files(const struct replica *r) /* False once their deletion has begun. */
{
    return r->files == FILES_KEPT && r->state != REPLICA_DELETING && r->state != REPLICA_DELETED;
}
bool replica_is_leader(const struct replica *r);
uint32_t replica_format(const struct replica *r); /* By the applied state. FORMAT_NONE while the machine is closed. */
/* True if the replica's format has reached the floor (node/core/floor.h). Until then, replica_leads() and
 * replica_serves() are false, and replica_propose() refuses. */
bool replica_has_floor(const struct replica *r);
bool replica_leads(const struct node *n, const struct replica *r);  /* It leads, and has heard from a quorum lately. */
bool replica_serves(const struct node *n, const struct replica *r); /* It leads, and is not handing over to stop. */
bool replica_serves_shard(const struct replica *r, uint32_t shard); /* By the applied state. Any number is fine. */
bool replica_disk_full(const struct node *n, const struct replica *r); /* True if writes lack space (P29). */
/* The disk space that the log takes beside the table: its files without the live extents. In any state. */
uint64_t replica_log_space(const struct replica *r);
uint64_t replica_time_us(const struct node *n, const struct replica *r); /* The time for a new entry. */

/* These mark the replica dirty. replica_step() asserts that raft takes the input. */
void replica_step(struct node *n, struct replica *r, struct raft_input *in);
enum rgkv_err replica_try_step(struct node *n, struct replica *r, struct raft_input *in);
/* Takes the payload. On success, and unless conn is 0, the request gets its reply when the entry is applied. */
enum rgkv_err replica_propose(struct node *n, struct replica *r, struct blob *payload, uint64_t conn,
                              uint64_t request_id);
/* Proposes a KV_CLOCK, KV_FORMAT or KV_EVICT, unless an earlier one of them is not applied yet. Raft may refuse it. */
void replica_propose_clock(struct node *n, struct replica *r, const struct kv_command *c);
/* Sets the command's time and proposes it. Raft may refuse it, so the caller repeats it until it is applied. */
void replica_propose_ctrl(struct node *n, struct replica *r, struct ctrl_command *c);

#endif
