/* Checks and executes the lines that one shard has of a transaction. `q` is a valid KV_TXN, or stands for one. */
#ifndef RGKV_KV_TXN_LINES_H
#define RGKV_KV_TXN_LINES_H

#include "kv/txn/reserve.h"
#include "kv/usage/limits.h"

enum txn_role {
    TXN_ALONE,       /* The lines are executed in the same command. */
    TXN_COORDINATOR, /* They are executed later, so the check fills `reserved`. */
    TXN_PARTICIPANT, /* The same, and the check reports change facts for what they will change. */
};

/* If the result is OK, no line should fail while the reservations hold. ABORTED: a reservation or an open rename is in
 * the way. MOVING: the claims on a renamed file are being recalled. The caller frees `reserved` in any case. During a
 * probe (kv/cold.c) it changes nothing, and its result has no meaning. */
struct txn_result txn_check(struct kv *k, const struct kv_request *q, enum txn_role role,
                            struct reservations *reserved);
struct txn_result txn_check_fence(struct kv *k, const struct kv_request *q); /* OK or FENCED. */

/* These follow a check that has passed. A line that fails is noted for kv_txn_failures(). */
MUST_USE struct txn_result txn_execute(struct kv *k, const struct kv_request *q,
                                       enum limit_reply reply);                    /* An error changes nothing. */
MUST_USE struct txn_result txn_rehearse(struct kv *k, const struct kv_request *q); /* It executes and undoes them. */
/* Other shards have executed their lines, so nothing can be undone. A line that fails is left out. */
void txn_execute_committed(struct kv *k, const struct kv_request *q);

#endif
