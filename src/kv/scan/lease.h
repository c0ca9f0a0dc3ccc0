/* Leased snapshots (protocol.h). Each lease queues an item that is due when the lease ends. The garbage collector
 * passes that item to snapshot_lease_check(). */
#ifndef RGKV_KV_SCAN_LEASE_H
#define RGKV_KV_SCAN_LEASE_H

#include "kv/fs/fs.h"

/* Executes a KV_SNAPSHOT_LEASE. MOVING: a transaction is prepared in the shard, and may have been acknowledged. */
enum rgkv_err snapshot_lease_execute(struct op *o);
/* Drops the snapshot of a QUEUE_RELEASE item if its lease has run out. Returns false if the shard has no such leased
 * snapshot; the item then refers to the hold list of a dropped snapshot. */
bool snapshot_lease_check(struct kv *k, uint32_t shard, uint64_t id);

#endif
