/* Caches the rows of a transaction's files with one scan, if it names many files of one directory in ascending order,
 * as `rgkvfs import` and `rgkvfs del` do. */
#ifndef RGKV_KV_TXN_PRELOAD_H
#define RGKV_KV_TXN_PRELOAD_H

#include "kv/machine.h"

/* Preloads the files of a valid KV_TXN, as the first step of its probe. False: a scan has missed the cache. The caller
 * then ends the probe, which would only miss the same rows one by one. */
bool txn_preload(struct kv *k, const struct kv_request *q);

#endif
