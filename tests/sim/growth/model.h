/* What the files of this folder share. Machines are named by their index. */
#ifndef RGKV_TESTS_SIM_GROWTH_MODEL_H
#define RGKV_TESTS_SIM_GROWTH_MODEL_H

#include "ctrl/growth/growth.h"
#include "tests/sim/calls.h"
#include "tests/sim/growth/growth.h"

#define MIB(n) ((uint64_t)(n) << 20)
#define US_PER_S UINT64_C(1000000)
#define REPORTED_US (10 * US_PER_S) /* The controller's leader knows of a change after this time, even under faults. */

struct growth_disk {
    uint64_t total_bytes;
    uint64_t foreign_bytes, foreign_since_us; /* The files of another program. */
};

struct sim_growth {
    struct prng prng;
    struct sim_caller *admin;
    struct call call;
    uint64_t weights[SIM_NSHARDS_MAX];
    struct growth_disk disks[SIM_MACHINES_MAX];

    /* What follows from the commands that the controller has applied: */
    uint64_t view_version;
    bool was_on, may_balance;
    unsigned copies;
    unsigned shard_copies[SIM_NSHARDS_MAX]; /* At most `copies`. */
    struct growth_step last_step;
    unsigned steps;
    bool step_runs;
    uint64_t stepped_us; /* When a step last began or ended. */

    struct held_step { /* The step whose data progress_scenarios.c withholds. */
        bool wants_move;
        struct growth_step step;
        uint64_t attempt; /* The epoch of the move, or the id of the new member. */
        unsigned lagging_machine;
    } held;
};

/* ---- disks.c ---- */

uint64_t group_weight(const struct sim *s, const struct ctrl_view *v, uint64_t gid);
uint64_t machine_weight(const struct sim *s, const struct ctrl_view *v, unsigned machine); /* Of its groups. */
void disk_fill_up(struct sim *s, unsigned machine, uint64_t free_bytes); /* Another program takes all other space. */

/* ---- checks.c ---- */

void steps_end(struct sim *s); /* Runs until no step has run for some time. The run fails if that never happens. */

/* ---- scenarios.c ---- */

void cluster_begin(struct sim *s, unsigned mib_each); /* One group on the machines 0 to 2, with eight written shards. */
void cluster_add(struct sim *s, unsigned machine, unsigned mib);
void cluster_end(struct sim *s); /* Waits for all steps, and checks the keys. */

/* ---- workload.c ---- */

enum step_fault {
    STEP_FAULT_CRASH,
    STEP_FAULT_SICKNESS,
    STEP_FAULT_FILL,
    STEP_FAULT_NEW_LEADER, /* Of the controller. */
    STEP_FAULT_CONNECT,
    STEP_FAULT_GROW_OFF,
    STEP_FAULTS
};

enum rgkv_err fleet_command(struct sim *s, const char *format, ...) PRINTF(2, 3); /* A line for .ctrl/machines. */
void fleet_order(struct sim *s, const char *line);                                /* The command must succeed. */
void fleet_connect(struct sim *s, unsigned machine);
void fleet_unplug(struct sim *s, unsigned machine);
bool step_await(struct sim *s, uint64_t us); /* Runs until the next step has begun. False: not within `us`. */
/* The fault hits the step that has just begun, and has ended when this returns. */
void step_disturb(struct sim *s, enum step_fault fault);

#endif
