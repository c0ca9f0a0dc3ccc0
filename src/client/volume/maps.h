/* The maps (rows/extent_map.h) in the owner's memory. Each cached piece names bytes that its file has now (V17):
 *
 *   - A new edit removes the pieces that it overlaps.
 *   - A map that arrives may predate the unsettled edits (memory.h), so the pieces that they overlap are removed.
 *   - A clone, which makes no edit, drops the file's maps. So does the end of the struct file. */
#ifndef RGKV_CLIENT_VOLUME_MAPS_H
#define RGKV_CLIENT_VOLUME_MAPS_H

#include "client/volume/extent_plan.h"
#include "client/volume/memory.h"

/* When a window's map is requested again (extent_reads.c). A small read costs the node one unit of work. */
struct window_requests {
    bool was_requested, is_in_flight;
    unsigned futile;   /* Replies in a row that have added little. */
    int64_t wait_work; /* Backoff: the next request waits until reads that miss the map have cost the node this much. */
};

struct window {
    struct window_key {
        uint64_t ino, start;
    } key;
    UT_hash_handle hh;
    struct file *file;
    struct window *prev, *next, *prev_of_file, *next_of_file;
    struct map_piece *pieces; /* Sorted; no two overlap. */
    unsigned n_pieces, room;
    struct window_requests requests;
};

struct window *window_find(const struct memory *m, const struct file *f, uint64_t offset); /* Or NULL. */
struct window *window_get(struct memory *m, struct file *f, uint64_t offset);              /* Adds an empty one. */
uint64_t window_mapped_bytes(const struct window *w);
void window_absorb(struct memory *m, struct window *w, struct bytes pieces); /* Ignores a malformed map. */

/* Returns the first run of mapped bytes in `span` that is worth a read of its own, or else the empty span at its end.
 * Only the window of span.from is searched. */
struct kv_span maps_first_run(const struct memory *m, const struct file *f, struct kv_span span);
/* Adds `span` to the plan. Returns the first offset that could not be added, or the end of the span. */
uint64_t maps_plan(struct memory *m, const struct file *f, struct kv_span span, struct extent_plan *plan);
void maps_forget(const struct memory *m, const struct file *f, struct kv_span span);
void maps_drop(struct memory *m, struct file *f);
void maps_evict(struct memory *m, uint64_t bytes_max); /* Frees the least recently used windows. */

#endif
