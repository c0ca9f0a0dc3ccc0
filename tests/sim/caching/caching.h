/* Clients that cache under read leases. In a run with caches all workloads have them, and their own checks apply.
 * Some of those runs also have *readers*: clients that read a small tree all the time and change it now and then. Each
 * of their answers is compared with the history of the store.
 *
 *   reader.c     one such client, with a model of the kernel's cache
 *   answers.c    the history, and the check
 *   workload.c   random reads, changes and outages
 *   scenarios.c  directed runs, D1 and so on */
#ifndef RGKV_TESTS_CACHING_H
#define RGKV_TESTS_CACHING_H

#include "tests/sim/sim.h"

void caching_give_cache(struct sim *s, struct sim_caller *c); /* Of a drawn size, or none. */

/* ---- the phases of a random run, in their order ---- */

void readers_begin(struct sim *s);    /* Sets s->readers. */
void readers_run_calm(struct sim *s); /* The cluster has healed. Readers still fail, and writers' waits are bounded. */
void readers_end(struct sim *s);      /* They give their leases back. */
void readers_free(struct sim_readers *all); /* NULL is allowed. */

/* ---- hooks ---- */

void readers_event(struct sim *s, const struct sim_event *e); /* SIM_READERS */
/* Runs after each request that any replica has applied. It reads from the machine. */
void readers_applied(struct sim *s, struct kv *k, const struct kv_request *q, const struct kv_result *r);
void reader_effect(struct sim_reader *r, const struct client_effect *e); /* CLIENT_DONE, CLIENT_RECALL */

#endif
