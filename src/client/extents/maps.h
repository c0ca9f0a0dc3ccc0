/* The cached maps (rows/extent_map.h), by inode number. Pure.
 *
 * The rule: a cached piece names bytes that its file has in the state that `mapped_file` names (V17). A confirmed own
 * change removes the pieces that it overlaps. A map in flight may be older than that change, so its window remembers
 * the changed pages until the map arrives. */
#ifndef RGKV_CLIENT_EXTENTS_MAPS_H
#define RGKV_CLIENT_EXTENTS_MAPS_H

#include "base/hash_table.h"
#include "client/extents/plan.h"
#include "kv/request.h"

#define MAP_PAGE_BYTES 4096u
#define READ_GAPS_MAX 8u

struct mapped_file {
    uint64_t ino;
    UT_hash_handle hh;
    uint64_t gid; /* The group whose local member has served the maps. */
    /* The state of the file that the pieces belong to. In a volume that is the newest confirmed state under `token`.
     * Otherwise `token` is 0, and it is the version `attr.version`. */
    uint64_t token;
    struct kv_attr attr;          /* Only `version` is set until a map or a patch's reply arrives. 0 in a volume. */
    bool has_extents;             /* Some map of this file has listed an extent, so a mixed read may help. */
    uint64_t read_end, run_bytes; /* The end and the length of the current run of sequential reads. */
    struct window *windows;       /* Never empty: the file is freed with its last window. */
};

/* The backoff between requests for a window's map (map_requests.c). It counts *work*: one unit is a small read. */
struct window_requests {
    bool was_requested;
    unsigned futile;   /* Replies in a row that have added little. */
    int64_t wait_work; /* Backoff: the next request waits until reads that miss the map have cost the node this much. */
};

struct window {
    struct window_key {
        uint64_t ino, start;
    } key;
    UT_hash_handle hh;
    struct mapped_file *file;
    struct window *prev, *next, *prev_of_file, *next_of_file;
    struct map_piece *pieces; /* Sorted; no two overlap. */
    unsigned n_pieces, room;
    struct window_requests requests;
    uint64_t awaited;  /* The id of the request for a map that is in flight, or 0. */
    uint64_t *changed; /* While a map is awaited: one bit for each page that has changed since the request. */
};

struct maps { /* {0} is empty. */
    struct mapped_file *files;
    struct window *by_key, *by_use; /* `by_use` has the least recently used one first. */
    uint64_t bytes;
};

struct mapped_file *mapped_file_find(const struct maps *m, uint64_t ino); /* Or NULL. */
/* Adds a copy of `f`, with an empty window for `offset`. */
struct mapped_file *mapped_file_add(struct maps *m, const struct mapped_file *f, uint64_t offset);
void mapped_file_free(struct maps *m, struct mapped_file *f); /* NULL is allowed. */

struct window *window_find(const struct maps *m, uint64_t ino, uint64_t offset);   /* Or NULL. */
struct window *window_get(struct maps *m, struct mapped_file *f, uint64_t offset); /* Adds an empty one if needed. */
uint64_t window_mapped_bytes(const struct window *w);
void window_await(struct maps *m, struct window *w, uint64_t request_id);
/* Ends the wait, and adds those of the encoded pieces that have not changed meanwhile. Ignores a malformed map. */
void window_absorb(struct maps *m, struct window *w, struct bytes pieces);

/* Returns the first run of mapped bytes in `span` that is worth a read from the disk, or else the empty span at its
 * end. Only the window of span.from is searched. */
struct kv_span maps_first_run(const struct maps *m, uint64_t ino, struct kv_span span);

/* How one read gets its bytes: the mapped runs from the disk, and the remaining *gaps* from the node. Unaligned writes
 * leave such gaps, because their ends are too short for extents. */
struct read_plan {
    struct extent_plan disk;
    unsigned n_gaps;
    struct kv_span gaps[READ_GAPS_MAX];
    uint64_t mapped_end; /* The maps cover the read without a gap up to this offset. */
};
/* Plans the read of `span`, but leaves disk.source alone. False: the node must serve all of it; only `mapped_end` is
 * valid then. */
bool maps_plan(struct maps *m, uint64_t ino, struct kv_span span, struct read_plan *plan);
void maps_forget(const struct maps *m, uint64_t ino, struct kv_span span);
void maps_drop_group(struct maps *m, uint64_t gid);
void maps_evict(struct maps *m, uint64_t bytes_max); /* Frees the least recently used windows. */

#endif
