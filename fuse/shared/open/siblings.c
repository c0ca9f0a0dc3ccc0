#include "fuse/shared/open/siblings.h"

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

static bool same_process(const struct handle *h, const struct call *c) { return handle_used_by(h, call_thread(c)); }

/* A new value that is written through a write-only descriptor, like a copy, is invisible to other processes until it is complete. */
static bool in_place(const struct handle *h, const struct call *c)
{
    const struct write_buffer *s = &h->pending.buffer;
    return !write_buffer_is_value(s) || handle_updates(h) || dirty_defers(h) || (s->fresh && (handle_is_rdwr(h) || same_process(h, c)));
}

static bool shared(const struct handle *h, const struct call *c)
{
    return handle_may_write(h) && !h->commit.failed && (handle_committing(h) || ((h->pending.buffer.written || handle_updates(h)) && in_place(h, c)));
}

/* Something of it is older than the call: what comes later is not waited for, else it might be for ever. */
static bool older(const struct handle *h, const struct call *c)
{
    return (handle_committing(h) && h->commit.batch.since_us <= c->started_us) || (handle_has_pending(h) && h->pending.since_us <= c->started_us);
}

static bool awaited(const struct handle *h, const struct call *c)
{
    return !h->commit.stall && older(h, c) && (closing(h) || (shared(h, c) && !same_process(h, c)));
}

struct handle *handle_to_await(const struct inode *n, const struct call *c)
{
    struct handle *h;
    for (h = n->dirty; h && !awaited(h, c); h = h->dirty.node_next)
        ;
    return h;
}

bool handle_is_private(const struct handle *h, const struct call *c)
{
    return !h->released && !handle_committing(h) && !h->dirty.created && !in_place(h, c) && !handle_used_by(h, call_user(c));
}

bool handle_is_visible(const struct handle *h)
{
    const struct write_buffer *s = &h->pending.buffer;
    return h->released || h->pending.unlocked || dirty_defers(h) || !write_buffer_is_value(s) || handle_updates(h) ||
           (s->fresh && (handle_is_rdwr(h) || !s->written)) || (h->dirty.created && !s->written);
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

struct handle *handle_buffering(const struct handle *self)
{
    for (struct handle *h = self->node->dirty; h; h = h->dirty.node_next)
        if (h != self && h->dirty.growth.budget && handle_is_dirty(h))
            return h;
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

/* A process finds all that it did itself, a value that it begins anew (O_TRUNC, ftruncate to 0), too. */
static bool own(const struct handle *h, const struct call *c)
{
    return !h->commit.failed && handle_has_pending(h) && handle_written_by(h, call_thread(c));
}

struct handle *handle_unpublished(const struct inode *n, const struct call *c)
{
    struct handle *h;
    for (h = n->dirty; h && !(older(h, c) && (unsettled(h) || shared(h, c) || own(h, c))); h = h->dirty.node_next)
        ;
    return h;
}

static bool goes_with_name(const struct handle *h, const struct call *c)
{
    bool written = h->pending.buffer.written || h->pending.upload;
    return unsettled(h) || (written && !h->commit.failed && (h->is_creator || own(h, c)));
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
        if (h->commit.failed && h->pending.buffer.written && !handle_is_private(h, c))
            return h->commit.failed;
    return n->write_loss;
}

struct handle *handle_emptied(const struct inode *n, const struct call *c)
{
    struct handle *h;
    for (h = n->dirty; h && !(!h->commit.failed && h->pending.buffer.whole && !h->pending.buffer.fresh && !(h->flags & O_TRUNC) && older(h, c)); h = h->dirty.node_next)
        ;
    return h;
}

struct handle *handle_unsynced(const struct inode *n, const struct call *c)
{
    struct handle *h;
    for (h = n->dirty; h && !(handle_is_dirty(h) && !h->commit.failed && older(h, c) && !handle_is_private(h, c)); h = h->dirty.node_next)
        ;
    return h;
}

/* True if a read must show the writes of `h`. With -o reexport that includes the reader's own unfinished value. The
 * reader is then a layer with a page cache, and would otherwise mix the old contents into its cached new ones. */
static bool precedes_read(const struct handle *h, const struct call *c)
{
    return older(h, c) && (shared(h, c) || (h->m->options->reexport && own(h, c)));
}

struct handle *handle_shared(const struct handle *self, const struct call *c)
{
    struct handle *h;
    for (h = self->node->dirty; h && (h == self || !precedes_read(h, c)); h = h->dirty.node_next)
        ;
    return h;
}

/* A file that is being written is listed when it is whole; to the process that writes it, at once. */
static bool lists(const struct handle *h, const struct call *c)
{
    return h->dirty.created && !h->commit.failed && (handle_committing(h) || !h->pending.buffer.written || dirty_defers(h) || same_process(h, c));
}

struct handle *handle_unlisted(const struct mount *m, const struct inode *dir, const struct call *c)
{
    for (struct handle *h = m->shared->dirty; h; h = h->dirty.next)
        if (inode_parent(h->node) == dir && !h->commit.stall && older(h, c) && (closing(h) || lists(h, c)))
            return h;
    return NULL;
}

struct handle *handle_uncreated(const struct mount *m, const struct inode *dir, const struct call *c)
{
    for (struct handle *h = m->shared->dirty; h; h = h->dirty.next)
        if (inode_parent(h->node) == dir && older(h, c) && (closing(h) || (h->dirty.created && !h->commit.failed)))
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
        commit_await(h, c, then);
    else
        then(c, RGKV_OK, "");
}
