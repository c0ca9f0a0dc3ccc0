/* Finds the shard for a new volume: it asks the cluster what state/shard_choice.h needs to know. */
#ifndef RGKV_FUSE_CATALOG_PLACING_H
#define RGKV_FUSE_CATALOG_PLACING_H

#include "client/volume/new_directory.h"
#include "fuse/core/state/shard_choice.h"
#include "fuse/host/cluster.h"

MUST_USE enum rgkv_err placing_read_disks(struct cluster *c, struct buf *why); /* The reply is for state/space.h. */

/* Chooses the shard for a volume that will have a record. Without growth the volume stays in the group of its name
 * while that group has room, and gets an empty shard there if there is one. */
MUST_USE enum rgkv_err placing_choose_shard(struct cluster *c, const char *name, struct expected_size size,
                                            uint32_t *ret_shard, struct buf *why);
/* For the first mount of a volume: creates its directory in a chosen shard, unless the name's own shard will do.
 * Errors are ignored, because the mount makes a directory that is still missing. */
void placing_make_directory(struct cluster *c, const char *name, const struct volume_directory *dir);

#endif
