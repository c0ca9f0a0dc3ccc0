/* *Extent reads* (V17), as the user of the client engine sees them: the engine takes the bytes of a local read from the
 * segments on this machine's disk, without a request to the node. Pure. The engine gives each such read out as a
 * CLIENT_READ_EXTENTS effect, and the caller of the read gets a CLIENT_DONE like any other.
 *
 *     a local read ──mapped──▶ the disk ──right checksums──▶ done
 *          │                      │ failure, timeout                   the first success wins
 *          │ not mapped           ▼
 *          └────────────────▶ the local node ──▶ done                  a large read first waits for a map
 *
 * If the maps cover a read except for a few gaps, the disk serves the mapped parts while the local node serves the
 * gaps. Small overwrites leave too many gaps for that. A large read is then a *mixed read* (rows/extent_map.h): the
 * local node returns the overwritten bytes, and names the extents from which the disk serves the rest.
 *
 *     reads.c          the reads in flight
 *     map_requests.c   when a map is requested, and how long the node permits the use of maps
 *     own_changes.c    removes the changed bytes from the maps
 *     maps.c           the cached maps
 *     plan.c           what one read takes from the disk
 *     reason.c         why there are no extent reads */
#ifndef RGKV_CLIENT_EXTENTS_EXTENTS_H
#define RGKV_CLIENT_EXTENTS_EXTENTS_H

#include "client/client.h"

#define EXTENT_CACHE_SIZE_MIN (512u << 10) /* A smaller cache would evict the maps before their use. */

struct extent_options {   /* All 0 at first. */
    bool is_allowed;      /* The user can read segments. */
    bool is_eager;        /* For the simulator's small files: each read without a map requests one. */
    uint64_t cache_bytes; /* The size of the user's cache. Maps take at most an eighth of it. */
};
/* Sets the options. A change of `is_allowed` drops all maps. */
void client_extents_set(struct client *c, const struct extent_options *o);
/* Ends the CLIENT_READ_EXTENTS of a slot. `buffer` has passed extent_plan_verify(), or is NULL if the read has failed;
 * the read then goes to the node. */
void client_extents_read(struct client *c, unsigned slot, const uint8_t *buffer, uint64_t now_us);

/* ---- for the owner of a volume, whose reads name no version ---- */

/* Reports that the store has confirmed a change of these bytes. The owner calls it before it submits another read. */
void client_maps_forget(struct client *c, uint64_t ino, struct kv_span span);
void client_maps_drop(struct client *c, uint64_t ino); /* The same for a change of the whole file. */
uint64_t client_maps_bytes(const struct client *c); /* The memory of the maps, which counts against the cache's size. */

/* ---- for `.ctrl/mount/extent_reads`; no read depends on these results ---- */

/* What only the user knows about its connection to the local member. */
struct extent_path {
    bool has_tls, has_socket, is_root;
};

/* True if the reason may have changed since the last call. *ret_member is then the local member for the last large
 * read. Compute the reason only then: later, an idle connection may have closed, which would give a false reason. */
bool client_extent_reason_is_due(struct client *c, struct local_member *ret_member);
/* Says why the last large read was an extent read, or was not. Returns a literal of the form "CODE: SENTENCE". Scripts
 * may compare the code. */
const char *client_extent_reason(const struct client *c, struct local_member member, struct extent_path path);

#endif
