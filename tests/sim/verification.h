/* Verification in the simulator: the disk's part, and an administrator who starts runs during the faults. */
#ifndef RGKV_TESTS_VERIFICATION_H
#define RGKV_TESTS_VERIFICATION_H

#include "tests/sim/sim.h"

void verification_begin(struct sim *s); /* With the faults. A third of the seeds verify. */
void verification_event(struct sim *s);
void verification_end(struct sim *s); /* Fails the run if a sound member has a finding. */

void verification_digest(struct sim *s, struct sim_machine *m, const struct node_effect *e, uint64_t delay_us);
void verification_digested(struct sim *s, struct sim_machine *m, const struct sim_event *e);

const struct ctrl *verification_controller(const struct sim *s);      /* The machine of its leader, or NULL. */
const struct verify_record *verification_record(const struct sim *s); /* Of the controller's leader, or NULL. */

#endif
