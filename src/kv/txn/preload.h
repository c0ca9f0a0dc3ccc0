/* Caches the files of a transaction that names many of one directory in ascending order, as `rgkvfs import` and
 * `rgkvfs del` do. */
#ifndef RGKV_KV_TXN_PRELOAD_H
#define RGKV_KV_TXN_PRELOAD_H

#include "kv/machine.h"

/* The first part of the probe of a valid KV_TXN. False: a scan has missed, so the rest of the probe would only look up
 * each of the missed rows. */
bool txn_preload(struct kv *k, const struct kv_request *q);

#endif
