/* Makes a new volume from a snapshot of a top-level directory. The volume appears atomically (staging.h). */
#ifndef RGKV_FUSE_CATALOG_CLONE_H
#define RGKV_FUSE_CATALOG_CLONE_H

#include "fuse/catalog/rollback.h"
#include "fuse/catalog/spec.h"

/* The clone lies in the source's shard, and gets its present limit and options. If the source is deleted, the clone is
 * private and has no limit. `snapshot` "": a temporary snapshot is taken. `name` must be valid.
 * NOT_FOUND, EXISTS, QUOTA, NO_SPACE. NOT_PERMITTED: the snapshot cannot be copied (snapshots_find). */
MUST_USE enum rgkv_err clone_make(struct cluster *c, const char *volume, const char *snapshot, const char *name,
                                  struct walk_observer observer, struct buf *why);
/* Like clone_make(), but the options come from `s`, not from the source. It copies `snapshot`, or else `volume` as
 * it is now. ABORTED: another command is making that volume. */
MUST_USE enum rgkv_err clone_make_as(struct cluster *c, const char *volume, const struct volume_snapshot *snapshot,
                                     const char *name, const struct spec *s, struct buf *why);
/* Does staging_purge(), and drops the temporary snapshots that killed commands have left. */
MUST_USE enum rgkv_err clone_purge(struct cluster *c, struct buf *why);

#endif
