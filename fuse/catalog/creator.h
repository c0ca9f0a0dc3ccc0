/* Decides which volumes a container engine may remove. An engine knows only the containers of its own machine, and its
 * `volume prune` sends the same request as `volume rm`. It may therefore remove a volume only if it has created the
 * volume, and no other machine has tried to mount it since.
 *
 * The evidence is a record that names the creating machine. Any other machine deletes the record before it mounts the
 * volume, which also works on full disks. The record is named after the directory's identity, so it follows a rename,
 * and never applies to a copy. */
#ifndef RGKV_FUSE_CATALOG_CREATOR_H
#define RGKV_FUSE_CATALOG_CREATOR_H

#include "fuse/catalog/registry.h"

/* Records that this machine has just created the volume. After a failure, no engine can remove the volume. */
void creator_note(struct cluster *c, const char *name);
/* Deletes the record unless it names this machine. Call this before a mount, and again after it. */
MUST_USE enum rgkv_err creator_note_use(struct cluster *c, const struct top_dir *d, struct buf *why);
/* Checks that this machine's engine may remove the volume. NOT_PERMITTED: no record names this machine. */
MUST_USE enum rgkv_err creator_check(struct cluster *c, const char *name, const struct top_dir *d, struct buf *why);
void creator_forget(struct cluster *c, const struct top_dir *d); /* Deletes the record, and ignores errors. */

#endif
