/* What the files of this folder share.
 *
 * A value consists of *parts*, each of which names its value and its position. An append adds a whole value, so a file
 * must always be a sequence of whole values. */
#ifndef RGKV_TESTS_SIM_HOLDS_MODEL_H
#define RGKV_TESTS_SIM_HOLDS_MODEL_H

#include "tests/sim/calls.h"
#include "tests/sim/holds/holds.h"

#define PARTS_MAX 4u
#define PATHS 3u /* Path i is in shard i, if there is one. The last path is in the root. */
#define PATH_BYTES 24u
#define WRITERS 3u
#define MOUNTS (WRITERS + 1)

struct part {
    uint16_t value; /* Counts from 1. 0: a hole. */
    uint8_t index, count;
};

struct hold_site {      /* A group in which a hold has begun. */
    uint64_t gid;       /* 0: there is none. */
    uint64_t logged_us; /* The logged time of that entry. */
    /* For each machine, a boot count plus 1, or 0. */
    unsigned noted[SIM_MACHINES_MAX];   /* In this boot, the machine has applied the entry that began the hold. */
    unsigned unaware[SIM_MACHINES_MAX]; /* In this boot, it was elected during the value and has not applied it. */
};

struct value {
    unsigned count;
    uint64_t client, hold;             /* Both are 0 if it is written in one piece. */
    uint64_t first_us, last_us;        /* When any replica first applied its first and its last part. 0: none has. */
    bool is_late_in_log;               /* The logged time has passed the lapse time before the last part. */
    bool has_failed;                   /* The store has refused a part, or the outcome is unknown. */
    uint64_t ino, versions[PARTS_MAX]; /* Of the file after each part but the last. */
    struct hold_site sites[2];         /* Of its PUT, and of the holder's rename. */
};

enum job {
    JOB_WRITE, /* A PUT with a hold, and a PATCH for each additional part. */
    JOB_OPEN,  /* A lookup, and then a STAT and a GET by number. */
    JOB_GET,   /* By name. */
    JOB_PUT,   /* This job and the following ones have no hold. */
    JOB_APPEND,
    JOB_COMPARE, /* A transaction whose condition is a prefix of the newest value. It appends to the next path. */
    JOB_TXN_PUT,
    JOB_RENAME, /* To the next path. */
    JOB_MKDIR,  /* Of the path's directory. */
};

struct plan {
    enum job job;
    unsigned path;
    unsigned parts;        /* JOB_WRITE: of the value. JOB_COMPARE: of the prefix. */
    unsigned rename_after; /* JOB_WRITE: the holder renames the file to the next path after so many parts. 0: never. */
    uint64_t pause_us;     /* JOB_WRITE: between two parts. */
    bool repeats;          /* The worker begins the same job again a millisecond after its end. */
};

/* The first workers are the writers, and each mount has one reader. The last mount also has the other workers. */
enum { FIRST_READER = WRITERS, FIRST_OTHER = FIRST_READER + MOUNTS, WORKERS = FIRST_OTHER + 2 };

struct worker {
    struct call call; /* First. */
    struct sim_caller *mount;
    struct plan plan;
    bool is_working;
    unsigned step;  /* The calls of the job that have succeeded, without a writer's rename. */
    unsigned value; /* That it writes or compares. */
    uint64_t hold, ino;
    uint32_t n_events; /* Only its newest event counts. */
    uint64_t began_us, close_by_us;
    uint64_t took_us, longest_us; /* Of its last job, and of all. */
    unsigned n_jobs;
};

struct sim_holds {
    struct prng prng;
    struct worker workers[WORKERS];
    char paths[PATHS][PATH_BYTES];
    unsigned n_dirs_made;
    unsigned newest[PATHS]; /* The last value that a writer has begun at each path. */
    struct value *values;   /* Number 0 is unused. */
    unsigned n_values, values_cap;
    unsigned n_values_max; /* Idle workers draw their next job while there are fewer values. */
    bool is_calm;          /* They do so although their callers are idle. */
};

/* ---- checks.c ---- */

unsigned value_new(struct sim_holds *z, unsigned count);
struct bytes value_parts(const struct sim_holds *z, unsigned value, unsigned from, unsigned to,
                         struct part room[static PARTS_MAX]);
void value_check_contents(struct sim *s, struct bytes contents, const char *witness);
void value_check_attr(struct sim *s, const struct kv_attr *a, uint64_t client); /* Of the client's STAT by number. */
void value_check_size(struct sim *s, unsigned value, unsigned parts, uint64_t size); /* In the reply to its holder. */

/* ---- workers.c ---- */

void holders_new(struct sim *s); /* Its workers are idle. */
void worker_begin(struct sim *s, unsigned worker, struct plan plan);
bool workers_are_idle(struct sim *s);

#endif
