/* Without direct I/O, the kernel copies a write into its pages before it sends the request. If the write fails, the
 * pages would go on showing its bytes, so the mount has the kernel drop them. */
#ifndef RGKV_FUSE_FAILED_WRITE_H
#define RGKV_FUSE_FAILED_WRITE_H

#include "fuse/core/call/notifier.h"

/* Drops a range of the node `id`, and then calls `then`, which sends the reply. `n` is NULL if the mount is ending. */
void failed_write_drop_pages(struct notifier *n, struct call *write, uint64_t id, uint64_t offset, uint64_t length,
                             void (*then)(struct call *));

#endif
