/* All verbs of transactions, against a model of rgkv-txn(7). One client sends random transactions on a few names in
 * three top-level names, one at a time. The model predicts each result, and all names are read afterwards.
 *
 *   verbs.c        the client: it draws the lines, and compares results and reads
 *   verbs_model.c  the model */
#ifndef RGKV_TESTS_SIM_TXNS_VERBS_H
#define RGKV_TESTS_SIM_TXNS_VERBS_H

#include "tests/sim/sim.h"

/* Adds the caller, and sets s->verbs. `key` is borrowed; NULL: the caller has the cluster secret. */
void verbs_begin(struct sim *s, const uint8_t *key);
void verbs_run_calm(struct sim *s); /* The cluster has healed. Transactions go on until verbs_end. */
void verbs_end(struct sim *s);
void verbs_free(struct sim_verbs *v); /* NULL is allowed. */

void verbs_event(struct sim *s); /* SIM_VERBS */

#endif
