#include "client/watch/internal.h"

#define NOT_RESUMABLE "the cluster does not have the events after that revision"
#define LOST                                                                                                           \
    "events were lost: the watch fell further behind than the cluster's history goes, or its group was recovered"

struct watcher *watcher_new(const struct client *engine)
{
    struct watcher *w = mem_zalloc(sizeof *w);
    w->engine = engine;
    return w;
}

void watcher_free(struct watcher *w)
{
    while (w->watches)
        watch_free(w, w->watches);
    streams_free(w);
    mem_free(w->reports);
    buf_release(&w->cancelled);
    buf_release(&w->records);
    buf_release(&w->room.data);
    buf_release(&w->room.at.path);
    buf_release(&w->room.at.guards);
    buf_release(&w->room.to.path);
    buf_release(&w->room.to.guards);
    mem_free(w->room.why);
    mem_free(w);
}

/* ---- the user's calls ---- */

uint64_t watcher_start(struct watcher *w, const struct watch_spec *spec)
{
    ASSERT(spec->scope >= WATCH_TREE && spec->scope <= WATCH_NAME);
    struct watch *t = watch_new(w, ++w->last_id, spec);
    watch_start_anew(w, t);
    return t->id;
}

void watcher_stop(struct watcher *w, uint64_t id)
{
    struct watch *t = watch_find(w, id);
    if (t)
        watch_free(w, t);
}

void watcher_pause(struct watcher *w, uint64_t id, bool paused)
{
    struct watch *t = watch_find(w, id);
    if (!t || t->pauses == paused)
        return;
    t->pauses = paused;
    if (t->state == WATCH_RUNNING || t->state == WATCH_PAUSED)
        watch_run(w, t);
}

bool watcher_has(const struct watcher *w, uint64_t id) { return watch_find(w, id); }

void watcher_lock_out(struct watcher *w, const char *why)
{
    for (struct watch *t = w->watches; t; t = t->hh.next)
        if (t->spec.timeout_us && (t->state == WATCH_RUNNING || t->state == WATCH_PAUSED))
            watch_end(w, t, WATCH_END_FAILED, RGKV_UNREACHABLE, why);
}

/* ---- the start of a watch ---- */

static void watch_begin(struct watcher *w, struct watch *t)
{
    const struct ctrl_view *view = client_view(w->engine);
    bool spans = watch_spans_shards(&t->spec);
    if (!view)
        watch_end(w, t, WATCH_END_FAILED, RGKV_UNREACHABLE, "the cluster has not been reached yet");
    else if (spans && t->spec.resumes)
        watch_end(w, t, WATCH_END_NOT_RESUMABLE, RGKV_STALE,
                  "a watch of the root cannot resume, because each top-level name counts its own revisions");
    else {
        t->state = WATCH_STARTING;
        watch_subscribe(t, spans ? view->nshards : 1);
    }
}

static void start_request(struct watcher *w, const struct subscription *sub)
{
    const struct watch_spec *spec = &sub->watch->spec;
    struct kv_request *q = &w->room.request;
    *q = (struct kv_request){.op = KV_WATCH, .shard = sub->shard};
    if (spec->ino)
        q->key = spec->scope == WATCH_FILE && spec->key.len ? spec->key : key_for_ino(spec->ino, w->room.number);
    else if (spec->scope == WATCH_NAME)
        q->shard = kv_key_shard(spec->name, client_view(w->engine)->nshards);
    if (spec->ino && spec->scope == WATCH_FILE) {
        q->flags = KV_IF_INO;
        q->ino = spec->ino;
    }
    uint32_t likely_shard = spec->ino ? client_key_shard(w->engine, q->key) : q->shard;
    if (stream_is_polled(w, likely_shard) && !sub->watch->must_log)
        q->op = KV_WATCH_JOIN;
    buf_clear(&w->room.data);
    if (spec->resumes)
        buf_put_le64(&w->room.data, spec->after);
    q->data = buf_bytes(&w->room.data);
}

/* False: the watch has ended instead. */
static bool submit_start(struct watcher *w, struct watch *t, struct watcher_effect *ret_e)
{
    if (t->state == WATCH_NEW)
        watch_begin(w, t);
    if (t->state == WATCH_OVER)
        return false;
    struct subscription *sub = &t->subscriptions[t->n_submitted++];
    if (t->n_submitted == t->n_subscriptions) {
        DL_DELETE(w->to_start, t);
        t->prev = NULL;
    }
    start_request(w, sub);
    *ret_e = (struct watcher_effect){.kind = WATCHER_SUBMIT,
                                     .id = pending_begin(w, &sub->start, PENDING_START),
                                     .timeout_us = t->spec.timeout_us,
                                     .request = &w->room.request};
    return true;
}

/* A start that may or may not have been applied has changed nothing that a user can see. */
static void start_failed(struct watcher *w, struct watch *t, const struct client_effect *done)
{
    if (done->err == RGKV_NO_DATA && !t->must_log) {
        t->must_log = true;
        watch_start_anew(w, t);
    } else if (done->err == RGKV_UNKNOWN && !t->spec.timeout_us) /* The request session has expired. */
        watch_start_anew(w, t);
    else if (done->err == RGKV_STALE)
        watch_end(w, t, WATCH_END_NOT_RESUMABLE, RGKV_STALE, NOT_RESUMABLE);
    else if (done->err == RGKV_UNKNOWN)
        watch_end(w, t, WATCH_END_FAILED, RGKV_UNREACHABLE, "the cluster did not reply in time");
    else
        watch_end(w, t, WATCH_END_FAILED, done->err, done->why);
}

static void start_replied(struct watcher *w, struct subscription *sub, const struct client_effect *done)
{
    struct watch *t = sub->watch;
    if (t->state == WATCH_OVER)
        return;
    if (done->err) {
        start_failed(w, t, done);
        return;
    }
    sub->shard = done->shard;
    sub->after = t->spec.resumes ? t->spec.after : done->reply->attr.version;
    if (++t->n_started < t->n_subscriptions)
        return;
    t->spec.after = watch_spans_shards(&t->spec) ? 0 : sub->after;
    t->present = watch_spans_shards(&t->spec) ? 0 : done->reply->attr.version;
    watch_report(w, (struct queued_report){.kind = WATCH_STARTED, .id = t->id});
    watch_run(w, t);
}

/* ---- polls ---- */

/* Returns the number of revisions that have records. Clears r->ok unless they are in order, and within the bounds. */
static unsigned count_revisions(struct reader *r, uint64_t after, uint64_t end)
{
    unsigned n = 0;
    uint64_t last = after;
    for (struct watch_record e; watch_record_next(r, &e); last = e.revision) {
        r->ok &= e.revision > after && e.revision >= last && e.revision <= end;
        n += e.revision > last;
    }
    return n;
}

static void page_arrived(struct watcher *w, struct stream *s, struct bytes data)
{
    struct reader r = reader_of(data);
    struct watch_page page;
    watch_page_read(&r, &page);
    struct bytes records = r.rest;
    batching_note_page(&s->batching, page.prompt, count_revisions(&r, s->position, page.position));
    if (!r.ok || (page.lost && page.position <= s->position))
        watches_end_behind(w, s, UINT64_MAX, WATCH_END_FAILED, RGKV_PROTOCOL, "a node has sent malformed events");
    else if (page.lost)
        watches_end_behind(w, s, page.position, WATCH_END_LOST, RGKV_STALE, LOST);
    else {
        buf_set(&s->page, records);
        s->has_page = true;
        s->page_read = 0;
        s->page_end = page.position;
        s->renews = page.renew && !s->renewal.id;
    }
}

/* The engine repeats a poll through all outages, so an error is final. */
static void poll_replied(struct watcher *w, struct stream *s, const struct client_effect *done)
{
    if (done->err == RGKV_TOO_LARGE)
        watches_end_behind(w, s, UINT64_MAX, WATCH_END_LOST, RGKV_STALE, "events were lost: a reply was too long");
    else if (done->err)
        watches_end_behind(w, s, UINT64_MAX, WATCH_END_FAILED, done->err, done->why);
    else
        page_arrived(w, s, done->reply->data);
    stream_wake(w, s);
}

/* If a renewal fails, the next page asks for another one. */
void watcher_replied(struct watcher *w, uint64_t id, const struct client_effect *done)
{
    struct pending *p;
    HASH_FIND(hh, w->pending, &id, sizeof id, p);
    if (!p)
        return;
    pending_end(w, p);
    if (p->kind == PENDING_START)
        start_replied(w, CONTAINER_OF(p, subscription, start), done);
    else if (p->kind == PENDING_POLL)
        poll_replied(w, CONTAINER_OF(p, stream, poll), done);
}

/* ---- effects ---- */

static struct watch_report report_of(struct watcher *w, struct watch *t, const struct queued_report *q)
{
    struct watch_report r = {.kind = q->kind, .id = t->id};
    switch (q->kind) {
    case WATCH_STARTED:
        r.revision = t->spec.after;
        r.present = t->present;
        break;
    case WATCH_EVENT:
        r.event = dispatch_event(w, t, q);
        break;
    case WATCH_ENDED:
        mem_free(w->room.why);
        r.why = w->room.why = t->why;
        r.end = t->end;
        r.err = t->err;
        t->why = NULL;
        watch_free(w, t);
        break;
    }
    return r;
}

static bool next_report(struct watcher *w, struct watcher_effect *ret_e)
{
    while (w->reports_given < w->n_reports) {
        const struct queued_report *q = &w->reports[w->reports_given++];
        struct watch *t = watch_find(w, q->id);
        if (t) {
            *ret_e = (struct watcher_effect){.kind = WATCHER_REPORT, .report = report_of(w, t, q)};
            return true;
        }
    }
    w->reports_given = w->n_reports = 0;
    return false;
}

static bool next_cancel(struct watcher *w, struct watcher_effect *ret_e)
{
    if (!w->cancelled.len)
        return false;
    *ret_e = (struct watcher_effect){.kind = WATCHER_CANCEL};
    w->cancelled.len -= sizeof ret_e->id;
    memcpy(&ret_e->id, w->cancelled.data + w->cancelled.len, sizeof ret_e->id);
    return true;
}

bool watcher_next(struct watcher *w, struct watcher_effect *ret_e)
{
    for (;;) {
        if (next_report(w, ret_e) || next_cancel(w, ret_e))
            return true;
        if (!w->to_start && !w->awake)
            return false;
        if (w->awake && w->awake->has_page)
            dispatch_revision(w, w->awake);
        else if (w->awake ? stream_next_request(w, w->awake, ret_e) : submit_start(w, w->to_start, ret_e))
            return true;
    }
}
