/* The write-back of a mapping's pages (P160). The kernel writes whole pages, up to the size that it has last seen. A
 * page could therefore undo the change of another mount, or extend a file that another mount has shortened.
 *
 * To prevent that, pages are stored by a Patch that is conditional on the file's version, and that ends at the size of
 * this version. If the file has changed since the kernel read a page, the stored page is first compared with its
 * checksum (open/page_sums.h). A page that differs is refused. Each file has at most one such Patch in flight, which
 * carries as many of the waiting write-backs as fit. */
#include <utlist.h>

#include "fuse/core/call/park.h"
#include "fuse/shared/open/attr.h"
#include "fuse/shared/open/mapping.h"
#include "fuse/shared/open/orphan.h"
#include "fuse/shared/open/writeback.h"
#include "fuse/shared/ops/write_call.h"

#define UNDOES_CHANGE "a change through a mapping is lost: another mount has changed the same page"

struct sender {
    struct call call; /* node: the file */
    struct handle *h;
    bool blocks;     /* The sender has blocked this mount's commits, so that they cannot change the version. */
    bool contended;  /* The version has changed during an attempt, so the sender takes only one write-back. */
    bool sent;       /* A Patch may have been applied. */
    uint64_t offset; /* The offset of the write-back whose stored pages are being fetched. */
};

static struct mapping *mapping_in(const struct call *c) { return c->node->mapping; }

static size_t length_within(const struct write_call *w, uint64_t size)
{
    return (size_t)MIN(w->data.len, size - MIN(size, w->offset));
}

static void write_end(struct write_call *w, enum rgkv_err err, const char *why)
{
    DL_DELETE2(mapping_in(&w->call)->queue, w, pages.prev, pages.next);
    w->call.cancel = NULL;
    w->pages.then(&w->call, err, why);
}

/* Forgets the checksums of a write-back whose Patch has an unknown outcome. The store may have the old or the new
 * pages, so neither checksum is reliable. */
static void forget_sums(const struct write_call *w)
{
    mapping_note_change(w->call.node, w->offset, w->offset + w->data.len);
}

static void write_cancelled(struct call *call)
{
    struct write_call *w = (struct write_call *)call;
    if (w->pages.taken)
        forget_sums(w);
    write_end(w, w->pages.taken ? RGKV_UNKNOWN : RGKV_CANCELLED, "");
}

static struct write_call *first_taken(const struct sender *s)
{
    struct write_call *w = mapping_in(&s->call)->queue;
    while (w && !w->pages.taken)
        w = w->pages.next;
    return w;
}

/* ---- the end ---- */

static void sender_begin(struct mapping *mapping);

static void unblock(struct sender *s)
{
    if (s->blocks) {
        s->blocks = false;
        writeback_unblock(s->call.m, s->call.node);
    }
}

/* Gives the result to the write-backs that were taken, and starts the next sender. Any error other than a lack of space
 * also ends the other queued write-backs, so that they do not wait for one time-out after another. */
static void sender_end(struct sender *s, enum rgkv_err err, const char *why)
{
    struct mapping *mapping = mapping_in(&s->call);
    struct mount *m = s->call.m;
    struct handle *h = s->h;
    bool ends_all = err && !is_lack_of_space(err);
    for (struct write_call *w; (w = ends_all ? mapping->queue : first_taken(s));) {
        if (w->pages.taken && s->sent && rgkv_err_errno(err) == ETIMEDOUT)
            forget_sums(w);
        write_end(w, err, why);
    }
    s->call.bypasses_buffer = false;
    unblock(s);
    mapping->sender = NULL;
    call_end(&s->call);
    if (mapping->queue)
        sender_begin(mapping);
    handle_unref(h);
    park_check(m);
}

/* ---- the Patch ---- */

static void await_turn(struct call *call);
static void compare_next(struct sender *s);

/* Makes `a` the version on which the Patch is conditional. */
static void expect(struct mapping *mapping, const struct kv_attr *a)
{
    if (a->version != mapping->to)
        mapping->from = mapping->to = a->version;
    mapping->size = a->size;
}

static void restatted(struct call *call, const struct client_effect *e)
{
    if (e->err && !held_retries(call, call->node, e)) {
        sender_end((struct sender *)call, e->err, e->why);
        return;
    }
    if (!e->err) {
        attr_seen(call->m, call->node, &e->reply->attr);
        expect(mapping_in(call), &e->reply->attr);
    }
    await_turn(call);
}

static void stored(struct sender *s, uint64_t version)
{
    struct mapping *mapping = mapping_in(&s->call);
    mapping->to = version;
    for (const struct write_call *w = mapping->queue; w; w = w->pages.next) {
        size_t len = w->pages.taken ? length_within(w, mapping->size) : 0;
        page_sums_set(&mapping->sums, version, w->offset, len, bytes_of(w->data.data, len));
    }
    sender_end(s, RGKV_OK, "");
}

static void patched(struct call *call, const struct client_effect *e)
{
    struct sender *s = (struct sender *)call;
    direct_replied(s->h, call, 0, e);
    if (!e->err) {
        stored(s, e->reply->attr.version);
    } else if (e->err == RGKV_VERSION || held_retries(call, call->node, e)) {
        s->sent = false;
        s->contended = true;
        call_ask_node(call, call->node, &(struct kv_request){.op = KV_STAT}, restatted);
        park_check(call->m);
    } else {
        sender_end(s, e->err, e->why);
    }
}

/* Handles the STAT for write-backs that lie wholly beyond the end of the file. They are dropped only if the file has
 * not grown meanwhile. */
static void size_confirmed(struct call *call, const struct client_effect *e)
{
    if (!e->err && e->reply->attr.size <= mapping_in(call)->size) {
        sender_end((struct sender *)call, RGKV_OK, "");
        return;
    }
    restatted(call, e);
}

static void send_patch(struct sender *s)
{
    const struct mapping *mapping = mapping_in(&s->call);
    struct kv_range ranges[PATCH_RANGES_MAX];
    struct buf data = {0};
    struct kv_request q = {.op = KV_PATCH,
                           .flags = KV_IF_VERSION | KV_UNCLOSED | KV_BASE_BEFORE,
                           .version = mapping->to,
                           .asks_margin = true,
                           .acknowledged = true,
                           .hold = s->h->hold.number,
                           .ranges = ranges};
    for (const struct write_call *w = mapping->queue; w; w = w->pages.next) {
        size_t len = w->pages.taken ? length_within(w, mapping->size) : 0;
        if (!len)
            continue;
        q.flags |= w->call.clears_suid ? KV_CLEAR_SUID : 0;
        ranges[q.n_ranges++] = (struct kv_range){w->offset, (uint32_t)len};
        buf_put(&data, bytes_of(w->data.data, len));
    }
    q.data = buf_bytes(&data);
    s->sent = q.n_ranges > 0;
    s->h->dirty.replaces = false;
    if (s->sent)
        call_ask_node(&s->call, s->call.node, &q, patched);
    else
        call_ask_node(&s->call, s->call.node, &(struct kv_request){.op = KV_STAT}, size_confirmed);
    buf_release(&data);
    unblock(s);
}

/* ---- the comparison ---- */

static void fetched(struct call *call, const struct client_effect *e)
{
    struct sender *s = (struct sender *)call;
    struct mapping *mapping = mapping_in(call);
    if (e->err) {
        restatted(call, e);
        return;
    }
    const struct kv_attr *a = &e->reply->attr;
    struct write_call *w = first_taken(s);
    while (w && !(w->pages.taken && w->offset == s->offset))
        w = w->pages.next;
    bool voids_earlier = a->version != mapping->to && w != first_taken(s);
    attr_seen(call->m, call->node, a);
    expect(mapping, a);
    if (w && page_sums_match(&mapping->sums, w->offset, w->data.len, e->reply->data))
        w->pages.version = a->version;
    else if (w)
        write_end(w, RGKV_IO, UNDOES_CHANGE);
    if (voids_earlier) {
        s->contended = true;
        await_turn(call);
    } else {
        compare_next(s);
    }
}

/* Fetches the stored pages for the first write-back that needs a comparison, or else sends the Patch. */
static void compare_next(struct sender *s)
{
    const struct mapping *mapping = mapping_in(&s->call);
    const struct write_call *w = first_taken(s);
    if (!w) {
        sender_end(s, RGKV_OK, "");
        return;
    }
    while (w && !(w->pages.taken && w->pages.version < mapping->from))
        w = w->pages.next;
    if (!w) {
        send_patch(s);
        return;
    }
    uint64_t whole_pages = (w->data.len + SUM_PAGE_BYTES - 1) / SUM_PAGE_BYTES * SUM_PAGE_BYTES;
    struct kv_request q = {.op = KV_GET, .offset = w->offset, .length = whole_pages};
    s->offset = w->offset;
    call_ask_node(&s->call, s->call.node, &q, fetched);
}

/* ---- the beginning ---- */

/* Takes the oldest write-backs, as many as fit into one Patch. */
static void take_writes(struct sender *s)
{
    struct mapping *mapping = mapping_in(&s->call);
    const struct write_call *first = mapping->queue;
    unsigned count = 0, count_max = s->contended || first->alone ? 1 : PATCH_RANGES_MAX;
    size_t bytes = 0;
    s->call.skips_space_wait = !first->alone; /* A refused write-back is retried alone, and only then waits. */
    s->call.opened = first->call.opened;
    for (struct write_call *w = mapping->queue; w; w = w->pages.next) {
        bytes += w->data.len;
        w->pages.taken = ++count <= count_max && bytes <= DATA_BYTES_MAX && w->alone == first->alone;
        if (!w->pages.taken)
            continue;
        w->pages.version = page_sums_oldest(&mapping->sums, w->offset, w->data.len);
        s->call.stamp = MIN(s->call.stamp, w->call.stamp);
    }
}

/* Writes the queued pages to a file that was removed before it was stored, and so exists only in this mount. */
static void write_to_orphan(struct sender *s)
{
    struct inode *n = s->call.node;
    for (struct write_call *w; (w = mapping_in(&s->call)->queue);) {
        struct bytes data = bytes_of(w->data.data, length_within(w, orphan_size(n)));
        write_end(w, data.len ? orphan_write(n, w->offset, data, false) : RGKV_OK, "");
    }
    sender_end(s, RGKV_OK, "");
}

static bool is_blocked_by_removal(const struct inode *n)
{
    const struct inode *dir = inode_parent(n);
    return n->writeback_blocks > 1 || (dir && inode_writeback_blocked(dir));
}

static void drained(struct call *call, enum rgkv_err err, const char *why)
{
    struct sender *s = (struct sender *)call;
    struct mapping *mapping = mapping_in(call);
    if (err || !mapping->queue) {
        sender_end(s, err, why);
    } else if (is_blocked_by_removal(call->node)) {
        await_turn(call);
    } else if (call->node->orphan) {
        write_to_orphan(s);
    } else {
        call->bypasses_buffer = true;
        if (call->node->last.version > mapping->to)
            expect(mapping, &call->node->last);
        take_writes(s);
        compare_next(s);
    }
}

static void unblocked(struct call *call, enum rgkv_err err, const char *why)
{
    struct sender *s = (struct sender *)call;
    if (err) {
        sender_end(s, err, why);
        return;
    }
    s->blocks = true;
    writeback_block(call->m, call->node);
    writeback_drain(call->node, call, drained);
}

static bool is_unblocked(const struct call *c, const struct inode *n) { return !inode_writeback_blocked(n); }

/* Waits until neither a removal nor a commit of the file is in progress. */
static void await_turn(struct call *call)
{
    call->bypasses_buffer = false;
    unblock((struct sender *)call);
    park(call, call->node, is_unblocked, unblocked);
}

static void sender_begin(struct mapping *mapping)
{
    struct handle *h = mapping->queue->h;
    struct sender *s = call_begin(h->m, NULL, "write", sizeof *s);
    s->h = handle_ref(h);
    call_node(&s->call, h->node);
    mapping->sender = &s->call;
    await_turn(&s->call);
}

void write_back_pages(struct write_call *c, call_then *then)
{
    struct mapping *mapping = mapping_of(c->call.node);
    ASSERT(!c->call.cancel);
    c->call.cancel = write_cancelled;
    c->pages.then = then;
    c->pages.taken = false;
    DL_APPEND2(mapping->queue, c, pages.prev, pages.next);
    if (!mapping->sender)
        sender_begin(mapping);
}
