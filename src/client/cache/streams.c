/* The client's side of its streams (P45). A stream has one renewal in flight, which also acknowledges recalls. Its
 * reply has passed a read round since it was submitted, so the stream that it names is never an older one. */
#include "base/mutant.h"
#include "client/cache/cache_internal.h"

#define STREAM_UNUSED_US 300000000u /* Then a stream ends, so that an idle mount costs its groups nothing. */
#define STREAM_REFUSED_US 10000000u /* After STREAM_NONE. */
#define RENEW_SOON_US 50000u        /* After a renewal that failed, or that waits for the user's own cache. */

struct user_recall {
    uint64_t id;
    struct buf recalls;
    struct cache_stream *stream;
    uint64_t stream_id, number; /* It acknowledges that recall. */
    struct user_recall *prev, *next;
};

struct cache *cache_new(void) { return mem_zalloc(sizeof(struct cache)); }

static void user_recall_free(struct cache *k, struct user_recall *u)
{
    DL_DELETE(k->recalls, u);
    buf_release(&u->recalls);
    mem_free(u);
}

void cache_free(struct cache *k)
{
    if (!k)
        return;
    while (k->lru)
        entry_free(k, k->lru);
    ASSERT(k->stats.bytes == 0);
    while (k->recalls)
        user_recall_free(k, k->recalls);
    for (struct cache_stream *s = k->streams, *next; s; s = next) {
        next = s->next;
        mem_free(s);
    }
    buf_release(&k->suspended);
    buf_release(&k->batches.run_name);
    mem_free(k);
}

struct cache_stats cache_stats(const struct cache *k)
{
    struct cache_stats s = k->stats;
    s.bytes += k->reserved_bytes;
    return s;
}

struct cache_stream *cache_stream_find(const struct cache *k, uint64_t gid)
{
    struct cache_stream *s;
    LL_SEARCH_SCALAR(k->streams, s, gid, gid);
    return s;
}

/* ---- the user's own cache ---- */

static struct user_recall *user_recall_new(struct cache *k, struct cache_stream *s)
{
    struct user_recall *u = mem_zalloc(sizeof(*u));
    *u = (struct user_recall){.id = ++k->last_recall, .stream = s, .stream_id = s->id, .number = s->acked};
    DL_APPEND(k->recalls, u);
    return u;
}

bool cache_next_recall(struct cache *k, uint64_t *ret_id, struct bytes *ret_recalls)
{
    if (k->suspended.len) {
        *ret_id = 0;
        *ret_recalls = buf_bytes(&k->suspended);
        buf_clear(&k->suspended);
        return true;
    }
    if (k->given_recall == k->last_recall)
        return false;
    struct user_recall *u = k->recalls->prev;
    while (u->id > k->given_recall + 1)
        u = u->prev;
    *ret_id = k->given_recall = u->id;
    *ret_recalls = buf_bytes(&u->recalls);
    return true;
}

/* ---- the end of leases ---- */

/* The next renewal reports that the leases are gone, so it waits for the user's own cache. */
static void drop_leases(struct cache *k, struct cache_stream *s)
{
    if (s->kernel && s->until_us) {
        struct user_recall *u = user_recall_new(k, s);
        read_recall_put(&u->recalls, &(struct read_recall){.kind = RECALL_ALL});
        s->awaited_recall = u->id;
    }
    s->generation++;
    k->losses.all = true;
    s->until_us = 0;
}

static void abandon(struct cache *k, struct cache_stream *s)
{
    if (s->state != STREAM_IS_ACTIVE)
        return;
    drop_leases(k, s);
    s->state = STREAM_IS_ENDING;
    s->renew_us = 0;
}

void cache_streams_abandon(struct cache *k)
{
    for (struct cache_stream *s = k->streams; s; s = s->next)
        abandon(k, s);
}

void cache_configure(struct cache *k, const struct cache_options *o)
{
    if (!o->bytes_max || o->kernel != k->options.kernel)
        cache_streams_abandon(k);
    k->options = *o;
    entries_evict(k);
}

bool cache_is_idle(const struct cache *k)
{
    const struct cache_stream *s = k->streams;
    while (s && s->state == STREAM_IS_IDLE)
        s = s->next;
    return !s;
}

static void unlease_shard(struct cache *k, const struct cache_stream *s, uint32_t shard)
{
    for (struct cache_entry *e = k->lru, *next; e; e = next) {
        next = e->next;
        if (e->stream == s && e->shard == shard)
            entry_unlease(k, e);
    }
}

static void carry_out(struct cache *k, struct cache_stream *s, const struct read_recall *recall)
{
    k->stats.recalls++;
    switch (recall->kind) {
    case RECALL_KEY:
    case RECALL_NAME:
        entry_unlease(k, entry_find(k, recall->key));
        break;
    case RECALL_SHARD:
        unlease_shard(k, s, recall->shard);
        k->batches.storm_us = s->sent_us;
        break;
    case RECALL_ALL:
        s->generation++;
        k->losses.all = true;
        break;
    }
}

/* The entries serve until now. That is right, because the shard holds its replies until the acknowledgement. And it is
 * needed, because a kernel cannot drop a name while a lookup in that directory waits for the shard. */
void cache_recalled(struct cache *k, uint64_t id)
{
    ASSERT(id <= k->given_recall);
    while (k->recalls && k->recalls->id <= id) {
        struct user_recall *u = k->recalls;
        for (struct reader r = reader_of(buf_bytes(&u->recalls)); r.rest.len;) {
            struct read_recall recall;
            read_recall_read(&r, &recall);
            carry_out(k, u->stream, &recall);
        }
        if (u->stream->id == u->stream_id)
            u->stream->acked = MAX(u->stream->acked, u->number);
        if (u->stream->state != STREAM_IS_IDLE)
            u->stream->renew_us = 0;
        k->done_recall = u->id;
        user_recall_free(k, u);
    }
}

/* After a gap the rest waits for the reply to a renewal, which has all that is unacknowledged. */
static void take_recalls(struct cache *k, struct cache_stream *s, uint64_t number, struct reader *r)
{
    struct user_recall *u = NULL;
    for (; r->rest.len && number <= s->seen + 1; number++) {
        struct read_recall recall;
        read_recall_read(r, &recall);
        if (!r->ok)
            break;
        if (number <= s->seen)
            continue;
        s->seen = number;
        if (s->kernel) {
            u = u ? u : user_recall_new(k, s);
            u->number = number;
            read_recall_put(&u->recalls, &recall);
        } else {
            carry_out(k, s, &recall);
            s->acked = number;
        }
    }
}

void cache_take_recalls(struct cache *k, struct bytes message)
{
    struct reader r = reader_of(message);
    struct recalls_head head;
    recalls_head_read(&r, &head);
    struct cache_stream *s = cache_stream_find(k, head.gid);
    if (!r.ok || !s || s->state == STREAM_IS_IDLE)
        return;
    if (head.stream == s->id)
        take_recalls(k, s, head.first, &r);
    if (!s->kernel || r.rest.len)
        s->renew_us = 0;
}

/* ---- renewals ---- */

/* Returns the group's stream, and starts it unless the leader has lately refused one. */
static struct cache_stream *stream_for_read(struct cache *k, uint64_t gid, uint64_t now_us)
{
    struct cache_stream *s = cache_stream_find(k, gid);
    if (!s) {
        s = mem_zalloc(sizeof(*s));
        s->gid = gid;
        LL_PREPEND(k->streams, s);
    }
    s->used_us = now_us;
    if (s->state == STREAM_IS_IDLE && now_us >= s->renew_us) {
        s->state = s->id ? STREAM_IS_ENDING : STREAM_IS_ACTIVE; /* An old stream must end first. */
        s->kernel = k->options.kernel;
    }
    return s;
}

bool cache_stream_is_starting(struct cache *k, uint64_t gid, uint64_t now_us)
{
    const struct cache_stream *s = k->options.bytes_max ? stream_for_read(k, gid, now_us) : NULL;
    return s && s->state != STREAM_IS_IDLE && !s->until_us;
}

void cache_put_lease(struct cache *k, const struct cache_ticket *t, uint64_t gid, uint64_t now_us, struct buf *out)
{
    if (!t->began || !k->options.bytes_max)
        return;
    struct cache_stream *s = t->reads ? stream_for_read(k, gid, now_us) : cache_stream_find(k, gid);
    if (!s)
        return;
    s->used_us = now_us;
    struct lease_request lease = t->lease;
    lease.stream = s->id;
    if (s->state == STREAM_IS_ACTIVE && s->id)
        lease_request_put(out, &lease);
}

void cache_renew_now(struct cache *k, uint64_t gid)
{
    struct cache_stream *s = cache_stream_find(k, gid);
    if (s && s->state == STREAM_IS_ACTIVE)
        s->renew_us = 0;
}

static uint64_t renewal_due_us(const struct cache *k, const struct cache_stream *s)
{
    return s->state == STREAM_IS_IDLE || s->renewing || s->awaited_recall > k->done_recall ? UINT64_MAX : s->renew_us;
}

uint64_t cache_deadline_us(const struct cache *k)
{
    uint64_t due_us = UINT64_MAX;
    for (const struct cache_stream *s = k->streams; s; s = s->next)
        due_us = MIN(due_us, renewal_due_us(k, s));
    return due_us;
}

/* A shard that leads to the group; best one that is not moving. */
static bool route(const struct ctrl_view *view, uint64_t gid, uint32_t *ret_shard)
{
    bool found = false;
    for (uint32_t i = 0; i < view->nshards && !(found && !view->shards[*ret_shard].target); i++)
        if (view->shards[i].holder == gid) {
            *ret_shard = i;
            found = true;
        }
    return found;
}

static void forget_unleased(struct cache *k, const struct cache_stream *s)
{
    for (struct cache_entry *e = k->lru, *next; e; e = next) {
        next = e->next;
        if (e->stream == s || !e->stream)
            entry_free(k, e);
    }
}

bool cache_next_renewal(struct cache *k, const struct ctrl_view *view, uint64_t now_us, struct buf *data,
                        struct kv_request *ret_q)
{
    for (struct cache_stream *s = k->streams; s; s = s->next) {
        if (s->state == STREAM_IS_ACTIVE && now_us - s->used_us >= STREAM_UNUSED_US) {
            abandon(k, s);
            forget_unleased(k, s);
        }
        if (renewal_due_us(k, s) > now_us)
            continue;
        *ret_q = (struct kv_request){.op = KV_CACHE_RENEW};
        if (!route(view, s->gid, &ret_q->shard)) {
            drop_leases(k, s);
            s->state = STREAM_IS_IDLE;
            continue;
        }
        uint8_t flags = (s->kernel ? STREAM_KERNEL : 0) | (s->state == STREAM_IS_ENDING ? STREAM_ABANDON : 0);
        stream_renewal_put(data, &(struct stream_renewal){s->gid, s->id, s->acked, flags});
        ret_q->data = buf_bytes(data);
        s->renewing = true;
        s->sent_us = now_us;
        s->renew_us = now_us + READ_LEASE_RENEW_US;
        k->stats.renewals++;
        return true;
    }
    return false;
}

static void adopt(struct cache *k, struct cache_stream *s, const struct recalls_head *head)
{
    if (!MUTANT(renewany))
        drop_leases(k, s);
    s->id = head->stream;
    s->seen = s->acked = head->first - 1;
    s->renew_us = 0;
}

void cache_renewed(struct cache *k, const struct kv_request *q, const struct kv_reply *reply, uint64_t now_us)
{
    struct stream_renewal sent;
    bool valid = stream_renewal_parse(q->data, &sent);
    ASSERT(valid);
    struct cache_stream *s = cache_stream_find(k, sent.gid);
    struct reader r = reader_of(reply && !reply->err ? reply->data : BYTES_EMPTY);
    uint8_t verdict = read_u8(&r);
    struct recalls_head head;
    recalls_head_read(&r, &head);
    s->renewing = false;
    if (!r.ok || head.gid != s->gid) { /* Another group has replied if the shard has moved. */
        s->renew_us = MAX(s->sent_us + RENEW_SOON_US, now_us);
    } else if (sent.flags & STREAM_ABANDON) {
        s->state = STREAM_IS_IDLE;
        s->id = s->renew_us = 0;
    } else if (verdict == STREAM_NONE) {
        drop_leases(k, s);
        s->state = STREAM_IS_IDLE;
        s->renew_us = now_us + STREAM_REFUSED_US;
    } else {
        if (head.stream != s->id)
            adopt(k, s, &head);
        else if (verdict == STREAM_CONFIRMED && s->state == STREAM_IS_ACTIVE)
            s->until_us = s->sent_us + READ_LEASE_US;
        take_recalls(k, s, head.first, &r);
        if (verdict != STREAM_CONFIRMED)
            s->renew_us = MIN(s->renew_us, s->acked > sent.acked || !s->kernel ? 0 : now_us + RENEW_SOON_US);
    }
}
