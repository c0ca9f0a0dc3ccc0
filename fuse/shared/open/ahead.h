/* Read-ahead: sequential reads are served from prefetched blocks. All blocks belong to one version, so no read is torn.
 * The mount prefetches about as much as the program has just read in sequence, so random reads fetch little more than
 * their bytes. An open file has at most AHEAD_BLOCKS blocks, and a mount about AHEAD_BYTES_MAX. */
#ifndef RGKV_FUSE_AHEAD_H
#define RGKV_FUSE_AHEAD_H

#include "fuse/core/call/call.h"
#include "fuse/shared/open/pin.h"

#define AHEAD_BLOCK_BYTES DATA_BYTES_MAX
#define AHEAD_BLOCKS 6u
#define AHEAD_BYTES_MAX (64u << 20)
#define AHEAD_RUN_BYTES_MIN (128u << 10) /* A shorter run is not worth a block. */

/* All zero at first. */
struct ahead {
    uint64_t next;             /* The end of the last read. */
    uint64_t run_bytes;        /* What the current run of sequential reads had read before the last read. */
    uint32_t last_size;        /* Of the last read. */
    uint32_t largest_size;     /* Of the reads in the run. */
    struct ahead_cache *cache; /* NULL until the first prefetch. */
};

/* True if this read is sequential or already prefetched, and should use ahead_read. Call it once for every read. */
bool ahead_serves(struct ahead *run, const struct mount *m, const struct pin *p, uint64_t offset, uint32_t size);
/* Fetches a range of the pinned version of the call's node. `data` is valid during `then`. After an error the caller
 * requests the range itself. */
typedef void ahead_then(struct call *c, enum rgkv_err err, struct bytes data);
void ahead_read(struct ahead *run, struct call *c, const struct pin *p, uint64_t offset, uint32_t len,
                ahead_then *then);
void ahead_release(struct ahead *run); /* No read may be waiting. */

#endif
