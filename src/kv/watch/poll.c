#include "kv/watch/poll.h"

#include "base/mutant.h"
#include "kv/watch/history.h"

/* A page ends with the first revision after either of these. */
#define PAGE_EVENTS 512u /* That were read, whether they pass or not. */
#define PAGE_BYTES (64u << 10)
/* A revision is never split. If its events alone need more than a reply holds, they count as lost. */
#define PAGE_BYTES_MAX (DATA_BYTES_MAX - WATCH_PAGE_HEAD_BYTES)
static_assert(PAGE_BYTES < PAGE_BYTES_MAX, "a page ends before it has to");

static void record_reply(const struct kv_request *q, const struct watch_poll *p, struct watch_record *e,
                         struct buf *out)
{
    if (!watch_record_confine(e, q->within) || !watch_filter_passes(p->filter, e))
        return;
    e->client = e->client == q->client ? e->client : 0;
    watch_record_put(out, e);
}

/* The loop goes on after a row that a probe misses, so that one prefetch brings the whole page. */
static struct watch_page records_read(struct kv *k, const struct kv_request *q, const struct watch_poll *p,
                                      struct buf *out)
{
    const struct watch_history *h = watch_history_of(k, q->shard);
    uint64_t first = watch_history_find(k, q->shard, p->after - MUTANT(watch_repeats)), reached = p->after;
    size_t start = out->len, revision_start = start;
    for (uint64_t n = first; n < h->count; n++) {
        struct watch_record e;
        bool found = watch_history_get(k, q->shard, n, &e);
        bool full = n - first >= PAGE_EVENTS || out->len - start >= PAGE_BYTES;
        if (full && (!found || e.revision > reached))
            return (struct watch_page){.position = reached};
        if (!found)
            continue;
        if (e.revision != reached)
            revision_start = out->len;
        reached = e.revision;
        record_reply(q, p, &e, out);
        if (out->len - start > PAGE_BYTES_MAX) {
            bool alone = revision_start == start;
            out->len = revision_start;
            return (struct watch_page){.position = alone ? reached : reached - 1, .lost = alone};
        }
    }
    return (struct watch_page){.position = k->shards[q->shard].revision};
}

/* A position that the shard has not reached is from before a recovery that lost the end of the log. */
void watch_poll_read(struct kv *k, const struct kv_request *q, struct buf *out)
{
    struct watch_page page = {.position = UINT64_MAX, .lost = true};
    struct watch_poll p;
    size_t head = out->len;
    bool valid = watch_poll_parse(q->data, &p);
    ASSERT(valid);
    buf_grow(out, WATCH_PAGE_HEAD_BYTES);
    if (p.after <= k->shards[q->shard].revision && watch_history_reaches(k, q->shard, p.after, &page.position))
        page = records_read(k, q, &p, out);
    watch_page_write(out->data + head, &page);
}

bool kv_watch_has_reached(const struct kv *k, uint32_t shard, uint64_t revision)
{
    return shard_is_watched(k, shard) && revision <= k->shards[shard].revision;
}

bool kv_watch_is_quiet(const struct kv *k, uint32_t shard, uint64_t after)
{
    const struct watch_history *h = watch_history_of(k, shard);
    return h->until_us && after >= h->newest && k->shards[shard].state == KV_SERVING;
}

bool kv_watch_needs_renewal(const struct kv *k, uint32_t shard, uint64_t time_us)
{
    uint64_t shard_us = MAX(time_us, k->time_us) + k->shards[shard].offset_us;
    return watch_history_of(k, shard)->until_us < shard_us + WATCH_RESUME_US;
}
