/* Sends raft snapshots to other members. The state is the list r->outgoing. */
#ifndef RGKV_NODE_TRANSFER_H
#define RGKV_NODE_TRANSFER_H

#include "node/node.h"

#define TRANSFER_GIVE_UP_US 30000000u /* A transfer without progress ends after this time. */

struct transfer_status {
    uint64_t index;       /* Log index of the snapshot. */
    uint64_t sent_bytes;  /* Bytes of rows that the member has acknowledged. */
    uint64_t total_bytes; /* The estimated size of the snapshot, or 0. Later deletions do not lower it. */
};

bool transfer_status(const struct replica *r, uint64_t peer, struct transfer_status *ret_s); /* False: none runs. */
void transfer_start(struct node *n, struct replica *r, uint64_t peer);
uint64_t transfer_index(const struct replica *r); /* Index of the oldest snapshot in flight. UINT64_MAX: none. */
bool transfer_reads(const struct replica *r);     /* True if a job reads the table, which must then stay open. */
bool transfer_read_done(struct node *n, struct replica *r, uint64_t job); /* True if that ended a dropped transfer. */
void transfer_ack(struct node *n, struct replica *r, const struct msg *m);
void transfer_tick(struct node *n, struct replica *r);
uint64_t transfer_deadline_us(const struct node *n, const struct replica *r);
void transfer_free(struct replica *r); /* No job may be reading the table. */

#endif
