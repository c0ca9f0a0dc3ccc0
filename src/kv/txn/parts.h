/* A shard's parts in transactions over several shards. Each is a row, and is kept in memory as well, because every
 * request must look whether its names are reserved. */
#ifndef RGKV_KV_TXN_PARTS_H
#define RGKV_KV_TXN_PARTS_H

#include "kv/machine.h"
#include "kv/txn/steps.h"

enum reservation_use {
    RESERVED_TO_CHECK = 1, /* A condition depends on it. */
    RESERVED_TO_CHANGE,
    RESERVED_AS_PARENT, /* A directory gains or loses a name, which changes its attributes. */
};

/* Names are hashes of dentry keys. A collision only makes a request wait. */
struct reservation {
    enum reservation_use use;
    uint64_t name, parent;
    uint64_t ino; /* 0: the name is free. */
};

struct reservations {
    unsigned n, room;
    struct reservation *all;
};

struct txn_part {
    struct kv_txn head;
    struct txn_result result; /* OPEN: the coordinator's own vote. COMMITTED, ABORTED: the decision. */
    /* The rest is empty once the coordinator has decided. */
    struct reservations reserved;
    uint64_t session_floor, within;
    int64_t now_ns;
    struct buf fence; /* Only at the coordinator. */
    struct buf txn;   /* At a participant it has only that shard's lines. */
};

struct txn_parts {
    unsigned n, room;
    struct txn_part **all;
    struct txn_failures failures;
    unsigned n_in_shard[];
};
struct txn_parts *txn_parts_new(uint32_t nshards);
void txn_parts_free(struct txn_parts *all);
void txn_parts_load(struct kv *k, uint32_t shard, struct scan *s); /* With any scan of this shard. */
void txn_parts_forget_shard(struct txn_parts *all, uint32_t shard);
bool txn_row_valid(uint32_t nshards, struct bytes key, struct bytes value); /* ROW_TXN, ROW_TXN_OUTCOME */

/* Iterates over the parts of one shard. *cursor begins at 0. NULL: no more. */
struct txn_part *txn_part_next(const struct kv *k, uint32_t shard, unsigned *cursor);
struct txn_part *txn_part_find(const struct kv *k, uint32_t shard, struct txn_id id); /* Or NULL. */
/* The KV_TXN that the part belongs to. It borrows from the part. */
struct kv_request txn_part_request(const struct txn_part *p);

/* Takes `reserved`, and copies the rest. `q` is the KV_TXN, or at a participant stands for it. */
void txn_part_add(struct kv *k, const struct kv_request *q, struct txn_id id, struct txn_result vote,
                  struct reservations *reserved);
void txn_part_decide(struct kv *k, struct txn_part *p, const struct txn_result *result); /* Frees its names. */
void txn_part_remove(struct kv *k, struct txn_part *p);

#endif
