#include "kv/lock/range_set.h"

#include "base/array.h"

void lock_range_put(struct buf *out, struct lock_range range)
{
    buf_put_le64(out, range.first);
    buf_put_le64(out, range.last);
    buf_put_u8(out, (uint8_t)range.type);
}

struct lock_range lock_range_read(struct reader *r)
{
    struct lock_range range = {.first = read_le64(r)};
    range.last = read_le64(r);
    uint8_t type = read_u8(r);
    bool is_mapping = lock_range_is_mapping(range) && range.last == LOCK_MAPPING;
    r->ok &= range.first <= range.last && (range.last <= LOCK_FLOCK || is_mapping);
    r->ok &= type >= LOCK_SHARED && type <= LOCK_EXCLUSIVE;
    range.type = r->ok ? (enum lock_type)type : LOCK_NONE;
    return range;
}

void range_set_release(struct range_set *s)
{
    mem_free(s->ranges);
    *s = (struct range_set){0};
}

/* Leaves the set empty, with room for `n` ranges. */
static void reserve(struct range_set *s, size_t n)
{
    range_set_release(s);
    s->ranges = mem_alloc(MAX(n, 1) * sizeof(*s->ranges));
}

/* The range lies behind all others. */
static void append(struct range_set *s, struct lock_range range)
{
    struct lock_range *before = s->n ? &s->ranges[s->n - 1] : NULL;
    if (range.type == LOCK_NONE)
        return;
    if (before && before->type == range.type && before->last + 1 == range.first)
        before->last = range.last;
    else
        s->ranges[s->n++] = range;
}

void range_set_copy(struct range_set *to, const struct range_set *from)
{
    reserve(to, from->n);
    for (unsigned i = 0; i < from->n; i++)
        append(to, from->ranges[i]);
}

bool range_set_equal(const struct range_set *a, const struct range_set *b)
{
    bool equal = a->n == b->n;
    for (unsigned i = 0; equal && i < a->n; i++) {
        const struct lock_range *x = &a->ranges[i], *y = &b->ranges[i];
        equal = x->first == y->first && x->last == y->last && x->type == y->type;
    }
    return equal;
}

/* The index of the first range that ends at or behind `position`. */
static unsigned search(const struct range_set *s, uint64_t position)
{
    return ARRAY_SEARCH(s->ranges, s->n, last, position);
}

/* The range or gap that begins at `position`. Positions must grow from call to call with the same `cursor`. */
static struct lock_range stretch_at(const struct range_set *s, unsigned *cursor, uint64_t position)
{
    while (*cursor < s->n && s->ranges[*cursor].last < position)
        ++*cursor;
    if (*cursor == s->n)
        return (struct lock_range){position, LOCK_MAPPING, LOCK_NONE};
    const struct lock_range *next = &s->ranges[*cursor];
    if (next->first > position)
        return (struct lock_range){position, next->first - 1, LOCK_NONE};
    return (struct lock_range){position, next->last, next->type};
}

static void combine(struct range_set *s, const struct range_set *other, bool stronger)
{
    struct range_set result = {0};
    unsigned cursor = 0, other_cursor = 0;
    reserve(&result, 2 * ((size_t)s->n + other->n));
    for (uint64_t position = 0; position <= LOCK_MAPPING;) {
        struct lock_range a = stretch_at(s, &cursor, position), b = stretch_at(other, &other_cursor, position);
        uint64_t last = MIN(a.last, b.last);
        append(&result, (struct lock_range){position, last, stronger ? MAX(a.type, b.type) : MIN(a.type, b.type)});
        position = last + 1;
    }
    range_set_release(s);
    *s = result;
}

void range_set_raise(struct range_set *s, struct lock_range range) { combine(s, &(struct range_set){&range, 1}, true); }

void range_set_intersect(struct range_set *s, const struct range_set *limit) { combine(s, limit, false); }

void range_set_lower(struct range_set *s, struct lock_range range)
{
    struct lock_range room[3];
    struct range_set limit = {.ranges = room};
    if (range.first > 0)
        append(&limit, (struct lock_range){0, range.first - 1, LOCK_EXCLUSIVE});
    append(&limit, range);
    if (range.last < LOCK_MAPPING)
        append(&limit, (struct lock_range){range.last + 1, LOCK_MAPPING, LOCK_EXCLUSIVE});
    combine(s, &limit, false);
}

bool range_set_covers(const struct range_set *s, struct lock_range range)
{
    unsigned cursor = search(s, range.first);
    for (uint64_t position = range.first; position <= range.last;) {
        struct lock_range stretch = stretch_at(s, &cursor, position);
        if (stretch.type < range.type)
            return false;
        position = stretch.last + 1;
    }
    return true;
}

const struct lock_range *range_set_conflict(const struct range_set *s, struct lock_range range)
{
    for (unsigned i = search(s, range.first); i < s->n && s->ranges[i].first <= range.last; i++)
        if (lock_ranges_conflict(s->ranges[i], range))
            return &s->ranges[i];
    return NULL;
}

void range_set_put(struct buf *out, const struct range_set *s)
{
    buf_put_le32(out, s->n);
    for (unsigned i = 0; i < s->n; i++)
        lock_range_put(out, s->ranges[i]);
}

void range_set_read(struct reader *r, unsigned n_max, struct range_set *s)
{
    uint32_t n = read_le32(r);
    r->ok &= n <= n_max && n <= r->rest.len / LOCK_RANGE_BYTES;
    reserve(s, r->ok ? n : 0);
    for (uint32_t i = 0; r->ok && i < n; i++) {
        struct lock_range range = lock_range_read(r);
        r->ok &= s->n == 0 || s->ranges[s->n - 1].last < range.first;
        if (r->ok)
            append(s, range);
    }
    if (!r->ok)
        range_set_release(s);
}
