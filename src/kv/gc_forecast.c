/* A plan has for each range: le64 serial, le32 shard, le64 generation, le32 first chunk, le32 end chunk. An empty range
 * frees nothing. The sizes have for each range: le64 serial, le64 bytes. */
#include "kv/gc_forecast.h"

#include "kv/pin/pins.h"
#include "kv/probe.h"
#include "kv/snapshot/keep.h"

#define PLAN_RANGES_MAX 512u

static uint32_t shard_of(const struct dead_range *r) { return (uint32_t)r->generation->key.shard; }
static uint64_t generation_of(const struct dead_range *r) { return r->generation->key.generation; }

/* Shared rows are freed with their last sharer, unless a snapshot holds them at that time (hold_sharer_leaves). */
static bool frees_shared_rows(struct kv *k, const struct dead_range *last)
{
    if (last->next_of_generation)
        return false;
    struct sharers s = sharers_read(k, shard_of(last), generation_of(last));
    uint32_t leaving = 0;
    for (const struct dead_range *r = last->generation->ranges; r; r = r->next_of_generation) {
        leaving += r->kind == QUEUE_SHARED && !r->is_collected;
        s.died = MAX(s.died, r->kind == QUEUE_SHARED ? r->revision : 0);
    }
    return s.count == leaving && !catalog_holder(k, shard_of(last), generation_of(last), s.died);
}

static bool frees_rows(struct kv *k, const struct dead_range *r)
{
    if (r->kind == QUEUE_SHARED)
        return frees_shared_rows(k, r);
    return r->kind != QUEUE_CUT || !catalog_holder(k, shard_of(r), generation_of(r), r->revision);
}

/* The plan ends before the first range that needs a row from the disk. Later ranges only add to the misses. */
bool forecast_plan(struct kv *k, struct buf *plan, struct buf *misses)
{
    const struct dead_range *r = k->dead.unmeasured;
    if (!r || k->rows.err)
        return false;
    probe_begin(k, misses);
    for (unsigned n = 0; r && n < PLAN_RANGES_MAX; r = r->next, n++) {
        bool frees = frees_rows(k, r);
        frees &= !kv_take_read_error(k);
        if (k->rows.missed)
            continue;
        buf_put_le64(plan, r->serial);
        buf_put_le32(plan, shard_of(r));
        buf_put_le64(plan, generation_of(r));
        buf_put_le32(plan, r->first_chunk);
        buf_put_le32(plan, frees ? r->end_chunk : r->first_chunk);
    }
    probe_end(k);
    return true;
}

void forecast_measure(struct table *t, struct bytes plan, struct buf *sizes)
{
    for (struct reader r = reader_of(plan); r.rest.len;) {
        buf_put_le64(sizes, read_le64(&r));
        uint32_t shard = read_le32(&r);
        uint64_t generation = read_le64(&r);
        uint32_t first = read_le32(&r);
        uint32_t end = read_le32(&r);
        struct rowkey from = row_data(shard, generation, first, UINT64_MAX);
        struct rowkey to = row_data(shard, generation, end, UINT64_MAX);
        buf_put_le64(sizes, first < end ? table_uncounted_bytes(t, rowkey_bytes(&from), rowkey_bytes(&to)) : 0);
    }
}

/* Ranges may have left the list since the plan was made. */
void forecast_learn(struct kv *k, struct bytes sizes)
{
    for (struct reader r = reader_of(sizes); r.rest.len && k->dead.unmeasured;) {
        uint64_t serial = read_le64(&r);
        uint64_t bytes = read_le64(&r);
        if (serial == k->dead.unmeasured->serial)
            dead_ranges_measured(&k->dead, bytes);
    }
}

uint64_t forecast_measured_us(const struct kv *k)
{
    const struct dead_range *r = k->dead.unmeasured;
    return r ? r->listed_us - MIN(r->listed_us, 1) : k->time_us;
}

static bool is_pinned(const struct kv *k, const struct dead_range *r)
{
    const struct queue_item i = {.kind = r->kind, .generation = generation_of(r), .revision = r->revision};
    return !r->is_collected && pins_need(k, shard_of(r), &i, BYTES_EMPTY);
}

/* A freeze is short, so its garbage still counts. */
static bool waits_for_move(const struct kv *k, const struct dead_range *r)
{
    const struct shard *s = &k->shards[shard_of(r)];
    return !r->is_collected && s->state == KV_SERVING && !gc_visits(s, kv_clock_skips_copies(k));
}

uint64_t forecast_bytes(const struct kv *k, uint64_t after_us, uint64_t until_us)
{
    const struct dead_range *all = k->dead.all;
    uint64_t bytes = 0;
    for (const struct dead_range *r = all ? all->prev : NULL; r && r->listed_us > after_us;) {
        if (r->bytes && r->listed_us <= until_us && !is_pinned(k, r) && !waits_for_move(k, r))
            bytes += r->bytes;
        r = r == all ? NULL : r->prev;
    }
    return bytes;
}

void forecast_sweep(struct kv *k)
{
    for (struct dead_range *r = k->dead.all, *next; r; r = next) {
        const struct shard *s = &k->shards[shard_of(r)];
        next = r->next;
        if (!r->is_collected && ((s->state != KV_SERVING && s->state != KV_FROZEN) || r->due_us < s->due_us))
            dead_ranges_remove(&k->dead, r);
    }
}

bool forecast_awaits_save(const struct kv *k) { return k->dead.collected != NULL; }
uint64_t forecast_handovers(const struct kv *k) { return k->dead.handovers; }
