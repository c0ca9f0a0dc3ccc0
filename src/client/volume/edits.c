/* A read is the store's bytes with the unsettled edits on top. */
#include <utlist.h>

#include "client/volume/memory.h"

static struct kv_span overlap(struct kv_span a, struct kv_span b)
{
    uint64_t from = MAX(a.from, b.from);
    return (struct kv_span){from, MAX(from, MIN(a.to, b.to))};
}

/* `to` has the bytes of `window`, and `from` those of `span`, or is NULL for zeros. Returns the bytes copied. */
static uint64_t copy_overlap(uint8_t *to, struct kv_span window, const uint8_t *from, struct kv_span span)
{
    struct kv_span both = overlap(window, span);
    uint64_t len = both.to - both.from;
    if (len && from)
        memcpy(to + (both.from - window.from), from + (both.from - span.from), len);
    else if (len)
        memset(to + (both.from - window.from), 0, len);
    return len;
}

static void edit_replay(const struct edit *e, uint8_t *to, struct kv_span window)
{
    copy_overlap(to, window, e->zeros ? NULL : e->data, e->span);
}

void edit_add(struct memory *m, struct file *f, uint64_t serial, struct kv_span span, struct bytes data)
{
    struct edit *e = mem_alloc(sizeof *e + data.len);
    *e = (struct edit){.file = f, .serial = serial, .span = span, .size_after = f->stat.size, .zeros = !data.len};
    if (data.len)
        memcpy(e->data, data.data, data.len);
    m->unreported = m->unreported ? m->unreported : e;
    DL_APPEND(m->edits, e);
    DL_APPEND2(f->contents.edits, e, prev_of_file, next_of_file);
}

/* A block that is still on its way has the edit, or the edit would not be settled. */
struct file *edit_settle_oldest(struct memory *m)
{
    struct edit *e = m->edits;
    struct file *f = e->file;
    for (struct block *b = f->contents.blocks; b; b = b->next_of_file)
        if (!b->load)
            edit_replay(e, b->data, b->span);
    f->contents.settled_size = e->size_after;
    m->unreported = m->unreported == e ? e->next : m->unreported;
    DL_DELETE(m->edits, e);
    DL_DELETE2(f->contents.edits, e, prev_of_file, next_of_file);
    mem_free(e);
    return f;
}

static void trim(struct kv_span *s, struct kv_span covered)
{
    if (covered.from <= s->from && covered.to > s->from)
        s->from = MIN(covered.to, s->to);
    if (covered.from < s->to && covered.to >= s->to)
        s->to = MAX(covered.from, s->from);
}

struct kv_span contents_needed(const struct file *f, struct kv_span span)
{
    struct kv_span needed = overlap(span, (struct kv_span){0, f->contents.settled_size});
    for (const struct edit *e = f->contents.edits; e && needed.from < needed.to; e = e->next_of_file)
        trim(&needed, e->span);
    return needed;
}

void contents_read(struct memory *m, struct file *f, struct kv_span span, uint8_t *to)
{
    struct block *b, *next;
    copy_overlap(to, span, NULL, (struct kv_span){f->contents.settled_size, UINT64_MAX});
    DL_FOREACH_SAFE2(f->contents.blocks, b, next, next_of_file)
    {
        uint64_t copied = b->load ? 0 : copy_overlap(to, span, b->data, b->span);
        b->unread_bytes -= MIN(copied, b->unread_bytes);
        if (!b->unread_bytes)
            block_free(m, b);
    }
    for (const struct edit *e = f->contents.edits; e; e = e->next_of_file)
        edit_replay(e, to, span);
}

/* ---- blocks ---- */

static uint64_t block_cost(const struct block *b) { return sizeof *b + (b->span.to - b->span.from); }

struct block *block_new(struct memory *m, struct file *f, struct kv_span span)
{
    struct block *b = mem_alloc(sizeof *b);
    *b = (struct block){.file = f, .span = span, .unread_bytes = span.to - span.from, .pass = m->pass};
    DL_APPEND(m->blocks, b);
    DL_APPEND2(f->contents.blocks, b, prev_of_file, next_of_file);
    m->bytes += block_cost(b);
    m->block_bytes += block_cost(b);
    return b;
}

struct block *block_from(const struct file *f, uint64_t offset)
{
    struct block *lowest = NULL;
    for (struct block *b = f->contents.blocks; b; b = b->next_of_file)
        if (b->span.to > offset && (!lowest || b->span.from < lowest->span.from))
            lowest = b;
    return lowest;
}

void block_touch(struct memory *m, struct block *b)
{
    b->pass = m->pass;
    DL_DELETE(m->blocks, b);
    DL_APPEND(m->blocks, b);
}

void block_free(struct memory *m, struct block *b)
{
    m->bytes -= block_cost(b);
    m->block_bytes -= block_cost(b);
    DL_DELETE(m->blocks, b);
    DL_DELETE2(b->file->contents.blocks, b, prev_of_file, next_of_file);
    mem_free(b->data);
    mem_free(b);
}

uint8_t *contents_take_block(struct memory *m, struct file *f, struct kv_span span)
{
    struct block *b = f->contents.edits ? NULL : block_from(f, span.from);
    if (!b || b->load || b->span.from != span.from || b->span.to != span.to)
        return NULL;
    uint8_t *data = b->data;
    b->data = NULL;
    block_free(m, b);
    return data;
}

void blocks_drop(struct memory *m, struct file *f)
{
    struct block *b, *next;
    DL_FOREACH_SAFE2(f->contents.blocks, b, next, next_of_file)
    if (!b->load)
        block_free(m, b);
}
