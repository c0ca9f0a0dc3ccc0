/* Faults that hit one caller: it is frozen, killed or cut off, or its frames are held back. Unlike the faults of the
 * network they outlast a healing. Sets of machines have one bit for each. */
#ifndef RGKV_TESTS_OUTAGES_H
#define RGKV_TESTS_OUTAGES_H

#include "tests/sim/sim.h"

#define ALL_MACHINES UINT32_MAX

void outage_freeze(struct sim *s, struct sim_caller *c, uint64_t us); /* Its events pile up. */
void outage_kill(struct sim *s, struct sim_caller *c);
/* Its frames to the machines in `mute`, and from those in `deaf`, are lost. Two zeros reconnect it. */
void outage_cut(struct sim *s, struct sim_caller *c, uint32_t mute, uint32_t deaf);
void outage_hold_frames(struct sim *s, struct sim_caller *c, uint32_t machines, uint64_t us); /* Those that it sends. */
uint32_t outage_draw_machines(const struct sim *s, struct prng *p);                           /* All, or one group. */

bool outage_is_running(const struct sim *s, const struct sim_caller *c);
bool outage_is_over_since(const struct sim_caller *c, uint64_t us);
/* True: an outage has dropped or postponed the event, and has taken its parcel. */
bool outage_intercept(struct sim *s, const struct sim_event *e);

#endif
