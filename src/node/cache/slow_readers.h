/* Limits the time for which one client's recalls delay the writers of a group. Pure; nothing here is logged.
 *
 * The duration of each slow recall adds to the client's *debt*, which drains with time. The next conflict of a client
 * with too much debt ends its leases in that shard, and *blocks* new ones there. A conflict in another shard during the
 * block extends it to the whole group. A block that soon follows another one is twice as long.
 *
 * A record outlives the client's stream, because the stream of a very slow client lapses at each recall. */
#ifndef RGKV_NODE_SLOW_READERS_H
#define RGKV_NODE_SLOW_READERS_H

#include "kv/cache/read_lease.h"

#define RECALL_FREE_US 10000u        /* This part of each recall adds no debt. */
#define RECALL_CHARGE_US_MAX 200000u /* Below the limit, so that a single stall blocks no client. */
#define RECALL_DEBT_US_MAX 300000u
#define SLOW_BLOCK_US_MIN 10000000u /* A debt at the limit drains in this time, too. */
#define SLOW_BLOCK_US_MAX 80000000u

struct slow_readers {
    struct slow_reader *all; /* Sorted by client. */
    unsigned n;
};

/* A recall that was opened at `opened_us` has ended. */
void slow_readers_charge(struct slow_readers *s, uint64_t client, uint64_t opened_us, uint64_t now_us);
/* Another client's change has recalled a lease in `shard`. True: a block begins, and *ret_recall must be sent. */
bool slow_readers_conflict(struct slow_readers *s, uint64_t client, uint32_t shard, uint64_t now_us,
                           struct read_recall *ret_recall);
bool slow_readers_blocks(const struct slow_readers *s, uint64_t client, uint32_t shard, uint64_t now_us);
void slow_readers_release(struct slow_readers *s); /* Leaves it empty and usable. */

#endif
