/* The ranges of data rows that are queued for the garbage collector, for the forecast of gc_forecast.h.
 *
 *     a queue row is written ──▶ listed ──the collector takes the row──▶ collected ──the save ends──▶ forgotten
 *
 * After that save the table counts the garbage (store/garbage.h). The list is a hint in one replica's memory: no
 * command depends on it, and it is empty after a start. Overwritten chunks are not listed, so that writes pay
 * nothing. */
#ifndef RGKV_KV_DEAD_RANGES_H
#define RGKV_KV_DEAD_RANGES_H

#include "base/hash_table.h"
#include "rows/rows.h"

#define DEAD_RANGES_MAX 32768u           /* Further ranges are not listed. */
#define GENERATION_DEAD_RANGES_MAX 1024u /* The same for one generation. */

struct dead_generation {
    struct dead_generation_key {
        uint64_t shard, generation;
    } key;
    UT_hash_handle hh;
    struct dead_range *ranges; /* Oldest first. */
    unsigned n_ranges;
    uint64_t bytes;                  /* The sum over the ranges. */
    uint32_t first_chunk, end_chunk; /* The smallest span that covers all ranges with bytes > 0. */
};

struct dead_range {
    struct dead_generation *generation;
    uint8_t kind;                    /* Of the queue row. */
    uint32_t first_chunk, end_chunk; /* The end of a whole generation is UINT32_MAX. */
    uint64_t revision;               /* The revision that made the rows obsolete. 0: no snapshot can need them. */
    uint64_t due_us;                 /* In the shard's time. */
    uint64_t listed_us;              /* In the group's logged time. */
    uint64_t serial;
    uint64_t bytes; /* The disk space that the rows take, once measured. */
    bool is_collected;
    struct dead_range *prev, *next;
    struct dead_range *prev_of_generation, *next_of_generation;
    struct dead_range *next_collected;
};

struct dead_ranges {               /* {0} is empty. */
    struct dead_range *all;        /* Oldest first. */
    struct dead_range *unmeasured; /* This range and all later ones have no size yet. Or NULL. */
    struct dead_range *collected;  /* The ranges whose deletions the next save will write. */
    struct dead_range *saving;     /* The ranges whose deletions are being written. */
    struct dead_generation *generations;
    unsigned n;
    uint64_t last_serial;
    uint64_t handovers; /* Counts the beginnings and the ends of saves with collected ranges. */
};

/* In these three functions `i` is the queue row's item. Items of kinds that the list does not track are ignored. */
void dead_ranges_queued(struct dead_ranges *d, uint32_t shard, const struct queue_item *i, struct bytes value,
                        uint64_t time_us);
void dead_ranges_unqueued(struct dead_ranges *d, uint32_t shard, const struct queue_item *i);
void dead_ranges_collected(struct dead_ranges *d, uint32_t shard, const struct queue_item *i);

void dead_ranges_save_begins(struct dead_ranges *d);
void dead_ranges_saved(struct dead_ranges *d);
/* Sets the size of d->unmeasured, and advances that pointer. `bytes` may include the generation's earlier ranges. */
void dead_ranges_measured(struct dead_ranges *d, uint64_t bytes);
void dead_ranges_remove(struct dead_ranges *d, struct dead_range *r); /* `r` must not be in `collected` or `saving`. */
void dead_ranges_release(struct dead_ranges *d);

#endif
