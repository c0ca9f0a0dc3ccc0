/* Simulated mounts whose programs lock files. A mount is a real client engine and a real locker, inside a small model
 * of the FUSE layer. The checks compare what programs see with the applied log, never with the locker's own state.
 *
 *   mount.c         the layer around the locker: requests, write buffers, flushes
 *   program.c       the calls of programs
 *   workload.c      random programs and faults, and the phases of a run
 *   upgrade.c       an upgrade of a mount in place
 *   scenarios.c     directed runs, K1 and so on
 *   check_sessions.c  sessions: when they may end, and which failures their loss explains
 *   check_calls.c   lock calls: exclusion, needless refusals, waiting times
 *   check_writes.c  writes: none is applied late; the names and contents of the files */
#ifndef RGKV_TESTS_LOCKS_H
#define RGKV_TESTS_LOCKS_H

#include "tests/sim/sim.h"

/* ---- the phases of a random run, in their order ---- */

void mounts_begin(struct sim *s);      /* Sets s->locks, and starts mounts with random programs and faults. */
void mounts_run_faults(struct sim *s); /* Extends the faults beyond a lease, while the other callers are idle. */
void mounts_run_calm(struct sim *s);   /* The cluster has healed. Mounts still fail at first, and waits are bounded. */
void mounts_end(struct sim *s);        /* Unmounts. No session of a live mount may remain. */
void mounts_free(struct sim_locks *l); /* NULL is allowed. */

/* ---- hooks ---- */

void mounts_event(struct sim *s, const struct sim_event *e); /* SIM_LOCKS */
/* Runs after each command that any replica has applied. */
void mounts_applied(struct sim *s, const struct kv *k, const struct kv_command *c, const struct kv_result *r);

void mount_effect(struct sim_mount *m, const struct client_effect *e); /* CLIENT_DONE, CLIENT_NOTICE */
bool mount_take_effects(struct sim_mount *m);                          /* Those of the locker. False: there was none. */

#endif
