/* A blocking client of etcd's KV service, with one call in flight on its connection. Like etcd_client.py, it does as
 * little as HTTP/2 allows and never decodes a header: a call has succeeded if a message comes. */
#ifndef RGKV_TESTS_BENCH_ETCD_KV_H
#define RGKV_TESTS_BENCH_ETCD_KV_H

#include "base/bytes.h"

struct etcd_kv;

struct etcd_kv *etcd_kv_new(uint16_t port); /* Connects to 127.0.0.1. NULL: errno says why. */
void etcd_kv_free(struct etcd_kv *e);       /* `e` may be NULL. */
MUST_USE bool etcd_kv_put(struct etcd_kv *e, struct bytes key, struct bytes value);
/* Makes a linearizable read, and returns true if the key has that value. */
MUST_USE bool etcd_kv_holds(struct etcd_kv *e, struct bytes key, struct bytes value);

#endif
