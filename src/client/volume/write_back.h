/* Write-back of mapped pages that is acknowledged before the volume's queue can take it (V10).
 *
 * A program cannot exit while its pages are being written back. So when the queue stalls, a waiting write-back is
 * *accepted*: the kernel gets its reply, but the call stays among the waiting calls. Accepted calls run in their order,
 * and before all other calls. */
#ifndef RGKV_CLIENT_VOLUME_WRITE_BACK_H
#define RGKV_CLIENT_VOLUME_WRITE_BACK_H

#include "client/volume/volume.h"

#define WRITE_BACK_BYTES_MAX (64u << 20) /* The limit for accepted data. Further calls wait without a result. */
#define WRITE_BACK_STALL_US 1000000u     /* The queue *stalls* when it has stored nothing for this long. */

struct call;

struct write_back {
    uint64_t bytes; /* The data of all accepted calls. */
    unsigned n_calls;
    unsigned n_lost; /* Accepted calls that were never queued, because the mount has lost its ownership. */
    bool stalled;
    bool blocked; /* An accepted call has had to wait in this pass. */
};

void write_back_watch_queue(struct volume *v, bool is_confirmed); /* Updates `stalled`, and wakes waiting calls. */
uint64_t write_back_deadline_us(const struct volume *v);          /* UINT64_MAX: none. */
bool write_back_may_accept(const struct volume *v, const struct call *c);
void write_back_accept(struct volume *v, struct call *c);
void write_back_remove(struct volume *v, const struct call *c);       /* An accepted call has ended. */
bool write_back_delays(const struct volume *v, const struct call *c); /* True: the call must not run yet. */
void write_back_failed(struct volume *v, enum rgkv_err err);          /* Gives up the volume's ownership. */

#endif
