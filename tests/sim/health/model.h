/* What the files of this folder share. */
#ifndef RGKV_TESTS_SIM_HEALTH_MODEL_H
#define RGKV_TESTS_SIM_HEALTH_MODEL_H

#include "tests/sim/calls.h"
#include "tests/sim/health/health.h"

#define PROBES_MAX 4u
/* The state announces a new address within this time. The peers probe the former address for 5 s (P60), and the node's
 * next poll of the controller may be 1.6 s away. */
#define MOVE_NOTICED_US 8000000u

enum probe_step { PROBE_PUT, PROBE_GET, PROBE_GET_ABSENT, PROBE_DELETE, PROBE_STEPS };
struct probe {
    struct call call; /* First field. */
    uint32_t shard;
    enum probe_step step;
    char name[24];
    uint64_t began_us;       /* Of the running call. */
    uint64_t round_began_us; /* Of the running round of all steps. */
    uint64_t proven_us;      /* The start of the last round that has succeeded. */
};

struct observed_op { /* A request of work.c. */
    uint64_t id, since_us;
};

struct sim_health {
    struct sim_state now;
    uint64_t next_sample_us;
    uint64_t moved_us; /* When a machine last got a new address. 0: never. */
    struct observed_op ops[SIM_WORKERS_MAX][SIM_OPS_MAX];
    uint64_t lost_us[SIM_MACHINES_MAX + SIM_CALLERS_MAX]; /* When a request or reply of the caller was last lost. */

    struct sim_caller *prober;
    struct probe probes[PROBES_MAX];
    unsigned n_probes, names;
    const char *must_work;
    uint64_t must_work_since_us;
    uint64_t failed_us; /* The first failure of a probe since the state became sound. 0: none. */
};

#endif
