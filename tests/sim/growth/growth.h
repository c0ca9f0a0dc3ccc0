/* Clusters that grow and shrink (P100 to P103). Machines connect, die, fall sick and fill up during the steps.
 *
 * The planner counts in MiB, and simulated tables hold some KiB. So each shard has a *weight*: bytes that exist only in
 * the sizes that its replicas report, and in the free space of their disks.
 *
 *   disks.c       the weights, and the free space that follows from them
 *   checks.c      judges each step by the true weights and machines, without the planner's code
 *   workload.c    the administrator, and the faults that wait for a step
 *   scenarios.c   one promise each
 *   progress_scenarios.c   a long step meets faults */
#ifndef RGKV_TESTS_SIM_GROWTH_H
#define RGKV_TESTS_SIM_GROWTH_H

#include "tests/sim/sim.h"

/* Sets s->growth, before any machine has booted. Only the first `connected` machines will boot. */
void growth_sim_init(struct sim *s, unsigned connected);
void growth_sim_free(struct sim_growth *z); /* NULL is allowed. */

/* ---- the phases of a random run, in their order ---- */

void growth_sim_draw(struct sim *s);      /* As growth_sim_init, with random disks and weights. */
void growth_sim_begin(struct sim *s);     /* Turns growth on. */
void growth_sim_run_steps(struct sim *s); /* Disturbs some steps. Returns during a step, if one is due. */
/* Enlarges the disks that cannot hold a copy of a group with a non-voter. To keep the number of voters odd, the
 * non-voter gets its vote only when another member joins, and that member needs free space. */
void growth_sim_enlarge_disks(struct sim *s);
void growth_sim_end(struct sim *s); /* The cluster has healed. Planning must end; then growth is turned off. */

/* ---- hooks ---- */

/* As table_bytes_measure, with the weights. The node learns its new free space first. */
void growth_sim_measure(struct sim *s, struct sim_machine *m, struct sim_stored *st, struct buf *sizes);
/* Lowers the figures of a NODE_DISK_SPACE to those of the machine's small disk. */
void growth_sim_limit_space(const struct sim *s, const struct sim_machine *m, struct node_input *in);

#endif
