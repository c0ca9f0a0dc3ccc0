/* What a log shares with its replica's table: where its large entries lie, which segments it still needs, and how much
 * of those segments is extents (P113).
 *
 * Any thread may call, and no call waits for the disk. The calls for the log accept NULL, and then do nothing. */
#ifndef RGKV_STORE_WAL_PLACES_H
#define RGKV_STORE_WAL_PLACES_H

#include "raft/raft.h"

#define WAL_LARGE_ENTRY_BYTES (64u << 10) /* The default for `entry_bytes_min`. */

struct wal_places;

struct wal_payload_place {
    uint64_t segment, offset;
};

struct wal_extent_bytes {
    uint64_t live, dead;
};

struct wal_places *wal_places_new(const char *log_dir, size_t entry_bytes_min);
void wal_places_free(struct wal_places *p);

/* False: the entry is not durable here, is too small or too old, or was written before the log was opened. */
bool wal_places_find(struct wal_places *p, const struct raft_entry *e, struct wal_payload_place *ret_place);
/* No recovery will read a segment with a lower number. 0: the log is not open yet. */
uint64_t wal_places_oldest(struct wal_places *p);
const char *wal_places_path(const struct wal_places *p, uint64_t segment, struct buf *out); /* Overwrites `out`. */
/* Replaces the figures of one segment. They count until the log drops the segment. */
void wal_places_set_extents(struct wal_places *p, uint64_t segment, struct wal_extent_bytes bytes);

/* ---- for the log ---- */

struct wal_extent_bytes wal_places_extents(struct wal_places *p); /* The sum over the log's segments. */

void wal_places_add(struct wal_places *p, const struct raft_entry *e, struct wal_payload_place place); /* If durable. */
void wal_places_set_oldest(struct wal_places *p, uint64_t segment); /* Before older files are deleted or reused. */

#endif
