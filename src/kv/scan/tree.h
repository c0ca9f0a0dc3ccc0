/* Executes a KV_SCAN in the shard, and appends one page (protocol.h). */
#ifndef RGKV_KV_SCAN_TREE_H
#define RGKV_KV_SCAN_TREE_H

#include "kv/fs/fs.h"

enum rgkv_err read_scan(struct op *o, struct buf *out, struct kv_reply *r);

#endif
