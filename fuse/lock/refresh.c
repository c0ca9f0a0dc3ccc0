#include "fuse/lock/refresh.h"

void refresh_pages(struct notifier *notifier, const struct inode *n)
{
    uint64_t last_id = 0;
    for (const struct handle *h = n->handles; h && n->locks.has_pages; h = h->node_next)
        if (!h->released && h->node_id != last_id) {
            notifier_drop_pages(notifier, h->node_id);
            last_id = h->node_id;
        }
}

/* Pages exist once for each node id, so all their readers move to the newest version together. */
static void renew_locked_file(struct notifier *notifier, const struct handle *holder)
{
    for (struct handle *h = holder->node->handles; h; h = h->node_next) {
        if (h->node_id == holder->node_id)
            h->version.paged = false;
        version_renew(h);
    }
    if (holder->node->locks.has_pages)
        notifier_drop_pages(notifier, holder->node_id);
}

static struct lock_taker *slot_of(struct mount *m, int tid)
{
    return &m->lock_takers.slots[(unsigned)tid % LOCK_TAKER_SLOTS];
}

void refresh_note_taker(struct mount *m, int tid)
{
    *slot_of(m, tid) = (struct lock_taker){tid, m->lock_takers.refreshes};
}

static bool has_locked_since(const struct handle *h, int tid)
{
    const struct lock_taker *t = slot_of(h->m, tid);
    return t->tid == tid && t->refreshes > h->refreshes;
}

/* With -o cache the kernel's pages hide who reads, and no reader keeps its version anyway. */
static bool follows_every_lock(const struct handle *h) { return handle_is_rdwr(h) || h->m->options->cache_s > 0; }

void refresh_before_read(struct handle *h, int tid)
{
    if (h->refreshes == h->m->lock_takers.refreshes)
        return;
    if (follows_every_lock(h) || has_locked_since(h, tid) ||
        has_locked_since(h, (int)users_opener_process(&h->users))) {
        h->refreshes = h->m->lock_takers.refreshes;
        version_renew(h);
    }
}

void refresh_note_pages(struct handle *h)
{
    h->node->locks.has_pages = true;
    if (follows_every_lock(h))
        kernel_cache_add(&h->m->cache, &h->m->inodes, h->node);
}

static void drop_names(struct notifier *notifier, const struct inode *n)
{
    for (const struct name *name = n->names; name && name->parent; name = name->next) {
        notifier_drop_name(notifier, name->parent->id, name->text);
        for (const struct alias *a = name->parent->aliases; a; a = a->next)
            notifier_drop_name(notifier, a->id, name->text);
    }
}

static void drop_pages(struct notifier *notifier, const struct inode *n)
{
    uint64_t last_id = 0;
    for (const struct handle *h = n->handles; h && n->locks.has_pages; h = h->node_next)
        if (!h->released && h->node_id != last_id && follows_every_lock(h) && !version_has_foreign_pages(h)) {
            notifier_drop_pages(notifier, h->node_id);
            last_id = h->node_id;
        }
}

struct sweep {
    struct notifier *notifier;
    bool has_names; /* The kernel may have names and attributes, not only pages. */
};

static void drop_cached(struct inode *n, void *arg)
{
    const struct sweep *s = arg;
    drop_pages(s->notifier, n);
    if (!s->has_names)
        return;
    drop_names(s->notifier, n);
    notifier_drop_attributes(s->notifier, n->id);
    for (const struct alias *a = n->aliases; a; a = a->next)
        notifier_drop_attributes(s->notifier, a->id);
}

/* A process's id is also that of its first thread, so the same slots serve both. */
void refresh_after_lock(struct notifier *notifier, struct handle *holder, int tid)
{
    struct mount *m = holder->m;
    struct sweep s = {notifier, m->cache.has_names};
    m->lock_takers.refreshes++;
    m->cache.stale_call = m->last_call;
    refresh_note_taker(m, tid == holder->users.opener ? (int)users_opener_process(&holder->users)
                                                      : (int)task_process(tid));
    renew_locked_file(notifier, holder);
    kernel_cache_take(&m->cache, &m->inodes, drop_cached, &s);
}
