/* Every message between processes, as structs, and the frame that carries it.
 *
 * Frame (little-endian), 48 bytes of header, then body, then bulk:
 *
 *     0  u32 magic "RGKV"     4  u8 version   5  u8 kind   6  u16 flags (0)
 *     8  u64 request id: a reply echoes its request's; 0 where no reply is expected
 *    16  u64 cluster id: 0 only between strangers (HELLO, FOUND_*, a client's first messages)
 *    24  u32 body bytes      28  u32 bulk bytes
 *    32  u64 checksum                                             40  u64 reserved (0)
 *
 * The checksum is XXH3 of body and bulk, seeded with XXH3 of bytes 0..31 and 40..47: every other byte is under it.
 *
 * The body is one tpl image of fixed-width numbers whose format is the kind's; strings and values are the bulk, with
 * their lengths in the body, so that nothing is copied through tpl. Lengths are compared with limits.h before anything
 * else. The guard of tpl (magic, flags byte, announced length, exact format) is in guard.h.
 *
 * Decoding borrows from the frame and takes arrays from an arena: a decoded message is valid until either ends. */
#ifndef RGKV_WIRE_MSG_H
#define RGKV_WIRE_MSG_H

#include "base/health.h"
#include "ctrl/inventory/presence.h"
#include "ctrl/plan/plan.h"
#include "ctrl/view_changes.h"
#include "kv/kv.h"
#include "raft/raft.h"
#include "wire/fs_snapshot.h"

#define FRAME_HEADER_BYTES 48u
#define WIRE_VERSION 1

/* Bounds of what travels that limits.h does not know. */
#define VIEW_TOMBSTONES_MAX 2047u           /* a view carries the first so many: the others come when those are buried */
#define EPOCH_TAG_MAX ((1u << 29) - 1)
#define BOOT_EPOCHS_MAX 256u                     /* of the nodes that one node has groups with */
#define REPORT_SHARDS_MAX (3 * NSHARDS_MAX) /* of all replicas of a report; see codec_poll.c for what happens beyond */

enum msg_kind {
    MSG_HELLO = 1,      /* first on every connection, both ways: who I am */
    MSG_RAFT,           /* replica -> replica */
    MSG_SNAPSHOT_CHUNK, /* leader's replica -> follower's: raft header and rows */
    MSG_SNAPSHOT_ACK,
    MSG_KV_REQUEST,     /* client -> group's leader */
    MSG_KV_REPLY,
    MSG_ADMIN_REQUEST,  /* client -> controller's leader: Join, Leave, Move, members */
    MSG_ADMIN_REPLY,
    MSG_CTRL_READ,      /* client -> controller's leader: a linearizable read of the controller, answered as text or config */
    MSG_CTRL_TEXT,
    MSG_POLL,           /* node or client -> controller's leader: long poll for a view newer than `version`, with a report */
    MSG_VIEW,           /* its answer */
    MSG_PULL,           /* leader of a move's destination -> leader of its source */
    MSG_PULL_REPLY,
    MSG_FOUND_ASK,      /* blank controller -> every address of its list (P2) */
    MSG_FOUND_STATE,
    MSG_FOUND,          /* lowest address -> all: the founding record */
    MSG_FOUND_ACK,
    MSG_REFUSED,        /* any request: why it was not even looked at */
    MSG_TRANSFER,       /* controller's leader -> node of a group's leader: hand leadership over; no answer, the next report tells */
    MSG_BOOT_EPOCHS,         /* node -> node: the newest boot epochs that it knows of; answered if its receiver's newest is not among them */
    MSG_NOTICE,         /* group's leader -> client that has a lock session there: statuses of its claims; no answer */
    MSG_RECALL,         /* group's leader -> client that has read leases there; its next renewal acknowledges */
    MSG_FS_SNAPSHOT,    /* controller's leader -> group's leader (fs_snapshot.h) */
    MSG_FS_SNAPSHOT_REPLY,
    MSG_VERIFY,         /* controller's leader -> member (ctrl/verify/verify.h) */
    MSG_VERIFY_REPLY,   /* also when the reading ends */
    MSG_RETIRE,         /* controller's leader -> member that is to be repaired; no reply, the next report shows it */
    MSG_IDENTITY,       /* node -> node: which of two processes keeps a node id (node/core/identity.c) */
    MSG_RANGE,          /* leader's replica -> follower's (node/catch_up/pass.c) */
    MSG_RANGE_REPLY,
    MSG_PRESENCE,       /* node or mount -> controller's leader; no reply */
    MSG_TRIAL,          /* leader's replica -> another voter's (node/request/trial.h) */
    MSG_TRIAL_REPLY,
    MSG_ROOM,           /* leader's replica <-> that of a voter with a full disk (node/space/shortage.h) */
    MSG_CHANNEL,        /* mount <-> node on its machine (net/channel.h) */
    MSG_RANGE_WIDE_REPLY, /* a MSG_RANGE_REPLY with all words of its sets */
    MSG_MEND,           /* replica -> replica (node/health/mender.h) */
    MSG_MEND_REPLY,
    MSG_DELETE_TABLE,   /* as MSG_RETIRE and with its fields: the member keeps its log and its vote (P133) */
    MSG_SURVEY,         /* controller's leader -> node: probe this peer (P142); no reply */
    MSG_EXTENTS_READ,   /* mount -> node on its machine: for the node's metrics (V17); no reply */
    MSG_RECOVER,        /* `rgkvfs recover` or the controller's leader -> node (wire/recover.h) */
    MSG_KIND_COUNT
};

struct msg_hello {
    uint64_t node;                /* node id; 0: a client */
    uint64_t client;
    char addr[ADDR_BYTES_MAX];    /* where it listens; "" for clients */
    char version[32];             /* The sender's release, and perhaps the words below. */
};
#define HELLO_LOCKS_LOCAL " locks=local" /* The client is a mount with that option. */

struct msg_envelope {             /* P1, P3: all compared, a mismatch is dropped */
    uint64_t gid, incarnation, from, to; /* member ids */
};

struct msg_disk {                 /* A member's disk, for its leader (V12, V13). All zeros: not reported. */
    uint64_t free_bytes, total_bytes;
    uint64_t volumes;             /* The owned ones of all groups on it. */
    uint64_t returning_bytes;     /* Space that is about to be freed (P96). */
};

struct msg_raft {
    struct msg_envelope envelope;
    uint32_t epoch_tag;           /* Tag of the sender's boot epoch, at most EPOCH_TAG_MAX. */
    uint32_t leader_epoch_tag;    /* RAFT_RELAYED: the `epoch_tag` of the leader's order. */
    bool full;                    /* the sender's disk: it should not lead. */
    bool avoids_leading;          /* The sender would hand leadership on, or is stopping. */
    bool serves_programs;         /* Programs use the sender's node (P138). */
    bool wants_space;             /* The sender's disk needs the space of idle uploads (P27). */
    struct msg_disk disk;
    struct disk_signs signs;
    struct raft_message message;
};

/* One chunk of a replica's table (every row, `applied` included), rows as {u16 key length, u32 value length, key, value}. */
struct msg_snapshot_chunk {
    struct msg_envelope envelope;
    struct raft_message header;   /* RAFT_SNAPSHOT: term, log_index, log_term; no entries */
    uint64_t snapshot_id, boot;   /* a transfer resumes only with the same (P23) */
    uint64_t number;              /* from 0, consecutive */
    bool done;
    uint64_t rows_total, hash;    /* with done: of all rows in order */
    struct bytes rows;
};
struct msg_snapshot_ack {
    struct msg_envelope envelope;
    uint64_t term, snapshot_id;
    uint64_t next;                /* the chunk that is wanted */
    bool installed, refused;      /* refused: start over or give up; at once if `next` is less than what was asked for before */
    uint64_t log_index;           /* the snapshot's; of another one, or of another term, it is nobody's */
};

#define RANGES_IN_FLIGHT 16u /* Ranges whose rows are on the link. */
#define RANGE_WINDOW 1024u   /* From the first unfinished range to the last one that is offered. */
#define RANGE_KEY_BYTES_MAX 65536u /* The longest key of snapshot_rows.h, and a zero. */
enum range_step {
    RANGE_STEP_PROBE = 1, /* It begins a pass, and is repeated. `number` counts the probes; `data` is the row `applied`. */
    RANGE_STEP_UNUSED,    /* It keeps the numbers of the following steps. */
    RANGE_STEP_ROWS,      /* `data` is the rows. */
    RANGE_STEP_LIST,      /* `data` lists adjacent ranges (range_list_put); no `to`, no `bytes`. */
};
struct msg_range {
    struct msg_envelope envelope;
    struct raft_message header;   /* As in a chunk. */
    uint64_t pass;                /* Random and not 0. */
    enum range_step step;
    uint64_t number;              /* Of the range, from 0. */
    uint64_t bytes;               /* Size of its rows. */
    struct bytes from, to;        /* Its keys. The first range has no `from`, and the last one no `to`. */
    struct bytes data;
};
enum pass_state { PASS_RUNS = 1, PASS_REFUSED, PASS_INSTALLED };
struct range_bits {               /* Bit i is range `next` + i. A MSG_RANGE_REPLY carries only the first word. */
    uint64_t words[RANGE_WINDOW / 64];
};
static inline bool range_bits_has(const struct range_bits *b, uint64_t i) { return b->words[i / 64] >> i % 64 & 1; }
static inline void range_bits_add(struct range_bits *b, uint64_t i) { b->words[i / 64] |= 1ull << i % 64; }
struct msg_range_reply {          /* The member's whole state, so any reply replaces a lost one. */
    struct msg_envelope envelope;
    uint64_t pass;
    enum pass_state state;
    uint64_t attempt;             /* Random and not 0. It changes when the member continues after a restart. */
    uint64_t probe;               /* The highest one that has arrived. */
    uint64_t next;                /* The first range that is not finished, … */
    struct bytes cursor;          /* … and its first key. */
    struct range_bits received;   /* The range's digest or rows are here. */
    struct range_bits wanted;     /* The range's rows are needed. */
    bool empty;                   /* The member has no rows to compare, so it needs no digests. */
};

struct msg_room {
    struct msg_envelope envelope;
    uint64_t data_bytes;          /* From the leader: an estimate of the group's data, before compression. */
    bool fits;                    /* From the voter: that data would fit on its disk, so it wants a snapshot. */
};

struct msg_kv_request {
    uint64_t gid;
    struct kv_request request;
};
/* MSG_KV_REPLY is a struct kv_reply. */

struct msg_trial {
    struct msg_envelope envelope;
    uint64_t id;
    uint64_t index;               /* The member must have applied this entry. */
    struct kv_request request;    /* A read. */
};
struct msg_trial_reply {
    struct msg_envelope envelope;
    uint64_t id;
    enum rgkv_err err;            /* OK: the member's disk has given all rows. DAMAGED. IO: any other failure. */
    uint64_t took_us;
};

struct msg_mend {                 /* Also the reply. */
    struct msg_envelope envelope;
    uint64_t id;
    struct bytes rows;            /* snapshot_rows.h. The values of a request are empty. */
};

struct msg_notice {
    struct bytes statuses;        /* kv/lock/protocol.h */
};

struct msg_recall {
    struct bytes recalls;         /* with their head: kv/cache/read_lease.h */
};

struct msg_admin_request {
    struct ctrl_command command;  /* ctrl_op_admin */
};
struct msg_admin_reply {
    struct ctrl_result result;    /* err NOT_LEADER: leader_addr */
    char leader_addr[ADDR_BYTES_MAX];
};

enum ctrl_read {
    CTRL_READ_CONFIG = 1,         /* number = config number, UINT64_MAX = newest */
    CTRL_READ_SHARDS, CTRL_READ_MOVES, CTRL_READ_SETTLED, CTRL_READ_STATUS, CTRL_READ_NODES,
    CTRL_READ_MEMBERS,            /* number = gid */
    CTRL_READ_LEADER,             /* number = gid */
    CTRL_READ_GROUP_SHARDS, CTRL_READ_GROUP_KEYS, CTRL_READ_GROUP_BYTES, /* number = gid */
    CTRL_READ_METRICS,            /* Prometheus text of all nodes */
    CTRL_READ_LOSSES,             /* the last lines of `health`. */
    CTRL_READ_SNAPSHOTS,          /* not text: ctrl/snapshot/list.h. */
    CTRL_READ_SCHEDULE,           /* of snapshots. */
    CTRL_READ_VERIFY,
    CTRL_READ_STATE,              /* STATUS_JSON_STATE (ctrl/status/status_json.h). */
    CTRL_READ_JSON,               /* number = an enum status_json_part. */
    CTRL_READ_MACHINES,
    CTRL_READ_BACKUP,
    CTRL_READ_ALL_SNAPSHOTS,      /* not text: ctrl/snapshot/list.h. */
    CTRL_READ_COUNT
};
/* The number of a CTRL_READ_NODES that any node answers with its account (ctrl/status/roll_call.h). */
#define CTRL_READ_OWN_ACCOUNT 0x6f776eu
/* With this `number`, the lines of CTRL_READ_NODES have the stamps of node/space/returning.h. */
#define CTRL_READ_WITH_STAMPS 0x7374616du
struct msg_ctrl_read {
    enum ctrl_read what;
    uint64_t number;
};
/* The upper half of `number` in STATUS and JSON: the reader may see the names of top-level
 * directories. It is no single bit, because other readers of STATUS send UINT64_MAX. */
#define CTRL_READ_DIRECTORIES (UINT64_C(1) << 32)
static inline bool ctrl_read_shows_directories(enum ctrl_read what, uint64_t number)
{
    return (what == CTRL_READ_STATUS || what == CTRL_READ_JSON) && number >> 32 == CTRL_READ_DIRECTORIES >> 32;
}
struct msg_ctrl_text {
    enum rgkv_err err;            /* NOT_FOUND; MOVING for SETTLED that is not; NOT_LEADER */
    char leader_addr[ADDR_BYTES_MAX];
    struct bytes text;
};

struct msg_poll {
    uint64_t version;             /* of the view I have; 0: none. Answered at once if there is a newer one, else within hold_us */
    uint64_t hold_us;             /* at most 5 s (P30); 0: answer at once */
    bool delta;                   /* the view may be a delta. */
    bool fields;                  /* The report and the view have a field for each fact, and no disguises (wire/disguises.h).
                                     Set only if the sender knows that the cluster has FORMAT_FIELDS. */
    bool has_report;
    struct ctrl_report report;
};
struct msg_view {
    enum rgkv_err err;            /* NOT_LEADER; PENDING: a node's poll is held, and will be answered */
    char leader_addr[ADDR_BYTES_MAX];
    uint64_t time_us;             /* group 0's logged time: what an administrator's command is born with */
    bool changed;                 /* false: the held version is still the newest, `view` is empty */
    bool fields;                  /* As in the poll, if `changed`. */
    struct view_changes changes;  /* of a delta */
    struct ctrl_view view;        /* arrays from the arena */
};

struct msg_survey {
    uint64_t node;
    char addr[ADDR_BYTES_MAX];
};

enum recover_step { /* All but the first name a copy. */
    RECOVER_DESCRIBE,
    RECOVER_INSPECT,
    RECOVER_STEP_ASIDE, /* stamp, ticket: the copy becomes old, and keeps its files */
    RECOVER_CONTINUE,   /* stamp, ticket, history, lost: the copy becomes its group's only member */
    RECOVER_DISCARD,    /* stamp: the files of an old copy are deleted */
    RECOVER_STEP_COUNT,
};
#define RECOVER_LOST_MAX (3 * MEMBERS_MAX)
struct msg_recover {
    enum recover_step step;
    uint64_t gid, incarnation, member;
    uint64_t since_us;      /* By the node's clock. Inspections that began earlier do not count. */
    uint64_t stamp, ticket; /* The copy's stamp at its inspection, and a random number for the sender's run. */
    uint64_t history;       /* The newest one among the group's copies. */
    struct bytes lost;      /* The nodes to give up, le64 each. */
};

struct msg_extents_read {
    uint64_t bytes;               /* since the mount's last such message */
};

struct msg_pull {
    uint64_t gid, incarnation;    /* of the source */
    uint32_t shard;
    uint64_t epoch, round;
    struct bytes after;
    uint64_t received, granted;   /* Pieces of the stream (node/cross/pulls.h). */
};
enum pull_demand {
    PULL_DEMAND_NONE,
    PULL_DEMAND_BUSY,             /* Programs use the source. */
    PULL_DEMAND_WAITS,            /* The shard is frozen, or its writers wait for the copy. */
};
struct msg_pull_reply {
    enum rgkv_err err;            /* NOT_LEADER, MOVING: not yet (pulled.count: something that grows while it is prepared), WRONG_GROUP: never */
    char leader_addr[ADDR_BYTES_MAX];
    uint32_t shard;
    uint64_t epoch, round;
    struct kv_pulled pulled;
    struct bytes after;           /* The cursor before the piece. */
    struct bytes rows;
    uint64_t sent;                /* Earlier pieces of the stream. This field and the next are 0 unless the request had `granted`. */
    enum pull_demand demand;
};

/* Founding (P2). The record is what every founding member syncs before it may vote. */
struct founding {
    uint64_t cluster;             /* 0: none */
    uint32_t nshards;
    unsigned n;
    struct raft_member members[MEMBERS_MAX]; /* ids 1 … n in the order of the addresses, sorted */
};
struct msg_found_ask {
    uint64_t node;
    char addr[ADDR_BYTES_MAX];
    uint64_t list_hash;           /* of the sorted controllers list and nshards */
};
struct msg_found_state {
    uint64_t node;
    char addr[ADDR_BYTES_MAX];
    uint64_t list_hash;
    struct founding record;       /* cluster 0: blank */
};
struct msg_found {
    struct founding record;
};
struct msg_found_ack {
    uint64_t node;
    bool accepted;
};

struct msg_refused {
    enum rgkv_err err;
    char why[160];
};

struct msg_transfer {
    uint64_t gid, incarnation, member;
};

struct msg_verify {
    uint64_t gid, incarnation, member;
    struct verify_check check;
};
struct msg_verify_reply {
    uint64_t id, member; /* id: of the check */
    struct verify_reading reading;
};
struct msg_retire {
    uint64_t gid, incarnation, member;
};

/* A node takes a higher number at each start, and after it has logged entries (node/core/boot_epoch.c). */
struct boot_epoch {
    uint64_t node, number;
    uint64_t boot;                /* of its process; 0: the node is lost for ever, an administrator said so */
    char addr[ADDR_BYTES_MAX];    /* where it listens */
};
struct msg_boot_epochs {
    uint64_t node;                /* the sender */
    unsigned n;
    const struct boot_epoch *epochs;
};

enum identity_step {
    IDENTITY_PROBE,               /* Request: which process listens here? */
    IDENTITY_ANSWER,              /* Its reply, with `holder`. */
    IDENTITY_REFUSE,              /* To the claimant: the holder is alive. */
    IDENTITY_YIELD,               /* Its reply: the claimant stops. */
    IDENTITY_NOTICE,              /* To the controllers: the claimant has stopped. */
    IDENTITY_STEP_LAST = IDENTITY_NOTICE,
};
struct msg_identity {
    enum identity_step step;
    struct boot_epoch holder, claimant; /* Their `number` has no meaning. */
};

#define CHANNEL_SECRET_BYTES 32u
enum channel_step { CHANNEL_REQUEST, CHANNEL_OFFER, CHANNEL_TICKET, CHANNEL_PROOF, CHANNEL_STEP_LAST = CHANNEL_PROOF };
struct msg_channel {
    enum channel_step step;
    uint64_t netns;               /* REQUEST: the sender's local_netns(). */
    uint64_t parent;              /* OFFER, TICKET: the node's id of the TLS connection. */
    char addr[ADDR_BYTES_MAX];    /* OFFER: the name of the Unix socket. */
    struct bytes ticket;          /* OFFER, TICKET */
    struct bytes proof;           /* OFFER, PROOF */
};

struct msg {
    enum msg_kind kind;
    uint64_t id, cluster;
    union {
        struct msg_hello hello;
        struct msg_raft raft;
        struct msg_snapshot_chunk snapshot_chunk;
        struct msg_snapshot_ack snapshot_ack;
        struct msg_kv_request kv_request;
        struct kv_reply kv_reply;
        struct msg_notice notice;
        struct msg_recall recall;
        struct msg_admin_request admin_request;
        struct msg_admin_reply admin_reply;
        struct msg_ctrl_read ctrl_read;
        struct msg_ctrl_text ctrl_text;
        struct msg_poll poll;
        struct msg_view view;
        struct msg_pull pull;
        struct msg_pull_reply pull_reply;
        struct msg_found_ask found_ask;
        struct msg_found_state found_state;
        struct msg_found found;
        struct msg_found_ack found_ack;
        struct msg_survey survey;
        struct msg_extents_read extents_read;
        struct msg_recover recover;
        struct msg_refused refused;
        struct msg_transfer transfer;
        struct msg_boot_epochs epochs;
        struct msg_fs_snapshot fs_snapshot;
        struct msg_fs_snapshot_reply fs_snapshot_reply;
        struct msg_verify verify;
        struct msg_verify_reply verify_reply;
        struct msg_retire retire;
        struct msg_identity identity;
        struct msg_channel channel;
        struct msg_range range;
        struct msg_range_reply range_reply;
        struct msg_room room;
        struct presence presence;
        struct msg_trial trial;
        struct msg_trial_reply trial_reply;
        struct msg_mend mend;
    };
};
const char *msg_kind_name(enum msg_kind kind);

/* ---- frames ---- */

/* Memory for decoded arrays: reset after each message, keeps its block. Allocation is bounded by what a legal frame can hold. */
struct arena {
    uint8_t *block;
    size_t used, cap;
    struct arena_extra *extra;
};
void arena_reset(struct arena *a);
void arena_release(struct arena *a);
void *arena_alloc(struct arena *a, size_t bytes); /* zeroed, 16-byte aligned */

/* The size of the frame that begins here, from its first FRAME_HEADER_BYTES. PROTOCOL: not ours, or over a limit. */
MUST_USE enum rgkv_err frame_size(const uint8_t header[FRAME_HEADER_BYTES], size_t *ret_bytes);
/* Appends one whole frame. The message must be legal (ASSERTed: we made it). */
void msg_encode(const struct msg *m, struct buf *out);
/* `frame` is one whole frame. PROTOCOL: checksum, kind, guard, counts, lengths, enum values, NULs in strings, anything.
 * Numbers are in range for their C type and enums known; whether they make sense is the receiver's business. */
MUST_USE enum rgkv_err msg_decode(struct bytes frame, struct arena *a, struct msg *ret_m);
/* The same of a frame that is proven to be as it was sent: its checksum is not looked at. */
MUST_USE enum rgkv_err msg_decode_proven(struct bytes frame, struct arena *a, struct msg *ret_m);
/* Drops the references that a decoded message holds: a RAFT message's entries have payloads of their own (blobs), so
 * that the log can keep them. For every other kind there is nothing to do, and twice is as good as once. */
void msg_release(struct msg *m);
size_t msg_bytes(const struct msg *m); /* from its beginning, all that a message of this kind has; the rest of the union need not be copied */

/* ---- log entries' payloads ---- */

struct blob *kv_command_encode(const struct kv_command *c);
MUST_USE enum rgkv_err kv_command_decode(struct bytes payload, struct arena *a, struct kv_command *ret_c); /* DAMAGED */
struct blob *ctrl_command_encode(const struct ctrl_command *c);
MUST_USE enum rgkv_err ctrl_command_decode(struct bytes payload, struct arena *a, struct ctrl_command *ret_c);

/* ---- small files ---- */

struct manifest_replica {
    uint64_t gid, incarnation, member;
    uint32_t nshards;
    bool blank;                   /* created, its first sync not yet done: may be made anew */
    bool old;                     /* its data is an older copy, or has failed verification: it takes no part any more */
    bool alone;                   /* At the next start it continues without the permanently lost members. */
    bool rebuilding;              /* its table may be marked (P63) */
    bool sealed;                  /* its log has a seal, so a missing one is damage (P117) */
    bool salvages;                /* with `alone`: a damaged log is cut off (P119) */
    bool log_only;                /* its table is not opened any more (P133) */
    bool table_deleted;           /* with `log_only`: each opening deletes what is left of its table */
    bool kept;                    /* with `old`: it is no member any more, but its files stay (P146) */
    struct {
        uint64_t id;              /* of the last recovery that it has taken part in, or 0 */
        struct recovery_fork fork; /* {0} unless it is the survivor of that recovery */
    } history;
    struct raft_config founding;  /* n = 0: an empty learner */
};
struct manifest {
    uint32_t format;              /* of the cluster (base/format.h), as far as it was heard of */
    uint64_t node;                /* made with the data directory */
    uint64_t cluster;             /* 0: blank */
    char addr[ADDR_BYTES_MAX];    /* where it listened last */
    struct founding founding;     /* of a controller; cluster 0: none */
    unsigned n_controllers;       /* the newest list that it saw (P30) */
    char controllers[MEMBERS_MAX][ADDR_BYTES_MAX];
    uint64_t view;                /* placement version by which a replica was deleted here last: an older view is not obeyed, it
                                     might still give us that member (P4) */
    unsigned n_replicas;
    struct manifest_replica replicas[REPLICAS_MAX];
    unsigned n_epochs;            /* the newest that were heard of, and the own */
    struct boot_epoch epochs[BOOT_EPOCHS_MAX];
};
/* True if the node has met another node, which could repair its copies. The boot epochs list this node and each node
 * that it has met, so a second entry shows a peer. A node without peers exits on damage. */
static inline bool manifest_has_peers(const struct manifest *m) { return m->n_epochs > 1; }
void manifest_encode(const struct manifest *m, struct buf *out);
/* DAMAGED. RANGE: only a newer release knows its format. */
MUST_USE enum rgkv_err manifest_decode(struct bytes in, struct manifest *ret_m);

#endif
