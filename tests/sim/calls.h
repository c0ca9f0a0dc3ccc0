/* A request of a workload, with room for its outcome. Its caller comes from call_caller_new. */
#ifndef RGKV_TESTS_SIM_CALLS_H
#define RGKV_TESTS_SIM_CALLS_H

#include "tests/sim/sim.h"

struct call {
    /* May be NULL. Runs when the fields below have the outcome. */
    void (*ended)(struct sim *s, struct call *call, const struct client_effect *e);
    bool busy;
    enum rgkv_err err;
    struct kv_attr attr; /* Zeros without a reply. */
    uint64_t shard_time_us;
    struct buf data;
};
void call_release(struct call *call);

struct sim_caller *call_caller_new(struct sim *s, const uint8_t *key); /* `key` is borrowed; NULL: the cluster's. */
/* A timeout of 0 is none. The call may end before this returns. */
void call_begin(struct sim *s, struct sim_caller *c, struct call *call, const struct kv_request *q,
                uint64_t timeout_us);
void call_admin_begin(struct sim *s, struct sim_caller *c, struct call *call, const struct ctrl_command *k);
/* Runs the simulation until the call has ended, so events must not use it. A failed run gives CANCELLED. */
enum rgkv_err call_and_wait(struct sim *s, struct sim_caller *c, struct call *call, const struct kv_request *q);
enum rgkv_err call_admin_and_wait(struct sim *s, struct sim_caller *c, struct call *call, const struct ctrl_command *k);

bool call_is_unknown(enum rgkv_err err); /* The change may or may not be applied. */
bool call_is_outage(enum rgkv_err err);  /* Nothing was applied, because of a fault. */

#endif
