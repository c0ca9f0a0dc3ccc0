/* All random numbers of a run. A *stream* is a generator, and a *choice* is a single value. Each is derived from the
 * seed and a fixed name, so a new draw or a new workload changes no other stream and no choice. The order of events
 * still depends on all workloads.
 *
 * A workload keeps a sim_stream() in its own state, or has an entry in SIM_STREAMS. A name must never change.
 * checks/streams.sh checks that no stream has two users, and that some seeds keep their parameters and first faults. */
#ifndef RGKV_TESTS_SIM_STREAMS_H
#define RGKV_TESTS_SIM_STREAMS_H

#include "base/prng.h"

struct sim;

/* The streams of the files and folders that keep none in their own state. */
/* clang-format off */
#define SIM_STREAMS(X) \
    X(admin) X(bed) X(caller) X(directed) X(disk) X(faults) X(files) X(files_open) X(invariants) X(machine) \
    X(network) X(outages) X(root_attrs) X(rot) X(snapshots) X(top_dirs) X(values) X(work)
/* clang-format on */

struct sim_streams {
#define X(name) struct prng name;
    SIM_STREAMS(X)
#undef X
};

void sim_streams_init(struct sim *s);
/* `number` tells several streams of one name apart. */
struct prng sim_stream(const struct sim *s, const char *name, uint64_t number);

/* Choices: the parameters of a run. The same arguments always give the same result. */
bool sim_one_in(uint64_t seed, const char *name, unsigned n);
uint64_t sim_between(const struct sim *s, const char *name, uint64_t min, uint64_t max);    /* Both are included. */
uint64_t sim_below(const struct sim *s, const char *name, uint64_t number, uint64_t below); /* One per `number`. */

/* Makes the choice "has WORKLOAD" true for every seed. Returns false if streams.c does not list that choice. */
bool sim_insist_on(const char *workload);

#endif
