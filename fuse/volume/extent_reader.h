/* Passes the volume's extent reads (V17) to the helper process (extent_process.h), which the first read starts. No
 * function waits for a disk. */
#ifndef RGKV_FUSE_VOLUME_EXTENT_READER_H
#define RGKV_FUSE_VOLUME_EXTENT_READER_H

#include "client/volume/volume.h"
#include "fuse/core/state/mount.h"

struct extent_reader;

struct extent_reader *extent_reader_new(struct mount *m, struct volume *v);
void extent_reader_free(struct extent_reader *r); /* While the loop still runs. */
/* Allows extent reads while the mount has a pass. The end of any pass drops all maps and descriptors. */
void extent_reader_follow_passes(struct extent_reader *r);
void extent_reader_update_reason(struct extent_reader *r); /* Sets m->extent_reason. */
void extent_reader_start(struct extent_reader *r, unsigned slot, const struct extent_plan *plan);

#endif
