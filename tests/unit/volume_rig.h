/* The owner of the volume "v" on a real state machine. The test decides when a request is executed, and when its reply
 * comes. The rig answers renewals itself, as a leader would. */
#ifndef RGKV_TESTS_VOLUME_RIG_H
#define RGKV_TESTS_VOLUME_RIG_H

#include "client/volume/volume.h"
#include "rows/extent_map.h"
#include "tests/unit/client_fake.h"
#include "tests/unit/kv_help.h"

enum { FLIGHTS_MAX = 256, LARGE_CACHE = 64 << 20 };

struct flight {
    uint64_t id;
    char addr[ADDR_BYTES_MAX]; /* "": the volume has sent it. Otherwise the engine has, and `id` is the message's. */
    struct kv_request request;
    struct buf key, name, data, out;
    bool executed;
    struct kv_reply reply;
};

struct outcome { /* The tag of a call. */
    bool done;
    struct volume_result result;
};

struct world {
    struct rig *rig;
    struct fake *cluster;
    struct volume *volume;
    struct volume_options options;
    uint64_t now_us, root;
    int64_t now_ns;
    struct flight *flights[FLIGHTS_MAX];
    unsigned n_flights;
    unsigned n_sent[KV_OP_END], n_evicts, n_applied;
    uint64_t n_listed_bytes; /* In the replies to KV_LIST. */
    uint64_t n_batch_bytes;  /* In the batches that were sent. */
    enum rgkv_err renewals_fail;
    unsigned n_maps; /* Requests for maps. */
    enum rgkv_err maps_fail;
    struct map_source map_source;
    void (*read_extents)(unsigned slot, const struct extent_plan *plan); /* See world_read_extents(). */
    bool engine_has_run;
    bool refuses_clones;
    unsigned n_refused_clones;
    bool disks_are_full, space_is_coming; /* Full disks promise no room, and refuse checked writes. */
    uint64_t space_wait_us; /* The wait that a NO_SPACE asks for. */
    /* If it is set, it gets all results of calls that have waited. Their tags need not be outcomes then. */
    void (*done)(void *tag, const struct volume_result *r);
    void (*ended)(struct world *w, struct outcome *o); /* It may be NULL. The result is still valid then. */
    void (*evicted)(struct world *w, uint64_t ino);    /* NULL: the rig forgets the file. */
    struct buf copy;                                   /* Of the last result's data, or its names with slashes. */
};

struct world *world_new(void);                           /* The store has the empty directory "v". */
void world_free(struct world *w);                        /* The volume may be NULL. */
void world_mount(struct world *w, uint64_t cache_bytes); /* Takes the volume. */
/* From now on the volume's KV_GET pass through the client engine, which has a local node and reads extents. */
void world_read_extents(struct world *w, void (*start)(unsigned slot, const struct extent_plan *plan));
void world_unmount(struct world *w);
void world_crash(struct world *w);   /* The owner ends without a release. Requests in flight are lost. */
void world_upgrade(struct world *w); /* Requests in flight are lost. */
void world_set_limit(struct world *w, const char *limit);

void world_take_effects(struct world *w);
void flight_execute(struct world *w, unsigned i);         /* At most once. */
void flight_deliver(struct world *w, unsigned i);         /* Executes it if necessary. Later flights move up. */
unsigned flight_of(const struct world *w, enum kv_op op); /* The oldest; it must exist. */
void world_step(struct world *w);                         /* Delivers the oldest flight, or lets time pass. */
void world_pass(struct world *w, uint64_t us);
void world_drain(struct world *w); /* Until the store has all changes. */
struct volume_status world_status(const struct world *w);

void world_begin(struct world *w, struct volume_call c, struct outcome *o);
struct volume_result world_await(struct world *w, struct outcome *o); /* Its data is in w->copy. */
struct volume_result world_call(struct world *w, struct volume_call c);

#endif
