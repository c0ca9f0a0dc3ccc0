#include "fuse/shared/open/writeback.h"

#include "fuse/core/call/park.h"

void writeback_block(struct mount *m, struct inode *n)
{
    if (!n)
        return;
    m->shared->background += 1;
    n->writeback_blocks++;
}

/* True if no commit below `top` is in flight. Stalled commits do not count: they cannot bring a removed name back,
 * because a removal first cancels a stalled creation. */
static bool is_drained(const struct call *waiter, const struct inode *top)
{
    const struct mount *m = waiter->m;
    for (const struct handle *h = m->shared->dirty; h; h = h->dirty.next)
        if (handle_committing(h) && !h->commit.stall && inode_below(h->node, top))
            return false;
    for (const struct call *c = m->calls; c; c = c->next)
        if (c->bypasses_buffer && inode_below(c->node, top))
            return false;
    return true;
}

void writeback_drain(struct inode *n, struct call *c, call_then *then)
{
    ASSERT(!n || n->writeback_blocks);
    if (n)
        park(c, n, is_drained, then);
    else
        then(c, RGKV_OK, "");
}

/* A resumed handle may change the list, so the handles are collected first. */
static void resume_below(struct mount *m, const struct inode *dir)
{
    size_t count = 0;
    for (struct handle *h = m->shared->dirty; h; h = h->dirty.next)
        count++;
    struct handle **below = mem_alloc((count + 1) * sizeof(struct handle *));
    count = 0;
    for (struct handle *h = m->shared->dirty; h; h = h->dirty.next)
        if (inode_below(h->node, dir))
            below[count++] = handle_ref(h);
    for (size_t i = 0; i < count; i++) {
        commit_resume(below[i]);
        handle_unref(below[i]);
    }
    mem_free((void *)below);
}

void writeback_unblock(struct mount *m, struct inode *n)
{
    if (!n)
        return;
    ASSERT(n->writeback_blocks && m->shared->background);
    if (!--n->writeback_blocks) {
        for (struct handle *h = n->handles, *next; h; h = next) {
            commit_resume(handle_ref(h));
            next = h->node_next; /* commit_resume may have freed the former successor. */
            handle_unref(h);
        }
        if (n->type == KV_DIR)
            resume_below(m, n);
    }
    m->shared->background -= 1;
    park_check(m);
}
