/* A watch that has started is saved with its positions. Any other one starts again. */
#include "client/watch/internal.h"

static void spec_archive(struct archive *a, struct watch_spec *spec)
{
    ARCHIVE_NUMBER(a, 1, spec->scope);
    ARCHIVE_NUMBER(a, 2, spec->ino);
    spec->key = archive_bytes(a, 3, spec->key);
    spec->name = archive_bytes(a, 4, spec->name);
    ARCHIVE_NUMBER(a, 5, spec->root);
    ARCHIVE_NUMBER(a, 6, spec->resumes);
    ARCHIVE_NUMBER(a, 7, spec->after);
    ARCHIVE_NUMBER(a, 8, spec->timeout_us);
    ARCHIVE_NUMBER(a, 9, spec->all_dir_moves);
    archive_check(a, spec->scope >= WATCH_TREE && spec->scope <= WATCH_NAME, "a saved watch has an unknown scope");
}

static void subscription_archive(struct archive *a, struct watcher *w, struct subscription *sub)
{
    const struct ctrl_view *view = client_view(w->engine);
    ARCHIVE_NUMBER(a, 1, sub->shard);
    sub->after = archive_number(a, 2, subscription_position(w, sub));
    archive_check(a, view && sub->shard < view->nshards, "a saved watch has no shard");
}

static void watch_save(struct archive *a, struct watcher *w, struct watch *t)
{
    archive_number(a, 1, t->id);
    ARCHIVE_PART(a, 2, spec_archive, &t->spec);
    archive_number(a, 3, t->pauses);
    for (unsigned i = 0; t->n_started == t->n_subscriptions && i < t->n_subscriptions; i++)
        ARCHIVE_PART(a, 4, subscription_archive, w, &t->subscriptions[i]);
}

static void watch_load(struct archive *a, struct watcher *w)
{
    struct watch_spec spec = {0};
    uint64_t id = archive_number(a, 1, 0);
    ARCHIVE_PART(a, 2, spec_archive, &spec);
    if (!archive_check(a, id && id <= w->last_id && !watch_find(w, id), "a saved watch has a wrong id"))
        return;
    struct watch *t = watch_new(w, id, &spec);
    t->pauses = archive_number(a, 3, 0);
    if (!archive_has(a, 4)) {
        watch_start_anew(w, t);
        return;
    }
    watch_subscribe(t, archive_count(a, 4));
    t->n_submitted = t->n_started = t->n_subscriptions;
    for (unsigned i = 0; i < t->n_subscriptions; i++)
        ARCHIVE_PART(a, 4, subscription_archive, w, &t->subscriptions[i]);
    if (!archive_has_failed(a))
        watch_run(w, t);
}

void watcher_archive(struct archive *a, struct watcher *w)
{
    archive_check(a, w->reports_given == w->n_reports, "a watch has events that were not reported yet");
    ARCHIVE_NUMBER(a, 1, w->last_id);
    if (!archive_is_loading(a))
        for (struct watch *t = w->watches; t; t = t->hh.next)
            ARCHIVE_PART(a, 2, watch_save, w, t);
    while (archive_has(a, 2))
        ARCHIVE_PART(a, 2, watch_load, w);
}
