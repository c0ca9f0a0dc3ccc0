#include "fuse/core/inode/moved.h"

#include "fuse/core/caller/proc.h"
#include "fuse/core/caller/record.h"

void moved_used(int tid, const struct inode *n, uint64_t now_us)
{
    struct retry *r = retry_of((struct attempt){RETRY_DIR_MOVED, tid}, now_us);
    if (r && r->moved.dir == n->id)
        r->moved.dir = 0;
}

/* True if the kernel may still have `n` above the place where it was found. A working directory may use an
 * ancestor's stale dentry, whose place is not known. */
static bool may_be_cycle(const struct inode *n)
{
    while (inode_parent(n)) {
        const struct inode *parent = inode_parent(n);
        if (parent->stale_dentry && n->kernel_parent == parent->id)
            return true;
        n = parent;
    }
    return n->parent_unknown;
}

static bool needs_alias(int tid, struct inode *n, bool elsewhere, bool replaces, uint64_t now_us)
{
    const struct attempt attempt = {RETRY_DIR_MOVED, tid};
    struct retry *r = retry_of(attempt, now_us);
    bool repeated = r && r->moved.dir == n->id;
    if (!elsewhere && !n->stale_dentry && !repeated)
        return false;
    struct task_call call = task_call(tid);
    bool same_call = r && believe(CALLER_IS_IN_SAME_CALL, answer_equal(call.hash, r->moved.call));
    repeated &= same_call;
    if (!elsewhere && !n->stale_dentry && !repeated) {
        r->moved.dir = 0;
        return false;
    }
    bool failed_before = same_call && r->moved.failed, failed = failed_before || (repeated && !r->moved.replaces);
    replaces = (replaces || (n->stale_dentry && !elsewhere)) && !repeated;
    n->stale_dentry = failed || may_be_cycle(n) || believe(CALLER_RENAMES_DIRECTORY, call.renames);
    if (!failed_before) /* The second attempt does not extend its own window. */
        r = retry_begin(attempt, now_us);
    r->moved = (struct moved_reply){n->stale_dentry ? 0 : n->id, call.hash, replaces, failed};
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

uint64_t moved_node_id(struct inodes *t, int tid, struct inode *n, bool elsewhere, bool replaces, uint64_t now_us)
{
    for (struct alias *s = elsewhere ? n->aliases : NULL; s; s = s->next)
        s->stale = true;
    if (!needs_alias(tid, n, elsewhere, replaces, now_us))
        return n->id;
    uint64_t id = alias_here(t, n);
    inode_alias_lookup(t, n, id);
    return id;
}
