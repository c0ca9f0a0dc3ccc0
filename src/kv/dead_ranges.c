#include "kv/dead_ranges.h"

#include <utlist.h>

static bool is_listed_kind(uint8_t kind)
{
    return kind == QUEUE_GENERATION || kind == QUEUE_VALUE || kind == QUEUE_SHARED || kind == QUEUE_CUT;
}

static struct dead_generation *find_generation(const struct dead_ranges *d, uint32_t shard, uint64_t generation)
{
    const struct dead_generation_key key = {shard, generation};
    struct dead_generation *g;
    HASH_FIND(hh, d->generations, &key, sizeof(key), g);
    return g;
}

static struct dead_generation *generation_of(struct dead_ranges *d, uint32_t shard, uint64_t generation)
{
    struct dead_generation *g = find_generation(d, shard, generation);
    if (g)
        return g;
    g = mem_zalloc(sizeof(*g));
    g->key = (struct dead_generation_key){shard, generation};
    HASH_ADD(hh, d->generations, key, sizeof(g->key), g);
    return g;
}

/* Returns NULL unless the item is listed and not collected. */
static struct dead_range *find_range(const struct dead_ranges *d, uint32_t shard, const struct queue_item *i)
{
    const struct dead_generation *g = is_listed_kind(i->kind) ? find_generation(d, shard, i->generation) : NULL;
    struct dead_range *r = g ? g->ranges : NULL;
    while (r && (r->is_collected || r->kind != i->kind || r->due_us != i->due_us))
        r = r->next_of_generation;
    return r;
}

static struct dead_range range_of(const struct queue_item *i, struct bytes value)
{
    struct reader v = reader_of(value);
    struct dead_range r = {.kind = i->kind, .end_chunk = UINT32_MAX, .due_us = i->due_us};
    if (i->kind == QUEUE_SHARED)
        r.revision = read_le64(&v);
    if (i->kind == QUEUE_CUT) {
        r.first_chunk = i->chunk;
        r.end_chunk = read_le32(&v);
        r.revision = i->revision;
    }
    return r;
}

void dead_ranges_queued(struct dead_ranges *d, uint32_t shard, const struct queue_item *i, struct bytes value,
                        uint64_t time_us)
{
    if (!is_listed_kind(i->kind) || d->n == DEAD_RANGES_MAX)
        return;
    struct dead_generation *g = generation_of(d, shard, i->generation);
    if (g->n_ranges == GENERATION_DEAD_RANGES_MAX)
        return;
    struct dead_range *r = mem_alloc(sizeof(*r));
    *r = range_of(i, value);
    r->generation = g;
    r->listed_us = time_us;
    r->serial = ++d->last_serial;
    DL_APPEND(d->all, r);
    DL_APPEND2(g->ranges, r, prev_of_generation, next_of_generation);
    d->n++;
    g->n_ranges++;
    if (!d->unmeasured)
        d->unmeasured = r;
}

void dead_ranges_remove(struct dead_ranges *d, struct dead_range *r)
{
    struct dead_generation *g = r->generation;
    if (d->unmeasured == r)
        d->unmeasured = r->next;
    DL_DELETE(d->all, r);
    DL_DELETE2(g->ranges, r, prev_of_generation, next_of_generation);
    d->n--;
    g->bytes -= r->bytes;
    mem_free(r);
    if (--g->n_ranges)
        return;
    HASH_DEL(d->generations, g);
    mem_free(g);
}

/* A restored file needs its shared rows again. So the sizes of all QUEUE_SHARED ranges of the generation become 0,
 * whichever of them was expected to free those rows. */
void dead_ranges_unqueued(struct dead_ranges *d, uint32_t shard, const struct queue_item *i)
{
    struct dead_range *returned = find_range(d, shard, i);
    if (!returned)
        return;
    for (struct dead_range *r = returned->generation->ranges; r; r = r->next_of_generation) {
        if (r->kind != QUEUE_SHARED)
            continue;
        r->generation->bytes -= r->bytes;
        r->bytes = 0;
    }
    dead_ranges_remove(d, returned);
}

void dead_ranges_collected(struct dead_ranges *d, uint32_t shard, const struct queue_item *i)
{
    struct dead_range *r = find_range(d, shard, i);
    if (!r)
        return;
    r->is_collected = true;
    LL_PREPEND2(d->collected, r, next_collected);
}

void dead_ranges_save_begins(struct dead_ranges *d)
{
    ASSERT(!d->saving);
    d->saving = d->collected;
    d->collected = NULL;
    d->handovers += d->saving != NULL;
}

void dead_ranges_saved(struct dead_ranges *d)
{
    d->handovers += d->saving != NULL;
    while (d->saving) {
        struct dead_range *r = d->saving;
        d->saving = r->next_collected;
        dead_ranges_remove(d, r);
    }
}

/* Subtracts the generation's earlier ranges if they overlap this one, so that a file that is truncated and then removed
 * counts once. A partial overlap gives an underestimate. */
void dead_ranges_measured(struct dead_ranges *d, uint64_t bytes)
{
    struct dead_range *r = d->unmeasured;
    struct dead_generation *g = r->generation;
    bool overlaps = r->first_chunk < g->end_chunk && g->first_chunk < r->end_chunk;
    d->unmeasured = r->next;
    r->bytes = overlaps ? bytes - MIN(bytes, g->bytes) : bytes;
    if (!r->bytes)
        return;
    g->first_chunk = g->bytes ? MIN(g->first_chunk, r->first_chunk) : r->first_chunk;
    g->end_chunk = g->bytes ? MAX(g->end_chunk, r->end_chunk) : r->end_chunk;
    g->bytes += r->bytes;
}

void dead_ranges_release(struct dead_ranges *d)
{
    while (d->all)
        dead_ranges_remove(d, d->all);
    *d = (struct dead_ranges){0};
}
