/* A set of locked positions in one file: sorted, disjoint ranges, each shared or exclusive.
 *
 * Positions 0 to LOCK_BYTE_LAST are the bytes that fcntl(2) locks. flock(2) locks the single position LOCK_FLOCK, so
 * the two kinds never conflict. A mount holds LOCK_MAPPING (FORMAT_RECOVERY) while it maps a file that other mounts
 * lock, too. That position is no part of lock_everything and has no neighbour, so older mounts never get it. */
#ifndef RGKV_KV_LOCK_RANGE_SET_H
#define RGKV_KV_LOCK_RANGE_SET_H

#include "base/bytes.h"

#define LOCK_BYTE_LAST ((uint64_t)INT64_MAX)
#define LOCK_FLOCK (LOCK_BYTE_LAST + 1)
#define LOCK_MAPPING (LOCK_FLOCK + 2)

/* A stronger type is a larger number. */
enum lock_type { LOCK_NONE, LOCK_SHARED, LOCK_EXCLUSIVE };

struct lock_range {
    uint64_t first, last; /* Both are included. */
    enum lock_type type;
};
#define LOCK_RANGE_BYTES 17u

static inline struct lock_range lock_everything(enum lock_type type)
{
    return (struct lock_range){0, LOCK_FLOCK, type};
}
static inline struct lock_range lock_mapping(enum lock_type type)
{
    return (struct lock_range){LOCK_MAPPING, LOCK_MAPPING, type};
}
static inline bool lock_range_is_mapping(struct lock_range range) { return range.first == LOCK_MAPPING; }
static inline bool lock_ranges_overlap(struct lock_range a, struct lock_range b)
{
    return a.first <= b.last && b.first <= a.last;
}
static inline bool lock_ranges_conflict(struct lock_range a, struct lock_range b)
{
    return a.type && b.type && MAX(a.type, b.type) == LOCK_EXCLUSIVE && lock_ranges_overlap(a, b);
}
void lock_range_put(struct buf *out, struct lock_range range);
struct lock_range lock_range_read(struct reader *r); /* Clears r->ok if the range is malformed or LOCK_NONE. */

/* {0} is empty. Neighbours of the same type are merged, and no range is LOCK_NONE. */
struct range_set {
    struct lock_range *ranges;
    unsigned n;
};
void range_set_release(struct range_set *s); /* Leaves it empty. */
void range_set_copy(struct range_set *to, const struct range_set *from);
bool range_set_equal(const struct range_set *a, const struct range_set *b);

void range_set_raise(struct range_set *s, struct lock_range range); /* Those positions get at least that type. */
void range_set_lower(struct range_set *s, struct lock_range range); /* Those positions get at most that type. */
void range_set_intersect(struct range_set *s, const struct range_set *limit); /* Each position gets the weaker type. */

bool range_set_covers(const struct range_set *s, struct lock_range range); /* All positions have at least that type. */
static inline bool range_set_has_mapping(const struct range_set *s)
{
    return s->n && lock_range_is_mapping(s->ranges[s->n - 1]);
}
/* The first range that conflicts, valid until the next change; or NULL. */
const struct lock_range *range_set_conflict(const struct range_set *s, struct lock_range range);

void range_set_put(struct buf *out, const struct range_set *s); /* le32 count, then the ranges. */
/* Replaces *s. Clears r->ok, and leaves *s empty, if the ranges are unordered or more than `n_max`. */
void range_set_read(struct reader *r, unsigned n_max, struct range_set *s);

#endif
