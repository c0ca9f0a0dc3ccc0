/* A replica that cannot go on with its files halts, and the node's other replicas keep working (P87).
 *
 *     any state ──an error──▶ HALTING ──its disk jobs have ended──▶ REFUSED ──a pause, unless DAMAGED──▶ OPENING
 *
 * This file begins a halt. node/lifecycle.c carries it out, as soon as the present call has returned to node.c. */
#ifndef RGKV_NODE_HALT_H
#define RGKV_NODE_HALT_H

#include "node/health/mend_wait.h"
#include "node/node.h"

struct halt {           /* Kept when the replica's other state is released. */
    bool may_pass;      /* The error may be transient: IO or NO_MEMORY. */
    bool stepped_down;  /* In REPLICA_HALTING: the replica's clients have been refused. */
    uint64_t reopen_us; /* In REPLICA_REFUSED: the time to open the files again. 0: never. */
    uint64_t pause_us;  /* The last pause. It doubles while the errors go on. */
    struct mend_wait mend;
};

/* False if no other node could repair this node's copies. A disk error then ends the process. */
bool halt_is_possible(const struct node *n);
/* Halts the replica after DAMAGED, IO or NO_MEMORY if that is possible; otherwise ends the process. The formatted
 * message follows "group N: " in the log. */
void halt_replica(struct node *n, struct replica *r, enum rgkv_err err, const char *format, ...) PRINTF(4, 5);
/* After an entry has failed. If a bad row was the cause, it halts the replica until a mend, and returns true. */
bool halt_for_mend(struct node *n, struct replica *r);
void halt_to_reopen(struct node *n, struct replica *r); /* Halts the replica without an error. */

#endif
