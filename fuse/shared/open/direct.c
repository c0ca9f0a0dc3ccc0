#include "fuse/shared/open/direct.h"

#include "fuse/shared/open/attr.h"
#include "fuse/shared/open/handle.h"

#define SMALL_BYTES_MAX (64u << 10)
/* Limit of one file's bytes in flight. More would only delay the mount's other requests, and the renewals of its
 * leases. */
#define WINDOW_BYTES (4u * DATA_BYTES_MAX)

/* True if the range lies inside a stored file that the handle changes only in place. */
static bool is_in_place(const struct handle *h, uint64_t offset, size_t len)
{
    return offset + len <= h->node->last.size && !h->node->orphan && !h->dirty.empty &&
           !write_buffer_is_value(&h->pending.buffer) && !write_buffer_is_value(dirty_oldest_buffer(h));
}

/* A program that waits for each write is faster with the buffer, as long as two of its writes fit into it. */
bool direct_writes_through(const struct handle *h, uint64_t offset, size_t len)
{
    return len > (h->direct.writes > 1 ? SMALL_BYTES_MAX : DATA_BYTES_MAX / 2) && is_in_place(h, offset, len);
}

/* Sequential and large reads are excluded: they take several requests for one version, which the next commit would
 * replace. */
bool direct_read_passes(const struct handle *h, uint64_t offset, size_t len)
{
    return handle_is_dirty(h) && len <= SMALL_BYTES_MAX && offset != h->ahead.next && is_in_place(h, offset, len) &&
           !write_buffer_touches(&h->pending.buffer, offset, len) &&
           !(handle_committing(h) && write_buffer_touches(&h->commit.batch.buffer, offset, len));
}

/* Writable handles come first in the list, so the loop stops at the first read-only one. */
static size_t bytes_in_flight(const struct inode *n)
{
    size_t bytes = 0;
    for (const struct handle *h = n->handles; h && handle_may_write(h); h = h->node_next)
        bytes += h->direct.bytes;
    return bytes;
}

bool direct_may_send(const struct call *c, const struct inode *n)
{
    return bytes_in_flight(n) < WINDOW_BYTES && !inode_writeback_blocked(n);
}

bool direct_is_idle(const struct call *c, const struct inode *n) { return !bytes_in_flight(n); }

void direct_send(struct handle *h, struct call *c, uint64_t offset, struct bytes data, call_done *done)
{
    struct kv_request q = {.op = KV_PATCH,
                           .flags = KV_UNCLOSED | KV_BASE_BEFORE | (c->clears_suid ? KV_CLEAR_SUID : 0),
                           .asks_margin = true,
                           .hold = h->hold.number,
                           .n_ranges = 1,
                           .ranges = &(struct kv_range){offset, (uint32_t)data.len},
                           .data = data};
    users_set_writer(&h->users, call_thread(c));
    h->dirty.replaces = false;
    h->direct.bytes += data.len;
    c->since_us = MAX(c->since_us, h->direct.progress_us); /* A queue that advances causes no time-out. */
    c->bypasses_buffer = true;
    call_ask_node(c, h->node, &q, done);
}

void direct_replied(struct handle *h, struct call *c, size_t len, const struct client_effect *e)
{
    c->bypasses_buffer = false;
    h->direct.bytes -= len;
    h->margin = (struct margin){e->err ? 0 : e->reply->margin_bytes, mount_now_us(h->m)};
    if (e->err)
        return;
    h->direct.progress_us = mount_now_us(h->m);
    pin_drop(&h->version.pin); /* The handle reads its own writes. */
    close_notice_stored(&h->notice, c, h->node, e->reply);
    attr_changed(h->m, h->node, e->reply, ATTR_IN_PLACE);
}
