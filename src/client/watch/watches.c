#include "client/watch/internal.h"

struct watch *watch_new(struct watcher *w, uint64_t id, const struct watch_spec *spec)
{
    struct watch *t = mem_zalloc(sizeof *t);
    t->id = id;
    t->spec = *spec;
    buf_put(&t->key, spec->key);
    buf_put(&t->name, spec->name);
    t->spec.key = buf_bytes(&t->key);
    t->spec.name = buf_bytes(&t->name);
    HASH_ADD(hh, w->watches, id, sizeof t->id, t);
    return t;
}

struct watch *watch_find(const struct watcher *w, uint64_t id)
{
    struct watch *t;
    HASH_FIND(hh, w->watches, &id, sizeof id, t);
    return t;
}

bool watch_spans_shards(const struct watch_spec *spec) { return !spec->ino && spec->scope != WATCH_NAME; }

void watch_subscribe(struct watch *t, unsigned n)
{
    t->subscriptions = mem_zalloc(n * sizeof *t->subscriptions);
    t->n_subscriptions = n;
    for (unsigned i = 0; i < n; i++)
        t->subscriptions[i] = (struct subscription){.watch = t, .shard = i};
}

void watch_run(struct watcher *w, struct watch *t)
{
    t->state = t->pauses ? WATCH_PAUSED : WATCH_RUNNING;
    ARRAY_FOR_EACH(struct subscription, sub, t->subscriptions, t->n_subscriptions) {
        if (t->pauses)
            stream_leave(w, sub);
        else if (!sub->anchor)
            stream_join(w, sub);
    }
}

void watch_report(struct watcher *w, struct queued_report r)
{
    ARRAY_RESERVE_ONE(w->reports, w->n_reports, w->reports_cap);
    w->reports[w->n_reports++] = r;
}

static void watch_detach(struct watcher *w, struct watch *t)
{
    if (t->prev)
        DL_DELETE(w->to_start, t);
    t->prev = NULL;
    for (unsigned i = 0; i < t->n_subscriptions; i++) {
        pending_cancel(w, &t->subscriptions[i].start);
        stream_leave(w, &t->subscriptions[i]);
    }
}

void watch_start_anew(struct watcher *w, struct watch *t)
{
    watch_detach(w, t);
    mem_free(t->subscriptions);
    t->subscriptions = NULL;
    t->n_subscriptions = t->n_submitted = t->n_started = 0;
    t->state = WATCH_NEW;
    DL_APPEND(w->to_start, t);
}

/* The watch stays in its streams until the report is given out, because a walk over them may have called this. */
void watch_end(struct watcher *w, struct watch *t, enum watch_end end, enum rgkv_err err, const char *why)
{
    if (t->state == WATCH_OVER)
        return;
    t->state = WATCH_OVER;
    t->end = end;
    t->err = err;
    t->why = mem_strdup(why);
    watch_report(w, (struct queued_report){.kind = WATCH_ENDED, .id = t->id});
}

void watches_end_behind(struct watcher *w, struct stream *s, uint64_t revision, enum watch_end end, enum rgkv_err err,
                        const char *why)
{
    for (struct anchor *a = s->anchors; a; a = a->hh.next)
        for (struct subscription *sub = a->subscriptions; sub; sub = sub->next)
            if (subscription_position(w, sub) < revision)
                watch_end(w, sub->watch, end, err, why);
}

void watch_free(struct watcher *w, struct watch *t)
{
    watch_detach(w, t);
    HASH_DELETE(hh, w->watches, t);
    buf_release(&t->key);
    buf_release(&t->name);
    mem_free(t->subscriptions);
    mem_free(t->why);
    mem_free(t);
}
