/* The end of lock sessions in the root (kv/lock/fence.h).
 *
 *     a session is ending ──KV_LOCK_BAR──▶ every shard of the cluster ──all have replied──▶ KV_LOCK_BARRED, own log
 *
 * Sessions of one client and epoch share the work. A new leader begins again from the sessions that are ending. */
#ifndef RGKV_NODE_BARS_H
#define RGKV_NODE_BARS_H

#include "node/node.h"

#define BAR_JOBS_MAX 16u /* Further epochs wait for one of these to end. */

struct bars {
    struct bar_job *jobs[BAR_JOBS_MAX];
    unsigned n;
    uint64_t endings; /* leases.endings at the last search for sessions. */
};

void bars_tick(struct node *n, struct replica *r); /* After leases_update(). */
uint64_t bars_deadline_us(const struct node *n, const struct replica *r);
void bars_step_down(struct node *n, struct replica *r);

#endif
