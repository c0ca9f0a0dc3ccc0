/* The ballast: disk space that a node holds in an unlinked file, and releases when a write runs out of space (P29).
 *
 * Deleting needs space first, for the log, a flush and a compaction, and another program may take the last byte. The
 * ballast never counts as free, so no new data takes it after its release. Any thread may call; the calls block. */
#ifndef RGKV_STORE_BALLAST_H
#define RGKV_STORE_BALLAST_H

#include "store/vfs.h"

#define BALLAST_PAUSE_US 30000000u /* No allocation for this long after a release, so the failed write can retry. */
#define BALLAST_STEP_BYTES (16u << 20)

struct ballast;

struct ballast *ballast_new(struct vfs *v, const char *dir); /* Borrows both. */
void ballast_free(struct ballast *b);
/* Like the vfs's free_space, but never counts the ballast as free. Also allocates the ballast when that is due. */
MUST_USE enum rgkv_err ballast_measure(struct ballast *b, uint64_t now_us, uint64_t *ret_free, uint64_t *ret_total);
/* Where allocating takes no space, the ballast must be written. Each call writes at most BALLAST_STEP_BYTES, so that
 * neither a start nor a commit waits for the whole ballast. */
void ballast_fill(struct ballast *b, uint64_t now_us);
void ballast_release(struct ballast *b, uint64_t now_us);

#endif
