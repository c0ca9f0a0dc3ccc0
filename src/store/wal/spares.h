/* Spare segments: files that a log no longer needs, kept to become the next segment of any log of the node (P109).
 *
 * The first write to a block makes a sync wait for the file system's journal, so a new file is filled with zeros in
 * advance. A reused file needs no zeros. The part of a reused file that its log has not overwritten is *slack*.
 * Spares and slack share one bound, and count as free space, since both go long before the disk is full.
 *
 * Any thread may call. No call waits for the disk unless its comment says that it blocks. */
#ifndef RGKV_STORE_WAL_SPARES_H
#define RGKV_STORE_WAL_SPARES_H

#include "store/vfs.h"

#define WAL_SPARES_NAME "spare-segments"
#define WAL_SPARES_SEGMENTS 8u        /* The bound, in full segments: twice what a compaction frees. */
#define WAL_SPARES_IDLE_US 600000000u /* Spares and slack go if no segment was reused for this long. */
#define WAL_SPARES_PAUSE_US 30000000u /* Nothing is kept for this long after a write has found no space. */

struct wal_spares;

struct wal_spare {
    char path[VFS_PATH_BYTES];
    uint64_t bytes;
    uint64_t salt; /* For the segment's header: random, and never 0. */
};

/* Borrows `v`. Both calls delete `dir` with its files, and block. Clients must be unable to guess `seed`. */
struct wal_spares *wal_spares_new(struct vfs *v, const char *dir, uint64_t segment_bytes, uint64_t seed);
void wal_spares_free(struct wal_spares *s); /* After wal_close of all logs. */

/* Records the free space that the caller measured. Deletes the spares if it is low or the logs are idle. Nothing is
 * kept until a sweep has seen enough free space. Blocks. */
void wal_spares_sweep(struct wal_spares *s, uint64_t now_us, uint64_t free_bytes, uint64_t total_bytes);
/* Deletes the spares after NO_SPACE, which a quota causes even on an empty disk. Blocks. */
void wal_spares_release(struct wal_spares *s, uint64_t now_us);
/* Returns `free_bytes`, plus spares and slack unless the disk is short. */
uint64_t wal_spares_free_bytes(struct wal_spares *s, uint64_t free_bytes, uint64_t total_bytes);
/* True if a log that last reused a segment at `reused_us` must call wal_release_slack. */
bool wal_spares_slack_is_due(struct wal_spares *s, uint64_t reused_us, uint64_t now_us);
uint64_t wal_spares_reuses(struct wal_spares *s); /* The number of spares that logs have taken. */

/* ---- For the log. `s` may be NULL, which keeps nothing. ---- */

/* Moves a segment that no recovery reads any more to the spares. False: the caller deletes the file. Blocks. */
bool wal_spares_keep(struct wal_spares *s, const char *path);
/* Gives a file to the caller, who renames or deletes it. All its bytes now count as slack. False: there is none. */
bool wal_spares_take(struct wal_spares *s, struct wal_spare *ret_spare);
void wal_spares_reduce_slack(struct wal_spares *s, uint64_t bytes);

#endif
