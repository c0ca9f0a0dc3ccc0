/* Knows whether the writer of a buffer still has the locks under which it wrote. No other mount has then taken over
 * from that writer, so writes that the store has refused for lack of space may wait for another try. A paused guest
 * depends on this while other hosts look at its image. */
#ifndef RGKV_FUSE_LOCK_WRITER_H
#define RGKV_FUSE_LOCK_WRITER_H

#include "fuse/shared/open/handle.h"

void writer_locks_change(struct handle *through, uint64_t owner); /* Before each lock and unlock. */
/* For a dirty handle. Also true for a handle with O_DIRECT that has never locked: Proxmox's QEMU takes no locks. */
bool writer_is_exclusive(const struct handle *h);

#endif
