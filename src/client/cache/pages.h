/* The cached contents of files. All calls are about the version in e->attr. */
#ifndef RGKV_CLIENT_CACHE_PAGES_H
#define RGKV_CLIENT_CACHE_PAGES_H

#include "base/bytes.h"

struct cache;
struct cache_entry;

struct block_queue {
    struct cached_block *oldest;
    uint64_t bytes;
};

struct page_cache {
    struct cached_block *blocks;             /* A hash table, for all files. */
    struct block_queue probation, protected; /* The blocks of large files, before and after their first hit. */
};

/* `overwrites`: the bytes are those of a change, and may differ from the cached ones. */
void pages_store(struct cache *k, struct cache_entry *e, uint64_t offset, struct bytes data, bool overwrites);
/* False: a miss. */
bool pages_read(struct cache *k, const struct cache_entry *e, uint64_t offset, uint64_t len, struct buf *out);
void pages_drop_from(struct cache *k, struct cache_entry *e, uint64_t offset); /* Also the page of that byte. */
bool pages_evict(struct cache *k); /* Frees one block. False: the large files are within their shares. */

#endif
