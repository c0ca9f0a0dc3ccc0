/* Passes the client engine's extent reads (V17) to the helper process (extent_process.h), which the first read starts.
 * It also keeps m->extent_reason up to date. No function waits for a disk. */
#ifndef RGKV_FUSE_EXTENT_READER_H
#define RGKV_FUSE_EXTENT_READER_H

#include "fuse/core/state/mount.h"

void extent_reader_start(struct mount *m);
void extent_reader_close(struct mount *m); /* After net_client_close(), while the loop still runs. */

#endif
