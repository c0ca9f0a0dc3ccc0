/* The rows that a shard keeps for its snapshots. Each section calls only those above it.
 *
 * A row lives from the revision that made it until the revision that ended it. A snapshot needs the row if its revision
 * lies in between. The guard of a dead row is the newest snapshot before its end: if the guard does not need the row,
 * no snapshot does.
 *
 *     a meta row, with its extended attributes    is copied to an old row before it changes
 *     the generation of a replaced value          stays in place, and becomes a shared one so that it can be cloned
 *     an overwritten or truncated data row        stays in place
 *
 * Each of them is an item on the hold list of its guard. A dropped snapshot's items are tested again: they pass to the
 * next older snapshot, or their rows are deleted. So dropping costs only the snapshot's own list. Hold lists are rows;
 * memory has 24 bytes for each snapshot and shard. Indexes, prefix rows and redirects are not kept, because reads of a
 * snapshot do not use them. rows/rows.h has the formats. */
#ifndef RGKV_KV_SNAPSHOT_KEEP_H
#define RGKV_KV_SNAPSHOT_KEEP_H

#include "kv/machine.h"
#include "kv/snapshot/fs_snapshot.h"

/* ---- catalog.c: the snapshots of each shard ---- */
/* The row of a leased snapshot whose holder is not 0 has one more field: the holder, as le64. */
#define FS_SNAPSHOT_WITH_HOLDER_BYTES (FS_SNAPSHOT_LEASED_BYTES + 8u)

struct shard_snapshot {
    uint64_t id, revision, held_bytes;
    uint64_t until_us; /* Of a leased snapshot (scan/protocol.h): the shard's time at which it ends. */
    uint64_t holder;   /* Of a leased snapshot: whose limit it counts against (scan/lease.c). */
    bool indexed;      /* It was taken with FORMAT_LARGE, so its old rows have cell rows (cells.h). */
};
struct shard_catalog {
    struct shard_snapshot *snapshots; /* By revision, and then by id. The controller's ids therefore rise. */
    unsigned n, room;
    uint64_t *left_out; /* The rising ids of the snapshots that have left the shard out. They need no rows. */
    unsigned n_left_out, left_out_room;
    uint64_t newest_revision; /* 0 if there is no snapshot. */
    uint64_t held_bytes;      /* Of all snapshots. */
    uint64_t lost_below;      /* An abandoned shard has lost the snapshots with lower ids. */
};
struct catalog {
    struct kv_fs_snapshot *sums; /* Over the served shards, by rising id. Leased snapshots do not count. */
    unsigned n_sums, sums_room;
    bool sums_valid;
    struct buf meta_row, xattr_row; /* Scratch of old_rows.c. */
    struct shard_catalog shards[];
};
struct catalog *catalog_new(uint32_t nshards);
void catalog_free(struct catalog *c, uint32_t nshards);
void catalog_load(struct kv *k, uint32_t shard, struct scan *s); /* With any scan of this shard. */
void catalog_forget_shard(struct catalog *c, uint32_t shard);
void catalog_note_abandoned(struct kv *k, uint32_t shard);
enum rgkv_err catalog_command(struct kv *k, const struct kv_command *c);              /* KV_BARRIER, KV_DROP_SNAPSHOT */
struct shard_snapshot *catalog_find(const struct kv *k, uint32_t shard, uint64_t id); /* NULL if it has none. */
bool catalog_left_out(const struct kv *k, uint32_t shard, uint64_t id);
/* True if a read of that snapshot is not STALE: the shard has it, was left out of it, or has lost it. */
bool catalog_knows(const struct kv *k, uint32_t shard, uint64_t id);
/* The guard of a row that lived in the revisions [born, died), if the guard needs the row. Else NULL. */
struct shard_snapshot *catalog_holder(const struct kv *k, uint32_t shard, uint64_t born, uint64_t died);
void catalog_charge(struct kv *k, uint32_t shard, struct shard_snapshot *s, uint64_t bytes); /* Adds held bytes. */
/* Adds a leased snapshot of `holder`, or renews its lease until `until_us`. A renewal does not change the holder. */
void catalog_lease(struct kv *k, uint32_t shard, uint64_t id, uint64_t holder, uint64_t until_us);
void catalog_drop(struct kv *k, uint32_t shard, uint64_t id); /* If the shard has it. */

static inline bool shard_has_snapshots(const struct kv *k, uint32_t shard) { return k->catalog->shards[shard].n; }
/* True if a snapshot needs a row that was made at this revision and ends now. */
static inline bool snapshots_need(const struct kv *k, uint32_t shard, uint64_t born)
{
    return born <= k->catalog->shards[shard].newest_revision;
}

/* ---- hold.c: hold lists ---- */
struct hold {
    uint64_t born, died, bytes;
    struct queue_item sharer; /* Only for a shared generation: the item that drops its reference. */
    uint64_t cells[2];        /* Only for an old row: bit n says that the n-th cell of its life has a row (cells.h). */
};
/* Puts a dead row on the list of its guard. False: no snapshot needs the row. */
bool hold_add(struct kv *k, uint32_t shard, struct bytes rowkey, const struct hold *h);
bool hold_data(struct kv *k, uint32_t shard, const struct data_id *row, uint64_t died); /* The same for a data row. */
void hold_data_probe(struct kv *k, uint32_t shard, const struct data_id *row, uint64_t died);
/* Replaces gc_queue_value for a file's value in a shard with snapshots, or if sharers_include_writer(). */
void hold_value(struct kv *k, uint32_t shard, const struct meta *m, uint64_t died);
/* Gives a value a reference to a shared generation. If a snapshot holds the last reference, the value takes it over,
 * and the snapshot is no longer charged for the rows (FORMAT_RESTORES). */
void hold_sharer_joins(struct kv *k, uint32_t shard, uint64_t generation);
/* Reads the rows that hold_sharer_joins() needs. */
void hold_sharer_probe(struct kv *k, uint32_t shard, uint64_t generation);
/* Drops the reference of a QUEUE_SHARED item with this value, or holds it. True: the caller deletes the rows. */
bool hold_sharer_leaves(struct kv *k, uint32_t shard, const struct queue_item *i, struct bytes value);
/* Works on a QUEUE_RELEASE item, spends 1 of the budget on each item of the list, and queues the rest. Returns the
 * bytes that no snapshot holds any more. */
uint64_t hold_release(struct kv *k, uint32_t shard, const struct queue_item *i, unsigned *budget);
void hold_release_probe(struct kv *k, uint32_t shard, const struct queue_item *i, unsigned budget);
bool hold_row_valid(uint32_t format, struct bytes key, struct bytes value);

/* ---- old_rows.c: meta rows ---- */
struct snapshot_view {
    struct kv *k;
    uint32_t shard;
    uint64_t revision;
    bool indexed;
};
/* False if the shard has not changed since the snapshot. */
static inline bool view_has_old_rows(const struct snapshot_view *v)
{
    return v->revision && v->revision < v->k->shards[v->shard].revision;
}
#define OLD_SUFFIX_BYTES 9u /* In a key, behind the name. */
struct old_row {
    struct bytes meta, xattrs;
};
bool old_row_split(struct bytes value, struct old_row *ret_row); /* False: it is malformed. */
/* Must precede each change of a meta row and of its xattr row. next_version: of the new row, or 0 for a removal. A row
 * that keeps its version keeps its meaning, and is not copied. */
void old_row_save(struct kv *k, uint32_t shard, struct bytes dentry, uint64_t revision, uint64_t next_version);
void old_row_probe(struct kv *k, uint32_t shard, struct bytes dentry); /* Reads the rows that old_row_save reads. */
/* The old row that the revision `died` made of this live row. It must exist. False: it could not be read. */
bool old_row_get(struct kv *k, const struct rowkey *live, uint64_t died, struct meta *ret_m);
/* The meta row of the snapshot, live or old. *ret_xattrs is valid until the next call; the pointer may be NULL. */
bool old_row_find(const struct snapshot_view *v, struct bytes dentry, struct meta *ret_m, struct bytes *ret_xattrs);

#endif
