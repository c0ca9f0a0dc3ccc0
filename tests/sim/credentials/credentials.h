/* Credentials and quotas (rgkvfs-ctrl(5), "invite" and "keys"). *Tenants* are mounts with credentials for one
 * directory. They send requests of every kind, for names inside and outside of it, through the gates of the nodes.
 *
 *   gates.c     the daemon's gate on each simulated machine
 *   admin.c     the directories and the list of keys; their changes while the tenants work
 *   requests.c  what tenants send
 *   tenants.c   the tenants, and the checks of their replies: nothing from outside shows, and a removed key is refused
 *   audit.c     the checks of each applied request: nothing outside changes, and the limit holds
 *   calm.c      after the faults: second keys and lines are confined; the limit is exact, also across a count and a
 *               change of leaders; a removal takes two seconds at most */
#ifndef RGKV_TESTS_SIM_CREDENTIALS_H
#define RGKV_TESTS_SIM_CREDENTIALS_H

#include "tests/sim/sim.h"

/* ---- the phases of a random run, in their order ---- */

void credentials_begin(struct sim *s);    /* Sets s->credentials, makes the files and keys, and adds the callers. */
void credentials_run_calm(struct sim *s); /* The cluster has healed. The tenants go on until credentials_end. */
void credentials_end(struct sim *s);
void credentials_free(struct sim_credentials *z); /* NULL is allowed. */

const uint8_t *credentials_key_for_all(const struct sim *s); /* It may write everywhere, and is never removed. */

/* ---- hooks ---- */

void credentials_event(struct sim *s, const struct sim_event *e); /* SIM_CREDENTIALS */
/* The machine's gate has let a message of the caller through. */
void credentials_admitted(struct sim *s, const struct sim_machine *m, const struct sim_caller *c);
/* These two run around each request that any replica applies. They read from the machine. */
void credentials_before_apply(struct sim *s, struct kv *k, const struct kv_request *q);
void credentials_after_apply(struct sim *s, struct kv *k, const struct kv_request *q);

#endif
