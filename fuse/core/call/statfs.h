/* statfs(2) of any mount. The free space is what the nodes report, plus what this mount has deleted since those reports
 * (node/space/returning.h). The size limit of the mounted directory caps the result. */
#ifndef RGKV_FUSE_STATFS_H
#define RGKV_FUSE_STATFS_H

#include "fuse/core/call/call.h"

/* True if the store has all deletions that the mount has accepted. Otherwise starts sending them at once. */
typedef bool deletions_flush(struct mount *m);

/* Replies, after two seconds at most. `flush` is NULL for a mount whose calls wait for the store. The
 * figures are those of the group that holds `node`; for NULL, those of the mounted directory. */
void statfs_serve(struct mount *m, fuse_req_t req, const struct inode *node, deletions_flush *flush);

#endif
