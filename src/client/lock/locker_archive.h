/* Hands the locks of a mount to its successor, whose client has the same id (client/handover.h). */
#ifndef RGKV_CLIENT_LOCK_LOCKER_ARCHIVE_H
#define RGKV_CLIENT_LOCK_LOCKER_ARCHIVE_H

#include "base/archive.h"
#include "client/lock/locker.h"

/* True if no effect is left to take. */
bool locker_can_save(const struct locker *l);
/* When the oldest confirmed renewal was sent, among the leases that protect held locks and are still trusted.
 * UINT64_MAX: there is no such lease. */
uint64_t locker_oldest_confirmed_us(const struct locker *l);
/* Saves locks, claims, sessions and stamps, and changes nothing; or loads them into a locker that has had no input.
 *
 * Waiting calls are not saved: the caller repeats them. Requests in flight count as having no outcome, and flushes
 * begin again. So the cluster need not answer. */
void locker_archive(struct archive *a, struct locker *l);
/* Must follow loading, after the waiting calls were repeated. Until then no claim is updated: an update without their
 * wants would end the claim, and the claim on a removed file cannot be opened again. */
void locker_resume(struct locker *l);

#endif
