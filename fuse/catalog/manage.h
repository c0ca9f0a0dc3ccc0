/* Makes volumes, and changes the options of top-level directories. */
#ifndef RGKV_FUSE_CATALOG_MANAGE_H
#define RGKV_FUSE_CATALOG_MANAGE_H

#include "fuse/catalog/registry.h"

/* As registry_create(), but a new volume gets a shard of its own in a group with room (placing.h). Its snapshots then
 * hold no other volume's data. */
MUST_USE enum rgkv_err manage_create(struct cluster *c, const char *name, const struct spec *s,
                                     enum registry_existing existing, struct buf *why);
/* Creates a volume atomically, with all options of `s` (staging.h). It adopts no existing directory. EXISTS, FENCED. */
MUST_USE enum rgkv_err manage_create_whole(struct cluster *c, const char *name, const struct spec *s, struct buf *why);
/* Gives a top-level directory the options that the spec names, except for its owner. Only a change of `shared` needs a
 * volume that nobody uses. NOT_FOUND. NO_DATA: the directory is no volume. BUSY. */
MUST_USE enum rgkv_err manage_set(struct cluster *c, const char *name, const struct spec *s, struct buf *why);

#endif
