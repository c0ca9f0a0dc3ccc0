/* All replicas of one process: a pure engine, inputs in, effects out. The daemon and the simulator drive the same one.
 *
 *     node_step(n, input)      takes one input
 *     node_collect(n)          after a batch of inputs: lets every touched replica say what it wants done; true: again
 *                              please, once the effects are carried out (entries are applied while others work)
 *     node_next(n, &effect)    the effects, until it returns false; all of them, before the next step or collect
 *
 * The node decides; the outside owns files, tables, sockets and time. For each replica (a small number, never used twice
 * in one run) the outside keeps a write-ahead log and a table; the node works on the table directly (it is memory or a local
 * database) and says by effects when log and table must be written, flushed, replaced. Disk effects of one replica are done in the
 * order they were given, except NODE_SAVE, NODE_FLUSH, NODE_TRIM, NODE_MEASURE, NODE_PREFETCH, NODE_DIGEST,
 * NODE_RECHECK, NODE_MEND, NODE_INSPECT, NODE_SIZE_TABLE, NODE_SNAPSHOT_READ and NODE_RANGE, which may run beside the others.
 *
 * Frames: NODE_SEND and NODE_REPLY carry whole encoded frames, one after the other. Sending is best effort: a frame to an
 * address that cannot be reached is dropped by the outside (which reconnects with back-off). Replies to NODE_SEND's
 * requests come back as NODE_RECEIVED.
 *
 * node/internal.h has the layout of the folder. */
#ifndef RGKV_NODE_NODE_H
#define RGKV_NODE_NODE_H

#include "node/catch_up/chunk.h"
#include "node/catch_up/range.h"
#include "node/health/mend_job.h"
#include "node/log/inspection.h"
#include "node/verify/digest.h"
#include "store/wal/wal.h"
#include "wire/msg.h"

struct node;
struct replica;

struct node_options {
    uint64_t seed;
    uint64_t now_us;
    uint64_t wall_us;              /* since 1970: it dates and schedules, and no promise rests on it */
    uint64_t boot;                 /* random, of this run */
    char addr[ADDR_BYTES_MAX];     /* where this node listens, as others name it */
    char version[32];
    char host[HOST_BYTES_MAX];     /* The machine's host name. "": the node stays out of the inventory. */
    uint64_t machine_id;           /* Equal for the nodes of one machine (P93). 0: the node counts as a machine of its own. */
    bool copies_on_write;          /* The data directory is on ZFS or btrfs. */
    uint32_t format;               /* the newest that it knows (base/format.h): less than the release's own only in tests; 0: that */
    unsigned n_controllers;        /* the command line's list; may be empty if the manifest knows some */
    char controllers[MEMBERS_MAX][ADDR_BYTES_MAX];
    uint32_t nshards;              /* for a founding controller */
    int64_t snapshot_bytes;        /* compact a log beyond this; -1 never */
    uint64_t logs_bytes;           /* … or earlier, if all logs together have more than this in memory; 0: no such bound */
    uint64_t election_us, heartbeat_us; /* 0: defaults */
    bool avoid_leading;            /* The node hands leadership to other members (avoid_leading.h). */
    bool spare;                    /* Growth leaves the node free for healing (ctrl/growth/input.h). */
    uint32_t chunk_bytes;          /* of a snapshot or a shard on its way, and of what is applied in one turn; 0: defaults */
    uint64_t save_bytes;           /* enough for a save; 0: default */
    size_t large_entry_bytes;      /* Smaller entries give no extents; 0: WAL_LARGE_ENTRY_BYTES. */
    size_t rows_bytes;             /* of rows that all replicas together keep in memory; 0: a default */
    unsigned append_entries_max;   /* raft.h */
    unsigned relay_bytes_min;      /* raft.h */
    const struct manifest *manifest; /* as recovered, or with only a new node id. Copied */
};

/* CONFLICT with a sentence in `why`: the options contradict the data directory. */
MUST_USE enum rgkv_err node_new(const struct node_options *o, struct node **ret_n, struct buf *why);
void node_free(struct node *n);    /* frees machines; tables and logs are the outside's */

#define NODE_METRICS_MAX 64u

enum node_input_kind {
    NODE_TICK = 1,
    NODE_RECEIVED,            /* conn, message (borrowed). conn: an accepted or an own connection; replies go there */
    NODE_CONN_CLOSED,         /* conn: pending replies are forgotten */
    NODE_PEER_ENDED,          /* addr: the process there seems to have ended. A hint, which may be wrong */
    NODE_PEER_OTHER_SECRET,   /* addr: a handshake failed, because the process there has another cluster secret */
    NODE_CONN_FULL,           /* conn, full: much waits on it to be written: reads of it are served when it is not full any more */
    NODE_MANIFEST_SAVED,      /* err */
    NODE_REPLICA_OPENED,      /* replica, err, why, recovered (borrowed), table, kv */
    NODE_COMMITTED,           /* replica, err, disk_bytes: the oldest NODE_COMMIT is done. err NO_SPACE: it is not done, the
                                 outside keeps it and tries again by itself (told once for each such batch) */
    NODE_SAVED,               /* replica, err: NO_SPACE and PENDING say that the table has not taken it */
    NODE_FLUSHED,             /* replica, err */
    NODE_TRIMMED,             /* replica, err, took_more: it was more than `number`, or garbage was compacted */
    NODE_PREFETCHED,          /* replica, number, fetched */
    NODE_COMPACTED,           /* replica, err, disk_bytes */
    NODE_LOG_READ,            /* replica, err, why, fetch, range (borrowed) */
    NODE_SNAPSHOT_READ_DONE,  /* replica, number */
    NODE_SNAPSHOT_OPENED,     /* replica, err, table: a blank one beside the real one */
    NODE_SNAPSHOT_WRITTEN,    /* replica, err, number, sink (borrowed; PENDING: its rows are taken) */
    NODE_SNAPSHOT_INSTALLED,  /* replica, err, table: now the replica's, log reset after it; kv */
    NODE_RANGE_DONE,          /* replica, number, err, why */
    NODE_DIGESTED,            /* replica, err, why. DAMAGED: the files are */
    NODE_REPLICA_DELETED,     /* replica, err */
    NODE_DISK_SPACE,          /* disk_free, disk_total: now and then */
    NODE_SPACE_WAIT,          /* full: the manifest or a job of a replica waits for disk space. Now and then */
    NODE_GARBAGE,             /* garbage, and disk_free of the same moment: now and then */
    NODE_MEASURED,            /* replica, sizes (borrowed) */
    NODE_RECHECKED,           /* replica, err, why */
    NODE_MEND_DONE,           /* replica, number, err */
    NODE_INSPECTED,           /* replica */
    NODE_TABLE_SIZED,         /* replica, sizes (borrowed) */
    NODE_VITALS,              /* memory_bytes, stall_us: now and then; only told on */
    NODE_WALL_CLOCK,          /* wall_us: as in the options, now and then */
    NODE_METRICS,             /* metrics: what the outside counts (scope 0), for the report; copied. Now and then */
    NODE_STOP,                /* hand over leaderships; NODE_STOPPED follows, within an election timeout */
};

struct node_input {
    enum node_input_kind kind;
    uint64_t now_us;          /* monotonic */
    uint64_t wall_us;
    uint64_t conn;
    uint64_t peer;            /* RECEIVED: the node that the sender has proven to be; 0: it has proven nothing, as on one machine */
    const char *addr;         /* RECEIVED: the other end of the connection, or NULL */
    const char *key_name;     /* RECEIVED HELLO: of the sender's own key, or NULL */
    bool full;
    const struct msg *message;
    uint32_t replica;
    enum rgkv_err err;
    const char *why;
    const struct wal_recovered *recovered;
    const struct raft_fetch *fetch;
    const struct wal_range *range;
    struct chunk_sink *sink;
    struct table *table;
    struct kv *kv;            /* over the table, of a shard group: the node's from here on. NULL: the node opens it, and reads a lot */
    uint64_t number;
    bool took_more;
    uint64_t disk_bytes, disk_free, disk_total, memory_bytes, stall_us;
    struct {
        uint64_t dead_bytes, compaction_bytes; /* table_rocks_returning() */
        uint64_t took_us;                      /* The moment lies at most so long ago. */
    } garbage;
    struct bytes sizes;
    struct buf *fetched;      /* The result of kv_fetch, or an empty buffer. The node may take its memory. */
    const struct ctrl_report_metric *metrics;
    unsigned n_metrics;       /* at most NODE_METRICS_MAX */
};

enum node_effect_kind {
    NODE_SEND = 1,            /* addr, frames */
    NODE_REPLY,               /* conn, frames */
    NODE_SAVE_MANIFEST,       /* manifest: replace it atomically and durably */
    NODE_OPEN_REPLICA,        /* replica, descriptor, cluster, use: open or create its log and table. After a halt it comes again, and
                                 what is still open is closed first */
    NODE_COMMIT,              /* replica, batch: taken, wal_batch_release it after wal_commit */
    NODE_SAVE,                /* replica, saving, offered: kv_saving_write it. What it borrows is there until NODE_SAVED */
    NODE_FLUSH,               /* replica: make the table durable */
    NODE_TRIM,                /* replica, from, to (taken), number: give the space of rows back that are gone from this range of the table, if it
                                 takes more than so many bytes. Without a range: table_rocks_trim_garbage, and `number`
                                 is its enum table_pressure */
    NODE_PREFETCH,            /* replica, number, from (taken): kv_prefetch of this list, or kv_fetch if `fetches`.
                                 That it takes long holds up only who waits for it */
    NODE_MEASURE,             /* replica, from, to (taken): kv_prefetch of `from`, and forecast_measure of `to`. Only after a NODE_GARBAGE */
    NODE_RECHECK,             /* replica: disk_errors_recheck of its directory. Its files may be closed */
    NODE_MEND,                /* replica, number, mend_job: mend_job_run it on the table, also after a halt */
    NODE_INSPECT,             /* replica, inspection: probe the table's files, then inspection_read_log. It waits for no other job */
    NODE_SIZE_TABLE,          /* replica, number: table_bytes_measure of so many shards */
    NODE_COMPACT,             /* replica, index: wal_compact */
    NODE_READ_LOG,            /* replica, fetch: wal_read */
    NODE_RESET_LOG,           /* replica, index, term: wal_reset; answered by NODE_COMPACTED (P23, at start) */
    NODE_SNAPSHOT_READ,       /* replica, number, source: chunk_read it. It is there until NODE_SNAPSHOT_READ_DONE */
    NODE_SNAPSHOT_OPEN,       /* replica: make a blank table in a temporary place (discarding an older such) */
    NODE_SNAPSHOT_WRITE,      /* replica, number, sink (taken): chunk_write it */
    NODE_SNAPSHOT_INSTALL,    /* replica, index, term: flush that table, put it in place of the real one, wal_reset (P23).
                                 Without such a table the real one was rebuilt, and is flushed */
    NODE_SNAPSHOT_DISCARD,    /* replica */
    NODE_RANGE,               /* replica, number, range_job: range_job_run it; after a RANGE_MARK, flush the table */
    NODE_DIGEST,              /* replica, digest: digest_step, then verify the checksums of its range on the disk */
    NODE_DELETE_REPLICA,      /* replica: table, log, directory; durably gone */
    NODE_EVENT,               /* why: a line for the log of the program */
    NODE_FAILED,              /* why, needs_recovery: the process must end with this sentence (a disk error that no other node can make good) */
    NODE_AGAIN,               /* the process must end now and begin anew: its disk was set back (boot_epoch.c). Nothing is stepped any more */
    NODE_DUPLICATE,           /* why, is_copy: the process must end, and not be restarted: another one has its node id (identity.c) */
    NODE_STOPPED,
};

/* What NODE_OPEN_REPLICA opens. Without the table, the entries after the log's commit index are recovered (health/log_only.h). */
enum replica_files_use { USE_LOG_AND_TABLE, USE_LOG_ONLY, USE_LOG_DELETE_TABLE };

struct node_effect {
    enum node_effect_kind kind;
    const char *addr;
    uint64_t conn;
    struct bytes frames;      /* until the next step */
    uint32_t replica;
    const struct manifest *manifest;
    const struct manifest_replica *descriptor;
    enum replica_files_use use;
    uint64_t cluster;
    struct wal_batch batch;   /* COMMIT: the outside's from here on */
    struct raft_fetch fetch;
    struct kv_saving saving;
    const struct raft_entry *offered; /* For extent_table_offer(). */
    unsigned n_offered;
    struct chunk_source *source;
    struct chunk_sink sink;
    struct range_job *range_job; /* until NODE_RANGE_DONE */
    struct mend_job *mend_job; /* until NODE_MEND_DONE */
    struct inspection *inspection; /* until NODE_INSPECTED */
    struct digest *digest;    /* until NODE_DIGESTED */
    uint64_t index, term;
    uint64_t number;          /* PREFETCH, SNAPSHOT_READ, SNAPSHOT_WRITE, RANGE: comes back. TRIM */
    struct buf from, to;      /* TRIM, PREFETCH, MEASURE: the outside's from here on */
    const char *why;
    bool fetches;             /* PREFETCH */
    bool needs_recovery;      /* FAILED: a copy is damaged, and each start will fail until it is recovered */
    bool is_copy;             /* DUPLICATE: the data directory came from another address. Later starts from it must be refused */
};

void node_step(struct node *n, const struct node_input *i);
MUST_USE bool node_collect(struct node *n);
bool node_next(struct node *n, struct node_effect *ret_e);
uint64_t node_deadline_us(const struct node *n); /* the next tick that would do something */
/* The addresses at which a client in this process finds the controllers. Returns their number. */
unsigned node_controllers(const struct node *n, char ret_addrs[MEMBERS_MAX][ADDR_BYTES_MAX]);
const struct ctrl_view *node_view(const struct node *n); /* Valid until the next input. Version 0: there is none yet. */

/* Offline, in the manifest of a node that is down: the nodes at these addresses are lost for ever. At its next start each group that has no majority
 * without them goes on with what this node has, and they are refused if they come back. Its own address: what its disk had before it was set
 * back is lost, too. NOT_FOUND with a sentence: it has not met one of them; nothing has changed. */
MUST_USE enum rgkv_err node_give_up(struct manifest *m, char addrs[][ADDR_BYTES_MAX], unsigned n, struct buf *why);

/* What a replica's table has applied, by its row `applied`; 0 if there is none, or it cannot be read. Its log's entries up to there need not be
 * given to NODE_REPLICA_OPENED (wal_options.wanted_after). */
uint64_t node_applied_in(struct table *t);

/* For status texts, tests and the simulator's invariants. */
struct raft;
struct kv;
struct ctrl;
struct node_replica_info {
    uint32_t replica;
    uint64_t gid, incarnation, member;
    const struct raft *raft;  /* NULL: not open yet */
    struct kv *kv;            /* of a shard group, unless its table is being rebuilt */
    struct ctrl *ctrl;        /* of group 0 */
};
bool node_replica_info(const struct node *n, unsigned i, struct node_replica_info *ret_i); /* false: no more */
uint64_t node_cluster(const struct node *n);
uint64_t node_id(const struct node *n);
uint64_t node_of_member(const struct node *n, uint64_t gid, uint64_t member); /* the node that has this member's place; 0: not known here */

#endif
