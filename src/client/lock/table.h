/* The locks that the programs of one mount hold on one file, with the rules of Linux (fcntl(2), flock(2)). An owner's
 * new lock merges with, splits, upgrades or downgrades its older ones. Pure.
 *
 * An operation takes logarithmic time in the number of locks and owners, for each lock that it changes. */
#ifndef RGKV_CLIENT_LOCK_TABLE_H
#define RGKV_CLIENT_LOCK_TABLE_H

#include "kv/lock/range_set.h"

struct lock {
    struct lock_range range; /* Bytes, or the position LOCK_FLOCK alone. LOCK_NONE unlocks. */
    uint64_t owner;          /* A process; for flock and OFD locks an open file. */
    uint64_t handle;         /* The open file that it was taken through. */
    uint32_t pid;
    uint64_t since_us; /* When it was granted. */
};

struct lock_table;
struct lock_table *lock_table_new(void);
void lock_table_free(struct lock_table *t);

unsigned lock_table_count(const struct lock_table *t);
bool lock_table_has_owner(const struct lock_table *t, uint64_t owner);

/* Results are valid until the next change. NULL: there is none. */
const struct lock *lock_table_conflict(const struct lock_table *t, const struct lock *want);     /* Of another owner. */
const struct lock *lock_table_conflict_any(const struct lock_table *t, struct lock_range range); /* Of any owner. */
const struct lock *lock_table_own(const struct lock_table *t, const struct lock *want); /* Overlaps; same owner. */

/* Locks or unlocks; no lock of another owner may conflict. The count grows by at most two. */
void lock_table_set(struct lock_table *t, const struct lock *want);
/* True if `want` lies strictly inside one lock of its owner, so that unlocking it makes two. */
bool lock_table_splits(const struct lock_table *t, const struct lock *want);
void lock_table_close(struct lock_table *t, uint64_t owner);    /* Unlocks the owner's bytes, but not its flock. */
void lock_table_release(struct lock_table *t, uint64_t handle); /* Unlocks all that was taken through the handle. */

/* Calls `visit` for each lock, ordered by first position, until it returns false. It must not change the table. */
void lock_table_each(const struct lock_table *t, bool (*visit)(const struct lock *l, void *arg), void *arg);

#endif
