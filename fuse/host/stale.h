/* Access to this machine's *stale copy*: the files that its node holds, read without a quorum.
 *
 * A child process, `rgkvd --serve-stale`, answers reads as a small cluster would (node/stale_copy.h). All its replies
 * show the same point in time. It refuses all changes, watches and requests to the controller with NOT_PERMITTED. Reads
 * of a shard that this machine lacks fail with DAMAGED. The child writes no file, and ends with the calling thread. */
#ifndef RGKV_FUSE_HOST_STALE_H
#define RGKV_FUSE_HOST_STALE_H

#include "fuse/host/target.h"

/* Starts the child, and returns the target for a client. Warns on the standard error that changes may be missing.
 * `data_dir` is the node's directory, and `key_file` must have its cluster secret; NULL or "" selects the default.
 * Needs root. Each error has a sentence. */
MUST_USE enum rgkv_err stale_start(const char *data_dir, const char *key_file, struct target *ret_t, struct buf *why);

#endif
