/* The usage counters (kv/usage/usage.h) must equal a recount whenever no pass is running.
 *
 * A *mover* gives the passes work while the faults last. It makes, fills, links, renames and removes names in three
 * top-level directories of one shard, sets their limits, and has them counted again. Its requests may fail, but no
 * limit may refuse its acknowledged writes, which are far smaller than the overdraft (P144). */
#ifndef RGKV_TESTS_SIM_USAGE_H
#define RGKV_TESTS_SIM_USAGE_H

#include "tests/sim/sim.h"

void mover_begin(struct sim *s); /* Sets s->mover in some of the seeds. */
void mover_event(struct sim *s); /* SIM_MOVER */
void mover_end(struct sim *s);
void mover_free(struct sim_mover *m); /* NULL is allowed. */

void usage_check(struct sim *s, struct kv *k, uint32_t shard);
void usage_applied(struct sim *s, struct kv *k, const struct kv_command *c); /* After each command of any replica. */

#endif
