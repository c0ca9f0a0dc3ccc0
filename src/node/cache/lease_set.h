/* A hash set of lease keys with their shards. Each has one number for the set's user. */
#ifndef RGKV_NODE_LEASE_SET_H
#define RGKV_NODE_LEASE_SET_H

#include "base/bytes.h"

struct lease_slot {
    uint64_t key; /* 0: the slot is free. */
    uint32_t shard;
    uint32_t value;
};

struct lease_set { /* {0} is empty. */
    struct lease_slot *slots;
    uint32_t n, cap;
};

/* Slots are valid until the next addition or removal. */
struct lease_slot *lease_set_find(const struct lease_set *s, uint32_t shard, uint64_t key); /* Or NULL. */
struct lease_slot *lease_set_add(struct lease_set *s, uint32_t shard, uint64_t key); /* A new slot has the value 0. */
void lease_set_remove(struct lease_set *s, struct lease_slot *slot);
void lease_set_remove_shard(struct lease_set *s, uint32_t shard); /* Visits all slots. */
void lease_set_release(struct lease_set *s);                      /* Leaves it empty. */

#endif
