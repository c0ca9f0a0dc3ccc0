/* What a node counts and measures, as rows that travel with its report and are printed for Prometheus. Numbers of metrics, reasons
 * and kinds of memory are the protocol's: they are only appended to; a row with an unknown one is not printed.
 * A fact that is not for Prometheus is a field of the report instead (plan/plan.h). */
#ifndef RGKV_CTRL_METRIC_H
#define RGKV_CTRL_METRIC_H

#include "base/bytes.h"

#define METRICS_PER_REPORT_MAX 512u

enum ctrl_metric_label {
    CTRL_LABEL_NONE,
    CTRL_LABEL_OP,                 /* an enum kv_op */
    CTRL_LABEL_REPLY,              /* ctrl_reply_label: the kind of message and the error in it */
    CTRL_LABEL_REASON,             /* an enum ctrl_reason */
    CTRL_LABEL_MEMORY,             /* an enum ctrl_memory */
    CTRL_LABEL_SHARD,              /* a shard's number */
    CTRL_LABEL_PEER,               /* the id of another member */
    CTRL_LABEL_BUCKET,             /* of a histogram: traffic.c */
    CTRL_LABEL_NODE,               /* the id of another node */
};

/* Do not reuse the numbers up to 75 that are missing here: they are reserved (wire/disguised_report.c).
 *    number, id           type     of a     name, help */
#define CTRL_METRICS(X)                                                                                                            \
    X( 1, REQUESTS,        counter, OP,      "rgkv_node_requests_total", "Requests for keys, by operation.")                            \
    X( 2, REPLIES,         counter, REPLY,   "rgkv_node_replies_total", "Answers given, by kind and result.")                           \
    X( 3, ACCEPTED,        counter, NONE,    "rgkv_node_connections_accepted_total", "Connections accepted.")                           \
    X( 4, CONNECTIONS,     gauge,   NONE,    "rgkv_node_connections", "Connections now, accepted and own.")                             \
    X( 5, REFUSED,         counter, REASON,  "rgkv_node_refused_total", "Connections closed for what came in, by reason.")               \
    X( 6, MEMORY,          gauge,   MEMORY,  "rgkv_node_table_memory_bytes", "Memory of all tables, by use.")                            \
    X( 7, DROPPED,         counter, NONE,    "rgkv_node_messages_dropped_total", "Messages that were meant for somebody else.")          \
    X( 8, TERM,            gauge,   NONE,    "rgkv_raft_term", "Raft term.")                                                            \
    X( 9, COMMIT,          gauge,   NONE,    "rgkv_raft_commit_index", "Newest committed entry.")                                       \
    X(10, LAST,            gauge,   NONE,    "rgkv_raft_last_index", "Newest entry of the log.")                                        \
    X(11, SNAPSHOT,        gauge,   NONE,    "rgkv_raft_snapshot_index", "Newest entry that the log does not hold any more.")           \
    X(12, PERSISTED,       gauge,   NONE,    "rgkv_raft_persisted_index", "Newest entry that is on this node's disk.")                   \
    X(13, ELECTIONS,       counter, NONE,    "rgkv_raft_elections_won_total", "Times that this member began to lead.")                   \
    X(14, LOOP_WORK,       gauge,   NONE,    "rgkv_node_loop_work_seconds", "Most that one turn of the loop computed lately.") \
    X(15, FORMAT,          gauge,   NONE,    "rgkv_node_format", "Newest data format that the node knows (base/format.h).") \
    X(16, KEY,             gauge,   NONE,    "rgkv_node_cluster_key", "Number of the cluster's key that the node has; odd while that is renewed.") \
    X(17, KEYS_AGE,        gauge,   NONE,    "rgkv_node_keys_age_seconds", "Since the list of mounts' keys was read, if such a mount is connected.") \
    X(18, START,           gauge,   NONE,    "rgkv_node_start", "Number of the node's newest start, as the others know it. Renewed now and then.")    \
    X(19, OLD,             gauge,   NONE,    "rgkv_replica_old_copy", "1: the member's disk was set back to an older copy of its data. It takes no part.") \
    X(20, IMPORT_REFUSED,  gauge,   SHARD,   "rgkv_shard_import_refused", "The group refuses a moving shard. 1: invalid rows, 2: wrong checksum, 3: disk full.") \
    X(21, LOCKS_HELD,      gauge,   NONE,    "rgkv_node_locks_held", "Locks that programs hold in the groups that the node leads, as their mounts report them.") \
    X(22, LOCKS_WAITING,   gauge,   NONE,    "rgkv_node_locks_waiting", "Locks that programs wait for in the groups that the node leads.") \
    X(23, LOCK_SESSIONS,   gauge,   NONE,    "rgkv_node_lock_sessions", "Lock sessions of mounts in the groups that the node leads.") \
    X(24, LOCK_SESSIONS_LOST, counter, NONE, "rgkv_node_lock_sessions_lost_total", "Lock sessions that expired, or that an operator ended.") \
    X(25, LEASE_STREAMS,   gauge,   NONE,    "rgkv_node_lease_streams", "Caching mounts, counted once for each group that the node leads.") \
    X(26, READ_LEASES,     gauge,   NONE,    "rgkv_node_read_leases", "Read leases in the groups that the node leads.") \
    X(27, RECALLS,         counter, NONE,    "rgkv_node_recalls_total", "Recalls of read leases.") \
    X(28, RECALLS_LAPSED,  counter, NONE,    "rgkv_node_recalls_lapsed_total", "Recalls that a mount did not acknowledge before its leases lapsed.") \
    X(29, LATENCY,         histogram, BUCKET, "rgkv_node_request_seconds", "Time from the arrival of a read or write at a leader to its reply.") \
    X(30, CATCH_UP_DONE,   gauge,   PEER,    "rgkv_member_catch_up_done_bytes", "Bytes that a new or lagging member has caught up, as its leader sees it.") \
    X(31, CATCH_UP_TOTAL,  gauge,   PEER,    "rgkv_member_catch_up_total_bytes", "Estimate of the bytes that a new or lagging member has to catch up in all.") \
    X(32, CATCH_UP_RATE,   gauge,   PEER,    "rgkv_member_catch_up_bytes_per_second", "How fast a new or lagging member gains on the others.") \
    X(33, AVOIDS_LEADING,  gauge,   NONE,    "rgkv_node_avoids_leading", "1: the node hands leadership to other members (rgkvd --avoid-leading).") \
    X(34, DISK_FULL,       gauge,   NONE,    "rgkv_node_disk_full", "1: the node takes no writes that need space.") \
    X(35, DISK_WAIT,       gauge,   NONE,    "rgkv_node_disk_wait_seconds", "Age of the oldest read or write that the disk has not finished, in whole seconds.") \
    X(36, TXN_PARTS,       gauge,   NONE,    "rgkv_node_txn_open_parts", "Unfinished transactions over several shards, counted once for each of their shards that the node leads.") \
    X(37, TXN_TIMEOUTS,    counter, NONE,    "rgkv_node_txn_timeouts_total", "Transactions that were aborted because one of their shards did not reply in time.") \
    X(38, RECOVERED,       gauge,   NONE,    "rgkv_replica_recovered_timestamp_seconds", "Time of the group's last recovery, as its leader knows it.") \
    X(39, SHARDS_EXACT,    gauge,   NONE,    "rgkv_replica_shards_exact", "1: the member leads, and a recovery can rely on its report of the shards.") \
    X(40, ROOM_MISSING,    gauge,   NONE,    "rgkv_replica_room_missing_bytes", "Disk space that the member lacks for a raft snapshot.") \
    X(41, NEEDS_SNAPSHOT,  gauge,   PEER,    "rgkv_member_needs_snapshot", "1: it counts for no write.") \
    X(42, ADDRESS_GONE,    gauge,   NONE,    "rgkv_node_address_gone", "1: the machine no longer has the node's address.") \
    X(43, UNREACHED,       gauge,   NODE,    "rgkv_node_peer_unreached", "1: that node does not reply to its probes.") \
    X(44, BACKUP_TIMER,    gauge,   NONE,    "rgkv_node_backup_timer", "1: rgkvfs-backup.timer is enabled on the machine.") \
    X(47, COPY_TOTAL,      gauge,   SHARD,   "rgkv_shard_copy_total_bytes", "Estimate of the bytes that a moving shard sends in all, with old versions and changes.") \
    X(48, LOCAL_READS,     counter, NONE,    "rgkv_node_local_reads_total", "Reads that the node has served to mounts on its own machine.") \
    X(54, COPY_MUST_GO,    gauge,   NONE,    "rgkv_replica_copy_must_go", "1: the member ran full, and can only come back if its copy is deleted.") \
    X(56, DISK_FREE_SOON,  gauge,   NONE,    "rgkv_node_disk_free_soon_bytes", "Free space once deleted data is compacted, while there is such data.") \
    X(58, KEPT_SPARE,      gauge,   NONE,    "rgkv_node_kept_spare", "1: growth leaves the node free for healing (rgkvd --spare).") \
    X(62, BAD_ROWS,        gauge,   NONE,    "rgkv_replica_bad_blocks", "Bad blocks that the member has not mended yet.") \
    X(63, LOST_ROWS,       gauge,   NONE,    "rgkv_replica_lost_blocks", "Bad blocks for which the member finds no good copy.") \
    X(64, MENDED_ROWS,     counter, NONE,    "rgkv_node_mended_blocks_total", "Bad blocks that the node has mended.") \
    X(66, COPY_YIELDS,     gauge,   PEER,    "rgkv_member_catch_up_pauses", "Pauses of the running copy to free space.") \
    X(67, READ_BYTES,      counter, NONE,    "rgkv_node_read_bytes_total", "Bytes of files that mounts have read from the node or from its disk.") \
    X(68, WRITTEN_BYTES,   counter, NONE,    "rgkv_node_written_bytes_total", "Bytes of data in the writes that the node has accepted as a leader.") \
    X(74, WRITERS_SLOWED,  gauge,   SHARD,   "rgkv_shard_writers_slowed", "1: writers of a moving shard are slowed, so that the move can end.")

enum ctrl_metric {
    CTRL_METRIC_NONE,
#define X(number, id, type, label, name, help) CTRL_METRIC_##id = (number),
    CTRL_METRICS(X)
#undef X
    CTRL_METRIC_COUNT
};
enum ctrl_reason {
    CTRL_REASON_TOO_MANY, CTRL_REASON_BAD_FRAME, CTRL_REASON_STRANGER, CTRL_REASON_SLOW, CTRL_REASON_UNREAD, CTRL_REASON_GREEDY,
    CTRL_REASON_COUNT
};
enum ctrl_memory { CTRL_MEMORY_BUFFERS, CTRL_MEMORY_CACHE, CTRL_MEMORY_INDEXES, CTRL_MEMORY_COUNT };
/* The values of CTRL_METRIC_IMPORT_REFUSED. The controller aborts such a move at once. */
enum ctrl_refusal { CTRL_REFUSAL_NONE, CTRL_REFUSAL_ROWS, CTRL_REFUSAL_CHECKSUM, CTRL_REFUSAL_DISK_FULL, CTRL_REFUSAL_COUNT };
/* The values behind `filling=` in ctrl_print_disks(): the member is still getting its copy. */
enum ctrl_filling { CTRL_FILLING_NONE, CTRL_FILLING_LEARNER, CTRL_FILLING_VOTER };
enum ctrl_reply { CTRL_REPLY_KV, CTRL_REPLY_ADMIN, CTRL_REPLY_TEXT, CTRL_REPLY_VIEW, CTRL_REPLY_COUNT };
#define CTRL_KEY_RENEWS 1ull           /* in CTRL_METRIC_KEY: the node knows the key before as well */
#define CTRL_KEY_MASK 0xffffffffffffull /* what Prometheus can tell apart */
static inline uint64_t ctrl_reply_label(enum ctrl_reply kind, enum rgkv_err err) { return (uint64_t)kind << 32 | (uint64_t)err; }

/* Of CTRL_METRIC_LOOP_WORK the value is in microseconds; the unit of the text format is the second. */
struct ctrl_report_metric {
    uint32_t scope;                /* 0: the node; i + 1: the report's i-th replica */
    uint32_t id;                   /* an enum ctrl_metric, or a newer release's */
    uint64_t label, value;
};

#endif
