/* The CSI driver's snapshots are *lasting*: the deletion of their volume does not drop them. A record makes a snapshot
 * lasting, and stores the volume's size. The record is named after the snapshot, so no two lasting snapshots have the
 * same name. A record without its snapshot means nothing. */
#ifndef RGKV_FUSE_CATALOG_LASTING_H
#define RGKV_FUSE_CATALOG_LASTING_H

#include "ctrl/snapshot/snapshot.h"
#include "fuse/host/cluster.h"

/* Writes the record for a snapshot that is about to be taken. */
MUST_USE enum rgkv_err lasting_note(struct cluster *c, const char *volume, const char *name, struct buf *why);
/* Gives the size that a copy needs. 0: the volume had no limit. NOT_FOUND: the snapshot is not lasting. */
MUST_USE enum rgkv_err lasting_size(struct cluster *c, const struct fs_snapshot *f, uint64_t *ret_bytes,
                                    struct buf *why);
/* Deletes the record of a lasting snapshot that does not exist any more. A missing record is no error. */
MUST_USE enum rgkv_err lasting_forget(struct cluster *c, const char *volume, const char *name, struct buf *why);

#endif
