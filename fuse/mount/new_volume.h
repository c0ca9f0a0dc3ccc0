/* Places the directory that the first mount with -o volume= makes (catalog/placing.h). */
#ifndef RGKV_FUSE_MOUNT_NEW_VOLUME_H
#define RGKV_FUSE_MOUNT_NEW_VOLUME_H

#include "fuse/core/state/mount.h"

/* Blocks. Call it before the volume is taken, which makes the directory if it is still missing. */
void new_volume_place(struct mount *m, const char *key_file);

#endif
