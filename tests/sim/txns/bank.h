/* Transactions. Three clients transfer amounts between accounts in different shards, and read the accounts meanwhile.
 *
 *   books.c      the accounts and transfers, and the checks of what is read
 *   tellers.c    the clients, and the faults that aim at the steps of two-phase commit
 *   scenarios.c  the hard cases, X1 and so on */
#ifndef RGKV_TESTS_SIM_TXNS_BANK_H
#define RGKV_TESTS_SIM_TXNS_BANK_H

#include "kv/scan/protocol.h"
#include "tests/sim/sim.h"

/* ---- the phases of a random run, in their order ---- */

void bank_begin(struct sim *s);     /* Adds the callers, and sets s->bank. */
void bank_run_calm(struct sim *s);  /* The cluster has healed. Transfers go on until bank_end. */
void bank_end(struct sim *s);       /* Checks that all transactions end, and reads every book. */
void bank_free(struct sim_bank *b); /* NULL is allowed. */

/* ---- hooks ---- */

void bank_event(struct sim *s, const struct sim_event *e); /* SIM_BANK */
void bank_done(struct sim *s, struct sim_caller *c, struct sim_op *o, const struct client_effect *e);
void bank_frame_sent(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p);
void bank_check_snapshot(struct sim *s, uint64_t id);
uint64_t bank_moment(struct sim *s); /* It follows all that has been seen so far. */
/* Checks a whole file of an export that began at that moment. False: it is no account. */
bool bank_check_export(struct sim *s, uint64_t began_at, const struct scan_entry *e);

#endif
