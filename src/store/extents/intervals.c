#include "store/extents/intervals.h"

#define INTERVAL_BYTES 8u

size_t intervals_count(struct bytes set) { return set.len / INTERVAL_BYTES; }

struct interval intervals_at(struct bytes set, size_t i)
{
    ASSERT(i < intervals_count(set));
    const uint8_t *at = set.data + i * INTERVAL_BYTES;
    return (struct interval){(uint32_t)le_read(at, 4), (uint32_t)le_read(at + 4, 4)};
}

uint64_t intervals_bytes(struct bytes set)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < intervals_count(set); i++)
        bytes += intervals_at(set, i).to - intervals_at(set, i).from;
    return bytes;
}

/* Returns the first interval that ends at `offset` or later. */
static size_t first_reaching(struct bytes set, uint64_t offset)
{
    size_t low = 0, high = intervals_count(set);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (intervals_at(set, middle).to < offset)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

bool intervals_overlap(struct bytes set, struct interval v)
{
    size_t i = first_reaching(set, (uint64_t)v.from + 1);
    return i < intervals_count(set) && intervals_at(set, i).from < v.to;
}

static void insert(struct buf *set, size_t i, struct interval v)
{
    if (v.from == v.to)
        return;
    buf_grow(set, INTERVAL_BYTES);
    uint8_t *at = set->data + i * INTERVAL_BYTES;
    memmove(at + INTERVAL_BYTES, at, set->len - (i + 1) * INTERVAL_BYTES);
    le_write(at, v.from, 4);
    le_write(at + 4, v.to, 4);
}

static struct interval take(struct buf *set, size_t i)
{
    struct interval v = intervals_at(buf_bytes(set), i);
    uint8_t *at = set->data + i * INTERVAL_BYTES;
    set->len -= INTERVAL_BYTES;
    memmove(at, at + INTERVAL_BYTES, set->len - i * INTERVAL_BYTES);
    return v;
}

void intervals_add(struct buf *set, struct interval v)
{
    size_t i = first_reaching(buf_bytes(set), v.from);
    while (i < intervals_count(buf_bytes(set)) && intervals_at(buf_bytes(set), i).from <= v.to) {
        struct interval old = take(set, i);
        v = (struct interval){MIN(v.from, old.from), MAX(v.to, old.to)};
    }
    insert(set, i, v);
}

bool intervals_remove(struct buf *set, struct interval v)
{
    size_t i = first_reaching(buf_bytes(set), v.to);
    if (i == intervals_count(buf_bytes(set)) || intervals_at(buf_bytes(set), i).from > v.from)
        return false;
    struct interval old = take(set, i);
    insert(set, i, (struct interval){v.to, old.to});
    insert(set, i, (struct interval){old.from, v.from});
    return true;
}
