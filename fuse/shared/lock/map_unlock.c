#include "fuse/shared/lock/map_unlock.h"

#include "fuse/core/call/later.h"
#include "fuse/shared/lock/refresh.h"

void map_unlock(struct mount *m, const struct inode *n)
{
    locker_closed(m->locker, (struct lock_file){.id = n->ino}, MAP_LOCK_OWNER, mount_boot_us());
}

void map_lock_lose_patience(struct call *call)
{
    ((struct map_lock_call *)call)->limit = NULL;
    call_cancel(call);
}

bool map_lock_is_decided(const struct call *c, const struct inode *n)
{
    return n->mapping->lock.state != MAP_LOCK_ASKING || !n->mapping->lock.pages_wait;
}

/* Releases the lock, or abandons the request for it, and leaves the lock in `state`. Callbacks must not run inside the
 * caller, so the lock's call is only detached here, and ends later. */
static void give_up(struct mount *m, struct inode *n, enum map_lock_state state)
{
    struct map_lock *l = &n->mapping->lock;
    struct map_lock_call *c = (struct map_lock_call *)l->call;
    if (l->state == MAP_LOCK_HELD)
        map_unlock(m, n);
    if (c && c->limit) {
        later_forget(c->limit);
        c->limit = later(&c->call, 0, map_lock_lose_patience);
    }
    l->state = state;
    l->call = NULL;
}

void map_lock_give_up(struct mount *m, struct inode *n)
{
    if (n->mapping)
        give_up(m, n, MAP_LOCK_WAIVED);
}

/* Returns the file's top-level directory, or the highest directory that the mount knows above the file. */
static const struct inode *top_of(const struct inode *n)
{
    const struct inode *dir = inode_parent(n);
    while (dir && inode_parent(dir) && !inode_is_top(inode_parent(dir)))
        dir = inode_parent(dir);
    return dir;
}

/* True if the program's lock on `locked` may guard the mapping of `h`. */
static bool may_guard(const struct inode *locked, struct handle *h)
{
    const struct inode *top = locked ? top_of(locked) : NULL;
    return (top && inode_below(h->node, top)) || refresh_opener_uses_locks(h);
}

/* A mapping keeps its lock if the kernel has requested a page since the hand-over began, because it is still in use. */
void map_locks_end_hand_over(struct mount *m, const struct inode *locked)
{
    for (struct handle *h = m->shared->mapped; h; h = h->mapped_next) {
        const struct map_lock *l = h->node->mapping ? &h->node->mapping->lock : NULL;
        if (l && !l->got_page && l->state != MAP_LOCK_WAIVED && map_lock_is_decided(NULL, h->node) &&
            may_guard(locked, h))
            give_up(m, h->node, MAP_LOCK_FREE);
    }
}
