/* The requests that io_uring causes on an open regular file (fuse/core/caller/uring.h). */
#ifndef RGKV_FUSE_OPS_URING_H
#define RGKV_FUSE_OPS_URING_H

#include "fuse/shared/open/handle.h"

/* For a POLL without a poll handle. True: the answer comes later, after a search in another thread. */
MUST_USE bool ops_uring_polls(fuse_req_t req, struct fuse_file_info *fi);

/* For each WRITE, before anything else. True: it was answered with an error. */
MUST_USE bool ops_uring_refuses_write(fuse_req_t req, size_t size, off_t offset, struct fuse_file_info *fi);

/* For each READ. Answers with an error, or calls `begin`, now or when the read has its turn. */
typedef void ops_uring_begin(fuse_req_t req, size_t size, off_t offset, struct fuse_file_info *fi);
void ops_uring_read(fuse_req_t req, size_t size, off_t offset, struct fuse_file_info *fi, ops_uring_begin *begin);

/* For each read that has begun and has a lock owner, after its answer. The caller holds the handle. Other reads may
 * begin inside. */
void ops_uring_read_ended(struct handle *h);

#endif
