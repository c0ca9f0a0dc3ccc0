/* Mounts whose files expire or end with them (kv/lifetime.h). Each has the real client/owner, and is frozen, cut off,
 * killed, stopped and upgraded. The checks compare each removal in the log with what the mounts did:
 *
 *   - no file goes before its TTL has passed since a change was sent, whatever the clocks do
 *   - no ephemeral file goes while its mount renews, and no file without a lifetime goes at all
 *   - without faults a file is at most LATE_US late, also while its shard moves
 *   - a mount that lost files reports that, and no other mount does
 *   - in the end all files with a lifetime are gone */
#ifndef RGKV_TESTS_LIFETIMES_H
#define RGKV_TESTS_LIFETIMES_H

#include "tests/sim/sim.h"

void lifetimes_sim_begin(struct sim *s);    /* With random programs and outages. */
void lifetimes_sim_run_calm(struct sim *s); /* The faults have ended. */
void lifetimes_sim_end(struct sim *s);
void lifetimes_sim_free(struct sim_lifetimes *l); /* NULL is fine. */

void lifetimes_sim_event(struct sim *s, const struct sim_event *e);
void lifetimes_sim_effect(struct sim_owner *m, const struct client_effect *e);
void lifetimes_sim_removed(struct sim *s, uint64_t ino); /* A replica has applied a KV_EXPIRE that removed it. */

#endif
