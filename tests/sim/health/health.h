/* The *state* is what the cluster's status reports: sound, degraded or down, and how many machines may fail. Every seed
 * tests these promises of the state:
 *
 *   - If the state has said for some seconds that N machines may fail, killing any N leaves all calls working.
 *   - If a call waits for the store for longer than 15 s, or fails, the state is not sound.
 *   - The status's first line names only current addresses. If one sick machine degrades the state, it is named.
 *
 * The promises cover only faults that a node has *met*, that is, run into. They do not cover waits for a lock, for a
 * volume's owner or for a watch.
 *
 *   state.c       samples the state twice a second, and compares it with the waiting calls. It schedules no event
 *   probes.c      calls to each group that depend only on the store, so a long wait shows a fault
 *   last_phase.c  the end of a seed: one machine falls sick, and as many machines are killed as may fail
 *   scenarios.c   each sickness at a leader and at a follower */
#ifndef RGKV_TESTS_SIM_HEALTH_H
#define RGKV_TESTS_SIM_HEALTH_H

#include "ctrl/status/status.h"
#include "tests/sim/sim.h"

#define PAUSE_MAX_US 15000000u /* The longest wait that programs may notice while the state is sound. */
#define NOTICED_US 10000000u   /* The state must show a fault within this time after a node has met it. */

/* ---- state.c ---- */

struct sim_state {
    enum cluster_state state;        /* DOWN also if no leader of the controller runs. */
    unsigned may_fail;               /* The smallest "can lose" of all groups; 0 if some calls cannot work. */
    enum problem_kind first_problem; /* Valid unless the state is sound. */
    char line[256];                  /* The first line of the status. */
    uint64_t state_since_us, may_fail_since_us;
};
struct sim_health *health_new(void);
void health_free(struct sim_health *h); /* NULL is fine. */
/* The network has dropped a request or its reply. `party` is the caller's number in the network. */
void health_call_lost(struct sim *s, unsigned party);
void health_observe(struct sim *s);                        /* Called before each event of a run that has s->health. */
const struct sim_state *health_state(const struct sim *s); /* At most half a second old. */
bool health_line_names(const struct sim *s, const struct sim_machine *m);
/* True if the status now says that the machine keeps an old copy. It does not need s->health. */
bool health_reports_old_copy(const struct sim *s, const struct sim_machine *m);

/* ---- probes.c ---- */

void probes_begin(struct sim *s); /* The placement must be settled. */
/* From now on the run fails if a probe fails or waits for longer than 15 s. `why` begins the failure's message, and is
 * borrowed. NULL turns this check off. */
void probes_must_work(struct sim *s, const char *why);
void probes_run(struct sim *s, uint64_t us);
/* Runs until every probe has written, read and deleted a new file. False: not within `us`. */
bool probes_run_round(struct sim *s, uint64_t us);

/* ---- last_phase.c ---- */

enum trouble {
    TROUBLE_DAMAGED_ROWS,
    TROUBLE_DAMAGED_TABLE,
    TROUBLE_DAMAGED_LOG,
    TROUBLE_READS_FAIL,
    TROUBLE_WRITES_FAIL,
    TROUBLE_READS_HANG,
    TROUBLE_WRITES_HANG,
    TROUBLE_SLOW_READS,
    TROUBLE_SLOW_WRITES,
    TROUBLE_FULL,
    TROUBLE_DEAD,
    TROUBLES
};
/* The TROUBLE_DAMAGED_* kinds hit the replica of group `gid`. After damage to a table or log the node is restarted, so
 * that it meets the damage. */
void trouble_begin(struct sim *s, struct sim_machine *m, enum trouble trouble, uint64_t gid);
void health_last_phase(struct sim *s); /* All workloads have ended, and have been checked. */

#endif
