/* A leader logs for how long a session has been silent, so that a change of leader or a move does not begin the count
 * again (P42). Sessions that are renewed in time cost no entry.
 *
 *     renewed ──a renewal is overdue──▶ logged as silent, again twice a second until LEASE_EXPIRY_US
 *        ▲                                   │ a renewal arrives, and waits
 *        └────── it is confirmed ◀── logged as 0
 *
 * No renewal is confirmed from the proposal of a silence until a 0 is applied. So the logged silence is never longer
 * than the real one, whichever entries a later leader has. */
#ifndef RGKV_NODE_SILENCES_H
#define RGKV_NODE_SILENCES_H

#include "kv/lock/state.h"
#include "node/lock/leases.h"
#include "node/node.h"

/* The silence by the leader's clock: 0 until a renewal is overdue, and at most LEASE_EXPIRY_US. */
uint32_t silences_measure_us(const struct leases *l, const struct lease *lease);
void silences_tick(struct node *n, struct replica *r); /* After leases_update(). */
uint64_t silences_deadline_us(const struct replica *r);
/* A renewal of this live session has passed its read round. False: it must not be confirmed yet, and the caller calls
 * silences_tick(), and tries again after the next run of entries. */
bool silences_admit(struct node *n, struct replica *r, const struct lock_session *s);

#endif
