/* The client engine's cache, as its user sees it. With a cache, the engine answers KV_STAT, KV_GET, KV_LIST and
 * KV_XATTR_… from memory whenever read leases prove that the cluster would answer the same. Such a reply is a
 * CLIENT_DONE like any other, with `cached` set. The engine's clock must run while the machine is suspended. */
#ifndef RGKV_CLIENT_CACHE_CACHING_H
#define RGKV_CLIENT_CACHE_CACHING_H

#include "base/bytes.h"

struct client;

struct cache_options {
    uint64_t bytes_max; /* 0: no cache, as at first. The leases are then given back. */
    /* The user passes answers on to a cache of its own, with timeouts that end before the lease. Recalls then also come
     * as CLIENT_RECALL effects, and are acknowledged only after client_cache_recalled(); the engine
     * answers from the recalled entries until then. Before a change is sent, a CLIENT_RECALL with id 0 names the keys
     * that it suspends, because the leader will not recall those. That effect is not acknowledged. */
    bool kernel;
};
void client_cache_set(struct client *c, const struct cache_options *o, uint64_t now_us);
bool client_cache_is_idle(const struct client *c); /* No leader has to wait for this client any more. */

/* The user's own cache can no longer serve what the CLIENT_RECALL with this id, and all earlier ones, named. */
void client_cache_recalled(struct client *c, uint64_t id, uint64_t now_us);
/* The time until which a lease proves that the inode has this version, or that the name leads to `ino`, unless a recall
 * or a change by this client comes first. 0: no lease proves it. `dir` is 0 for the cluster's root. */
uint64_t client_attr_leased_until_us(const struct client *c, uint64_t ino, uint64_t version);
uint64_t client_name_leased_until_us(const struct client *c, uint64_t dir, struct bytes name, uint64_t ino);
/* The regular files whose version a lease proved at some time since the last call, and may prove no longer. The list is
 * valid until the next input. False: that may be true of any file. */
MUST_USE bool client_take_lease_losses(struct client *c, uint64_t now_us, const uint64_t **ret_inos, unsigned *ret_n);

struct cache_stats {
    uint64_t bytes, entries;                             /* Now. */
    uint64_t hits, misses, recalls, renewals, evictions; /* So far. */
    uint64_t prefetched;                                 /* The values that batches have added so far. */
};
void client_cache_stats(const struct client *c, struct cache_stats *ret_s);

#endif
