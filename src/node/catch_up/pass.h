/* Sends a raft snapshot range by range (P64). The state is the list r->passes. */
#ifndef RGKV_NODE_PASS_H
#define RGKV_NODE_PASS_H

#include "node/node.h"

/* A replica's passes at the last tick, for the parts of the node that may not call this one. */
struct pass_summary {
    bool has_snapshot;
    struct yielding_copy {
        uint64_t member, yields;
    } yielding[MEMBERS_MAX]; /* The running copies that have given a snapshot up for lack of room (P139). */
    unsigned n_yielding;
};

void pass_start(struct node *n, struct replica *r, uint64_t peer, uint64_t table_bytes); /* The size is an estimate. */
void pass_reply(struct node *n, struct replica *r, const struct msg_range_reply *m);
void pass_job_done(struct node *n, struct replica *r, const struct node_input *i);
void pass_tick(struct node *n, struct replica *r);
uint64_t pass_deadline_us(const struct node *n, const struct replica *r);
void pass_free(struct replica *r); /* No job may be reading the table. */

/* Gives the pass's log index, and about how many bytes of rows match, of how many. Returns false if none runs. */
bool pass_status(const struct replica *r, uint64_t peer, uint64_t *ret_index, uint64_t *ret_done_bytes,
                 uint64_t *ret_total_bytes);
uint64_t pass_index(const struct replica *r); /* Index of the oldest pass. UINT64_MAX: none. */
bool pass_reads(const struct replica *r);     /* True if a job reads the table. */

#endif
