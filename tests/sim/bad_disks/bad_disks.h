/* The faults that strike only a minority's disks: see the fault model in src/RULES.md. A *strike* is one such fault.
 * promises.c checks that a struck log loses no entry and no vote without saying so.
 *
 *   strikes.c     damages the files of one replica
 *   scenarios.c   BD1 draws all strikes at random, and the other scenarios each show one rule */
#ifndef RGKV_TESTS_SIM_BAD_DISKS_H
#define RGKV_TESTS_SIM_BAD_DISKS_H

#include "tests/sim/sim.h"

#define LAST_SECOND_US 1000000u /* A strike spares what was written this long before a crash. */

/* Draws the size of a disk's block. Simulated files are small, so most blocks are small, too. */
uint64_t bad_disk_block_bytes(struct prng *p);
/* Strikes any file of the machine's replica of group `gid`: a segment, the seal, an extent file or the table. */
void bad_disk_strike(struct sim *s, struct sim_machine *m, uint64_t gid, struct prng *p);
/* Destroys about the last `bytes` of the batches in the newest segment. False: that segment has no batch. */
bool bad_disk_lose_tail(struct sim *s, struct sim_machine *m, struct sim_stored *st, uint64_t bytes);

/* For the crashes of ordinary seeds. The first call precedes the crash, and returns one bit for each of m->stored whose
 * group can make up for a lost tail. The second call follows the crash, and destroys those tails. */
unsigned bad_disk_losable_tails(const struct sim *s, const struct sim_machine *m);
void bad_disk_lose_tails(struct sim *s, struct sim_machine *m, unsigned tails);

#endif
