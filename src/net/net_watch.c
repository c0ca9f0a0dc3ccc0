#include "net/net_watch.h"

#include "base/hash_table.h"
#include "net/net_driver.h"
#include "net/net_watches.h"

struct listener {
    uint64_t id; /* Of the watch. */
    net_watch_reported *reported;
    void *arg;
    UT_hash_handle hh;
};

struct net_watches {
    struct net_driver driver;
    struct watcher *watcher;
    struct listener *listeners;
    bool locked_out;
};

static void listener_remove(struct net_watches *n, struct listener *l)
{
    HASH_DELETE(hh, n->listeners, l);
    mem_free(l);
}

void net_watches_free(struct net_watches *n)
{
    if (!n)
        return;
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

/* A listener may close the client. */
static bool take_turn(void *arg)
{
    struct net_watches *n = arg;
    bool any = false;
    const char *refusal = net_client_locked_out(n->driver.client);
    if (refusal && !n->locked_out)
        watcher_lock_out(n->watcher, refusal);
    n->locked_out = refusal != NULL;
    for (struct watcher_effect e; n->driver.client && watcher_next(n->watcher, &e); any = true) {
        switch (e.kind) {
        case WATCHER_SUBMIT:
            net_driver_submit(&n->driver, e.id, e.request, e.timeout_us);
            break;
        case WATCHER_CANCEL:
            net_driver_cancel(&n->driver, e.id);
            break;
        case WATCHER_REPORT:
            report(n, &e.report);
            break;
        }
    }
    return any;
}

static void replied(void *arg, uint64_t id, const struct client_effect *e)
{
    struct net_watches *n = arg;
    watcher_replied(n->watcher, id, e);
}

struct net_watches *net_watches_new(struct net_client *c)
{
    static const struct net_driver_hooks hooks = {.turn = take_turn, .replied = replied};
    struct net_watches *n = mem_zalloc(sizeof *n);
    n->watcher = watcher_new(net_client_engine(c));
    net_client_drive(c, &n->driver, &hooks, n);
    return n;
}
