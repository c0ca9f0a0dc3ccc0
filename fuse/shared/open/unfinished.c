#include "fuse/shared/open/unfinished.h"

#include "fuse/core/call/park.h"
#include "fuse/shared/open/commit_timer.h"
#include "fuse/shared/open/siblings.h"

/* A creation without O_TRUNC and without writes hides nothing. */
static bool hides_contents(const struct handle *h) { return handle_is_hidden(h) && !dirty_only_creates(h); }

static struct handle *own_unpublished(const struct call *c)
{
    for (struct handle *h = c->node->handles; h && handle_may_write(h); h = h->node_next)
        if ((hides_contents(h) || h->hold.state == HOLD_OPEN) && handle_is_of_thread(h, c))
            return h;
    return NULL;
}

void unfinished_publish_own(const struct call *c)
{
    for (struct handle *h; (h = own_unpublished(c));) {
        h->dirty.replaces = false;
        commit_publish(h);
    }
}

/* ---- readers ---- */

static bool has_no_hold(const struct call *c, const struct inode *n) { return !n->has_hold; }

bool unfinished_awaits_hold(struct call *c, call_then *again)
{
    if (!c->node->has_hold)
        return false;
    park(c, c->node, has_no_hold, again);
    return true;
}

/* Returns a hidden value whose writer has not written since the call began, or NULL. */
static struct handle *silent_writer(const struct call *c)
{
    for (struct handle *h = c->node->dirty; h; h = h->dirty.node_next)
        if (hides_contents(h) && h->dirty.touched_us < c->started_us && !h->direct.writes)
            return h;
    return NULL;
}

static bool writer_has_moved(const struct call *c, const struct inode *n)
{
    const struct handle *h = silent_writer(c);
    return !h || commit_writer_pauses(h);
}

/* A reader that shares the kernel's pages and size with the writer cannot get the old value. */
void unfinished_publish_for_read(const struct call *c, uint64_t pages_id)
{
    unfinished_publish_own(c);
    for (struct handle *h = c->node->dirty; h; h = h->dirty.node_next) {
        bool shares_pages = !version_is_kept(c->m) || h->node_id == pages_id;
        h->pending.published |= shares_pages && hides_contents(h) && h->pending.buffer.written;
    }
}

bool unfinished_awaits_writer(struct call *c, call_then *again)
{
    struct handle *h = silent_writer(c);
    if (!h)
        return false;
    if (commit_writer_pauses(h)) {
        h->pending.published = true;
        commit_await(h, c, again);
    } else {
        park(c, c->node, writer_has_moved, again);
    }
    return true;
}

/* ---- writers ---- */

/* True if the handle's next write belongs to a value that replaces whatever is stored. */
static bool replaces(const struct handle *h)
{
    const struct write_buffer *b = dirty_oldest_buffer(h);
    return handle_is_dirty(h) ? write_buffer_is_value(b) && !b->fresh : h->dirty.replaces;
}

/* True if a change through `self` may be stored before the replacement that `h` is writing, which takes effect at its
 * close. That is allowed for a new value, and for an append while `h` is in use. If `h` has only emptied a log and is
 * idle, the truncation is stored first, so that the append does not land behind the old lines. */
static bool may_precede(const struct handle *h, const struct handle *self, bool appends, const struct call *c)
{
    if (appends)
        return h->pending.buffer.written || !(commit_writer_pauses(h) || handle_is_of_thread(h, c));
    return handle_hides_value(self) || (self->dirty.empty && !handle_is_rdwr(self));
}

static bool has_earlier_value(const struct handle *h, const struct handle *self, bool appends, const struct call *c)
{
    if (h->hold.state == HOLD_OPEN || (h->hold.state == HOLD_ENDING && handle_is_dirty(h)))
        return true;
    if (!handle_is_dirty(h) || h->commit.failed || dirty_only_creates(h))
        return false;
    return write_buffer_is_value(dirty_oldest_buffer(h)) && !(replaces(h) && may_precede(h, self, appends, c));
}

bool unfinished_precedes_change(struct handle *self, bool appends, struct call *c, call_then *again)
{
    bool is_own_value = replaces(self) || self->hold.state != HOLD_NONE;
    for (struct handle *h = self->node->handles; h && handle_may_write(h); h = h->node_next) {
        if (h == self)
            continue;
        bool publishes = !is_own_value && has_earlier_value(h, self, appends, c);
        if (publishes || (!is_own_value && !handle_is_dirty(h)))
            h->dirty.replaces = false; /* The later writes of `h` must not replace this change. */
        if (!publishes && !(h->dirty.growth.budget && handle_is_dirty(h)))
            continue;
        handle_ref(h);
        if (publishes)
            commit_publish(h);
        commit_await(h, c, again);
        handle_unref(h);
        return true;
    }
    return false;
}
