#include "fuse/open/siblings.h"

#include <fcntl.h>

#include "fuse/open/commit.h"

static bool unsettled(const struct handle *h)
{
    return h->commit || (h->created && !h->failed && !stage_empty(&h->stage));
}

static struct handle *first_unsettled(const struct inode *n)
{
    for (struct handle *h = n->staged; h; h = h->staged_next)
        if (unsettled(h))
            return h;
    return NULL;
}

static bool closing(const struct handle *h) { return h->released && (h->commit || handle_held_back(h)); }

static bool same_process(const struct handle *h, const struct call *c) { return handle_written_by(h, call_thread(c)); }

/* A new value that is written through a write-only descriptor, like a copy, is invisible to other processes until it is complete. */
static bool in_place(const struct handle *h, const struct call *c)
{
    const struct stage *s = &h->stage;
    return (!s->whole && !s->spilled) || handle_updates(h) || (s->fresh && ((h->flags & O_ACCMODE) == O_RDWR || same_process(h, c)));
}

static bool shared(const struct handle *h, const struct call *c)
{
    return h->pin.roams && !h->failed && (h->commit || ((h->stage.written || handle_updates(h)) && in_place(h, c)));
}

/* Something of it is older than the call: what comes later is not waited for, else it might be for ever. */
static bool older(const struct handle *h, const struct call *c)
{
    return (h->commit && h->flying_us <= c->started_us) || (!stage_empty(&h->stage) && h->staged_us <= c->started_us);
}

static bool awaited(const struct handle *h, const struct call *c)
{
    return older(h, c) && (closing(h) || (shared(h, c) && !same_process(h, c)));
}

struct handle *handle_to_await(const struct inode *n, const struct call *c)
{
    struct handle *h;
    for (h = n->staged; h && !awaited(h, c); h = h->staged_next)
        ;
    return h;
}

bool handle_is_private(const struct handle *h, const struct call *c)
{
    return !h->released && !h->commit && !h->created && !in_place(h, c) && !handle_written_by(h, call_user(c));
}

bool handle_contends(const struct handle *self)
{
    const struct handle *h = NULL;
    if (self->pin.roams)
        for (h = self->node->handles; h && h->pin.roams && (h == self || h->released); h = h->node_next)
            ;
    return h && h->pin.roams;
}

/* A process finds all that it did itself, a value that it begins anew (O_TRUNC, ftruncate to 0), too. */
static bool own(const struct handle *h, const struct call *c)
{
    return !h->failed && !stage_empty(&h->stage) && handle_staged_by(h, call_thread(c));
}

struct handle *handle_unpublished(const struct inode *n, const struct call *c)
{
    struct handle *h;
    for (h = n->staged; h && !(older(h, c) && (unsettled(h) || shared(h, c) || own(h, c))); h = h->staged_next)
        ;
    return h;
}

struct handle *handle_emptied(const struct inode *n, const struct call *c)
{
    struct handle *h;
    for (h = n->staged; h && !(!h->failed && h->stage.whole && !h->stage.fresh && !(h->flags & O_TRUNC) && older(h, c)); h = h->staged_next)
        ;
    return h;
}

struct handle *handle_unsynced(const struct inode *n, const struct call *c)
{
    struct handle *h;
    for (h = n->staged; h && !(handle_staged(h) && !h->failed && older(h, c) && !handle_is_private(h, c)); h = h->staged_next)
        ;
    return h;
}

struct handle *handle_shared(const struct handle *self, const struct call *c)
{
    struct handle *h;
    for (h = self->node->staged; h && (h == self || !shared(h, c) || !older(h, c)); h = h->staged_next)
        ;
    return h;
}

/* A file that is being written is listed when it is whole; to the process that writes it, at once. */
static bool lists(const struct handle *h, const struct call *c)
{
    return h->created && !h->failed && (h->commit || !h->stage.written || same_process(h, c));
}

struct handle *handle_unlisted(const struct mount *m, const struct inode *dir, const struct call *c)
{
    for (struct handle *h = m->staged; h; h = h->next)
        if (inode_parent(h->node) == dir && older(h, c) && (closing(h) || lists(h, c)))
            return h;
    return NULL;
}

struct handle *handle_uncreated(const struct mount *m, const struct inode *dir, const struct call *c)
{
    for (struct handle *h = m->staged; h; h = h->next)
        if (inode_parent(h->node) == dir && older(h, c) && (closing(h) || (h->created && !h->failed)))
            return h;
    return NULL;
}

void handles_unspill(struct inode *n, struct call *c, call_then *then)
{
    struct handle *h;
    for (h = n->staged; h && !(h->spill && !h->failed); h = h->staged_next)
        ;
    if (h)
        handle_await(h, c, then);
    else
        then(c, RGKV_OK, "");
}

bool handles_spilled(const struct inode *n)
{
    for (const struct handle *h = n->staged; h; h = h->staged_next)
        if (h->spill && !h->failed)
            return true;
    return false;
}

struct handle *handle_of_shard(const struct inode *n)
{
    struct handle *h;
    for (h = n->staged; h && !(!h->failed && (h->spill || (h->stage.whole && !h->stage.written))); h = h->staged_next)
        ;
    return h;
}

bool handles_unsettled(const struct inode *n) { return first_unsettled(n) != NULL; }

void handles_settle(struct inode *n, struct call *c, call_then *then)
{
    struct handle *h = first_unsettled(n);
    if (h)
        handle_await(h, c, then);
    else
        then(c, RGKV_OK, "");
}
