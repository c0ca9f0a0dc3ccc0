/* Exports (P162). Two clients read whole shards under leased snapshots, in small pages and beside all other workloads.
 * The pages must equal a copy of the shard's names that was made when the take was applied. They must also have every
 * transfer of the bank that was seen before the take began, and no unfinished value (P154). */
#ifndef RGKV_TESTS_SIM_EXPORTS_H
#define RGKV_TESTS_SIM_EXPORTS_H

#include "tests/sim/sim.h"

/* ---- the phases of a random run, in their order ---- */

void exports_begin(struct sim *s);    /* Adds a caller, and sets s->exports. */
void exports_run_calm(struct sim *s); /* Allows a few more exports, beside the calm phases and the last moves. */
void exports_end(struct sim *s);
/* Checks that all leased snapshots end by themselves, also those of tenants, and that they leave no rows. */
void exports_check_leases_end(struct sim *s);
void exports_free(struct sim_exports *z); /* NULL is allowed. */

/* ---- hooks ---- */

void exports_event(struct sim *s, const struct sim_event *e); /* SIM_EXPORTS */
void exports_applied(struct sim *s, struct kv *k, const struct kv_request *q, const struct kv_result *r);

#endif
