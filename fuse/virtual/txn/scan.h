/* Runs the scans that commands request (scan_order.h). Like a transaction, a scan is subject to the reading process's
 * permissions and mount table. */
#ifndef RGKV_FUSE_TXN_SCAN_H
#define RGKV_FUSE_TXN_SCAN_H

#include "fuse/core/call/call.h"
#include "fuse/core/caller/identity.h"
#include "fuse/virtual/txn/scan_order.h"

/* Answers a read of `size` bytes by carrying out the order for `caller`. It copies both. */
void scan_run(fuse_req_t req, struct bytes order, const struct identity *caller, size_t size);

#endif
