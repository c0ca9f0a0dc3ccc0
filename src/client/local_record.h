/* Backoff for local reads (V14) and extent reads (V17). A read is a *loss* if its fallback answers first: the leader
 * for a local read, the node for an extent read.
 *
 * Each loss adds to a *debt*, and each success reduces the debt a little. At the highest debt the reads pause. The
 * debt outlasts the pause, so one more loss begins a pause of twice the length. */
#ifndef RGKV_CLIENT_LOCAL_RECORD_H
#define RGKV_CLIENT_LOCAL_RECORD_H

#include "base/base.h"

#define LOCAL_BYTES_PER_US 25u  /* A timeout grows with the size of the read, at this transfer rate. */
#define LOCAL_QUEUED_US 200000u /* The longest timeout, for a read that waits while other reads end. */

struct local_record {
    unsigned debt;
    uint64_t lost_us;  /* The time of the last loss. */
    uint64_t pause_us; /* The length of the last pause. */
    uint64_t paused_until_us;
};

void local_record_win(struct local_record *record);
void local_record_loss(struct local_record *record, uint64_t sent_us, uint64_t now_us);

#endif
