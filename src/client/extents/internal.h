/* The state of extent reads in the client engine, and the engine's calls into this folder. */
#ifndef RGKV_CLIENT_EXTENTS_INTERNAL_H
#define RGKV_CLIENT_EXTENTS_INTERNAL_H

#include "client/extents/extents.h"
#include "client/extents/maps.h"
#include "client/local_record.h"

#define EXTENT_PERMIT_US 1000000u
#define EXTENT_SMALL_FILE_BYTES (2u << 20) /* Files up to this size get no maps, which would serve few reads. */

struct group;
struct request;

/* Each map from a group's local member is also a *permit* to use all of that member's maps. The permit expires
 * EXTENT_PERMIT_US after the map was requested, so extent reads end when the member stops serving local reads. */
struct extent_permit {
    struct map_source source; /* The member that has given it. */
    uint64_t end_us;          /* 0: there is none, and no map of the group is cached. */
    uint64_t refused_us;      /* The time of the last refusal. Maps that were requested earlier do not count. */
    uint64_t retry_us;        /* After a request for a map has failed, no other one is sent until this time. */
};

/* What has happened since extent reads were last allowed or forbidden. */
struct extent_history {
    bool map_failed; /* The last request for a map has failed. */
    bool had_map, had_pieces;
    enum { LAST_READ_NONE, LAST_READ_GOOD, LAST_READ_FAILED } last_read;
};

struct large_read { /* The last read of a large file, for reason.c. */
    bool has_happened;
    bool is_unreported; /* The reason may have changed since it was last computed. */
    uint32_t shard;
    struct kv_local_read local;
};

/* The result of one extent read, while its parts arrive. */
struct extent_result {
    uint64_t began_us; /* 0: the request is no extent read. */
    unsigned parts_left;
    uint8_t *data;
    size_t len;
};

struct extent_reads { /* {0} allows none. */
    struct extent_options options;
    struct maps maps;
    unsigned maps_in_flight;
    struct request *waiting; /* The large reads that wait for a map in flight. */
    int64_t map_debt;        /* Rate limit of map requests: each request raises it, and each read lowers it. */
    struct local_record record;
    uint64_t progress_us;                        /* When the disk or a mixed read last made progress. */
    unsigned n_planned;                          /* The reads that are not given out yet. */
    struct extent_read *reads[EXTENT_READS_MAX]; /* By slot. */
    struct extent_history history;
    struct large_read large_read;
};

/* ---- reads.c ---- */

/* For a KV_GET that has just been submitted. Makes it an extent read if that is possible, and may request a map. */
void extent_reads_route(struct client *c, struct request *r);
bool extent_reads_next(struct client *c, struct client_effect *ret_e); /* The next CLIENT_READ_EXTENTS. */
/* Returns the time at which a read that still waits for the disk is also sent to the node. */
uint64_t extent_reads_due_us(const struct client *c, const struct request *r);
/* For a request with PURPOSE_MAP or PURPOSE_GAP that has ended. It may end the read that it belongs to. */
void extent_reads_take_reply(struct client *c, const struct request *r);
void extent_reads_release(struct extent_reads *x);

/* ---- own_changes.c ---- */

/* After the reply to an own patch: removes the patched bytes from the maps, and advances their version. */
void maps_follow_patch(struct client *c, const struct kv_request *q, const struct kv_reply *reply);

/* ---- map_requests.c ---- */

/* A read of a file that may have maps. */
struct mapped_read {
    const struct request *request;
    struct group *group;
    struct mapped_file *file;
    struct kv_span span;
    uint64_t mapped_end; /* The maps cover the span up to this offset. */
    bool has_plan;       /* The maps cover enough of the span for an extent read. */
    bool by_extents;     /* It has become one, because there is also a permit and a free slot. */
    bool is_mixed;       /* It has no plan, but suits a mixed read. */
};
void map_requests_consider(struct client *c, const struct mapped_read *read); /* Requests a map if it is worthwhile. */
void map_requests_ended(struct client *c, const struct request *r);           /* For a request with PURPOSE_MAP. */
/* Sends `q` to the local node of the read, and never to the leader. It is for a map, a gap or a mixed read. */
struct request *ask_local_node(struct client *c, const struct request *read, const struct kv_request *q);
void extent_permit_end(struct client *c, struct group *g); /* Also drops the group's maps. */
void maps_fit(struct client *c); /* Evicts maps, and then entries of the cache, until both fit into the cache's size. */

#endif
