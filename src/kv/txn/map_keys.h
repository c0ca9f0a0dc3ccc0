/* A node rewrites the keys of a transaction as it does those of an ordinary request. */
#ifndef RGKV_KV_TXN_MAP_KEYS_H
#define RGKV_KV_TXN_MAP_KEYS_H

#include "kv/txn/txn.h"

/* May replace *key by bytes in `room`. */
typedef void txn_key_mapper(const void *arg, struct bytes *key, struct buf *room);

/* Maps the keys of all lines of a KV_TXN, whose data then borrows from `out`. If the transaction is malformed or a key
 * becomes too long, the data is empty, and kv_request_check refuses it. */
void txn_map_keys(struct kv_request *q, txn_key_mapper *map, const void *arg, struct buf *out);

#endif
