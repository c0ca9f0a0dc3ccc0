#include "fuse/inode/moved.h"

#include "fuse/caller/proc.h"

static struct moved *slot_of(struct moved *all, int tid) { return &all[(unsigned)tid % MOVED_SLOTS]; }

void moved_used(struct moved *all, int tid, const struct inode *n)
{
    struct moved *s = slot_of(all, tid);
    if (s->tid == tid && s->dir == n->id)
        s->dir = 0;
}

/* For the kernel n may still be above the place where it was found. */
static bool may_be_circle(const struct inode *n)
{
    while (inode_parent(n))
        n = inode_parent(n);
    return n->lost_way;
}

static bool needs_side(struct moved *all, int tid, struct inode *n, bool elsewhere, bool replaces, uint64_t now_us)
{
    struct moved *s = slot_of(all, tid);
    bool recent = s->tid == tid && now_us - s->at_us <= MOVED_AGAIN_US, told = recent && s->dir == n->id;
    if (!elsewhere && !n->astray && !told)
        return false;
    bool failed = recent && (s->failed || (told && !s->replaces));
    replaces = (replaces || (n->astray && !elsewhere)) && !told;
    n->astray = failed || may_be_circle(n) || task_renames(tid);
    *s = (struct moved){.tid = tid,
                        .dir = n->astray ? 0 : n->id,
                        .replaces = replaces,
                        .failed = failed,
                        .at_us = failed && s->failed ? s->at_us : now_us};
    return n->astray;
}

/* One that the kernel knows under this name is best: that entry stays as it is. */
static uint64_t side_here(struct inodes *t, struct inode *n)
{
    const struct side *s = n->sides;
    while (s && s->left)
        s = s->next;
    return s ? s->id : inode_side(t, n);
}

uint64_t moved_number(struct moved *all, struct inodes *t, int tid, struct inode *n, bool elsewhere, bool replaces,
                      uint64_t now_us)
{
    for (struct side *s = elsewhere ? n->sides : NULL; s; s = s->next)
        s->left = true;
    if (!needs_side(all, tid, n, elsewhere, replaces, now_us))
        return n->id;
    uint64_t number = side_here(t, n);
    inode_answer_side(t, n, number);
    return number;
}
