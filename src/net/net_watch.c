#include "net/net_watch.h"

#include "base/hash_table.h"
#include "net/net_watches.h"

struct listener {
    uint64_t id; /* Of the watch. */
    net_watch_reported *reported;
    void *arg;
    UT_hash_handle hh;
};

struct submission {
    uint64_t id, engine_id; /* The request's ids in the watcher and in the client. */
    struct net_watches *owner;
    UT_hash_handle hh;
};

struct net_watches {
    struct net_client *client;
    struct watcher *watcher;
    struct listener *listeners;
    struct submission *submissions;
    bool closed, locked_out;
};

struct net_watches *net_watches_new(struct net_client *c)
{
    struct net_watches *n = mem_zalloc(sizeof *n);
    n->client = c;
    n->watcher = watcher_new(net_client_engine(c));
    return n;
}

void net_watches_close(struct net_watches *n) { n->closed = true; }

static void listener_remove(struct net_watches *n, struct listener *l)
{
    HASH_DELETE(hh, n->listeners, l);
    mem_free(l);
}

void net_watches_free(struct net_watches *n)
{
    if (!n)
        return;
    ASSERT(!n->submissions);
    while (n->listeners)
        listener_remove(n, n->listeners);
    watcher_free(n->watcher);
    mem_free(n);
}

void net_watches_archive(struct archive *a, struct net_watches *n) { watcher_archive(a, n->watcher); }

/* ---- the user's calls ---- */

static struct listener *listener_find(const struct net_watches *n, uint64_t id)
{
    struct listener *l;
    HASH_FIND(hh, n->listeners, &id, sizeof id, l);
    return l;
}

static void listener_add(struct net_watches *n, uint64_t id, net_watch_reported *reported, void *arg)
{
    struct listener *l = mem_zalloc(sizeof *l);
    *l = (struct listener){.id = id, .reported = reported, .arg = arg};
    HASH_ADD(hh, n->listeners, id, sizeof l->id, l);
}

uint64_t net_watch_start(struct net_client *c, const struct watch_spec *spec, net_watch_reported *reported, void *arg)
{
    struct net_watches *n = net_client_watches(c);
    uint64_t id = watcher_start(n->watcher, spec);
    listener_add(n, id, reported, arg);
    return id;
}

bool net_watch_attach(struct net_client *c, uint64_t id, net_watch_reported *reported, void *arg)
{
    struct net_watches *n = net_client_watches(c);
    if (!watcher_has(n->watcher, id) || listener_find(n, id))
        return false;
    listener_add(n, id, reported, arg);
    return true;
}

void net_watch_stop(struct net_client *c, uint64_t id)
{
    struct net_watches *n = net_client_watches(c);
    struct listener *l = listener_find(n, id);
    if (l)
        listener_remove(n, l);
    watcher_stop(n->watcher, id);
}

void net_watch_pause(struct net_client *c, uint64_t id, bool paused)
{
    watcher_pause(net_client_watches(c)->watcher, id, paused);
}

/* ---- effects ---- */

static void replied(void *arg, const struct client_effect *e)
{
    struct submission *s = arg;
    HASH_DELETE(hh, s->owner->submissions, s);
    watcher_replied(s->owner->watcher, s->id, e);
    mem_free(s);
}

static void submit(struct net_watches *n, const struct watcher_effect *e)
{
    struct submission *s = mem_zalloc(sizeof *s);
    *s = (struct submission){.id = e->id, .owner = n};
    HASH_ADD(hh, n->submissions, id, sizeof s->id, s);
    struct client_request q = {.kind = CLIENT_KV, .kv = e->request};
    s->engine_id = net_client_submit(n->client, &q, e->timeout_us, replied, s);
}

static void cancel(struct net_watches *n, uint64_t id)
{
    struct submission *s;
    HASH_FIND(hh, n->submissions, &id, sizeof id, s);
    if (s)
        net_client_cancel(n->client, s->engine_id);
}

/* A watch has no listener if nobody attached one after an upgrade. */
static void report(struct net_watches *n, const struct watch_report *r)
{
    struct listener *l = listener_find(n, r->id);
    if (!l) {
        watcher_stop(n->watcher, r->id);
        return;
    }
    net_watch_reported *reported = l->reported;
    void *arg = l->arg;
    if (r->kind == WATCH_ENDED)
        listener_remove(n, l);
    reported(arg, r);
}

bool net_watches_turn(struct net_watches *n)
{
    bool any = false;
    const char *refusal = net_client_locked_out(n->client);
    if (refusal && !n->locked_out)
        watcher_lock_out(n->watcher, refusal);
    n->locked_out = refusal != NULL;
    for (struct watcher_effect e; !n->closed && watcher_next(n->watcher, &e); any = true) {
        switch (e.kind) {
        case WATCHER_SUBMIT:
            submit(n, &e);
            break;
        case WATCHER_CANCEL:
            cancel(n, e.id);
            break;
        case WATCHER_REPORT:
            report(n, &e.report);
            break;
        }
    }
    return any;
}
