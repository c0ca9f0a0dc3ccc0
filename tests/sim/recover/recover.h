/* Guided recovery (P145 to P147): `rgkv-sim --scenario any_troubles`. Each seed draws a cluster, lets members lag,
 * and causes two or three troubles. Administrators then drive real recover_runs until the cluster is healthy.
 *
 *   scenarios.c  the course of a run              troubles.c  what goes wrong, and how it ends
 *   changes.c    the files and settings written   admin.c     people who run `rgkvfs recover`
 *   trial.c      what a copy really holds         checks.c    the choice, the orders and the deletions
 *   twice.c      two histories from one ancestor (P151), in scenarios of their own
 *
 * The simulator calls these functions only if `s->recovery` is set. */
#ifndef RGKV_TESTS_SIM_RECOVER_H
#define RGKV_TESTS_SIM_RECOVER_H

#include "tests/sim/sim.h"

void recover_sim_deliver(struct sim *s, struct sim_machine *m, struct node_input *in); /* A MSG_RECOVER. */
void recover_sim_observe(struct sim *s, struct sim_machine *m); /* After each turn of its node. */
void recover_sim_check_inspection(struct sim *s, const struct sim_machine *m, const struct sim_stored *st);
void recover_sim_check_deletion(struct sim *s, const struct sim_machine *m, const struct sim_stored *st);

#endif
