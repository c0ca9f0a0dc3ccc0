#include "fuse/inode/moved.h"

#include "fuse/caller/proc.h"

static struct moved *slot_of(struct moved *all, int tid) { return &all[(unsigned)tid % MOVED_SLOTS]; }

void moved_used(struct moved *all, int tid, const struct inode *n)
{
    struct moved *s = slot_of(all, tid);
    if (s->tid == tid && s->dir == n->id)
        s->dir = 0;
}

void moved_call_ended(struct moved *all, int tid)
{
    struct moved *s = slot_of(all, tid);
    if (s->tid == tid)
        *s = (struct moved){0};
}

/* True if the kernel may still have `n` above the place where it was found. */
static bool may_be_cycle(const struct inode *n)
{
    while (inode_parent(n))
        n = inode_parent(n);
    return n->parent_unknown;
}

static bool needs_alias(struct moved *all, int tid, struct inode *n, bool elsewhere, bool replaces, uint64_t now_us)
{
    struct moved *s = slot_of(all, tid);
    bool recent = s->tid == tid && now_us - s->at_us <= MOVED_AGAIN_US, repeated = recent && s->dir == n->id;
    if (!elsewhere && !n->stale_dentry && !repeated)
        return false;
    struct task_call call = task_call(tid);
    if (call.hash && s->call && call.hash != s->call)
        recent = repeated = false;
    if (!elsewhere && !n->stale_dentry && !repeated) {
        s->dir = 0;
        return false;
    }
    bool failed = recent && (s->failed || (repeated && !s->replaces));
    replaces = (replaces || (n->stale_dentry && !elsewhere)) && !repeated;
    n->stale_dentry = failed || may_be_cycle(n) || call.renames;
    *s = (struct moved){.tid = tid,
                        .dir = n->stale_dentry ? 0 : n->id,
                        .replaces = replaces,
                        .failed = failed,
                        .call = call.hash,
                        .at_us = failed && s->failed ? s->at_us : now_us};
    return n->stale_dentry;
}

/* An alias that the kernel has under this name is best, since its dentry stays as it is. */
static uint64_t alias_here(struct inodes *t, struct inode *n)
{
    const struct alias *s = n->aliases;
    while (s && s->stale)
        s = s->next;
    return s ? s->id : inode_alias_new(t, n);
}

uint64_t moved_node_id(struct moved *all, struct inodes *t, int tid, struct inode *n, bool elsewhere, bool replaces,
                       uint64_t now_us)
{
    for (struct alias *s = elsewhere ? n->aliases : NULL; s; s = s->next)
        s->stale = true;
    if (!needs_alias(all, tid, n, elsewhere, replaces, now_us))
        return n->id;
    uint64_t id = alias_here(t, n);
    inode_alias_lookup(t, n, id);
    return id;
}
