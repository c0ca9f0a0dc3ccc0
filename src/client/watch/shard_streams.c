#include "base/mutant.h"
#include "client/watch/internal.h"

/* ---- requests in flight ---- */

uint64_t pending_begin(struct watcher *w, struct pending *p, enum pending_kind kind)
{
    ASSERT(!p->id);
    p->id = ++w->last_id;
    p->kind = kind;
    HASH_ADD(hh, w->pending, id, sizeof p->id, p);
    return p->id;
}

void pending_end(struct watcher *w, struct pending *p)
{
    HASH_DELETE(hh, w->pending, p);
    p->id = 0;
}

void pending_cancel(struct watcher *w, struct pending *p)
{
    if (!p->id)
        return;
    buf_put(&w->cancelled, bytes_of(&p->id, sizeof p->id));
    pending_end(w, p);
}

/* ---- subscriptions ---- */

static struct stream *stream_of(struct watcher *w, uint32_t shard)
{
    if (!w->streams) {
        w->n_streams = client_view(w->engine)->nshards;
        w->streams = mem_zalloc(w->n_streams * sizeof(struct stream *));
    }
    ASSERT(shard < w->n_streams);
    if (!w->streams[shard]) {
        w->streams[shard] = mem_zalloc(sizeof **w->streams);
        w->streams[shard]->shard = shard;
    }
    return w->streams[shard];
}

bool stream_is_polled(const struct watcher *w, uint32_t shard)
{
    return shard < w->n_streams && w->streams[shard] && w->streams[shard]->anchors;
}

void stream_wake(struct watcher *w, struct stream *s)
{
    if (!s->prev)
        DL_APPEND(w->awake, s);
}

static void stream_restart(struct watcher *w, struct stream *s)
{
    pending_cancel(w, &s->poll);
    s->has_page = false;
    stream_wake(w, s);
}

static void stream_rewind(struct stream *s, uint64_t position)
{
    for (struct anchor *a = s->anchors; a && !MUTANT(watch_rewinds_all); a = a->hh.next)
        for (struct subscription *sub = a->subscriptions; sub; sub = sub->next)
            sub->after = MAX(sub->after, s->position);
    s->position = position;
}

static bool filter_covers(struct bytes filter, const struct watch_spec *spec)
{
    return MUTANT(watch_old_filter) || (watch_filter_has(filter, spec->ino, WATCH_NEAR) &&
                                        (spec->scope != WATCH_TREE || watch_filter_has(filter, spec->ino, WATCH_DEEP)));
}

static void filter_add(struct buf *filter, const struct watch_spec *spec)
{
    watch_filter_add(filter, spec->ino, WATCH_NEAR);
    if (spec->scope == WATCH_TREE)
        watch_filter_add(filter, spec->ino, WATCH_DEEP);
}

/* The poll in flight is good for the new subscription only if it asks for all of its events. A new filter costs a walk
 * over all subscriptions, so the old one takes new keys until they are a quarter of all. */
void stream_join(struct watcher *w, struct subscription *sub)
{
    const struct watch_spec *spec = &sub->watch->spec;
    struct stream *s = stream_of(w, sub->shard);
    bool rewinds = !s->anchors || sub->after < s->position;
    if (rewinds)
        stream_rewind(s, sub->after);
    if (rewinds || !filter_covers(buf_bytes(&s->filter), spec))
        stream_restart(w, s);
    HASH_FIND(hh, s->anchors, &spec->ino, sizeof spec->ino, sub->anchor);
    if (!sub->anchor) {
        sub->anchor = mem_zalloc(sizeof *sub->anchor);
        sub->anchor->ino = spec->ino;
        HASH_ADD(hh, s->anchors, ino, sizeof spec->ino, sub->anchor);
    }
    DL_APPEND(sub->anchor->subscriptions, sub);
    s->changed |= 4 * ++s->n_joined > HASH_COUNT(s->anchors);
    if (!s->changed)
        filter_add(&s->filter, spec);
}

uint64_t subscription_position(const struct watcher *w, const struct subscription *sub)
{
    return sub->anchor ? MAX(sub->after, w->streams[sub->shard]->position) : sub->after;
}

void stream_leave(struct watcher *w, struct subscription *sub)
{
    struct anchor *a = sub->anchor;
    if (!a)
        return;
    struct stream *s = w->streams[sub->shard];
    sub->after = subscription_position(w, sub);
    sub->anchor = NULL;
    s->changed = true;
    DL_DELETE(a->subscriptions, sub);
    if (a->subscriptions)
        return;
    HASH_DELETE(hh, s->anchors, a);
    mem_free(a);
    if (!s->anchors)
        stream_restart(w, s);
}

/* ---- requests ---- */

/* The subscriptions that were furthest behind may have left, so the position may advance. */
static void stream_refresh(struct stream *s)
{
    uint64_t lowest = UINT64_MAX;
    watch_filter_init(&s->filter, 2 * (size_t)HASH_COUNT(s->anchors));
    for (const struct anchor *a = s->anchors; a; a = a->hh.next)
        for (const struct subscription *sub = a->subscriptions; sub; sub = sub->next) {
            lowest = MIN(lowest, sub->after);
            filter_add(&s->filter, &sub->watch->spec);
        }
    s->position = MAX(s->position, lowest);
    s->n_joined = 0;
    s->changed = false;
}

static uint64_t poll_begin(struct watcher *w, struct stream *s)
{
    if (s->changed)
        stream_refresh(s);
    buf_clear(&w->room.data);
    watch_poll_put(&w->room.data, &(struct watch_poll){.after = s->position,
                                                       .filter = buf_bytes(&s->filter),
                                                       .batches = batching_is_on(&s->batching)});
    w->room.request = (struct kv_request){.op = KV_WATCH_POLL,
                                          .shard = s->shard,
                                          .flags = KV_MAY_WAIT,
                                          .data = buf_bytes(&w->room.data)};
    return pending_begin(w, &s->poll, PENDING_POLL);
}

static uint64_t renewal_begin(struct watcher *w, struct stream *s)
{
    s->renews = false;
    w->room.request = (struct kv_request){.op = KV_WATCH, .shard = s->shard};
    return pending_begin(w, &s->renewal, PENDING_RENEWAL);
}

bool stream_next_request(struct watcher *w, struct stream *s, struct watcher_effect *ret_e)
{
    ASSERT(!s->has_page);
    if (!s->anchors || (s->poll.id && !s->renews)) {
        DL_DELETE(w->awake, s);
        s->prev = NULL;
        return false;
    }
    uint64_t id = s->poll.id ? renewal_begin(w, s) : poll_begin(w, s);
    *ret_e = (struct watcher_effect){.kind = WATCHER_SUBMIT, .id = id, .request = &w->room.request};
    return true;
}

void streams_free(struct watcher *w)
{
    HASH_CLEAR(hh, w->pending);
    for (uint32_t i = 0; i < w->n_streams; i++) {
        struct stream *s = w->streams[i];
        if (!s)
            continue;
        buf_release(&s->filter);
        buf_release(&s->page);
        mem_free(s);
    }
    mem_free(w->streams);
}
