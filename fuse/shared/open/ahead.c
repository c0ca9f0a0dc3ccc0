#include "fuse/shared/open/ahead.h"

#include <utlist.h>

#include "fuse/shared/open/state.h"

#define GAP_BYTES_MAX (32u << 10)

struct block {
    uint64_t number; /* The block begins at number * AHEAD_BLOCK_BYTES. */
    bool used, ready;
    enum rgkv_err err;
    struct buf data;
};

struct ahead_waiter {
    struct ahead_cache *a;
    struct call *call;
    uint64_t offset;
    uint32_t len;
    ahead_then *then;
    struct ahead_waiter *prev, *next;
};

struct ahead_cache {
    struct mount *m;
    unsigned refs;                /* One for the open file, and one for each request in flight. */
    uint64_t version, generation; /* Replies of another generation are dropped. */
    struct block blocks[AHEAD_BLOCKS];
    struct ahead_waiter *waiters;
    uint64_t room; /* The most bytes that the blocks take; counted in m->shared->ahead_bytes. */
};

struct block_call {
    struct call call;
    struct ahead_cache *a; /* A reference. */
    uint64_t generation, number;
};

static uint64_t room_for(const struct pin *p) { return MIN(p->size, AHEAD_BLOCKS * AHEAD_BLOCK_BYTES); }

/* ---- blocks ---- */

static void block_clear(struct block *b)
{
    struct buf data = b->data;
    buf_clear(&data);
    *b = (struct block){.data = data};
}

static struct block *block_of(struct ahead_cache *a, uint64_t number)
{
    for (unsigned i = 0; i < AHEAD_BLOCKS; i++)
        if (a->blocks[i].used && a->blocks[i].number == number)
            return &a->blocks[i];
    return NULL;
}

static void cache_unref(struct ahead_cache *a)
{
    if (--a->refs)
        return;
    ASSERT(!a->waiters);
    for (unsigned i = 0; i < AHEAD_BLOCKS; i++)
        buf_release(&a->blocks[i].data);
    a->m->shared->ahead_bytes -= a->room;
    mem_free(a);
}

/* ---- waiting ---- */

static void waiter_end(struct ahead_waiter *w, enum rgkv_err err, struct bytes data)
{
    struct call *c = w->call;
    ahead_then *then = w->then;
    DL_DELETE(w->a->waiters, w);
    c->cancel = NULL;
    c->waits = NULL;
    mem_free(w);
    then(c, err, data);
}

/* OK: *ret_data has the range, which is in `joined` if it spans two blocks. BUSY: a block is still in flight. Other
 * errors: the cache will not get the range. */
static enum rgkv_err probe(struct ahead_cache *a, uint64_t offset, uint32_t len, struct buf *joined,
                           struct bytes *ret_data)
{
    uint64_t first = offset / AHEAD_BLOCK_BYTES, last = (offset + len - 1) / AHEAD_BLOCK_BYTES;
    buf_release(joined);
    for (uint64_t k = first; k <= last; k++) {
        struct block *b = block_of(a, k);
        if (!b || b->err)
            return b ? b->err : RGKV_STALE;
        if (!b->ready)
            return RGKV_BUSY;
        uint64_t start = k * AHEAD_BLOCK_BYTES, from = MAX(offset, start) - start,
                 to = MIN(offset + len, start + AHEAD_BLOCK_BYTES) - start;
        if (to > b->data.len)
            return RGKV_STALE;
        *ret_data = bytes_of(b->data.data + from, to - from);
        if (first != last)
            buf_put(joined, *ret_data);
    }
    if (first != last)
        *ret_data = buf_bytes(joined);
    return RGKV_OK;
}

static void wake_waiters(struct ahead_cache *a)
{
    struct ahead_waiter *w = a->waiters;
    struct buf joined = {0};
    while (w) {
        struct bytes data = BYTES_EMPTY;
        enum rgkv_err err = probe(a, w->offset, w->len, &joined, &data);
        if (err == RGKV_BUSY) {
            w = w->next;
        } else {
            waiter_end(w, err, data);
            w = a->waiters;
        }
    }
    buf_release(&joined);
}

static void wait_cancel(struct call *c) { waiter_end(c->waits, RGKV_CANCELLED, BYTES_EMPTY); }

static void waiter_add(struct ahead_cache *a, struct call *c, uint64_t offset, uint32_t len, ahead_then *then)
{
    struct ahead_waiter *w = mem_zalloc(sizeof *w);
    *w = (struct ahead_waiter){.a = a, .call = c, .offset = offset, .len = len, .then = then};
    ASSERT(!c->cancel);
    c->cancel = wait_cancel;
    c->waits = w;
    DL_APPEND(a->waiters, w);
}

/* ---- prefetching ---- */

/* Stores at most `room` bytes of the reply, which may include bytes that were appended since the open. A full block
 * takes over the reply's memory instead of copying it. */
static void block_fill(struct block *b, const struct client_effect *e, uint64_t room)
{
    const struct bytes data = e->reply->data;
    if (data.len < AHEAD_BLOCK_BYTES || data.len > room) {
        buf_put(&b->data, bytes_first(data, MIN(data.len, room)));
        return;
    }
    buf_release(&b->data);
    b->data = (struct buf){.data = client_take_reply_data(e), .len = data.len, .cap = data.len};
}

static void block_done(struct call *call, const struct client_effect *e)
{
    struct block_call *c = (struct block_call *)call;
    struct ahead_cache *a = c->a;
    struct block *b = a->generation == c->generation ? block_of(a, c->number) : NULL;
    if (b) {
        b->ready = true;
        b->err = e->err == RGKV_CANCELLED ? RGKV_STALE : e->err; /* The readers were not cancelled. */
        if (!e->err)
            block_fill(b, e, a->room);
        wake_waiters(a);
    }
    call_end(call);
    cache_unref(a);
}

static void block_fetch(struct ahead_cache *a, struct inode *n, struct block *b, uint64_t number, uint64_t size)
{
    struct block_call *c = call_begin(a->m, NULL, "readahead", sizeof *c);
    c->call.droppable = true;
    block_clear(b);
    b->used = true;
    b->number = number;
    c->a = a;
    a->refs++;
    c->generation = a->generation;
    c->number = number;
    call_node(&c->call, n);
    struct kv_request q = {.op = KV_GET,
                           .flags = KV_IF_VERSION,
                           .version = a->version,
                           .offset = number * AHEAD_BLOCK_BYTES,
                           .length = AHEAD_BLOCK_BYTES,
                           .hints.file_bytes = size};
    call_ask_node(&c->call, n, &q, block_done);
}

/* A block that is unused or outside the reader's window. A block in flight is never reused. */
static struct block *reusable_block(struct ahead_cache *a, uint64_t first)
{
    for (unsigned i = 0; i < AHEAD_BLOCKS; i++) {
        struct block *b = &a->blocks[i];
        if (!b->used || (b->ready && (b->number < first || b->number >= first + AHEAD_BLOCKS)))
            return b;
    }
    return NULL;
}

/* Fetches the blocks of the read at `offset`, and reads ahead by the length of the run, up to AHEAD_BLOCKS in all. */
static void prefetch(struct ahead *run, struct inode *n, uint64_t offset, uint64_t size)
{
    const uint64_t first = offset / AHEAD_BLOCK_BYTES, end = MIN(size, run->next + run->run_bytes);
    for (uint64_t k = first; k * AHEAD_BLOCK_BYTES < end && k < first + AHEAD_BLOCKS; k++) {
        struct block *b = block_of(run->cache, k) ? NULL : reusable_block(run->cache, first);
        if (b)
            block_fetch(run->cache, n, b, k, size);
    }
}

static void set_version(struct ahead_cache *a, const struct pin *p)
{
    if (a->version == p->version)
        return;
    a->generation++;
    a->version = p->version;
    a->m->shared->ahead_bytes -= a->room;
    for (unsigned i = 0; i < AHEAD_BLOCKS && room_for(p) < a->room; i++)
        buf_release(&a->blocks[i].data);
    a->room = room_for(p);
    a->m->shared->ahead_bytes += a->room;
    for (unsigned i = 0; i < AHEAD_BLOCKS; i++)
        block_clear(&a->blocks[i]);
    wake_waiters(a); /* Readers of the old version send their own requests. */
}

/* Adds a read to the run, or begins a new run. A scan of a database skips some pages, so a short gap ends no run. */
static void run_add(struct ahead *run, uint64_t offset, uint32_t size)
{
    const bool continues = offset >= run->next && offset - run->next <= GAP_BYTES_MAX;
    run->run_bytes = continues ? run->run_bytes + run->last_size : 0;
    run->largest_size = continues ? MAX(run->largest_size, size) : size;
    run->last_size = size;
    run->next = offset + size;
}

/* A run counts as sequential only if it is long compared with its largest read. The kernel splits a large read if the
 * buffer is unaligned, and the short remainder is no sign of a sequential reader. */
bool ahead_serves(struct ahead *run, const struct mount *m, const struct pin *p, uint64_t offset, uint32_t size)
{
    struct ahead_cache *a = run->cache;
    run_add(run, offset, size);
    const bool is_sequential = run->run_bytes >= MAX(AHEAD_RUN_BYTES_MIN, 2ull * run->largest_size);
    const bool is_fetched = a && a->version == p->version && block_of(a, offset / AHEAD_BLOCK_BYTES) &&
                            block_of(a, (run->next - 1) / AHEAD_BLOCK_BYTES);
    return (is_sequential || is_fetched) && offset < p->size &&
           ((a && room_for(p) <= a->room) || m->shared->ahead_bytes < AHEAD_BYTES_MAX);
}

void ahead_read(struct ahead *run, struct call *c, const struct pin *p, uint64_t offset, uint32_t len, ahead_then *then)
{
    if (!run->cache) {
        run->cache = mem_zalloc(sizeof *run->cache);
        *run->cache = (struct ahead_cache){.m = c->m, .refs = 1};
    }
    struct ahead_cache *a = run->cache;
    struct bytes data = BYTES_EMPTY;
    set_version(a, p);
    prefetch(run, c->node, offset, p->size);
    struct buf joined = {0};
    enum rgkv_err err = probe(a, offset, len, &joined, &data);
    if (err == RGKV_BUSY)
        waiter_add(a, c, offset, len, then);
    else
        then(c, err, data);
    buf_release(&joined);
}

void ahead_release(struct ahead *run)
{
    if (run->cache)
        cache_unref(run->cache);
}
