/* What the mount says about its locks, in .ctrl/error and on its standard error. */
#ifndef RGKV_FUSE_LOCK_REPORT_H
#define RGKV_FUSE_LOCK_REPORT_H

#include "fuse/call/call.h"

void lock_report_loss(struct mount *m, const struct locker_effect *lost);
/* The file is locked locally because the cluster lacks FORMAT_LOCKS. */
void lock_report_old_format(struct mount *m, const struct inode *n);
/* Ends a read that fails because of a lost lock, with ENOLCK. SQLite's unixRead() takes EIO, ENXIO and ERANGE for a
 * corrupt database, which many programs then delete. */
void lock_report_refused_read(struct call *c);

#endif
