#include "fuse/shared/open/dirty.h"

#include <utlist.h>

#include "fuse/shared/open/handle.h"
#include "fuse/shared/open/margins.h"

#define SHOWN_TIME_NS 1000000000 /* The most that a truncation's mtime may lag behind its commit. */

static void set_listed(struct handle *h, bool listed)
{
    if (listed && !h->dirty.listed) {
        DL_APPEND2(h->m->shared->dirty, h, dirty.prev, dirty.next);
        DL_APPEND2(h->node->dirty, h, dirty.node_prev, dirty.node_next);
    } else if (!listed && h->dirty.listed) {
        DL_DELETE2(h->m->shared->dirty, h, dirty.prev, dirty.next);
        DL_DELETE2(h->node->dirty, h, dirty.node_prev, dirty.node_next);
    }
    h->dirty.listed = listed;
}

/* Renews the uploads of slow writers. The nodes would otherwise assume that the mount is dead or asleep. */
static void renew_uploads(uv_timer_t *timer)
{
    const struct mount *m = timer->data;
    bool any = false;
    for (struct handle *h = m->shared->dirty; h; h = h->dirty.next) {
        any |= h->pending.upload || h->commit.batch.upload;
        if (h->pending.upload && !dirty_is_blocked(h))
            multipart_renew(h->pending.upload);
        if (h->commit.batch.upload && h->commit.stall && !h->commit.call->ticket)
            multipart_renew(h->commit.batch.upload);
    }
    if (!any)
        uv_timer_stop(timer);
}

/* The commit of a whole value also needs memory for the value's gaps. */
static size_t buffer_bytes(const struct write_buffer *b)
{
    return MAX(b->data.cap, b->whole ? b->length : 0) + b->cap * sizeof *b->ranges;
}

bool dirty_exceeds_budget(const struct handle *h)
{
    const struct shared_mount *s = h->m->shared;
    return s->write_buffers.bytes > WRITE_BUFFERS_BYTES_MAX ||
           (h->pending.upload && s->multipart_bytes > MULTIPART_BYTES_MAX);
}

static uint64_t growth_of_write(const struct handle *h, uint64_t offset, size_t len)
{
    return margin_growth(&h->pending.buffer, dirty_size(h, h->node->last.size), offset, len);
}

/* True if the margin covers this write to a new value. Before FORMAT_HOLDS the nodes report no such margin, so every
 * write fits, and a later call reports a lack of space. */
static bool value_fits(const struct handle *h, uint64_t offset, size_t len)
{
    const struct shared_mount *s = h->m->shared;
    struct margin margin = h->pending.upload ? multipart_margin(h->pending.upload) : (struct margin){0};
    if (!margin.reported_us)
        margin = margins_get(h->m, h->node);
    uint64_t bytes = s->write_buffers.bytes + s->multipart_bytes + growth_of_write(h, offset, len);
    return mount_format(h->m) < FORMAT_HOLDS || margin_covers(&margin, bytes, mount_now_us(h->m));
}

bool dirty_may_buffer(const struct handle *h, uint64_t offset, size_t len)
{
    if (write_buffer_is_value(&h->pending.buffer))
        return value_fits(h, offset, len);
    return !dirty_exceeds_budget(h) &&
           margin_covers(&h->margin, h->m->shared->growth.bytes + growth_of_write(h, offset, len), mount_now_us(h->m));
}

static uint64_t batch_growth(const struct batch *b) { return b->buffer.n ? b->growth_bytes : 0; }

void dirty_update_lists(struct handle *h)
{
    uv_timer_t *timer = &h->m->shared->renew_timer;
    size_t bytes = buffer_bytes(&h->pending.buffer) + buffer_bytes(&h->commit.batch.buffer);
    budget_charge(&h->m->shared->write_buffers, &h->dirty.charge, h, bytes);
    budget_charge(&h->m->shared->growth, &h->dirty.growth, h,
                  batch_growth(&h->pending) + batch_growth(&h->commit.batch));
    set_listed(h, handle_is_dirty(h));
    if (h->pending.upload && !uv_is_active((uv_handle_t *)timer))
        uv_timer_start(timer, renew_uploads, MULTIPART_RENEW_MS, MULTIPART_RENEW_MS);
}

void dirty_drop_upload(struct handle *h)
{
    multipart_abandon(h->pending.upload);
    h->pending.upload = NULL;
}

void dirty_release(struct handle *h)
{
    set_listed(h, false);
    charge_release(&h->dirty.growth);
    charge_release(&h->dirty.charge);
    dirty_drop_upload(h);
    write_buffer_release(&h->pending.buffer);
}

/* An empty batch may have the stamp of writes that were dropped. */
static void stamp(struct handle *h)
{
    if (handle_has_pending(h))
        return;
    h->pending.stamp = locker_stamp(h->m->locker);
    h->pending.published = h->pending.ends_hold = h->pending.accepted = false;
    h->pending.growth_bytes = h->pending.unanswered = 0;
    h->pending.deferred = (struct deferred){0};
}

void dirty_create(struct handle *h)
{
    stamp(h);
    h->dirty.created = true;
    bool truncates = (h->flags & (O_TRUNC | O_APPEND)) == O_TRUNC; /* With O_APPEND, O_TRUNC acts only at the open. */
    h->dirty.replaces = truncates && !handle_is_rdwr(h);
    write_buffer_create(&h->pending.buffer, truncates);
    h->pending.buffer.truncated.known = truncates; /* There was no file. */
    /* The open succeeds on the strength of a margin, so the file must be stored even if nothing is written to it. */
    h->pending.accepted = mount_format(h->m) >= FORMAT_HOLDS && margins_get(h->m, h->node).bytes;
}

void dirty_truncate(struct handle *h, const struct kv_attr *a)
{
    struct truncated_file old = {.known = true, .version = a->version, .ino = a->ino, .size = a->size};
    stamp(h);
    h->dirty.replaces = !handle_is_rdwr(h);
    write_buffer_truncate(&h->pending.buffer, &old);
}

void dirty_begin_value(struct handle *h, uint64_t offset)
{
    bool is_empty = h->dirty.empty && !h->node->last.size; /* Others may have filled it since the open. */
    stamp(h);
    if (handle_committing(h) && write_buffer_is_value(&h->commit.batch.buffer))
        return; /* The write waits for that commit, and comes here again. */
    if (!handle_is_dirty(h) && (h->dirty.replaces || (is_empty && (!offset || h->is_creator || h->flags & O_TRUNC))))
        write_buffer_create(&h->pending.buffer, h->dirty.replaces);
    h->dirty.empty = h->dirty.replaces = false;
}

/* Returns BUSY behind a stalled commit, and behind a new value, which returns to the pending batch if it fails. */
enum rgkv_err dirty_write(struct handle *h, uint64_t offset, struct bytes data, bool waits)
{
    struct batch *b = &h->pending;
    if (h->commit.stall || (handle_committing(h) && write_buffer_is_value(&h->commit.batch.buffer)))
        return RGKV_BUSY;
    stamp(h);
    ASSERT(waits || !b->unanswered);
    if (!b->unanswered)
        b->mark = write_buffer_mark(&b->buffer);
    uint64_t growth_bytes = waits || write_buffer_is_value(&b->buffer) ? 0 : growth_of_write(h, offset, data.len);
    enum rgkv_err err = write_buffer_write(&b->buffer, offset, data);
    b->growth_bytes += err ? 0 : growth_bytes;
    b->unanswered += waits && !err;
    b->accepted |= !waits && !err && (!write_buffer_is_value(&b->buffer) || mount_format(h->m) >= FORMAT_HOLDS);
    return err;
}

/* A resize waits (BUSY) until all earlier writes in place are stored, because it must not cut them if it fails. */
enum rgkv_err dirty_resize(struct handle *h, uint64_t length)
{
    struct batch *b = &h->pending;
    if (handle_committing(h) || (handle_has_pending(h) && !write_buffer_is_value(&b->buffer)))
        return RGKV_BUSY;
    stamp(h);
    if (length && h->dirty.replaces && !handle_has_pending(h))
        write_buffer_create(&b->buffer, true);
    h->dirty.empty = h->dirty.replaces = false;
    enum rgkv_err err = write_buffer_resize(&b->buffer, length);
    if (err)
        return err;
    if (!length) {
        dirty_drop_upload(h);
        b->buffer.truncated = (struct truncated_file){0}; /* Empty the file unconditionally. */
        b->accepted = false;
    }
    b->mark = write_buffer_mark(&b->buffer);
    b->unanswered = 1;
    b->growth_bytes = 0;
    return RGKV_OK;
}

void dirty_defer_attrs(struct handle *h, const struct call *c, const struct deferred_attrs *attrs)
{
    ASSERT(dirty_takes_attrs(h));
    deferred_add_attrs(&h->pending.deferred, attrs);
    h->pending.stamp = MIN(h->pending.stamp, c->stamp);
}

static uint64_t batch_size(const struct batch *b, uint64_t base)
{
    if (b->unanswered && !write_buffer_is_value(&b->buffer))
        return MAX(base, write_buffer_end_at(&b->buffer, b->mark));
    return write_buffer_size(&b->buffer, b->upload ? multipart_size(b->upload) : base);
}

uint64_t dirty_size(const struct handle *h, uint64_t base)
{
    return batch_size(&h->pending, handle_committing(h) ? batch_size(&h->commit.batch, base) : base);
}

static uint64_t batch_allocated(const struct batch *b, uint64_t base)
{
    if (b->upload)
        base = multipart_size(b->upload) - multipart_gaps(b->upload);
    else if (b->buffer.whole && !b->buffer.fresh)
        base = 0;
    return base + b->buffer.data.len;
}

uint64_t dirty_allocated(const struct handle *h, uint64_t base)
{
    return batch_allocated(&h->pending, handle_committing(h) ? batch_allocated(&h->commit.batch, base) : base);
}

uint32_t dirty_mode(const struct handle *h, const struct call *c)
{
    return c->clears_suid ? kv_mode_cleared(h->dirty.mode) : h->dirty.mode;
}

static bool is_unwritten(const struct handle *h) { return h->pending.buffer.whole && !h->pending.buffer.written; }

int64_t dirty_show_time(struct handle *h)
{
    int64_t now_ns = mount_wall_ns();
    if (is_unwritten(h) && !h->dirty.created && now_ns - h->dirty.mtime_ns > SHOWN_TIME_NS / 2)
        h->dirty.mtime_ns = now_ns;
    h->dirty.is_time_shown = true;
    return h->dirty.mtime_ns;
}

void dirty_fix_time(struct handle *h)
{
    int64_t now_ns = mount_wall_ns();
    if (is_unwritten(h) && (!h->dirty.is_time_shown || now_ns - h->dirty.mtime_ns > SHOWN_TIME_NS))
        h->dirty.mtime_ns = now_ns;
}

const struct write_buffer *dirty_oldest_buffer(const struct handle *h)
{
    return handle_committing(h) ? &h->commit.batch.buffer : &h->pending.buffer;
}

bool dirty_takes_attrs(const struct handle *h)
{
    const struct write_buffer *b = &h->pending.buffer;
    bool may_be_undone = h->pending.unanswered || h->commit.failed;
    return write_buffer_is_value(b) && b->written && !may_be_undone && !handle_committing(h) && !h->released;
}

bool dirty_defers(const struct handle *h) { return h->pending.deferred.any && handle_has_pending(h); }

void dirty_apply_attrs(const struct handle *h, struct kv_attr *a)
{
    if (handle_committing(h)) {
        struct deferred in_flight = h->commit.batch.deferred;
        if (handle_has_pending(h))
            deferred_written(&in_flight);
        deferred_apply(&in_flight, a);
    }
    if (handle_has_pending(h))
        deferred_apply(&h->pending.deferred, a);
}

bool dirty_only_creates(const struct handle *h)
{
    return !handle_committing(h) && write_buffer_only_creates(&h->pending.buffer);
}

bool dirty_awaits_hold(const struct handle *h)
{
    return h->node->has_hold && h->hold.state == HOLD_NONE && write_buffer_is_value(&h->pending.buffer);
}

bool dirty_is_blocked(const struct handle *h)
{
    return (inode_writeback_blocked(h->node) && handle_has_pending(h)) || dirty_awaits_hold(h);
}
