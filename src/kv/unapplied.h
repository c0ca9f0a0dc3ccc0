/* A leader's summary of its entries that are logged, but not applied yet. It bounds their effect on the stored bytes
 * that the next change will read (bad_chunks.h). Collisions of hashes only make it more pessimistic. */
#ifndef RGKV_KV_UNAPPLIED_H
#define RGKV_KV_UNAPPLIED_H

#include "kv/kv.h"

struct unapplied;

struct chunk_load { /* Upper bounds for what writes add to a chunk. */
    uint32_t rows, bytes;
};

/* Nothing is known about the entries up to `last_index`. */
struct unapplied *unapplied_new(uint64_t last_index);
void unapplied_free(struct unapplied *u);

/* Begins the check of a request: forgets the applied entries, and the load of any request that was not logged. */
void unapplied_begin(struct unapplied *u, uint64_t applied_index);
/* Adds a write of the current request. */
void unapplied_add(struct unapplied *u, uint64_t file, uint64_t chunk, struct chunk_load load);
struct chunk_load unapplied_load(const struct unapplied *u, uint64_t file, uint64_t chunk); /* The sum of all writes. */
/* Records that the current request has become the entry `index`. */
void unapplied_logged(struct unapplied *u, const struct kv_request *q, uint64_t index);

/* True if `q` *diverts* `later`: applying `q` may change which stored bytes `later` reads, as a rename or a clone
 * does. */
bool request_diverts(const struct kv_request *q, const struct kv_request *later);
/* Returns the last entry that may divert `q`. That entry must be applied before `q` is checked. */
uint64_t unapplied_last_diversion(const struct unapplied *u, const struct kv_request *q);

#endif
