/* The record of `rgkvfs lock --every`: the time at which the last successful run began, in seconds since 1970. It is an
 * extended attribute of the lock file, because the contents of that file belong to the user. */
#ifndef RGKV_FUSE_GUARD_LAST_SUCCESS_H
#define RGKV_FUSE_GUARD_LAST_SUCCESS_H

#include "base/base.h"

#define LAST_SUCCESS_XATTR "user.rgkvfs.last_success"
#define CLOCK_SKEW_S_MAX 300u

/* True if the period of `now_s` needs no run. A record that is slightly in the future counts as a run, because
 * otherwise a machine with a slow clock would repeat a period that the others have finished. A record that is further
 * ahead comes from a wrong clock, and must not block the job until that time. Pure. */
bool last_success_covers(uint64_t last_s, uint32_t period_s, uint64_t now_s);

/* Reopens `fd` with O_PATH for the two functions below, or returns -1 and sets errno. Closing the new descriptor sends
 * nothing to the mount, so a child that has inherited it can exit while the mount is frozen. */
int last_success_open(int fd);
/* These return false and set errno on failure. A missing or malformed record reads as 0. */
MUST_USE bool last_success_read(int file, uint64_t *ret_s);
MUST_USE bool last_success_write(int file, uint64_t wall_s);

#endif
