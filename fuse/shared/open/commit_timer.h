/* The timers of open files. They store the writes of a writer that pauses, store new files, end holds, and time out the
 * calls that wait for accepted data. */
#ifndef RGKV_FUSE_COMMIT_TIMER_H
#define RGKV_FUSE_COMMIT_TIMER_H

#include "fuse/core/call/call.h"

/* Records that the call has changed the pending batch. Written data is committed after a second without changes. */
void commit_schedule(struct handle *h, const struct call *c);
/* Starts the timers, if the handle has writes or a hold. */
void commit_when_idle(struct handle *h);
void commit_end_holds(struct mount *m); /* Ends the open holds before an upgrade in place or an unmount. */
/* True if the handle's writer has done nothing for a second. */
bool commit_writer_pauses(const struct handle *h);

#endif
