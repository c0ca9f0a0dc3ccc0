/* A set of bytes of a file, kept in its stored form: le32 from and le32 to of each interval. The intervals are sorted,
 * and neither overlap nor touch. An empty buffer is the empty set. The module is pure. */
#ifndef RGKV_STORE_EXTENTS_INTERVALS_H
#define RGKV_STORE_EXTENTS_INTERVALS_H

#include "base/bytes.h"

struct interval {
    uint32_t from, to; /* [from, to) */
};

size_t intervals_count(struct bytes set);
struct interval intervals_at(struct bytes set, size_t i);
uint64_t intervals_bytes(struct bytes set);
bool intervals_overlap(struct bytes set, struct interval v);
void intervals_add(struct buf *set, struct interval v);
MUST_USE bool intervals_remove(struct buf *set, struct interval v); /* False: the set lacks a byte, and is unchanged. */

#endif
