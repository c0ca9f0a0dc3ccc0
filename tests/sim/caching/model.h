/* What the files of this folder share. */
#ifndef RGKV_TESTS_CACHING_MODEL_H
#define RGKV_TESTS_CACHING_MODEL_H

#include "client/cache/caching.h"
#include "tests/sim/caching/caching.h"
#include "tests/sim/outages.h"

#define READERS_MAX 4u
#define LARGE_CACHE_BYTES (1u << 20)
#define PATH_BYTES 24u

/* The paths of a tree: the top-level directories a and b, a/s and a/t, and the files a/x, a/y, a/s/x, a/t/x and b/x.
 * b has three more files, so that reads there bring batches. The last two files are in the root. */
enum path {
    PATH_A,
    PATH_B,
    PATH_S,
    PATH_T,
    PATH_AX,
    PATH_AY,
    PATH_SX,
    PATH_TX,
    PATH_BX,
    PATH_BP,
    PATH_BQ,
    PATH_BR,
    PATH_X,
    PATH_Y,
    PATHS
};
static inline bool path_is_in_b(enum path path) { return path >= PATH_BX && path <= PATH_BR; }
#define PATH_FIRST_FILE PATH_AX
#define QUERIES_MAX (4 * PATHS + 36)

/* An *image* is a file that is large enough to become an extent, and that is read and patched in *parts*. A part does
 * not begin a page, so no cache keeps it, and each read of it needs a replica or a disk. */
#define IMAGE_PARTS 3u
#define IMAGE_BYTES 12288u
#define PART_BYTES 32u
static inline uint64_t part_offset(uint64_t part) { return part * (IMAGE_BYTES / IMAGE_PARTS) + 100; }

/* The store gave this answer from that revision of that shard on. */
struct answer {
    uint32_t shard;
    uint64_t revision, hash;
};

/* What the kernel has cached of a KV_STAT. */
struct kernel_entry {
    uint64_t until_us, hash;
    uint64_t dir, ino;
};

/* One read that clients repeat. */
struct query {
    struct tree *tree;
    enum kv_op op;
    enum path path;
    uint64_t ino;   /* Not 0: the request is by number, and the path is a hint. */
    uint32_t shard; /* That has the file now. */
    /* Not 0: a KV_GET of the part that begins here. Only its bytes count as the answer, because the read may pass the
     * reader's own patch of another part, and then has the attributes from before that patch. */
    uint64_t offset;
    struct answer *answers;
    unsigned n_answers;
    struct kernel_entry kernel[READERS_MAX];
};

/* A recalled inode gets no lease for a while, so the work goes on in a new tree after a few changes. */
struct tree {
    unsigned number;
    char paths[PATHS][PATH_BYTES];
    char keys_in_b[PATHS][PATH_BYTES]; /* By the number of b, as a mount sends them. Empty until b is made. */
    uint64_t dir_inos[PATH_S];         /* 0: the directory is not made yet. */
    struct query queries[QUERIES_MAX];
    unsigned n_queries;
    unsigned scan_steps[READERS_MAX]; /* That each reader has taken. */
    struct tree *next;                /* The older one. */
};

struct edit {
    enum kv_op op;
    enum path path, to; /* `to`: of a rename, an exchange or a link. */
    uint64_t ino;       /* As in a query. */
    uint64_t timeout_us;
    uint64_t offset;  /* Of a patch. */
    bool is_image;    /* Of a put. */
    bool numbers_dir; /* Names in b are addressed by the directory's number, as a mount does. */
};

/* A read or a change. */
struct access {
    struct query *query; /* NULL: it is a change. */
    struct tree *tree;
    uint64_t id, began_us;
    /* A read: what had been revealed when it began. A change: the revisions that it has made; 0: none. */
    uint64_t revisions[SIM_NSHARDS_MAX];
    uint64_t intents[SIM_NSHARDS_MAX]; /* A rename from that shard to another: the number of its intent. */
    struct access *prev, *next;
};

/* A recall that the kernel has not carried out yet. */
struct kernel_recall {
    uint64_t id;
    struct buf recalls;
    struct kernel_recall *next;
};

struct sim_reader {
    struct sim *sim;
    unsigned index;
    struct sim_caller *caller;
    struct cache_options options;
    struct access *reads; /* In flight. */
    unsigned n_reads, n_changes;
    enum rgkv_err change_err; /* Of the last change. */
    uint64_t hits, local_reads, prefetched;
    struct kernel_recall *recalls;
    uint64_t recall_us;   /* The longest time that the kernel takes for one. */
    struct query *polled; /* A scenario's reader repeats this query. NULL: it does not. */
};

struct sim_readers {
    struct prng prng;
    unsigned n;
    struct sim_reader readers[READERS_MAX];
    struct tree *trees;
    struct access **changes; /* By serial - 1. */
    uint64_t n_changes;
    uint64_t applied[SIM_NSHARDS_MAX];  /* The newest revisions that any replica has applied, */
    uint64_t revealed[SIM_NSHARDS_MAX]; /* and those that any reader has learned of. */

    bool working, outages_on;
    unsigned tree_changes; /* Random changes of the newest tree so far, with those that build it. */
    uint64_t change_gap_us;
    uint64_t calm_us; /* No fault, election or move has disturbed the cluster since. UINT64_MAX: faults go on. */
    uint64_t disturbances_seen;
};

/* `replica` of a SIM_READERS event. The first three belong to a reader, and wait while it is frozen. */
enum readers_event { EVENT_READ, EVENT_POLL, EVENT_RECALLED, EVENT_CHANGE, EVENT_OUTAGE, EVENT_RECONNECT };

/* ---- answers.c ---- */

struct tree *tree_new(struct sim *s); /* It is empty, and belongs to s->readers. */
void tree_free(struct tree *t);
struct kv_request query_request(const struct query *q);
uint64_t answer_hash(const struct query *q, enum rgkv_err err, const struct kv_reply *reply);
enum origin { FROM_CLUSTER, FROM_CACHE, FROM_KERNEL };
/* Fails the run if the answer is older than what was revealed before the read began. */
void answers_check(struct sim_reader *r, const struct access *read, uint64_t hash, enum origin origin);
void answers_reveal(struct sim_readers *all, const struct access *change);
int64_t change_time_ns(uint64_t serial); /* Identifies its request in the log. */

/* ---- reader.c ---- */

struct sim_reader *reader_new(struct sim *s, struct cache_options options);
void reader_release(struct sim_reader *r);
void reader_later(struct sim_reader *r, uint64_t delay_us, enum readers_event what);
void reader_read(struct sim_reader *r, struct query *q);
void reader_list_root(struct sim_reader *r);
struct access *reader_change(struct sim_reader *r, struct tree *t, struct edit edit);
void reader_recalled(struct sim_reader *r); /* EVENT_RECALLED */

/* ---- workload.c ---- */

void readers_new(struct sim *s); /* Sets s->readers, without any reader. */

#endif
