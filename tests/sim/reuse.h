/* The spare segments of a simulated machine (P109), driven as the daemon drives them.
 *
 * Half of the random seeds reuse segments, and the others stand for copy-on-write file systems. Scenarios opt in,
 * because many of them measure a log by the used space of its disk. */
#ifndef RGKV_TESTS_SIM_REUSE_H
#define RGKV_TESTS_SIM_REUSE_H

#include "tests/sim/sim.h"

#define SIM_SEGMENT_BYTES 32768u

void reuse_boot(const struct sim *s, struct sim_machine *m);
void reuse_sweep(struct sim *s, struct sim_machine *m, struct node_input *space); /* Corrects NODE_DISK_SPACE. */
void reuse_process_ended(struct sim *s, struct sim_machine *m);

#endif
