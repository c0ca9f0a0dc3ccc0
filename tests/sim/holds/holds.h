/* Holds (P154). Three mounts write values in parts, while all mounts read them, and a fourth replaces them, appends to
 * them, renames them and names them in transactions. Nobody may see a part of a value or a mixture of two.
 *
 *   checks.c     the values, the checks, and the reasons for which a hold may have lapsed
 *   workers.c    the mounts' programs, and the phases of a random run
 *   scenarios.c  fail-overs, a dead writer and busy writers */
#ifndef RGKV_TESTS_SIM_HOLDS_HOLDS_H
#define RGKV_TESTS_SIM_HOLDS_HOLDS_H

#include "tests/sim/sim.h"

/* ---- the phases of a random run, in their order ---- */

void holders_begin(struct sim *s);      /* Adds the callers, and sets s->holds. */
void holders_run_calm(struct sim *s);   /* Checks that nobody starves. The work continues until holders_end(). */
void holders_end(struct sim *s);        /* Checks that all calls end, and reads every file. */
void holders_free(struct sim_holds *z); /* NULL is allowed. */

/* ---- hooks ---- */

void holders_event(struct sim *s, const struct sim_event *e); /* SIM_HOLDS */
void holders_applied(struct sim *s, unsigned machine, const struct kv *k, const struct kv_command *c,
                     const struct kv_result *r);
void holders_elected(struct sim *s, unsigned machine, uint64_t gid);
void holders_check_snapshot(struct sim *s, uint64_t id);
bool holders_check_export(struct sim *s, struct bytes path, struct bytes contents); /* False: it is another file. */

#endif
