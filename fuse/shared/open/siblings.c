#include "fuse/shared/open/siblings.h"

#include "fuse/shared/open/attr.h"

static bool unsettled(const struct handle *h)
{
    return handle_committing(h) || ((h->dirty.created || dirty_defers(h)) && !h->commit.failed && handle_has_pending(h));
}

static struct handle *first_unsettled(const struct inode *n)
{
    for (struct handle *h = n->dirty; h; h = h->dirty.node_next)
        if (unsettled(h))
            return h;
    return NULL;
}

static bool closing(const struct handle *h) { return h->released && (handle_committing(h) || dirty_is_blocked(h)); }

/* True if all programs of this mount see the handle's writes. */
static bool shared(const struct handle *h)
{
    bool has_writes = handle_has_pending(h) && !handle_is_hidden(h) && !dirty_only_creates(h);
    return !h->commit.failed && (handle_committing(h) || has_writes);
}

/* Something of it is older than the call: what comes later is not waited for, else it might be for ever. */
static bool older(const struct handle *h, const struct call *c)
{
    return (handle_committing(h) && h->commit.batch.since_us <= c->started_us) || (handle_has_pending(h) && h->pending.since_us <= c->started_us);
}

static bool awaited(const struct handle *h, const struct call *c)
{
    return !h->commit.stall && older(h, c) && (closing(h) || (shared(h) && !h->hold.number && !handle_used_by(h, call_thread(c))));
}

struct handle *handle_to_await(const struct inode *n, const struct call *c)
{
    struct handle *h;
    for (h = n->dirty; h && !awaited(h, c); h = h->dirty.node_next)
        ;
    return h;
}

/* True if the handle has a hidden value of another process. An fsync or a transaction does not store that value. */
static bool is_private(const struct handle *h, const struct call *c)
{
    return handle_is_hidden(h) && !h->dirty.created && !handle_used_by(h, call_user(c));
}

bool handle_is_visible(const struct handle *h)
{
    return !handle_is_hidden(h) || (!h->pending.buffer.written && (h->pending.buffer.fresh || h->dirty.created));
}

struct handle *handle_uncommitted(const struct inode *n, const struct call *c)
{
    struct handle *h;
    for (h = n->dirty; h && (h->commit.failed || !older(h, c)); h = h->dirty.node_next)
        ;
    return h;
}

struct handle *handle_deferring(const struct inode *n, const struct call *c)
{
    for (struct handle *h = n->dirty; h; h = h->dirty.node_next) {
        bool defers = dirty_defers(h) || (handle_committing(h) && h->commit.batch.deferred.any);
        if (defers && !h->commit.failed && older(h, c))
            return h;
    }
    return NULL;
}

bool handle_contends(const struct handle *self)
{
    const struct handle *h = NULL;
    if (handle_may_write(self))
        for (h = self->node->handles; h && handle_may_write(h) && (h == self || h->released); h = h->node_next)
            ;
    return h && handle_may_write(h);
}

struct handle *handle_unpublished(const struct inode *n, const struct call *c)
{
    struct handle *h;
    for (h = n->dirty; h && !(older(h, c) && (unsettled(h) || shared(h))); h = h->dirty.node_next)
        ;
    return h;
}

static bool goes_with_name(const struct handle *h, const struct call *c)
{
    bool written = h->pending.buffer.written || h->pending.upload;
    return unsettled(h) || (written && !h->commit.failed && (h->is_creator || handle_written_by(h, call_thread(c))));
}

struct handle *handle_before_naming(const struct inode *n, const struct call *c)
{
    struct handle *h;
    for (h = n->dirty; h && !(older(h, c) && goes_with_name(h, c)); h = h->dirty.node_next)
        ;
    return h;
}

enum rgkv_err handles_naming_error(const struct inode *n, const struct call *c)
{
    for (const struct handle *h = n->dirty; h; h = h->dirty.node_next)
        if (h->commit.failed && !h->released && handle_has_pending(h) && handle_written_by(h, call_thread(c)))
            return h->commit.failed;
    return n->write_loss;
}

enum rgkv_err handles_sync_error(const struct inode *n, const struct call *c)
{
    for (const struct handle *h = n->dirty; h; h = h->dirty.node_next)
        if (h->commit.failed && h->pending.buffer.written && !is_private(h, c))
            return h->commit.failed;
    return n->write_loss;
}

struct handle *handle_unsynced(const struct inode *n, const struct call *c)
{
    struct handle *h;
    for (h = n->dirty; h && !(handle_is_dirty(h) && !h->commit.failed && older(h, c) && !is_private(h, c)); h = h->dirty.node_next)
        ;
    return h;
}

struct handle *handle_shared(const struct handle *self, const struct call *c)
{
    struct handle *h;
    for (h = self->node->dirty; h && (h == self || !older(h, c) || !shared(h)); h = h->dirty.node_next)
        ;
    return h;
}

static bool is_uncreated(const struct handle *h, const struct inode *dir, const struct call *c)
{
    return inode_parent(h->node) == dir && older(h, c) && (closing(h) || (h->dirty.created && !h->commit.failed));
}

struct handle *handle_unlisted(const struct mount *m, const struct inode *dir, const struct call *c)
{
    for (struct handle *h = m->shared->dirty; h; h = h->dirty.next)
        if (!h->commit.stall && is_uncreated(h, dir, c))
            return h;
    return NULL;
}

struct handle *handle_uncreated(const struct mount *m, const struct inode *dir, const struct call *c)
{
    for (struct handle *h = m->shared->dirty; h; h = h->dirty.next)
        if (is_uncreated(h, dir, c))
            return h;
    return NULL;
}

struct handle *handle_of_holder(const struct handle *locked, const struct call *c)
{
    for (struct handle *h = c->m->shared->dirty; h; h = h->dirty.next)
        if (!h->commit.failed && older(h, c) && (h == locked || handle_written_by(h, call_thread(c))))
            return h;
    return NULL;
}

struct handle *handle_taking_attrs(const struct call *c)
{
    const struct inode *n = c->node;
    struct handle *h = n->dirty;
    if (!h || h->dirty.node_next || n->orphan || !dirty_takes_attrs(h) || handle_contends(h))
        return NULL;
    if (n->last.security || attr_passes_acl_on(inode_parent(n))) /* The mode depends on a list. */
        return NULL;
    if (c->m->options->commit == COMMIT_CLOSE)
        return handle_used_by(h, call_user(c)) ? h : NULL;
    return hold_may_buffer(h) && handle_is_of_thread(h, c) ? h : NULL;
}

struct handle *handle_uploading(const struct inode *n)
{
    for (struct handle *h = n->dirty; h; h = h->dirty.node_next)
        if (h->pending.upload && !h->commit.failed)
            return h;
    return NULL;
}

struct handle *handle_created_below(const struct mount *m, const struct inode *dir)
{
    for (struct handle *h = m->shared->dirty; h; h = h->dirty.next)
        if (h->dirty.created && !h->commit.failed && h->node != dir && inode_below(h->node, dir))
            return h;
    return NULL;
}

struct handle *handle_of_shard(const struct inode *n)
{
    struct handle *h;
    for (h = n->dirty; h && !(!h->commit.failed && (h->pending.upload || (h->pending.buffer.whole && !h->pending.buffer.written))); h = h->dirty.node_next)
        ;
    return h;
}

bool handles_unsettled(const struct inode *n) { return first_unsettled(n) != NULL; }

void handles_settle(struct inode *n, struct call *c, call_then *then)
{
    struct handle *h = first_unsettled(n);
    if (h)
        commit_settle(h, c, then);
    else
        then(c, RGKV_OK, "");
}
