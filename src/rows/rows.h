/* The rows of a shard group's table: their keys and their values, as bytes and back.
 *
 * Key format. Integers in keys are big-endian, so that rows sort by number; `~r` is the complement of r, so that the
 * newest comes first. Every row of a shard begins with the shard's number, so that a shard is one range (P10).
 *
 *   be16 shard 'O' be64 ino                             removed: a file without a name, which mounts may have open (kv/pin/pins.h has the values)
 *   be16 shard 'P' kind be64 number …                   pins, their sessions, and the queue rows that wait for them (kv/pin/pins.h)
 *   be16 shard 'Q' kind …                               usage: counters and limits of top-level directories (kv/usage/usage_rows.h)
 *   be16 shard 'T' be16 coordinator be64 number         transaction: this shard's part in it (kv/txn/parts.c has the value)
 *   be16 shard 'U' be16 coordinator [be64 number]       outcome: it has finished here; no value. Without a number: le64 floor
 *   be16 shard 'W' [be32 slot]                          watch: the history of events (kv/watch/history.h has the values)
 *   be16 shard 'm' directory 00 name                    meta: one key. A directory's children are one range, and so are its
 *                                                       deeper descendants ("directory/" …)
 *                                                       Since FORMAT_DIR_PREFIXES `directory` is its prefix: see dentry.c. Without a name: a file with
 *                                                       several names, each of which has a row that tells its number (links.c)
 *   be16 shard 'E' be64 ino                             lifetime of a file (kv/lifetime.h)
 *   be16 shard 'a' be64 ino dentry                      alias index: a name of a file with several names (links.c); no value
 *   be16 shard 'b' prefix                                 prefix: the number of the directory that has it, which was renamed (dentry.c). Without a prefix: all
 *                                                       that was made before FORMAT_DIR_PREFIXES gets index rows, or has them
 *   be16 shard 'd' be64 generation be32 chunk be64 ~rev data: bytes of one chunk as changed by revision rev
 *                                                       From CHUNK_MAP on: a node of the hole map (kv/value/holes.c); from CHUNK_TALLIES
 *                                                       on: a tally (kv/value/tally.h). Both need FORMAT_LARGE
 *                                                       Since FORMAT_PAGES: a write's further slices end with u8
 *                                                       slice. From CHUNK_LISTS on: a row list (kv/value/row_list.h)
 *   be16 shard 'e' be64 client                          bar: the root epochs of that client that are refused (kv/lock/fence.h)
 *   be16 shard 'f' be64 snapshot rowkey                 hold: that row (without its shard; `u`, `d` or `w`) stays for the snapshot (kv/snapshot/keep.h)
 *   be16 shard 'g' be64 directory be64 last             grant: inode numbers for clients that are confined to the directory (numbers.c)
 *   be16 shard 'h' key 00 be64 version                  history: the meta row that a file had up to `version`. `key` is its number, a slash and 16
 *                                                       hexadecimal digits; before FORMAT_DIR_PREFIXES its path
 *   be16 shard 'i' be64 number                          intent: a rename to another shard that is open (intent.c)
 *   be16 shard 'j' be64 token                           lock session (kv/lock/protocol.h)
 *   be16 shard 'k' be64 token be64 ino                  claim: what that session holds and wants of the file
 *   be16 shard 'l' be16 source be64 number              incoming: what has come of a file that is renamed to here (target.c)
 *   be16 shard 'n' be64 ino                             index: where the file or directory of that number is, or to which shard it went (dentry.c)
 *   be16 shard 'o' be16 source [be64 number]            outcome of such a rename; without a number: the lowest still open
 *   be16 shard 'p' name                                 redirect: that top-level name and its directory are in different shards (redirect.c)
 *   be16 shard 'q' be64 due kind …                      queue: what to collect when the shard's time reaches `due`, in this
 *                                                       order: a history row goes before the data it speaks of
 *        'G' be64 generation suffix                       the rest of a generation, from the key with that suffix on (kv/gc_stepwise.h)
 *        'O' be64 ino                                     a removed row
 *        'P' be64 client                                  a pin session, if it was not renewed since; else queued again
 *        'U' be64 generation key                          the parked rows of that generation that no pin needs, from that queue key on
 *        'a' be64 version key                             a history row
 *        'c' be64 generation be32 chunk be64 rev          rows of this chunk that are older than rev. Since FORMAT_UNREAD the value may name
 *                                                         them: le64 rev of each, with the slice in its highest three bits
 *        'g' be64 generation be32 high                    all rows of a generation; high: as of its value, 0: not known. Since FORMAT_BAD_DISKS
 *                                                         the value is le64 the file's size, if high is 1
 *        'm' be64 ino                                     the index row of a file that went to another shard
 *        'p' 0 dentry                                     nothing: the meta rows after this dentry key get their index rows (dentry.c)
 *        'r' be64 snapshot rowkey                         the hold list of a dropped snapshot, from that row on;
 *                                                         or a leased snapshot, unless it was renewed
 *        's' be64 client                                  a session, if it was not used since; else queued again
 *        't' be64 generation                              an upload, if nobody added to it since; else queued again
 *        'u' 0 prefix                                     nothing: the usage pass of that directory goes on (kv/usage/usage.h)
 *        'v' be64 generation be32 high                    all rows of a generation that one Put made, and nothing else: one a chunk
 *        'x' be64 generation be32 chunk be64 rev          rows older than rev of this chunk and all after it. If the shard has snapshots,
 *                                                         the value is le32: the first chunk that the file did not have. Since
 *                                                         FORMAT_LARGE the end of the range, then u8 1 if tallies cover it
 *        'w' be64 generation be32 high be64 own           the value of the generation `own` shares that one no more; its rows if it was the last.
 *                                                         If the shard has snapshots, the value is le64 revision of that end, le64 bytes
 *   be16 shard 'r' be64 snapshot                        snapshot of the file system. Id 0: the shard was abandoned
 *   be16 shard 's' be64 client                          session
 *   be16 shard 't' be64 generation                      upload: a value that is being put piece by piece (upload.c)
 *   be16 shard 'u' directory 00 name 00 be64 rev        old: the meta row that revision rev replaced or removed
 *   be16 shard 'L' directory 00 u8 level be64 rev name  cell: snapshots of the 2^level revisions from rev on need an old row of that name (kv/snapshot/cells.h)
 *   be16 shard 'v' be64 snapshot                        old root: the root's attributes in that snapshot, as in root.h
 *   be16 shard 'w' be64 generation                      shared: how many values share the rows of that generation (clone.c)
 *   be16 shard 'x' be64 ino                             extended attributes of a file (xattr.c); only if its meta row says so
 *   be16 shard '!'                                      copy mark: in no table, only first in the first piece of a copy (P141)
 *   be16 shard 'z'                                      totals: only while the shard moves (totals.c)
 *   TABLE_APPLIED_KEY                                   applied: bytes of the owner of the log
 *   ffff 'R'                                            mark: the table is being replaced in place (node/catch_up/range.c has the value)
 *   ffff 'h' be64 client                                lease holder: a client that may have read leases (kv/cache/facts.h). Value: u8 kernel
 *   ffff 'k'                                            machine: nshards, logged time of the group
 *   ffff 'c' be16 shard be64 round rowkey               changed: this row of the shard was, while it is being copied (copy.c)
 *   ffff 's' be16 shard                                 shard: state, epoch, clock, revision, counts, copy, cursor of an import
 *   ffff fe …                                           the index of one member's extents, which no state machine sees (rows/extent.h)
 *
 * Value formats (little-endian):
 *
 *   meta, history  u8 type (| 0x80: it has extended attributes; | 0x40: it has a index row; | 0x20: one of several names, and only `ino` counts),
 *                  le16 mode (| 0x1000: the head ends with le32 links), le32 uid, le32 gid, le64 size, version, ino, atime, mtime, ctime, generation, base, le32 high (bits 24 to 31: how many generations
 *                  of shared rows follow; of each le64 generation, le32 high | HIGH_IS_ONE_PUT),
 *                  then the tail: the last bytes of the value (all of it if it is small), at most VALUE_INLINE_BYTES
 *                  Since FORMAT_LARGE: with type | 0x10, le64 hole bytes follow the ctime. With holes or a `high`
 *                  beyond 24 bits, that field has only bit 31 and the count; le32 high, le64 revision of the map follow
 *                  Since FORMAT_RESERVES: with bit 0 of that field, le64 reserved hole bytes and le64 reserved end follow those
 *                  Since FORMAT_RESTORES: with bit 30 of that field, le64 bytes of the own generation and of
 *                  each shared one follow the shared ones
 *                  Since FORMAT_APPLICATIONS: with mode | 0x8000, le16 security follows the ctime and the hole bytes
 *                  Since FORMAT_FOLLOWERS: with bit 29 of `high`, le64 origin precedes the links
 *                  Of a directory `high` is 1 if its prefix is its number, and the tail is its prefix if that is another dentry key than its own
 *                  Since FORMAT_INODES a history row may begin with a zero and le64: the number of the directory that the file was in
 *   grant          bit n (of byte n / 8): the number `last` - n is unused
 *   totals         u8 flags, le64 next number, changes of the root's names, time of the newest, the root's attributes as in root.h
 *   data           le32 from, then bytes: the chunk now is its content before [0, from), then these bytes, then zeros.
 *                  With DATA_KEEPS_REST set in `from`: what was behind these bytes stays. Since FORMAT_CLONES bits 16 to 23 of `from` may
 *                  tell how many older rows of the chunk still count; 0: not told
 *                  With DATA_FILLS_HOLE (FORMAT_LARGE): the chunk is zeros but for these bytes. With DATA_IS_LOST: see bad_rows.h
 *                  Among the slices of one write the lower one counts as newer
 *   map node       le32 0, then runs of equal children: u8 count, le32 holes of each; le64 revision if it has a node
 *                  With reserved holes (FORMAT_RESERVES): le32 0, u8 0, then runs of u8 count, le32 holes, le32 reserved, le64 revision
 *   tally          le32 0, le64 revision, then u8 rows of each chunk
 *   row list       le32 0, le64 revision and le32 bytes of the unlisted rows, then of each live row
 *                  le64 rev as in the queue, le32 its `from` with the flags, le16 length
 *   upload          le64 client, last used, pieces, sum of their hashes, then as meta
 *   shared         le32 count. If snapshots need the rows, then le64 latest revision at which a sharer ended, le64 base and size of the value that wrote them
 *   snapshot       le64 revision, le64 bytes on its hold list; if it was taken with FORMAT_LARGE, then u8 1. For id 0: le64 lowest id that was not lost, le64 0
 *                  A leased one (FORMAT_KEYS) continues with le64 end of the lease, and le64 holder unless that is 0
 *                  Empty: it has left the shard out (FORMAT_ROLLBACK)
 *   cell           le64 rev of the old row's key
 *   old            le32 length, the meta row, then the file's xattr row if it had one
 *   hold           le64 revision that made the row, revision that ended it, bytes. For `w` then le64 due, le32 high, le64 own, as in the queue
 *                  For `u` with cell rows then two le64: bit n says that the n-th cell of its life has one
 *   xattr          per attribute, by name: u8 name length, le32 value length, name, value
 *   intent         le64 client, seq, floor, now, le32 target shard, flags, le16 key length, key, key2
 *                  If the flags have bit 30, then le32 length and the request's fence come before the key length
 *   lifetime       le32 TTL in seconds, le64 the shard's time when it runs out, le64 token of the owner session
 *   bar            le64 highest barred epoch
 *   lock session   le64 client, directory, root epoch, u8 ending, u8 (1: barred | 2: le32 silence follows; FORMAT_RECOVERY), then the host
 *                  With the directory LOCK_VOLUME, before the host: le64 the volume, u8 taking, le64 since, its batch state (kv/volume/batch.h)
 *   claim          le64 serial, seen, revision of the last gain, u8 (1: shared only | 2: exact; FORMAT_ABSENCES);
 *                  le32 count and the holdings (le64 first, last, u8 type);
 *                  le16 count and the wants (le64 id, a range, u8 flags, le64 ticket, u8 state); u8 count and the recalls by renames
 *                  (le64 client, seq, revision, time); since FORMAT_RECOVERY perhaps le64 the directory of the file
 *   redirect        le32 shard of the directory, le64 number of the intent that made it
 *   index          the dentry key; or a zero and le32 shard. prefix: le64 number
 *   incoming        as meta. outcome: u8 error; without a number le64 floor
 *   session        le64 since, last, floor, then per result: le64 seq, u8 err, le64 version, size, ino; if err has 0x80, le64 base before
 *   machine        le32 nshards, le64 time; then le32 format, if it is newer than the first; after a recovery le64 its id, and the announced one
 *   changed        empty
 *   shard          u8 state, le64 epoch, from, clock, offset, revision, keys, bytes, sessions, import round, rows, hash,
 *                  copy epoch, round, summed, count, hash, then the totals if state has 0x80, then the cursor.
 *                  State has 0x40 if the copy collects, and 0x20 if the import has had a copy mark
 *
 * A value's bytes are its chunk rows followed by its tail. `generation` names its rows: the revision that began them,
 * never used again in the shard. `base` is the version since which the value only grew (Append) or changed nothing
 * but attributes. `high` is one more than the highest chunk that ever had a row. */
#ifndef RGKV_ROWS_ROWS_H
#define RGKV_ROWS_ROWS_H

#include "base/format.h"
#include "base/lineage.h"
#include "rows/attr.h"
#include "rows/key.h"

enum { ROW_DATA = 'd', ROW_HISTORY = 'h', ROW_META = 'm', ROW_QUEUE = 'q', ROW_SESSION = 's', ROW_UPLOAD = 't', ROW_XATTR = 'x',
       ROW_INTENT = 'i', ROW_INCOMING = 'l', ROW_OUTCOME = 'o', ROW_INDEX = 'n', ROW_PREFIX = 'b', ROW_CHANGED = 'c', ROW_REDIRECT = 'p', ROW_SHARED = 'w' };
enum { ROW_ALIAS = 'a', ROW_GRANT = 'g', ROW_TOTALS = 'z' };
enum { ROW_HOLD = 'f', ROW_FS_SNAPSHOT = 'r', ROW_OLD = 'u', ROW_OLD_ROOT = 'v', ROW_CELL = 'L' };
enum { ROW_TXN = 'T', ROW_TXN_OUTCOME = 'U', ROW_WATCH = 'W' };
enum { ROW_LIFETIME = 'E' };
enum { ROW_REMOVED = 'O', ROW_PIN = 'P' };
enum { QUEUE_REMOVED = 'O', QUEUE_PIN_SESSION = 'P', QUEUE_UNPARK = 'U' };
enum { ROW_USAGE = 'Q', QUEUE_USAGE = 'u' };
enum { ROW_COPY_MARK = '!', QUEUE_REST = 'G' };
enum { ROW_BAR = 'e', ROW_LOCK_SESSION = 'j', ROW_CLAIM = 'k' };
enum { QUEUE_CHUNK = 'c', QUEUE_GENERATION = 'g', QUEUE_HISTORY = 'a', QUEUE_SESSION = 's', QUEUE_UPLOAD = 't', QUEUE_VALUE = 'v', QUEUE_CUT = 'x',
       QUEUE_BACKFILL = 'p', QUEUE_MOVED = 'm', QUEUE_SHARED = 'w', QUEUE_RELEASE = 'r' };
#define FS_SNAPSHOT_BYTES 16u
#define FS_SNAPSHOT_INDEXED_BYTES 17u
#define FS_SNAPSHOT_LEASED_BYTES 25u /* The last field is the lease's end time, as le64. */
#define SHARED_ROW_BYTES 4u
#define SHARED_ROW_LONG_BYTES 28u
#define QUEUE_SHARER_BYTES 16u     /* value of a QUEUE_SHARED row, if it has one */
#define INDEX_MOVED_BYTES 5u
#define QUEUE_RANGE_BYTES 5u       /* value of a QUEUE_CUT row that tallies cover */
#define CHUNK_MAP VALUE_CHUNKS_MAX
#define CHUNK_TALLIES (2 * VALUE_CHUNKS_MAX)
#define CHUNK_LISTS (3 * VALUE_CHUNKS_MAX)
static inline uint32_t chunks_of(uint64_t bytes) { return (uint32_t)((bytes + VALUE_CHUNK_BYTES - 1) / VALUE_CHUNK_BYTES); }
#define DATA_KEEPS_REST 0x80000000u
#define DATA_FILLS_HOLE 0x40000000u
#define DATA_FROM 0xffffu          /* the place in the chunk */
#define DATA_BEHIND_SHIFT 16u
static inline uint32_t data_behind(uint32_t head) { return head >> DATA_BEHIND_SHIFT & 0xff; }
/* The chunk is this row alone. */
static inline bool data_is_whole(uint32_t head) { return head & DATA_FILLS_HOLE || !(head & (DATA_KEEPS_REST | DATA_FROM)); }
#define DATA_HEAD_BYTES 4u
#define ROW_GONE UINT32_MAX /* in a piece of a shard on its way: this row was deleted */

/* ---- keys ---- */

#define ROW_KEY_BYTES_MAX (KEY_BYTES_MAX + 32)
#define CHANGED_HEAD_BYTES 13u /* of a changed row's key: what comes before the key of the row that it speaks of */
struct rowkey {
    size_t len;
    uint8_t data[ROW_KEY_BYTES_MAX + CHANGED_HEAD_BYTES + 1];
};
static inline struct bytes rowkey_bytes(const struct rowkey *k) { return bytes_of(k->data, k->len); }

struct rowkey row_meta(uint32_t shard, struct bytes key);
void row_meta_set(struct rowkey *k, uint32_t shard, struct bytes key); /* The same without a copy of the struct. */
struct rowkey row_metas(uint32_t shard);                         /* what all of them begin with */
struct rowkey row_children(uint32_t shard, struct bytes dir);    /* what the children's meta keys begin with; dir may be empty */
struct rowkey row_descendants(uint32_t shard, struct bytes dir); /* … and the meta keys of all below the children */
struct rowkey row_data(uint32_t shard, uint64_t generation, uint64_t chunk, uint64_t revision);
struct rowkey row_generation(uint32_t shard, uint64_t generation);
struct rowkey row_history(uint32_t shard, struct bytes key, uint64_t version);
struct rowkey row_session(uint32_t shard, uint64_t client);
struct rowkey row_upload(uint32_t shard, uint64_t generation);
struct rowkey row_shared(uint32_t shard, uint64_t generation);
struct rowkey row_xattr(uint32_t shard, uint64_t ino);
struct rowkey row_index(uint32_t shard, uint64_t ino);
struct rowkey row_alias(uint32_t shard, uint64_t ino, struct bytes dentry); /* empty: what those of the file begin with */
struct rowkey row_grant(uint32_t shard, uint64_t dir, uint64_t last);
struct rowkey row_totals(uint32_t shard);                        /* behind all other rows of the shard */
struct rowkey row_prefix(uint32_t shard, struct bytes prefix);
struct rowkey row_redirect(uint32_t shard, struct bytes name);    /* empty: what they begin with */
struct rowkey row_intent(uint32_t shard, uint64_t number);
struct rowkey row_intents(uint32_t shard);                       /* what they begin with */
struct rowkey row_incoming(uint32_t shard, uint32_t source, uint64_t number);
struct rowkey row_outcome(uint32_t shard, uint32_t source, uint64_t number);
struct rowkey row_outcome_floor(uint32_t shard, uint32_t source);
struct rowkey row_txn(uint32_t shard, uint32_t coordinator, uint64_t number);
struct rowkey row_txn_outcome(uint32_t shard, uint32_t coordinator, uint64_t number);
struct rowkey row_txn_floor(uint32_t shard, uint32_t coordinator);
struct rowkey row_lifetime(uint32_t shard, uint64_t ino);
struct rowkey row_removed(uint32_t shard, uint64_t ino);
struct rowkey row_pin(uint32_t shard, uint8_t kind, uint64_t number, struct bytes rest);
struct rowkey row_bar(uint32_t shard, uint64_t client);
struct rowkey row_lock_session(uint32_t shard, uint64_t token);
struct rowkey row_claim(uint32_t shard, uint64_t token, uint64_t ino);
struct rowkey row_fs_snapshot(uint32_t shard, uint64_t id);
struct rowkey row_old_root(uint32_t shard, uint64_t id);
struct rowkey row_old(struct rowkey meta, uint64_t ended);       /* meta: of row_meta() */
struct rowkey row_hold(uint32_t shard, uint64_t id, struct bytes held); /* held: a key without its shard; empty: the start of the list */
struct rowkey row_kind(uint32_t shard, uint8_t kind);            /* The start of the keys of all rows of that kind. */
struct rowkey row_shard_range(uint32_t shard);                   /* what all rows of the shard begin with */
struct rowkey row_machine(void);
struct rowkey row_lease_holder(uint64_t client);
struct rowkey row_lease_holders(void);                           /* The start of their keys. */
struct rowkey row_shard(uint32_t shard);
struct rowkey row_changed(uint32_t shard, uint64_t round, struct bytes rowkey); /* empty: all of the round; round 0 too: of the shard */
struct rowkey rowkey_end(struct rowkey prefix);                  /* the end of the range of keys that begin with prefix */
/* The path that a meta key stands for, appended to out. False if it is none. */
bool row_meta_key(struct bytes rowkey, struct buf *out);
/* True if the value of an index row says that the file went to another shard. */
static inline bool index_says_moved(struct bytes value) { return value.len == INDEX_MOVED_BYTES && value.data[0] == 0; }

#define QUEUE_LIST_BYTES_MAX 512u /* of the value of a queue row */
struct queue_item {
    uint64_t due_us;
    uint8_t kind;
    uint64_t generation;       /* or client, version or snapshot */
    uint32_t chunk;            /* or high */
    uint64_t revision;
    struct bytes key;
};
bool queue_deletes_data(uint8_t kind);                           /* Its items delete rows of their generation. */
struct rowkey row_queue(uint32_t shard, const struct queue_item *i);
struct rowkey row_queue_at(uint32_t shard, uint64_t due_us);     /* before all that is due then */
bool row_queue_item(struct bytes rowkey, struct queue_item *ret_i);

struct data_id {
    uint64_t generation, revision;
    uint32_t chunk;
    uint8_t slice;
};
bool row_data_id(struct bytes rowkey, struct data_id *ret_d);
static inline bool row_is_data(struct bytes key) { return key.len > 2 && key.data[2] == ROW_DATA; }
struct rowkey row_data_of(uint32_t shard, const struct data_id *d);
struct rowkey row_list_key(uint32_t shard, uint64_t generation, uint32_t chunk);
/* Queue rows and row lists name a row of their chunk by one number. The revisions of a late life of the shard need 57
 * bits (kv/move/life.c). */
#define DATA_SLICE_SHIFT 61u
static inline uint64_t data_id_pack(uint64_t revision, uint8_t slice)
{
    return revision | (uint64_t)slice << DATA_SLICE_SHIFT;
}
static inline struct data_id data_id_unpack(uint64_t generation, uint32_t chunk, uint64_t packed)
{
    uint64_t revision = packed & ((1ull << DATA_SLICE_SHIFT) - 1);
    return (struct data_id){generation, revision, chunk, (uint8_t)(packed >> DATA_SLICE_SHIFT)};
}

/* ---- values ---- */

/* Rows below those of the value's own generation, which nobody changes any more: clone.c. */
#define SHARED_MAX 8u
struct shared {
    uint64_t generation;
    uint32_t high;
    bool one_put;              /* value_is_one_put was true of it */
    uint64_t bytes;            /* Size of its data rows. 0: unknown, as always before FORMAT_RESTORES. */
};
/* What the owner of a volume has reserved by fallocate (V11; FORMAT_RESERVES). */
struct reserved_room {
    uint64_t hole_bytes;       /* Of reserved holes. attr.hole_bytes has only the others, so clients take these for data. */
    uint64_t end;              /* No reserved range goes beyond this offset. All between the size and it is reserved. */
};
struct meta {
    struct kv_attr attr;
    uint64_t generation;       /* `base` is among the attributes */
    uint32_t high;
    uint64_t map_revision;     /* of the root of the hole map; only with meta_hole_bytes */
    struct reserved_room reserved;
    uint32_t n_shared;
    struct shared shared[SHARED_MAX]; /* the newest first */
    bool counts_own;           /* `own_bytes` is maintained (FORMAT_RESTORES). Both fields need n_shared > 0. */
    uint64_t own_bytes;        /* Size of the own generation's live rows. Truncations and holes do not lower it. */
    uint32_t tail_len;
    uint8_t tail[VALUE_INLINE_BYTES];
};
static inline struct bytes meta_tail(const struct meta *m) { return bytes_of(m->tail, m->tail_len); }
static inline uint64_t meta_hole_bytes(const struct meta *m) { return m->attr.hole_bytes + m->reserved.hole_bytes; }
/* The bytes of the value that are written or reserved. */
static inline uint64_t meta_allocated(const struct meta *m) { return kv_attr_allocated(&m->attr); }
/* The same with those that are reserved beyond its end. Limits count these. */
static inline uint64_t meta_charged(const struct meta *m) { return meta_allocated(m) + MAX(m->reserved.end, m->attr.size) - m->attr.size; }
static inline bool meta_counts_own(const struct meta *m) { return m->n_shared && m->counts_own; }
/* An upper bound for the bytes in a generation of the value that has no rows from the chunk `high` on. */
static inline uint64_t meta_bytes_below(const struct meta *m, uint32_t high)
{
    return MIN(meta_allocated(m), (uint64_t)high * VALUE_CHUNK_BYTES);
}
/* The bytes in the value's own generation, or an upper bound. */
static inline uint64_t meta_own_bytes(const struct meta *m)
{
    uint64_t written = MIN(meta_bytes_below(m, m->high), meta_allocated(m) - m->reserved.hole_bytes);
    return meta_counts_own(m) ? MIN(m->own_bytes, written) : written;
}
bool meta_is_large(const struct meta *m); /* It needs FORMAT_LARGE. */
static inline uint64_t meta_rows_end(const struct meta *m) { return m->attr.size - m->tail_len; }
/* No change followed the put that wrote the value, so each chunk has one row, of that revision. */
static inline bool value_is_one_put(const struct meta *m)
{
    return m->attr.version == m->generation && m->attr.base == m->generation && !m->n_shared && !meta_hole_bytes(m);
}

#define META_HEAD_BYTES 79u
size_t meta_size(const struct meta *m);
void meta_encode(const struct meta *m, uint8_t *to);             /* meta_size bytes */
bool meta_decode(struct bytes in, struct meta *ret_m);           /* false: malformed */

#define HISTORY_DIR_BYTES 9u
bool history_decode(struct bytes in, struct meta *ret_m, uint64_t *ret_dir); /* *ret_dir is 0 if the row names none */

struct shard_totals {
    uint64_t next_number;      /* bits 0 to 50 of the next inode number; 0: none was given out yet */
    uint64_t root_changes;     /* how often a name of the root was made or removed in this shard */
    int64_t root_changed_ns;   /* the latest time of those changes */
    struct kv_root_attrs root; /* in KV_ROOT_SHARD */
    bool names_indexed;        /* the alias index is complete, or its filling is queued */
    bool has_grants;           /* there may be grant rows */
    struct shard_lineage lineage;
};
bool totals_are_empty(const struct shard_totals *t);
void totals_encode(const struct shard_totals *t, struct buf *out);
void totals_decode(struct reader *r, struct shard_totals *ret_t); /* r->ok is false if bytes are missing */

#define ATTR_BYTES 59u
#define ATTR_BYTES_MAX (ATTR_BYTES + 8u + 2u)
static inline size_t attr_size(const struct kv_attr *a) { return ATTR_BYTES + (a->hole_bytes ? 8u : 0) + (a->security ? 2u : 0); }
void attr_encode(const struct kv_attr *a, uint8_t *to);          /* attr_size bytes */
bool attr_decode(struct bytes in, struct kv_attr *ret_a);

struct upload_row {
    uint64_t client, last_us;
    uint64_t pieces, hash;
    struct meta meta;                                            /* of the value so far; never a tail */
};
#define UPLOAD_HEAD_BYTES 32u
static inline size_t upload_row_size(const struct upload_row *s) { return UPLOAD_HEAD_BYTES + meta_size(&s->meta); }
void upload_row_encode(const struct upload_row *s, uint8_t *to);   /* upload_row_size bytes */
bool upload_row_decode(struct bytes in, struct upload_row *ret_s); /* false: malformed */

struct xattr {
    struct bytes name, value;
};
/* Names and values count together, and five bytes of each attribute's head. */
#define XATTR_HEAD_BYTES 5u
#define XATTR_ROW_BYTES_MAX XATTR_BYTES_MAX
bool xattr_next(struct reader *r, struct xattr *ret_x);          /* false: at the end, or r->ok is false */
void xattr_append(struct buf *out, const struct xattr *x);
bool xattr_find(struct bytes row, struct bytes name, struct xattr *ret_x);
/* Appends the row without `name`, or with its new value if that is not NULL. */
void xattr_row_with(struct bytes row, struct bytes name, const struct bytes *value, struct buf *out);
bool xattr_row_shaped(struct bytes in);
bool xattr_row_shaped_within(struct bytes in, size_t bytes_max);

struct session_result {
    uint64_t seq;
    enum rgkv_err err;
    uint64_t version, size, ino;
    uint64_t base_before;
};
struct session_row {
    uint64_t since_us, last_us, floor;
    struct buf results; /* As in the row, since a request touches few of them: sorted, seq >= floor. */
};
bool session_result_find(const struct session_row *s, uint64_t seq, struct session_result *ret_r);
void session_result_insert(struct session_row *s, const struct session_result *r); /* Its number is new. */
void session_results_forget_below(struct session_row *s, uint64_t floor);
size_t session_row_size(const struct session_row *s);
bool session_row_shaped(uint32_t format, struct bytes in);
void session_row_encode(const struct session_row *s, uint8_t *to);
/* Takes the place of what is in ret_s (its memory is used again). False: malformed, ret_s is unchanged. */
bool session_row_decode(struct bytes in, struct session_row *ret_s);
uint64_t session_row_floor(struct bytes in);                     /* 0: it is empty */

#define REDIRECT_BYTES 12u

#endif
