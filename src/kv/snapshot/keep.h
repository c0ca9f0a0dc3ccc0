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
struct shard_snapshot {
    uint64_t id, revision, held_bytes;
};
struct shard_catalog {
    struct shard_snapshot *snapshots; /* By rising id, so revisions never fall. */
    unsigned n, room;
    uint64_t newest_revision; /* 0 if there is no snapshot. */
    uint64_t held_bytes;      /* Of all snapshots. */
    uint64_t lost_below;      /* An abandoned shard has lost the snapshots with lower ids. */
};
struct catalog {
    struct kv_fs_snapshot *sums; /* Over the served shards, by rising id. */
    unsigned n_sums, sums_room;
    bool sums_valid;
    struct shard_catalog shards[];
};
struct catalog *catalog_new(uint32_t nshards);
void catalog_free(struct catalog *c, uint32_t nshards);
void catalog_load(struct kv *k, uint32_t shard, struct scan *s); /* With any scan of this shard. */
void catalog_forget_shard(struct catalog *c, uint32_t shard);
void catalog_note_abandoned(struct kv *k, uint32_t shard);
enum rgkv_err catalog_command(struct kv *k, const struct kv_command *c); /* KV_BARRIER, KV_DROP_SNAPSHOT */
struct shard_snapshot *catalog_find(const struct kv *k, uint32_t shard, uint64_t id); /* NULL if it has none. */
/* The guard of a row that lived in the revisions [born, died), if the guard needs the row. Else NULL. */
struct shard_snapshot *catalog_holder(const struct kv *k, uint32_t shard, uint64_t born, uint64_t died);
void catalog_charge(struct kv *k, uint32_t shard, struct shard_snapshot *s, uint64_t bytes); /* Adds held bytes. */

static inline bool shard_has_snapshots(const struct kv *k, uint32_t shard) { return k->catalog->shards[shard].n; }
/* True if a snapshot needs a row that was made at this revision and ends now. */
static inline bool snapshots_need(const struct kv *k, uint32_t shard, uint64_t born)
{
    return born <= k->catalog->shards[shard].newest_revision;
}

#endif
