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

/* With -o cache the kernel's pages hide who reads, and no reader keeps its version anyway. */
static bool works_with(struct handle *h, int tid, long *process)
{
    if (handle_is_rdwr(h) || h->m->options->cache_s > 0 || h->users.opener == tid)
        return true;
    if (!*process)
        *process = task_process(tid);
    return *process && users_opened_by(&h->users, *process);
}

static void renew_neighbours(struct notifier *notifier, const struct handle *holder, int tid)
{
    long process = 0;
    for (struct handle *h = holder->m->handles; h; h = h->mount_next) {
        bool reads = !h->released && (h->flags & O_ACCMODE) != O_WRONLY;
        if (!reads || h->node == holder->node || h->version.paged || !works_with(h, tid, &process))
            continue;
        version_renew(h);
        h->refreshes = h->m->lock_takers.refreshes;
        if (h->node->locks.has_pages && !version_has_foreign_pages(h))
            notifier_drop_pages(notifier, h->node_id);
    }
}

static struct lock_taker *slot_of(struct mount *m, int tid)
{
    return &m->lock_takers.slots[(unsigned)tid % LOCK_TAKER_SLOTS];
}

void refresh_note_taker(struct mount *m, int tid)
{
    *slot_of(m, tid) = (struct lock_taker){tid, m->lock_takers.refreshes};
}

void refresh_before_read(struct handle *h, int tid)
{
    const struct lock_taker *t = slot_of(h->m, tid);
    if (t->tid != tid || t->refreshes <= h->refreshes)
        return;
    h->refreshes = t->refreshes;
    version_renew(h);
}

static void drop_names(struct notifier *notifier, const struct inode *n)
{
    for (const struct name *name = n->names; name && name->parent; name = name->next) {
        notifier_drop_name(notifier, name->parent->id, name->text);
        for (const struct alias *a = name->parent->aliases; a; a = a->next)
            notifier_drop_name(notifier, a->id, name->text);
    }
}

struct sweep {
    struct notifier *notifier;
    bool names_dropped;
};

static void drop_cached(struct inode *n, void *arg)
{
    const struct sweep *s = arg;
    if (!n->locks.cached)
        return;
    n->locks.cached = false;
    notifier_drop_attributes(s->notifier, n->id);
    for (const struct alias *a = n->aliases; a; a = a->next)
        notifier_drop_attributes(s->notifier, a->id);
    if (!s->names_dropped)
        drop_names(s->notifier, n);
}

static void drop_kernel_cache(struct notifier *notifier, struct mount *m)
{
    m->cache.stale_call = m->last_call;
    if (!m->cache.used)
        return;
    m->cache.used = false;
    struct sweep s = {notifier, notifier_drop_all_names(notifier)};
    inodes_each(&m->inodes, drop_cached, &s);
}

void refresh_after_lock(struct notifier *notifier, struct handle *holder, int tid)
{
    holder->m->lock_takers.refreshes++;
    renew_locked_file(notifier, holder);
    renew_neighbours(notifier, holder, tid);
    drop_kernel_cache(notifier, holder->m);
}
