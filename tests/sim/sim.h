/* The simulator: whole clusters (controller, groups, nodes, clients) in virtual time, driven by one seed.
 *
 * The engines are the daemons' own (node.h, client.h) and so are the log and its recovery (store/wal/wal.h, on a disk in memory
 * that forgets like a real one); only time, network, disks and the machine's end are simulated. Everything that happens is an event in one
 * heap, ordered by (time, number); every choice comes from the seed. So a seed replays exactly.
 *
 *   events.c      the heap                      machine.c   one machine: process, node engine, its clock; disk.c its disk work
 *   network.c     frames between them, faults   caller.c    one client engine and its workload
 *   work.c        what clients do               top_dirs.c  … with top-level directories that they rename
 *   files.c       … with files that travel between shards
 *   locks/        mounts whose programs lock files (locks.h)
 *   caching/      clients that cache (caching.h)   outages.c   one client is frozen, killed or cut off
 *   snapshots/    snapshots of the file system (snapshots.h)
 *   txns/         transactions between accounts in several shards (bank.h), and of all verbs against a model (verbs.h)
 *   credentials/  mounts with credentials and quotas, behind the daemon's gate (credentials.h)
 *   exports.c     clients that read whole shards under leased snapshots (exports.h)
 *   holds/        mounts that write values in parts, beside their readers (holds.h)
 *   lifetimes/    mounts whose files expire or end with them (lifetimes.h)
 *   watches/      a mount that watches the changes of all others (watches.h)
 *   health/       the state of the cluster is a promise (health.h)
 *   volumes/      mounts that own a volume (volumes.h)
 *   growth/       machines with small disks come and go, and the planner spreads the data (growth.h)
 *   promises.c    nothing before it is durable  rot.c       bits that turn over
 *   imports.c     a shard's copy is whole       row_check.c every row could be moved; last_moves.c every shard is moved
 *   invariants.c  raft's, at every step         history.c   what clients saw: linearizability
 *   members.c     members come and go, machines lose their disks
 *   sickness.c    disks that stay damaged, slow, failing or full
 *   bad_disks/    blocks and files that go bad (bad_disks.h)
 *   recover/      administrators who run `rgkvfs recover` (recover.h)
 *   cache.c       the loop reads no row from disk
 *   upgrades.c    machines run different releases, and are upgraded
 *   prehistory.c  the first group begins with a log of a release below the floor
 *   faults.c      what goes wrong, when         directed.c  what goes wrong at the worst moment
 *   ghosts.c      old answers, short appends
 *   watch.c       the steps of a shard's move     moves.c       … and a crash at each of them
 *   scenarios/    scenarios by number and name    bed.c         … what their scripts are made of
 *   sim.c         one run: set up, faults, heal, final checks
 *   streams.c     all random numbers, by name
 *   calls.c       a request and its outcome     tree.c        all names of a shard
 *   main.c        seeds, --twice, the summary   coverage.c    every operation and every verb has run
 */
#ifndef RGKV_TESTS_SIM_H
#define RGKV_TESTS_SIM_H

#include "base/disk_marks.h"
#include "client/client.h"
#include "node/node.h"
#include "tests/sim/coverage.h"
#include "tests/sim/history.h"
#include "tests/sim/sickness.h"
#include "tests/sim/streams.h"
#include "tests/sim/vfs_mem.h"

#define SIM_MACHINES_MAX 12u
#define SIM_CALLERS_MAX 48u
#define SIM_WORKERS_MAX 8u     /* The callers of work.c are among the first so many. */
#define SIM_STORED_MAX 16u
#define SIM_BUSY_CHUNK_BYTES_MIN 1000u /* Smaller pieces make the moves of a busy run too slow. */
#define SIM_WALL_START_US (1800000000ull * 1000000) /* in 2027 */
#define SIM_RING 64u
#define SIM_NSHARDS_MAX 12u
#define SIM_KEYS 18u           /* see work.c */

struct sim;

/* ---- events.c ---- */

enum sim_event_kind {
    SIM_TICK, SIM_COLLECT, SIM_DISK, SIM_SAVED, SIM_FLUSHED, SIM_TRIMMED, SIM_WARMED, SIM_CHUNK, SIM_MANIFEST, SIM_END, SIM_FRAME, SIM_LINK, SIM_CALLER_TICK, SIM_CALLER_OP, SIM_FAULT,
    SIM_DIRECTED, SIM_MEMBERS, SIM_CLOSED, SIM_RESTART, SIM_ENDED, SIM_UPGRADE, SIM_LOCKS, SIM_READERS, SIM_SNAPSHOTS, SIM_VERIFY, SIM_DIGESTED, SIM_LIFETIMES,
    SIM_BANK, SIM_WATCHES, SIM_GATE, SIM_CREDENTIALS, SIM_VERBS, SIM_MOVER, SIM_VOLUMES, SIM_SIZED, SIM_INSPECTED,
    SIM_HOLDS,
    SIM_EXPORTS,
};
struct sim_parcel {            /* a frame on its way, as its receivers will see it */
    unsigned refs;
    uint64_t hash;
    struct blob *bytes;
    struct arena arena;
    struct sim_parcels *home;  /* where it goes when nobody refers to it any more */
    struct sim_parcel *next;   /* … and waits for the next frame */
    struct msg msg;            /* the member of its kind; the rest of the union is what was there before */
};
struct sim_parcels {
    struct sim_parcel *spare;
    unsigned n;                /* of those */
};
struct sim_event {
    uint64_t at_us, number;
    enum sim_event_kind kind;
    unsigned who, from;        /* machines 0 …; callers SIM_MACHINES_MAX …. SIM_WARMED, SIM_CHUNK: from is its number */
    unsigned boot;             /* an event of an earlier boot of the machine is void */
    uint32_t replica;
    bool up;
    bool delayed;              /* A slow disk has delayed it already. */
    struct sim_parcel *parcel;
};
struct sim_heap {
    struct sim_event *events;
    size_t n, cap;
    uint64_t next_number;
};
void sim_heap_push(struct sim_heap *h, struct sim_event e);
bool sim_heap_pop(struct sim_heap *h, struct sim_event *ret_e);
void sim_heap_release(struct sim_heap *h);
void sim_parcel_unref(struct sim_parcel *p); /* NULL is fine */
void sim_parcels_release(struct sim_parcels *home); /* all have come home */

/* ---- machine.c ---- */

struct sim_durable {           /* what a replica's log has synced: the entries base + 1 … */
    uint64_t term, vote, base;
    struct raft_entry_id lost; /* The last entry that a bad disk has taken, until the log is as up to date again. */
    uint64_t lost_index_max;   /* Of all such entries. A leader may still count on them. */
    struct sim_durable_entry { uint64_t term, hash; } *entries;
    size_t n, cap;
};
struct sim_job {
    struct node_effect effect; /* COMMIT, COMPACT, RESET_LOG, SNAPSHOT_*, OPEN, DELETE */
    bool told;                 /* that there is no space */
    struct sim_job *next;
};
struct sim_read {              /* a chunk of a snapshot */
    uint64_t number;
    struct chunk_source *source; /* NULL: it is read, which is not told yet */
    struct range_job *range_job; /* Instead of a source. */
    bool range_is_done;
    enum rgkv_err range_err;
    uint64_t held_until_us;    /* at most; 0: not at all */
    struct sim_read *next;
};
struct sim_seen {              /* what the invariants of a replica are about */
    uint64_t term, vote, leader, role, first, last, commit, applied, config_index;
};
struct sim_stored {            /* the files of one replica on one machine: outlive the process */
    uint64_t gid, incarnation, member;
    bool blank;                /* a missing log is a new one */
    bool sealed, salvages;     /* As in struct manifest_replica. */
    struct table *table, *table_new;
    struct damage damage;
    uint64_t weight;           /* Of its shards, at the last measurement (growth/growth.h). */
    struct sim_durable durable;
    uint64_t written_us;       /* Time of the log's last batch. */
    bool has_bad_rows;         /* Checks must not read its extents: that would find the bad rows for the node. */
    bool is_struck;            /* Its files have had a fault of bad_disks/. */
    bool table_is_deleted;     /* By USE_LOG_DELETE_TABLE. `table` is an empty one. */
    uint64_t in_flight;        /* lowest index of the batch that was being written when the process ended */
    /* of the running process: */
    uint32_t replica;
    struct wal *wal;
    struct sim_extents *extents; /* NULL: the node uses `table` itself (extents/tables.h). */
    bool is_log_only;          /* `wal` was opened without the table. */
    struct inspection *inspection; /* The running one, or NULL. */
    struct sim_job *jobs;
    bool working;
    bool ended;                /* it is being deleted, and something could not be done: nothing is done on top of that (replica_store.c) */
    struct { bool under_way, done; enum rgkv_err err; struct kv_saving what; } save; /* done: err is how it ended, which is not told yet */
    uint64_t commit_seen, applied_seen, led_term; /* invariants: never back within one boot */
    struct sim_seen seen;
    uint64_t state_checked, states_skipped;
    uint64_t row_checked;      /* Number of the newest row in memory that row_check.c has seen. */
};
struct sim_rot {               /* a bit that has turned over */
    bool there;
    char path[128];
    uint64_t offset;
    unsigned bit;
};
enum sim_release { RELEASE_THIS, RELEASE_PREVIOUS }; /* upgrades.c */
enum sim_duplicate { SIM_NOT_REFUSED, SIM_REFUSED, SIM_REFUSED_COPY }; /* By NODE_DUPLICATE and its `is_copy`. */
struct sim_machine {
    unsigned index, boot;
    char addr[ADDR_BYTES_MAX];
    char told[ADDR_BYTES_MAX]; /* its --controllers, if they are not the founding ones any more */
    struct vfs *disk;
    struct wal_spares *spares; /* NULL: it is down, or reuses no segments. */
    uint64_t reuses_counted;
    struct buf manifest;       /* durable */
    struct buf manifest_pending;
    bool has_manifest, controller;
    unsigned n_stored;
    struct sim_stored stored[SIM_STORED_MAX];
    struct node *node;         /* NULL: down */
    uint64_t id;               /* of the node that it has or had last */
    enum sim_release release;  /* Release that runs or ran last. */
    enum sim_release installed; /* Release of the next start. */
    struct sim_read *reads;    /* under way */
    uint64_t tick_at_us;
    bool collect_due, slow_disk, ending;
    bool gave_up;              /* Its node has failed, and its process is about to end. */
    enum sim_duplicate duplicate; /* How its last process ended. */
    bool stays_off;            /* Nothing restarts a process that has ended by itself. */
    bool unplugged;            /* It does not boot. */
    unsigned host, host_boots; /* Nodes with one `host` report one machine, under a new id for each boot. 0: they report none. */
    bool avoids_leading;       /* The option of its next start. */
    struct sim_link {          /* The link that all frames to this machine share, in order. */
        uint64_t bytes_per_second; /* 0: it has no limit. */
        uint64_t busy_until_us;
    } link;
    struct sim_link uplink;    /* Likewise for the frames from this machine and from the callers on it. */
    bool tables_behind;        /* a write to a table would wait */
    bool tables_full;          /* as RocksDB after it met a full disk, until it finds out that there is space */
    bool hurt;                 /* its disk fails: its process may end with a sentence */
    struct sim_rot rot;
    struct sickness sickness;
    uint64_t paused_until_us;  /* SIGSTOP */
    uint64_t space_told_us;
    bool is_nearly_full;       /* Its node sees room for writes, but none for a new copy. */
    uint64_t clock_zero_us, boot_us; /* its monotonic clock began elsewhere … */
    int64_t clock_ppm;               /* … and runs faster or slower */
};
void machine_init(struct sim *s, unsigned index, bool controller);
void machine_release(struct sim *s, struct sim_machine *m);
void machine_boot(struct sim *s, struct sim_machine *m);
void machines_told(struct sim *s);                          /* where the controllers are, for who cannot know it: they start again */
void machine_crash(struct sim *s, struct sim_machine *m);  /* the power goes */
void machine_seems_ended(struct sim *s, const struct sim_machine *m); /* the others are told so: a lie, if it is up */
void machine_kill(struct sim *s, struct sim_machine *m);   /* the process ends, the disk's cache stays */
void machine_stop(struct sim *s, struct sim_machine *m);   /* … when it has handed over what it leads */
void machine_end_soon(struct sim *s, struct sim_machine *m, bool power); /* … by an event, when its step is over; it comes back */
uint32_t machine_manifest_format(const struct sim_machine *m); /* FORMAT_NONE: it has no manifest. */
uint64_t machine_clock_us(const struct sim *s, const struct sim_machine *m);
bool machine_leads(const struct sim_machine *m, uint64_t gid); /* 0: any group of shards */
/* A copy of its disk, as it is durable now; and, while it is down, back to that. Takes the copy. */
void machine_move(struct sim_machine *m);                   /* gets a new address, while it is down */
void machine_give_up(struct sim *s, struct sim_machine *m, unsigned first, unsigned n, unsigned but); /* it is down: so many machines are lost for ever, but this one */
struct sim_copy *machine_copy(const struct sim_machine *m);
void machine_set_back(struct sim_machine *m, struct sim_copy *c);
void machine_lose_disk(struct sim_machine *m);              /* … and all that was on it; while it is down */
void machine_pause(struct sim *s, struct sim_machine *m, uint64_t us);
void machine_suspend(struct sim *s, struct sim_machine *m, uint64_t us, uint64_t jump_us); /* … and its clock says that it was longer */
bool machine_deferred(struct sim *s, const struct sim_event *e); /* it stands still: the event comes later */
void machine_step(struct sim *s, struct sim_machine *m, struct node_input *in);
void machine_tell_space(struct sim *s, struct sim_machine *m); /* Its node learns the free space now. */
void machine_event(struct sim *s, const struct sim_event *e);
void machine_frame(struct sim *s, struct sim_machine *m, unsigned from, const struct msg *msg);

/* ---- disk.c ---- */

bool disk_effect(struct sim *s, struct sim_machine *m, const struct node_effect *e); /* false: none of its kinds */
void disk_event(struct sim *s, struct sim_machine *m, const struct sim_event *e);
void disk_process_ended(struct sim *s, struct sim_machine *m, bool power);
void disk_release(struct sim_machine *m);
void disk_prepare(struct sim_machine *m);  /* when its process starts */
void disk_wipe(struct sim_machine *m);
unsigned disk_copy(const struct sim_machine *m, struct sim_stored to[SIM_STORED_MAX]); /* what is durable of its replicas; how many */
void disk_flush_by_itself(struct sim *s, struct sim_machine *m); /* a database writes its rows whenever it likes */
void disk_tables_refuse(struct sim_machine *m, bool refuse); /* writes: no space */
void disk_tables_hold(struct sim_machine *m, bool hold);
struct sim_stored *disk_stored(struct sim_machine *m, uint32_t replica);
void disk_save_ends(struct sim *s, struct sim_machine *m, struct sim_stored *st); /* the one under way, now */
void disk_release_fetches(struct sim *s);
void disk_dir(const struct sim_stored *st, char *to, size_t bytes); /* of its log */

/* ---- cache.c ---- */

void cache_add(struct table *t);    /* Guards the table, unless it is guarded already. Its cache begins empty. */
void cache_remove(struct table *t); /* Does nothing to a table without a guard. */
void cache_loop_begin(struct sim *s, const struct sim_machine *m); /* Reads up to cache_loop_end are those of this machine's loop. */
void cache_loop_end(void);

/* ---- rot.c ---- */

void rot_begin(struct sim *s, struct sim_machine *m);   /* it is down */
bool rot_read_failed(struct sim *s, struct sim_machine *m, const char *why); /* True: the bit was why, and is back. */
bool rot_newest_segment(struct sim_machine *m, const struct sim_stored *st, enum damaged_batch which); /* Flips a bit for good. False: there is none. */
uint64_t rot_log_end(struct vfs *v, const char *path); /* The offset behind the last whole batch of a segment, or 0. */
void rot_opened(struct sim *s, struct sim_machine *m, const char *dir, enum rgkv_err err);

/* ---- promises.c ---- */

void durable_release(struct sim_durable *d);
struct sim_durable durable_copy(const struct sim_durable *d);
void durable_batch(struct sim_durable *d, const struct wal_batch *b);
uint64_t durable_lowest(const struct wal_batch *b); /* index; UINT64_MAX: no entries */
void durable_reset(struct sim_durable *d, uint64_t index);
void durable_check_recovered(struct sim *s, struct sim_machine *m, struct sim_stored *st, const struct wal_recovered *w);
void durable_check_leads(struct sim *s, const struct sim_machine *m, const struct msg_envelope *e, const struct raft_message *r);
void durable_check_promise(struct sim *s, const struct sim_machine *m, const struct msg *msg);
void durable_check_handover(struct sim *s, const struct sim_machine *m, const struct msg *msg);
void durable_check_commit(struct sim *s, const struct node_replica_info *i, uint64_t commit);

/* ---- network.c ---- */

struct sim_network {
    unsigned loss_percent, duplicate_percent, spike_percent;
    uint64_t delay_min_us, delay_max_us, spike_us;
    unsigned late_permille;    /* of raft's messages come once more, seconds later */
    bool late_mail;            /* what was sent before a cut still arrives */
    bool cut[SIM_MACHINES_MAX + SIM_CALLERS_MAX][SIM_MACHINES_MAX + SIM_CALLERS_MAX]; /* [from][to] */
    uint64_t slow_us[SIM_MACHINES_MAX + SIM_CALLERS_MAX][SIM_MACHINES_MAX + SIM_CALLERS_MAX]; /* each of its frames takes that much longer */
    uint64_t stalled_until_us[SIM_MACHINES_MAX + SIM_CALLERS_MAX][SIM_MACHINES_MAX + SIM_CALLERS_MAX]; /* then all at once */
    uint64_t last_due_us[SIM_MACHINES_MAX + SIM_CALLERS_MAX][SIM_MACHINES_MAX + SIM_CALLERS_MAX]; /* See keep_order. */
};
void network_send(struct sim *s, unsigned from, unsigned to, struct bytes frames); /* several frames, each on its own */
void network_forge(struct sim *s, unsigned from, unsigned to, const struct msg *m); /* arrives at once, as if the machine had sent it */
void network_heal(struct sim *s);
unsigned sim_machine_of(const struct sim *s, unsigned sender);  /* The machine itself, or a caller's own. UINT_MAX: none */
unsigned sim_machine_at(const struct sim *s, const char *addr); /* UINT_MAX: nobody */

/* ---- caller.c ---- */

struct sim_op {
    bool busy;
    unsigned slot;
    unsigned history;          /* row in the history */
    bool admin, ballast, prepares;
    bool of_values, piece, commits; /* of values.c */
    bool of_top_dirs;
    enum history_kind kind;
    char target[32];           /* of a rename */
    uint64_t id;
    unsigned key_number;
    uint64_t version_before;   /* of the key, as known when this began */
    uint64_t time_before;      /* of its shard, likewise */
    bool reads;
    char key[32], value[32];
    struct ctrl_command command;
    struct ctrl_join_group group;
    uint64_t gid;
};
#define SIM_OPS_MAX 4u
#define SIM_VALUE_OPS 8u
struct sim_values {            /* a caller's own keys: values.c */
    unsigned step, asked, number;
    unsigned source, target, value; /* numbers that are there; 0: nothing */
    unsigned maybe;            /* may be the value instead */
    unsigned clone;            /* what the copy of the value holds */
    uint64_t seen_ino, seen_version; /* of the value */
    uint64_t stage;
    bool broken;
    struct sim_op ops[SIM_VALUE_OPS];
    uint64_t fence_id;         /* requests of the caller up to this one must have ended first */
};
#define SIM_TOP_DIR_NAMES 4u            /* names that a caller's directory may have */
struct sim_top_dir {              /* top_dirs.c */
    bool works, back;          /* back: the next rename is to the old name */
    unsigned step, at, to, old; /* Names: the current one, the target of the rename, and the previous one. */
    unsigned files;
    uint32_t content_shard;
    struct sim_op op, listing;
    uint64_t fence_id;
};
struct sim_outage {            /* outages.h */
    bool dead;
    uint64_t frozen_until_us;
    uint32_t mute, deaf;
    uint64_t held_until_us[SIM_MACHINES_MAX];
    uint64_t until_us;         /* The end of the last one. */
};
struct sim_extent_reads { /* extents/reads.c */
    uint64_t n_begun, n_verified;
    const struct extent_plan *hung_plan; /* Of the read that hangs, or NULL. */
    unsigned hung_slot;
};

struct sim_caller {
    unsigned index;            /* among callers */
    struct client *client;
    struct sim_op ops[SIM_OPS_MAX];
    unsigned parallel;
    uint64_t tick_at_us;
    bool links[SIM_MACHINES_MAX], wanted[SIM_MACHINES_MAX];
    struct sim_values values;
    struct sim_top_dir top_dir;
    bool admin, idle;          /* admin: the administrator; idle: starts nothing new */
    bool of_files;             /* It works for files.c alone. */
    bool of_snapshots;         /* Likewise for snapshots/. */
    bool of_bank;              /* Likewise for txns/. */
    bool of_watches;           /* Likewise for watches/. */
    struct sim_mount *mount;   /* It is the engine of this mount; or NULL. */
    struct sim_reader *reader; /* Likewise. */
    struct sim_owner *owner;   /* Likewise. */
    void (*on_done)(struct sim *s, const struct client_effect *e); /* Gets each CLIENT_DONE; or NULL. */
    /* Gets all frames instead of the engine; or NULL. */
    void (*on_frame)(struct sim *s, struct sim_caller *c, unsigned from, const struct msg *msg);
    const uint8_t *key;        /* Its credential, borrowed. NULL: it has the cluster secret. */
    uint32_t local_machines;   /* A bit for each machine that counts as its own (V14). */
    struct sim_extent_reads extents;
    struct sim_outage outage;
    unsigned done, element, patches;
    bool patching;             /* its place in the slots is being written, or may still be */
};
void caller_init(struct sim *s, unsigned index, bool admin);
struct sim_caller *caller_add(struct sim *s);               /* It starts nothing by itself. */
void caller_renew(struct sim *s, struct sim_caller *c);    /* a new engine without links; the old one's requests are forgotten */
void caller_restart(struct sim *s, struct sim_caller *c);  /* nothing is under way: it begins anew, with the controllers' addresses of now */
/* Gives it no local machine, or one of each three, so that it still reads locally after a move. */
void caller_draw_local_machines(const struct sim *s, struct sim_caller *c);
void caller_release(struct sim_caller *c);
void caller_event(struct sim *s, const struct sim_event *e);
void caller_frame(struct sim *s, struct sim_caller *c, unsigned from, const struct msg *msg);
void caller_machine_died(struct sim *s, unsigned machine);
void caller_link_lost(struct sim *s, struct sim_caller *c, unsigned machine); /* a reset */
bool caller_quiet(const struct sim_caller *c);
void caller_admin_join(struct sim *s, uint64_t gid);
bool caller_admin_move(struct sim *s, uint32_t shard, uint64_t gid); /* false: the administrator is busy */
bool caller_admin_command(struct sim *s, const struct ctrl_command *k); /* of members; false as above */
void caller_drain(struct sim *s, struct sim_caller *c);
bool caller_settled(struct sim *s);
void caller_unsettled(struct sim *s, char *to, size_t bytes); /* a shard whose placement is not as it is wanted, in words */
const struct ctrl_view *caller_newest_view(const struct sim *s); /* the controllers' leader's; else what the administrator knows, or NULL */

/* ---- values.c ---- */

void values_init(struct sim *s, struct sim_caller *c);
bool values_event(const struct sim_event *e); /* of its own */
void values_step(struct sim *s, struct sim_caller *c);
void values_done(struct sim *s, struct sim_caller *c, struct sim_op *o, const struct client_effect *e);
bool values_quiet(const struct sim_caller *c);
bool values_over(struct sim *s);               /* at the end of a run: is no rename to another shard open any more? */

/* ---- top_dirs.c ---- */

void top_dirs_init(struct sim *s, struct sim_caller *c);
bool top_dirs_event(const struct sim_event *e); /* of its own */
void top_dirs_step(struct sim *s, struct sim_caller *c, const struct sim_event *e);
void top_dirs_done(struct sim *s, struct sim_caller *c, struct sim_op *o, const struct client_effect *e);
bool top_dirs_quiet(const struct sim_caller *c);

/* ---- work.c: what clients do ---- */

void work_prepare(struct sim *s);             /* directories and files that must be there before the work begins */
bool work_prepared(struct sim *s);
void work_check_token(struct sim *s, struct kv *k); /* of a member that has caught up */
void work_check_links(struct sim *s, struct kv *k, const char *dir);
void work_start(struct sim *s, struct sim_caller *c, struct sim_op *o);
void work_done(struct sim *s, struct sim_op *o, const struct client_effect *e);
void work_read_everything(struct sim *s);     /* the last reads of a run */

/* ---- invariants.c ---- */

struct sim_truth;              /* what was ever committed, and who led when */
struct sim_truth *truth_new(void);
void truth_free(struct sim_truth *t);
void truth_check_machine(struct sim *s, struct sim_machine *m);  /* after each step of its node */
/* The floor's invariants (P153). Call the first two before a command is applied. */
void truth_check_kv_command(struct sim *s, const struct kv *k, const struct kv_command *c);
void truth_check_ctrl_command(struct sim *s, const struct ctrl *c, const struct ctrl_command *k);
void truth_check_read(struct sim *s, const struct kv *k);
void truth_check_view(struct sim *s, const struct msg_view *v); /* One that a client receives. */
void truth_check_equal_state(struct sim *s);                     /* at the end */
void truth_given_up(struct sim *s, uint64_t gid);                /* an administrator said that the group's machines are gone for ever */
void truth_rewind(struct sim *s, uint64_t gid);                  /* The group's machines are down, and one that lags will go on alone. */
bool truth_caught_up(struct sim *s);                             /* every replica has applied what its group committed */
unsigned truth_elections(const struct sim_truth *t);

/* ---- imports.c ---- */

struct sim_imports;
struct sim_imports *imports_new(void);
void imports_free(struct sim_imports *im);
void imports_committed(struct sim_imports *im, const struct node_replica_info *i, const struct raft_entry *e); /* for the first time */
void imports_applied(struct sim *s, struct sim_imports *im, const struct node_replica_info *i, uint64_t applied);

/* ---- row_check.c, last_moves.c ---- */

void row_check_written(struct sim *s, struct sim_stored *stored, const struct kv *k); /* Called after the replica has applied entries. */
void last_moves_run(struct sim *s);                                                   /* The placement is settled, and all callers are idle. */

/* ---- watch.c, moves.c ---- */

/* One move of shard 0, from group 101 to group 102, step by step. A step is what can be seen from outside: a replica's state of the shard has
 * changed, the controller's state of it has, or a message about it goes out. */
enum sim_victim { VICTIM_SOURCE_LEADER, VICTIM_SOURCE_FOLLOWER, VICTIM_TARGET_LEADER, VICTIM_TARGET_FOLLOWER, VICTIM_CONTROLLER_LEADER,
                  VICTIM_EVERYBODY, VICTIMS };
struct sim_watch {
    bool on;
    unsigned steps, strike_at; /* strike_at 0: never */
    enum sim_victim victim;
    bool struck;               /* somebody was: there may have been no leader */
    char label[96];            /* of the step that was struck */
    struct kv_shard_status seen[SIM_MACHINES_MAX];
    struct { uint64_t holder, target; bool active; } placement;
    uint64_t phase;            /* … newest that was seen */
};
void watch_machine(struct sim *s, struct sim_machine *m);  /* after each step of its node */
void watch_message(struct sim *s, const struct msg *msg);
/* Every stride-th step, each with every victim; prints what failed and a summary. The number of cells that failed, and one if too many had no
 * victim. */
unsigned moves_table(uint64_t seed, unsigned stride, bool verbose);

/* ---- bed.c, scenarios/ctrl.c, scenarios/shard.c ---- */

/* The scenarios of shardctrler and shardkv by number and name, each from nothing to its end: scenario.h. */
struct bed;
void bed_free(struct bed *b);
void bed_done(struct sim *s, struct sim_op *o, const struct client_effect *e);
void bed_event(struct sim *s, const struct sim_event *e);
bool bed_passes(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p); /* False: the scenario drops the frame. */
void bed_lie(struct sim *s, unsigned from, unsigned to, struct msg *msg); /* what this one is told instead */
void scenarios_bug_found(void); /* says which run it was */
void scenarios_list(void);
/* Runs the scenarios whose code or name is `which`, or "all", with each seed. Returns the number of failed runs. */
unsigned scenarios_run(const char *which, uint64_t first, uint64_t last, bool verbose, bool only_first);

/* ---- faults.c ---- */

void faults_begin(struct sim *s);
void faults_event(struct sim *s, const struct sim_event *e);
void faults_end(struct sim *s); /* all is well from here on */

/* ---- directed.c ---- */

/* Which scripts a seed plays (swarm). */
struct sim_directed {
    bool overthrow, outlive, blind, at_steps, hasty;
    unsigned blind_machine;
    struct { uint64_t gid, until_us; uint32_t shard; bool decided; } next_move; /* of hasty; until_us 0: none */
};
void directed_begin(struct sim *s);
void directed_event(struct sim *s, const struct sim_event *e);
void directed_healed(struct sim *s);                           /* the network has just been made whole */
void directed_outlive(struct sim *s);                          /* a fault of its own */
void directed_leader(struct sim *s, struct sim_machine *m);    /* began to lead a group */
/* A shard changed its state in what the machine has applied, the first of its group to do so. */
void directed_shard(struct sim *s, struct sim_machine *m, uint64_t gid, uint32_t shard, enum kv_shard_state now);

/* ---- ghosts.c ---- */

#define SIM_GHOSTS 24u
struct sim_ghost {
    unsigned from;
    struct sim_parcel *parcel;
};
struct sim_ghost_ring {        /* what came to a machine last */
    unsigned next;
    struct sim_ghost kept[SIM_GHOSTS];
};
struct sim_ghosts {
    struct prng prng;
    bool on;
    unsigned short_permille;
    struct prng lies;
    unsigned liar, lie_permille;
    uint32_t epoch_tags[SIM_MACHINES_MAX]; /* Of each machine's last raft message. */
    struct sim_ghost_ring acks[SIM_MACHINES_MAX], beats[SIM_MACHINES_MAX];
};
void ghosts_begin(struct sim *s);
void ghosts_end(struct sim *s);
void ghosts_sent(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p); /* a message of raft's */
void ghosts_leader(struct sim *s, const struct sim_machine *m);
void ghosts_trickle(struct sim *s, unsigned machine);

/* ---- members.c ---- */

#define SIM_CONFIGS_MAX 64u
#define SIM_WIPES_MAX 32u
struct sim_config {            /* the newest configuration that a group is known to have committed */
    uint64_t gid, incarnation, index;
    struct raft_config config;
    struct raft_config redundant; /* the newest one with several voters */
};
struct sim_members {
    struct prng prng;
    bool on, wipes;
    unsigned n_wiped;          /* machines that lost their disks, and these node ids with them */
    uint64_t wiped[SIM_WIPES_MAX];
    uint64_t wiped_us;         /* when the last one did */
    bool hosts_may_double;     /* The scenario expects several votes on one `host`. */
    uint64_t version_seen;     /* the newest placement version that anybody applied */
    unsigned n_configs;
    struct sim_config configs[SIM_CONFIGS_MAX];
};
void members_begin(struct sim *s);
void members_event(struct sim *s);
bool members_settled(const struct sim *s);                     /* nobody comes or goes any more */
void members_tell(const struct sim *s, struct buf *out);        /* … who still does */
bool members_wiped(const struct sim *s, uint64_t node);
bool members_told_apart(const struct sim *s); /* the controller cannot take a machine for the one that it was before it lost its disk */
void members_check(struct sim *s, const struct node_replica_info *i, const struct raft_status *st);
void members_check_delete(struct sim *s, const struct sim_machine *m, const struct sim_stored *st);

/* ---- upgrades.c ---- */

struct sim_upgrades {
    struct prng prng;
    bool on;                   /* False: every start is one of this release. */
    uint64_t gap_us;           /* Longest time between two installations. */
};
void upgrades_init(struct sim *s);  /* Chooses the release that founds the cluster. */
void upgrades_found_with_previous(struct sim *s);
void upgrades_begin(struct sim *s);
void upgrades_event(struct sim *s);
void upgrades_end(struct sim *s);   /* Kills the processes of the previous release; the caller starts them again. */
uint32_t upgrades_boot(struct sim *s, struct sim_machine *m, uint32_t manifest_format); /* Returns the newest format of its release. */
bool upgrades_needed(struct sim_machine *m, const char *why); /* True if the node failed because its release is too old. Installs this one. */

/* ---- prehistory.c ---- */

struct sim_prehistory {
    enum format format; /* FORMAT_NONE: this run has none. */
    struct prng prng;
    unsigned written;   /* A bit for each machine that has its old log. */
    unsigned power_cuts;
};

/* ---- sim.c ---- */

struct sim_counts {
    uint64_t ranges_read, ranges_skipped, ranges_replaced, ranges_emptied;
    uint64_t elections, crashes, kills, stops, pauses, partitions, stalls, directed, ghosts, shortened, lies, disk_faults, rots, rots_found, jumps, resets, saves, flushes, warmed, fetched_reads, chunks, digests, installs, log_reads, segments_reused, moves, frames, ops, unknown, refused, renames, staged, clones, member_changes, wipes;
    uint64_t extent_links, extent_bytes_made, extent_bytes_freed, extent_holes;
    uint64_t top_dir_renames, lost_tails;
    uint64_t relayed_of_three, relayed_of_five; /* Messages, by the number of the group's voters. */
    uint64_t rows_checked, last_moves, file_changes, by_number, confined, root_changes;
    uint64_t upgrades, downgrades, format_switches; /* Only those during the faults count. */
    uint64_t old_files;    /* Of a prehistory, that were read at the end. */
    uint64_t mixed_frames; /* Between nodes of different releases. */
    uint64_t probes_guarded, disk_reads_excepted;
    uint64_t lock_grants, lock_handovers, lock_losses, fenced_writes, mount_upgrades;
    uint64_t cache_hits, kernel_hits, prefetched, recalls, outages;
    uint64_t snapshots_taken, snapshots_dropped, snapshots_read, snapshot_files;
    uint64_t scoped_snapshots, shards_left_out, dropped_reads;
    uint64_t rollbacks, rollback_kills, marked_snapshots, mark_refusals;
    uint64_t txns_committed, txns_refused, txns_unknown, txn_steps, bank_reads_cached, books_in_snapshots;
    uint64_t values_judged, values_excused; /* Reads of the files of holds/, without and with a value that has an excuse. */
    uint64_t values_in_snapshots, held_renames;
    uint64_t exports, exported_files, exported_values, exported_accounts, exports_abandoned;
    uint64_t expired_files, ephemeral_files;
    uint64_t watch_events, watch_resumes, watch_upgrades;
    uint64_t usage_recounts, usage_renames, limit_refusals, acknowledged_writes;
    uint64_t tenant_changes, tenant_refusals, quota_refusals, tenant_dir_renames, invites_exchanged, keys_removed;
    uint64_t quota_leaders_back; /* A leader came back after another one had filled the directory. */
    uint64_t model_commits, model_failures;
    uint64_t volume_changes, volume_batches, volume_syncs, volume_takeovers, volume_losses, volume_upgrades;
    uint64_t local_reads; /* That have succeeded at their first node. */
    uint64_t versioned_reads, extent_reads; /* The local reads that have named a version; those from a disk. */
    uint64_t volume_refusals, volume_timed_changes; /* For lack of room; and those that were held to 100 ms. */
    uint64_t foreign_refusals, foreign_reads;       /* Of other clients, in a volume. */
    uint64_t sicknesses, sick_named, new_addresses, promised_kills, kills_beside_sick;
    uint64_t long_waits; /* Samples of the state, for each call that had waited for 15 s. */
    uint64_t growth_steps[STEP_KIND_LAST + 1], drain_steps, steps_disturbed;
    struct coverage coverage;
    uint64_t virtual_us;
};
struct sim {
    uint64_t seed, now_us;
    struct sim_streams streams;
    uint64_t n_faults;         /* Faults so far. */
    struct sim_heap heap;
    struct sim_fetch *fetches; /* The results of running prefetches. */
    struct sim_parcels parcels;
    struct sim_network network;
    unsigned n_machines, n_callers, n_controllers, n_groups;
    struct sim_machine machines[SIM_MACHINES_MAX];
    struct sim_caller callers[SIM_CALLERS_MAX];
    struct { uint64_t gid; unsigned first, n; bool joined; } groups[4];
    struct history history;
    unsigned prepared;         /* steps of work_prepare that are done */
    uint64_t versions[SIM_KEYS]; /* newest acknowledged */
    uint64_t shard_times[SIM_NSHARDS_MAX]; /* newest told */
    struct sim_op last_reads[SIM_KEYS];
    struct sim_truth *truth;
    struct sim_directed directed;
    struct sim_ghosts ghosts;
    struct sim_watch watch;
    struct sim_members members;
    struct sim_upgrades upgrades;
    struct sim_prehistory prehistory;
    struct bed *bed;           /* NULL: no scenario */
    struct sim_files *files;   /* NULL: this run does not have that workload. */
    struct sim_locks *locks;   /* NULL: this run has no mounts. */
    struct sim_readers *readers; /* NULL: it has no readers. */
    struct sim_snapshots *snapshots; /* NULL: it takes no snapshots. */
    struct sim_bank *bank;     /* NULL: it runs no transactions. */
    struct sim_exports *exports; /* NULL: nobody exports a shard. */
    struct sim_holds *holds;   /* NULL: no mount writes values in parts. */
    struct sim_lifetimes *lifetimes; /* NULL: no file has a lifetime. */
    struct sim_watches *watches; /* NULL: nobody watches. */
    struct sim_gates *gates;   /* NULL: no caller has a credential. */
    struct sim_credentials *credentials; /* Likewise. */
    struct sim_mover *mover;   /* NULL: nobody renames trees for the usage counters. */
    struct sim_verbs *verbs;   /* NULL: no transaction is compared with the model. */
    struct sim_volumes *volumes; /* NULL: no mount owns a volume. */
    struct sim_growth *growth; /* NULL: growth stays off, and the disks are huge. */
    struct sim_recovery *recovery; /* NULL: nobody runs `rgkvfs recover`. */
    bool histories_fork;       /* A survivor may run beside former copies, so raft's invariants do not hold. */
    uint64_t wall_behind_us; /* Machines that boot get a date that is so much too early. */
    struct sim_health *health; /* NULL: nobody reads the state. */
    bool caches;               /* Its clients may cache, so clocks keep to what read leases assume. */
    struct sim_counts counts;
    uint32_t nshards, chunk_bytes, big_bytes; /* big: of some values of registers; 0: none */
    unsigned append_entries_max, relay_bytes_min;
    int64_t snapshot_bytes;
    bool reuses_segments; /* Only for scenarios (reuse.h). */
    bool faults_on, disk_faults, jumps, verbose;
    uint64_t jumped_us; /* The sum of all jumps of clocks. */
    bool as_daemons, host_names;           /* scenario.h */
    bool compares_all_states;  /* The replicas' rows are compared after every step, and not only now and then. */
    bool pieces_damaged;       /* A scenario damages the pieces of moving shards, so their imports must fail. */
    uint64_t damaged_member;   /* Verification finds wrong checksums on its disk. 0: there is none. */
    struct {                   /* The steps of verification, for scenarios. */
        uint64_t delay_us;     /* Each step takes so much longer. */
        uint64_t budget;       /* Of the last step's check. */
        uint32_t lowest_shard; /* With which a check has begun. A scenario sets the start value. */
    } checks;
    struct damaged_members damaged;
    uint64_t hash;             /* of everything that happened */
    char ring[SIM_RING][192];  /* the last lines of the trace */
    unsigned ring_at;
    bool failed;
    char failure[512];
};
void sim_fail(struct sim *s, const char *format, ...) PRINTF(2, 3);
void sim_trace(struct sim *s, const char *format, ...) PRINTF(2, 3);
uint64_t sim_disturbances(const struct sim *s); /* Elections and moves so far. */
void sim_at(struct sim *s, uint64_t delay_us, struct sim_event e);
struct sim *sim_new(uint64_t seed, bool verbose);
void sim_free(struct sim *s);
struct sim *sim_new_for_a_move(uint64_t seed, bool verbose); /* a set-up of its own: see moves.c */
struct sim *sim_new_for_a_scenario(uint64_t seed, unsigned machines, unsigned controllers, int64_t snapshot_bytes, struct bed *b, bool verbose); /* takes b */
/* One whole run. false: s->failure says what. It is: the founding and the first join, whatever the run is about, the end. */
bool sim_has_locks_and_volumes(uint64_t seed); /* Its run has both kinds of mounts. */
bool sim_run(struct sim *s, uint64_t fault_us);
bool sim_found(struct sim *s);
bool sim_until(struct sim *s, uint64_t until_us, bool (*over)(struct sim *s)); /* until then, or until `over` says so */
bool sim_end(struct sim *s);

#endif
