/* Reservations keep the checks of a transaction true until it is executed, and hide a participant's old state once the
 * coordinator may have committed. The requests that they stop are MOVING. All calls for a request follow op_lookup. */
#ifndef RGKV_KV_TXN_RESERVE_H
#define RGKV_KV_TXN_RESERVE_H

#include "kv/fs/fs.h"
#include "kv/txn/parts.h"

/* For the name, or for the directory at which its lookup has failed. */
struct reservation reservation_of(struct op *o, const struct dentry *p, enum reservation_use use);
/* Adds `r` unless the set has it. `linked`: the file has several names, so any listing may show it. */
void reservations_add(const struct op *o, struct reservations *set, struct reservation r, bool linked);
bool reservation_is_taken(const struct op *o,
                          const struct reservation *r); /* A transaction of the shard is in its way. */
bool reservations_meet_change(const struct reservations *set, struct op *o);

bool txn_blocks_change(struct op *o); /* For guard_change. */
bool txn_blocks_read(struct op *o);
bool txn_blocks_root_listing(const struct kv *k, uint32_t shard);
bool txn_blocks_leases(const struct kv *k, uint32_t shard);

#endif
