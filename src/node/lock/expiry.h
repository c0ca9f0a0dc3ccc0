/* The leader ends the lock sessions of silent mounts. Renewals may be waiting in its sockets, or for their read round,
 * when it notices the silence. So it lets them go first:
 *
 *     IDLE ──a lease is due──▶ NOTICED ──a later tick──▶ CONFIRMING ──a read round──▶ KV_LOCK_EXPIRE, if still due */
#ifndef RGKV_NODE_EXPIRY_H
#define RGKV_NODE_EXPIRY_H

#include "node/node.h"

enum expiry_step { EXPIRY_IDLE, EXPIRY_NOTICED, EXPIRY_CONFIRMING };

struct expiry { /* {0} at each change of role. */
    enum expiry_step step;
    uint64_t noticed_us;  /* On the lease clock. Only leases that were due then can expire. */
    uint64_t deadline_us; /* EXPIRY_NOTICED: the time of the later tick. */
    uint64_t barrier;     /* EXPIRY_CONFIRMING: see reads_barrier(). */
};

void expiry_tick(struct node *n, struct replica *r);         /* After leases_update(). */
void expiry_reads_served(struct node *n, struct replica *r); /* After reads_serve(). */
uint64_t expiry_deadline_us(const struct node *n, const struct replica *r);
void expiry_step_down(struct node *n, struct replica *r);

#endif
