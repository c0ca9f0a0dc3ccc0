#include "base/array.h"
#include "base/removed_volume.h"
#include "base/staging_name.h"
#include "node/internal.h"

#define PAGE_GAP_US 20000u
#define ROUND_GAP_US 1000000u
#define LARGE_SHARD_BYTES                                                                                              \
    (32u << 20) /* A smaller shard fills no disk, so no warning needs the name of its directory. */

static double fullness(const struct near_limit *d) { return (double)d->used_bytes / (double)d->limit_bytes; }

static bool is_fuller(const struct near_limit *a, const struct near_limit *b)
{
    return a->level != b->level ? a->level > b->level : fullness(a) > fullness(b);
}

static enum limit_level level_in(const struct near_limits *list, const struct near_limit *d)
{
    ARRAY_FOR_EACH(const struct near_limit, other, list->all, list->n)
        if (bytes_eq(bytes_of(other->name, other->name_len), bytes_of(d->name, d->name_len)))
            return other->level;
    return LIMIT_FAR;
}

/* Skips removed volumes and staging directories: no user writes there, so their limits need no warning. */
static void keep_if_among_fullest(struct near_limits *list, const struct near_limit *d)
{
    unsigned at = list->n;
    while (at && is_fuller(d, &list->all[at - 1]))
        at--;
    const struct bytes name = bytes_of(d->name, d->name_len);
    if (bytes_starts(name, bytes_str(REMOVED_PREFIX)) || bytes_starts(name, bytes_str(STAGING_PREFIX)))
        return;
    list->all = array_insert(list->all, &list->n, sizeof(*list->all), at);
    list->all[at] = *d;
    list->n = MIN(list->n, NEAR_LIMITS_MAX);
}

static enum rgkv_err read_page(struct node *n, struct replica *r, const struct kv_request *q,
                               struct kv_reply *ret_reply, struct buf *misses)
{
    return kv_limit_page(r->kv, r->limit_monitor.cursor, r->limit_monitor.page, misses);
}

/* Each attempt has a fresh prefetch_wait, so it never falls back to a blocking read that would stall the loop. */
static bool take_page(struct node *n, struct replica *r)
{
    struct limit_monitor *s = &r->limit_monitor;
    struct limit_page page;
    s->page = &page;
    enum rgkv_err err = prefetch_read(n, r, read_page, NULL, &(struct prefetch_wait){0}, NULL);
    s->page = NULL;
    if (err)
        return false;
    ARRAY_FOR_EACH(struct near_limit, d, page.found, page.n) {
        d->level = limit_level_of(d->used_bytes, d->limit_bytes, level_in(&s->result, d));
        if (d->level != LIMIT_FAR)
            keep_if_among_fullest(&s->growing, d);
    }
    s->growing.unfinished = page.unfinished;
    if (s->cursor.seeks_largest)
        s->growing.largest = page.largest;
    s->cursor = page.next;
    return true;
}

/* A group with a full disk cannot log that an owner is silent, so the leader's own clock decides. A session without a
 * lease has just ended, and does not count as interrupted. */
static void judge_rollbacks(const struct leases *l, struct unfinished_rollbacks *list)
{
    ARRAY_FOR_EACH(struct unfinished_rollback, u, list->all, list->n) {
        const struct lease *lease = leases_find(l, u->shard, u->token);
        u->is_interrupted = !u->token || (lease && l->clock_us - lease->heard_us >= LEASE_EXPIRY_US);
    }
}

static struct limit_cursor first_cursor(const struct replica *r)
{
    const uint64_t *sizes = r->table_sizes.shards;
    uint32_t largest = 0;
    for (uint32_t shard = 1; sizes && shard < kv_nshards(r->kv); shard++)
        if (sizes[shard] > sizes[largest])
            largest = shard;
    return (struct limit_cursor){.seeks_largest = sizes && sizes[largest] >= LARGE_SHARD_BYTES,
                                 .sought_shard = largest};
}

/* True if a new round would give the same result. The shards' sizes are measured some time after the last entry, so a
 * new size starts a round even if nothing has been applied since the last round. */
static bool is_current(const struct replica *r)
{
    const struct limit_monitor *s = &r->limit_monitor;
    return !s->running && s->began_index == r->applied.index && s->began_table_bytes == r->table_sizes.total_bytes;
}

void limit_monitor_tick(struct node *n, struct replica *r)
{
    struct limit_monitor *s = &r->limit_monitor;
    judge_rollbacks(&r->leases, &s->result.unfinished);
    if (n->now_us < s->next_us || is_current(r) || !replica_serves(n, r))
        return;
    if (!s->running) {
        s->running = true;
        s->began_index = r->applied.index;
        s->began_table_bytes = r->table_sizes.total_bytes;
        s->cursor = first_cursor(r);
    }
    s->next_us = n->now_us + PAGE_GAP_US;
    if (!take_page(n, r) || s->cursor.shard < kv_nshards(r->kv))
        return;
    mem_free(s->result.all);
    s->result = s->growing;
    judge_rollbacks(&r->leases, &s->result.unfinished);
    if (s->result.unfinished.n) /* The owner of an unfinished rollback expires sooner (V15). */
        leases_find_due(n, r);
    s->growing = (struct near_limits){0};
    s->running = false;
    s->next_us = n->now_us + ROUND_GAP_US;
}

void limit_monitor_step_down(struct node *n, struct replica *r)
{
    mem_free(r->limit_monitor.result.all);
    mem_free(r->limit_monitor.growing.all);
    r->limit_monitor = (struct limit_monitor){0};
}
