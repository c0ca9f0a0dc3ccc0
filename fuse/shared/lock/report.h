/* What the mount says about its locks: to programs, in .ctrl/error and on its standard error. */
#ifndef RGKV_FUSE_LOCK_REPORT_H
#define RGKV_FUSE_LOCK_REPORT_H

#include "fuse/core/call/call.h"

void lock_reply_conflict(fuse_req_t req, const struct lock *held);    /* Answers F_GETLK. */
void lock_reply_outcome(struct call *c, const struct lock_result *r); /* Ends the call with the result's errno, or 0. */
void lock_report_loss(struct mount *m, const struct locker_effect *lost);
/* Ends a read that fails because of a lost lock, with ENOLCK. SQLite's unixRead() takes EIO, ENXIO and ERANGE for a
 * corrupt database, which many programs then delete. */
void lock_report_refused_read(struct call *c);

#endif
