#include "rows/gaps.h"

#include "base/array.h"

static size_t gap_bytes(const struct gap *gap) { return sizeof(*gap) + gap->from.len + gap->to.len; }

static struct gap gap_of(struct bytes from, struct bytes to, int64_t credit)
{
    uint8_t *keys = mem_alloc(from.len + to.len);
    memcpy(keys, from.data, from.len);
    memcpy(keys + from.len, to.data, to.len);
    return (struct gap){bytes_of(keys, from.len), bytes_of(keys + from.len, to.len), keys, credit};
}

/* The index of the first gap that ends after the key. */
static unsigned index_after(const struct gaps *g, struct bytes key)
{
    unsigned low = 0, high = g->n;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (bytes_cmp(g->list[middle].to, key) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The caller frees the keys. */
static struct gap take(struct gaps *g, unsigned at)
{
    struct gap gap = g->list[at];
    g->bytes -= gap_bytes(&gap);
    array_remove(g->list, &g->n, sizeof(gap), at);
    return gap;
}

/* Takes the keys. Eviction by age would make a listing with too many gaps evict each before its next use. */
static void insert(struct gaps *g, struct gap gap)
{
    if (gap.credit < GAP_STEPS || bytes_cmp(gap.from, gap.to) >= 0) {
        mem_free(gap.keys);
        return;
    }
    while (g->n && g->bytes + gap_bytes(&gap) > GAPS_BYTES_MAX)
        mem_free(take(g, ++g->evictions * 0x9e3779b9u % g->n).keys);
    unsigned at = index_after(g, gap.from);
    g->list = array_insert(g->list, &g->n, sizeof(gap), at);
    g->list[at] = gap;
    g->bytes += gap_bytes(&gap);
}

void gaps_clear(struct gaps *g)
{
    while (g->n)
        mem_free(g->list[--g->n].keys);
    mem_free(g->list);
    *g = (struct gaps){0};
}

const struct gap *gaps_find(const struct gaps *g, struct bytes key)
{
    unsigned at = index_after(g, key);
    return at < g->n ? &g->list[at] : NULL;
}

void gaps_add(struct gaps *g, struct bytes from, struct bytes to, int64_t credit)
{
    unsigned first = index_after(g, from), end;
    int64_t highest = 0;
    first -= first && bytes_eq(g->list[first - 1].to, from);
    for (end = first; end < g->n && bytes_cmp(g->list[end].from, to) <= 0; end++) {
        const struct gap *old = &g->list[end];
        from = bytes_cmp(old->from, from) < 0 ? old->from : from;
        to = bytes_cmp(old->to, to) > 0 ? old->to : to;
        highest = MAX(highest, old->credit);
    }
    struct gap joined = gap_of(from, to, highest + credit);
    while (end > first)
        mem_free(take(g, --end).keys);
    insert(g, joined);
}

/* Either part may have all the deletions, so both inherit the credit. */
void gaps_split(struct gaps *g, struct bytes key)
{
    unsigned at = index_after(g, key);
    if (at == g->n || bytes_cmp(key, g->list[at].from) < 0)
        return;
    struct gap old = take(g, at);
    struct buf next = {0};
    buf_put(&next, key);
    buf_put_u8(&next, 0);
    insert(g, gap_of(old.from, key, old.credit - GAP_STEPS));
    insert(g, gap_of(buf_bytes(&next), old.to, old.credit - GAP_STEPS));
    buf_release(&next);
    mem_free(old.keys);
}
