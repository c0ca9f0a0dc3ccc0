/* The machine's side of the list of lease holders (facts.h). The list is in memory, and each holder is a row. */
#ifndef RGKV_KV_CACHE_HOLDERS_H
#define RGKV_KV_CACHE_HOLDERS_H

#include "kv/cache/facts.h"
#include "kv/machine.h"

struct lease_holders {
    unsigned n, room;
    struct lease_holder *by_client;
};

struct lease_holders *lease_holders_new(void);
void lease_holders_free(struct lease_holders *h);
void lease_holders_load(struct kv *k);
enum rgkv_err lease_holder_apply(struct kv *k, const struct kv_command *c); /* KV_LEASE_HOLDER */

#endif
