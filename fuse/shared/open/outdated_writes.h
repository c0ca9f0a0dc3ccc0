/* Refused in-place writes stay buffered for a retry (commit.h), which must not undo a later change. So buffered writes
 * become outdated when others may change the same bytes. Outdated writes get only their first attempt. If that attempt
 * fails, they are discarded, and fsync fails. */
#ifndef RGKV_FUSE_OUTDATED_WRITES_H
#define RGKV_FUSE_OUTDATED_WRITES_H

#include "fuse/shared/open/handle.h"

void outdate_writes(struct handle *h); /* May take `h` off the lists of dirty handles. */
/* Call this before `changer` changes the bytes [from, to) of the file. `changer` is NULL for truncate(2). */
void outdate_writes_of_others(struct inode *n, const struct handle *changer, uint64_t from, uint64_t to);

#endif
