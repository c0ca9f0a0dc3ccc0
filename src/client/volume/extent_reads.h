/* Decides about *extent reads* (V17): the loads of blocks that the owner takes from its node's segments. Pure.
 *
 *     a block ──mapped──▶ the disk ──right checksums──▶ done
 *        │                   │ failure, timeout                    the first success wins
 *        │ not mapped        ▼
 *        └──────────────▶ a local read (V14) ──▶ done              a map is requested beside it, for later blocks
 *
 * Each map that the node serves is also a *permit* to use all maps, for EXTENT_PERMIT_US from its request. */
#ifndef RGKV_CLIENT_VOLUME_EXTENT_READS_H
#define RGKV_CLIENT_VOLUME_EXTENT_READS_H

#include "client/local_record.h"
#include "client/volume/extent_reason.h"
#include "client/volume/maps.h"

#define EXTENT_PERMIT_US 1000000u
#define EXTENT_CACHE_SIZE_MIN (512u << 10) /* A smaller cache would evict the maps before their use. */
#define EXTENT_SMALL_FILE_BYTES (2u << 20) /* The blocks of such a file are requested before its map could arrive. */
#define NO_MAP UINT64_MAX

struct extent_reads { /* {0} allows none. */
    bool is_allowed;
    bool is_eager;            /* As volume_options.maps_eagerly. */
    struct map_source source; /* Of all cached maps. */
    uint64_t permit_end_us;
    uint64_t refused_until_us; /* No map is requested until then, and earlier requests do not count. */
    unsigned maps_in_flight;
    int64_t map_debt; /* Rate limit of map requests: each request raises it, and each read lowers it. */
    struct local_record record;
    uint64_t progress_us; /* When the disk last ended a read. */
    unsigned n_reads;
    struct extent_read *reads[EXTENT_READS_MAX]; /* By slot. */
    struct extent_history history;
    bool reason_is_due;
};

void extent_reads_allow(struct extent_reads *x, struct memory *m, bool allowed); /* Drops all maps. */
void extent_reads_release(struct extent_reads *x);

/* ---- blocks and maps ---- */

struct block_route {
    bool by_extents;     /* The caller sends no request until extent_reads_next_fallback() names the load. */
    uint64_t map_offset; /* The caller requests the file's map from here, unless this is NO_MAP. */
};
struct block_route extent_reads_route(struct extent_reads *x, struct memory *m, const struct block *b, uint64_t now_us);

struct map_reply {
    struct file *file;
    uint64_t offset, requested_us;
    struct bytes data; /* Empty after an error. */
};
void extent_reads_mapped(struct extent_reads *x, struct memory *m, const struct map_reply *reply, uint64_t now_us);

/* ---- reads in flight ---- */

const struct extent_plan *extent_reads_next(struct extent_reads *x, unsigned *ret_slot); /* A read to start, or NULL. */
uint64_t extent_reads_next_fallback(struct extent_reads *x, uint64_t now_us); /* A load to send to the node, or 0. */
uint64_t extent_reads_deadline_us(const struct extent_reads *x);
uint64_t extent_reads_load(const struct extent_reads *x, unsigned slot); /* The load may have ended. */
/* Ends the read of a slot, and copies its bytes from `buffer` into the block `b`. `b` is NULL if the load has already
 * ended. `buffer` is NULL if the read has failed. */
void extent_reads_done(struct extent_reads *x, unsigned slot, struct block *b, const uint8_t *buffer, uint64_t now_us);
void extent_reads_overtaken(struct extent_reads *x, uint64_t began_us,
                            uint64_t now_us); /* A fallback has ended first. */

#endif
