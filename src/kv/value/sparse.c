/* The requests that make and find holes (FORMAT_LARGE). */
#include "kv/fs/fs.h"

#define CHUNK VALUE_CHUNK_BYTES

static bool is_zeros(struct bytes b) { return !b.len || (!b.data[0] && !memcmp(b.data, b.data + 1, b.len - 1)); }
static uint64_t chunk_start(uint32_t chunk) { return (uint64_t)chunk * CHUNK; }

void value_put_sparse(struct value *v, struct bytes data)
{
    bool small = data.len <= VALUE_INLINE_BYTES;
    value_put(v, small ? data : BYTES_EMPTY);
    for (size_t at = 0; at < data.len && !small; at += CHUNK) {
        struct bytes chunk = bytes_of(data.data + at, MIN(data.len - at, CHUNK));
        if (is_zeros(chunk))
            value_lengthen(v, at + chunk.len);
        else
            value_append(v, chunk);
    }
}

/* ---- fallocate ---- */

/* Zeroes the part of [from, to) that lies in the chunk. True: only zeros would remain, and nothing was written.
 * A chunk whose other bytes may be reserved stays allocated. */
static bool edge_punch(struct value *v, uint32_t chunk, uint64_t from, uint64_t to)
{
    struct buf *all = &v->k->data;
    uint64_t start = chunk_start(chunk), end = MIN(start + CHUNK, v->meta->attr.size);
    from = MAX(from, start);
    to = MIN(to, end);
    if (from == start && to == end)
        return true;
    buf_clear(all);
    const struct kv_span lost = value_read_for_command(v, start, CHUNK, all);
    struct bytes part = bytes_of(all->data + (from - start), to - from);
    bool changes = !is_zeros(part) || lost.to;
    memset(all->data + (from - start), 0, part.len);
    if (is_zeros(buf_bytes(all)) && start >= v->meta->reserved.end)
        return true;
    if (changes)
        value_write(v, from, part);
    return false;
}

static void range_punch(struct value *v, uint64_t from, uint64_t to)
{
    struct meta *m = v->meta;
    uint32_t first = (uint32_t)(from / CHUNK), end = chunks_of(to), tail_chunk = (uint32_t)(meta_rows_end(m) / CHUNK);
    bool meets_tail = m->tail_len && tail_chunk < end;
    if (meets_tail)
        value_tail_to_rows(v);
    if (!edge_punch(v, first, from, to))
        first++;
    if (end - 1 > from / CHUNK && !edge_punch(v, end - 1, from, to))
        end--;
    uint64_t before = meta_hole_bytes(m);
    if (v->k->format >= FORMAT_PAGES)
        holes_queue_data(v, first, end);
    holes_set(v, first, end, CHUNK_HOLE);
    if (v->k->format < FORMAT_PAGES && meta_hole_bytes(m) != before)
        gc_queue_range(v->k, v->shard, m, first, end, v->revision);
    /* That item collects only older rows. */
    for (uint32_t chunk = MAX(first, tail_chunk); meets_tail && chunk < end; chunk++) {
        row_delete(v->k, row_data(v->shard, m->generation, chunk, v->revision));
        if (v->k->format >= FORMAT_PAGES)
            row_delete(v->k, row_list_key(v->shard, m->generation, chunk));
    }
}

static void allocate_small(struct value *v, uint64_t from, uint64_t to, uint64_t size)
{
    uint8_t bytes[VALUE_INLINE_BYTES] = {0};
    struct buf all = {.data = bytes, .cap = sizeof(bytes)};
    value_read(&v->k->rows, v->shard, v->meta, v->revision, 0, size, &all);
    if (from < to)
        memset(bytes + from, 0, to - from);
    value_put(v, bytes_of(bytes, size));
}

/* A reservation beyond the end begins in the last chunk. */
static void reserve(struct value *v, const struct kv_request *q)
{
    struct meta *m = v->meta;
    uint64_t size = m->attr.size;
    if (q->reserves)
        m->reserved.end = MAX(m->reserved.end, q->span.to);
    else if (q->flags & KV_PUNCH && q->span.to >= m->reserved.end)
        m->reserved.end = MIN(m->reserved.end, MAX(q->span.from, size));
    if (q->reserves)
        holes_set(v, (uint32_t)(q->span.from / CHUNK), chunks_of(MIN(q->span.to, size)), CHUNK_RESERVED);
    if (m->reserved.end > size)
        holes_set(v, (uint32_t)(size / CHUNK), chunks_of(size), CHUNK_RESERVED);
}

void value_allocate(struct value *v, struct bytes key, const struct kv_request *q)
{
    struct meta *m = v->meta;
    uint64_t size = q->flags & KV_GROW ? MAX(m->attr.size, q->span.to) : m->attr.size;
    uint64_t from = q->span.from, to = q->flags & KV_PUNCH ? MIN(q->span.to, m->attr.size) : 0;
    bool small = value_fits_tail(v, size, size);
    value_keep_old(v, key, small);
    if (small)
        allocate_small(v, from, to, size);
    else if (from < to)
        range_punch(v, from, to);
    if (size > m->attr.size)
        value_lengthen(v, size);
    reserve(v, q);
    m->attr.base = v->revision;
}

/* ---- lseek ---- */

struct kv_span value_extent(struct overlay *o, uint32_t shard, const struct meta *m, uint64_t offset, uint64_t len_max)
{
    uint64_t size = m->attr.size;
    uint32_t end = chunks_of(size);
    if (offset >= size)
        return (struct kv_span){size, size};
    uint32_t first = holes_find(o, shard, m, (uint32_t)(offset / CHUNK), end, false);
    uint64_t from = MIN(MAX(chunk_start(first), offset), size), to = from + MIN(size - from, len_max);
    uint32_t hole = holes_find(o, shard, m, first, chunks_of(to), true);
    return (struct kv_span){from, MIN(MAX(chunk_start(hole), from), to)};
}
