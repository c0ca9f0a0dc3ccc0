/* A mount that watches whatever the other workloads change. It starts, pauses, stops and resumes watches of each scope,
 * and is frozen, cut off and upgraded (workload.c). The model knows nothing of recorded events: it compares the
 * files of a shard before and after each command (changes.c). Each event must match such a change, and each change
 * that a watch covers must get its event once (check.c). */
#ifndef RGKV_TESTS_SIM_WATCHES_H
#define RGKV_TESTS_SIM_WATCHES_H

#include "tests/sim/sim.h"

struct sim_watches *watches_new(struct sim *s); /* Before any entry is applied. */
void watches_begin(struct sim *s);              /* Adds the caller. */
/* The faults and the last moves are over. Waits until each watch has all its events, and stops it. */
void watches_finish(struct sim *s);
void watches_free(struct sim_watches *z); /* NULL is allowed. */

void watches_event(struct sim *s); /* SIM_WATCHES */
/* Runs after each command that any replica has applied. It reads from the machine. */
void watches_applied(struct sim *s, struct kv *k, const struct kv_command *c);
void watches_done(struct sim *s, const struct client_effect *e);
bool watches_take_effects(struct sim *s); /* False: the watcher had none. */

#endif
