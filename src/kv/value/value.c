/* A value's bytes. A copy may share rows with another value: then those are behind the oldest of its own (clone.c).
 *
 *     0            rows end            size
 *     |  chunk rows  |  tail (meta row)  |
 *
 * A small value is all tail. An append adds to the tail; when it would pass VALUE_INLINE_BYTES, tail and new bytes become one
 * row per chunk they lie in, which leaves the chunk's earlier rows in place ("its content before [0, from), then
 * these bytes"). So appending n bytes writes n bytes and a meta row of at most 4 KiB, and appends give a chunk at most
 * some 17 rows. A patch writes its bytes into a chunk as such a row too, one that keeps the rest; a chunk that has
 * CHUNK_ROWS_MAX rows is written anew as a whole.
 *
 * Since FORMAT_PAGES a long write is stored in slices, and a row is collected once newer ones hide it (row_list.h).
 * A chunk is also written anew before its live rows exceed 1.5 times its bytes. value_read.c reads the rows.
 *
 * Bytes of rows behind the value's end may linger after it was cut. They are never seen: whatever makes the value
 * longer writes rows that hide them (append: from its place on; a hole: the cut chunk as a whole and empty rows for every chunk below
 * `high`).
 *
 * Since FORMAT_LARGE the hole map hides them instead (holes.h), and the first row in a hole hides all older ones.
 *
 * Lost bytes (P135) stay lost until a write replaces them. The rewrite of a chunk tracks them as a single span, so
 * any bytes that were written between two lost parts of that chunk become lost too. */
#include "base/mutant.h"
#include "kv/fs/fs.h"
#include "kv/pin/pins.h"
#include "rows/bad_rows.h"

#define CHUNK VALUE_CHUNK_BYTES

static_assert(VALUE_BYTES_MAX / VALUE_CHUNK_BYTES <= UINT32_MAX, "chunks are numbered in 32 bits");
static_assert(VALUE_CHUNK_BYTES - 1 <= DATA_FROM, "a place in a chunk leaves the upper bits free");

/* One more than the highest chunk that may have rows. */
static uint32_t rows_high(const struct meta *m)
{
    uint32_t high = m->high;
    for (uint32_t i = 0; i < m->n_shared; i++)
        high = MAX(high, m->shared[i].high);
    return high;
}

static bool is_large(const struct value *v) { return v->k->format >= FORMAT_LARGE; }

/* The command that begins a generation writes one row for each chunk, as value_is_one_put promises. */
static bool has_lists(const struct value *v)
{
    return v->k->format >= FORMAT_PAGES && v->revision != v->meta->generation;
}

/* The caller raises `high` afterwards. */
static void data_put(struct value *v, uint32_t chunk, uint8_t slice, uint32_t head, struct bytes bytes)
{
    const struct data_id id = {v->meta->generation, v->revision, chunk, slice};
    if (!is_large(v))
        chunk_count_add_row(&v->k->rows, v->shard, v->meta, chunk, data_is_whole(head));
    else if (chunk < v->meta->high)
        tally_add(v->k, v->shard, &id, data_is_whole(head));
    if (meta_counts_own(v->meta))
        v->meta->own_bytes += bytes.len;
    uint8_t *to = row_put(v->k, row_data_of(v->shard, &id), DATA_HEAD_BYTES + bytes.len);
    le_write(to, head, DATA_HEAD_BYTES);
    if (bytes.len)
        memcpy(to + DATA_HEAD_BYTES, bytes.data, bytes.len);
}

/* No version has the rows that this command wrote before, and the new ones take their keys. */
static void hidden_rows_drop(struct value *v, uint32_t chunk, const struct row_list *hidden)
{
    uint8_t room[QUEUE_LIST_BYTES_MAX];
    struct buf older = {.data = room, .cap = sizeof(room)};
    struct data_id id = {v->meta->generation, v->revision, chunk};
    for (const struct listed_row *row = hidden->rows; row < hidden->rows + hidden->n; row++) {
        if (meta_counts_own(v->meta))
            v->meta->own_bytes -= MIN(row->len, v->meta->own_bytes);
        if (row->revision == v->revision)
            row_delete(v->k, row_data_of(v->shard, &(struct data_id){id.generation, id.revision, chunk, row->slice}));
        else
            buf_put_le64(&older, data_id_pack(row->revision, row->slice));
    }
    gc_queue_hidden(v->k, v->shard, &id, buf_bytes(&older), hidden->unlisted_revision);
}

/* Bytes for a chunk. */
struct chunk_change {
    uint32_t chunk, head;
    struct bytes bytes;
    uint32_t had_bytes;    /* The chunk's length before. 0: any rows of it are queued for collection, or shared. */
    struct row_list *list; /* Of row_list_begin, if the caller has it. */
    bool rewrites;
    struct chunk_span lost; /* Only for a rewrite. {0}: no byte is lost. */
};

static void slices_put(struct value *v, const struct chunk_change *c)
{
    const struct chunk_write w = {v->revision, c->head, (uint32_t)c->bytes.len,
                                  c->rewrites && !c->lost.to ? REWRITE_SLICE_BYTES : SLICE_BYTES, c->lost};
    struct row_list own, hidden, *l = c->list ? c->list : &own;
    struct bytes rest = c->bytes;
    if (!c->list)
        row_list_begin(v->k, v->shard, v->meta, c->chunk, c->had_bytes, l);
    unsigned n = row_list_add(l, &w, &hidden);
    hidden_rows_drop(v, c->chunk, &hidden);
    for (const struct listed_row *row = l->rows; row < l->rows + n; row++) {
        data_put(v, c->chunk, row->slice, row->head, bytes_first(rest, row->len));
        rest = bytes_from(rest, row->len);
    }
    row_list_store(v->k, v->shard, v->meta->generation, c->chunk, l);
}

/* Most files are short and never change, so they get one row and no list. */
static void chunk_put(struct value *v, const struct chunk_change *c)
{
    struct meta *m = v->meta;
    bool begins_short_file = !rows_high(m) && !c->chunk && !c->head && c->bytes.len < CHUNK;
    if (has_lists(v) && !begins_short_file)
        slices_put(v, c);
    else
        data_put(v, c->chunk, 0, c->head | (c->lost.to ? DATA_IS_LOST : 0), c->bytes);
    m->high = MAX(m->high, c->chunk + 1);
}

static void hole_fill(struct value *v, uint32_t chunk, uint32_t from, struct bytes bytes)
{
    uint32_t head = from | (MUTANT(hole_shows_old_rows) ? DATA_KEEPS_REST : DATA_FILLS_HOLE);
    chunk_put(v, &(struct chunk_change){.chunk = chunk, .head = head, .bytes = bytes});
    holes_set(v, chunk, chunk + 1, CHUNK_DATA);
}

/* New bytes at the end of the rows. */
static void rows_append(struct value *v, uint64_t at, struct bytes data)
{
    while (data.len) {
        uint32_t from = (uint32_t)(at % CHUNK);
        size_t n = MIN(data.len, CHUNK - from);
        chunk_put(v, &(struct chunk_change){(uint32_t)(at / CHUNK), from, bytes_first(data, n), .had_bytes = from});
        at += n;
        data = bytes_from(data, n);
    }
}

static void tail_add(struct meta *m, struct bytes data)
{
    if (data.len)
        memcpy(m->tail + m->tail_len, data.data, data.len);
    m->tail_len += (uint32_t)data.len;
}

void value_tail_to_rows(struct value *v)
{
    rows_append(v, meta_rows_end(v->meta), meta_tail(v->meta));
    v->meta->tail_len = 0;
}

void value_put(struct value *v, struct bytes data)
{
    struct meta *m = v->meta;
    m->generation = m->attr.base = v->revision;
    m->high = m->n_shared = m->tail_len = 0;
    m->attr.size = data.len;
    m->attr.hole_bytes = m->reserved.hole_bytes = 0;
    if (data.len <= VALUE_INLINE_BYTES)
        tail_add(m, data);
    else
        rows_append(v, 0, data);
}

void value_take(struct meta *m, const struct meta *from)
{
    m->attr.size = from->attr.size;
    m->attr.hole_bytes = from->attr.hole_bytes;
    m->map_revision = from->map_revision;
    m->reserved = (struct reserved_room){from->reserved.hole_bytes, MIN(from->reserved.end, from->attr.size)};
    m->tail_len = from->tail_len;
    memcpy(m->tail, from->tail, from->tail_len);
}

void value_append(struct value *v, struct bytes data)
{
    struct meta *m = v->meta;
    if (data.len && meta_ends_in_hole(m)) {
        uint32_t from = (uint32_t)(m->attr.size % CHUNK);
        size_t n = MIN(data.len, CHUNK - from);
        hole_fill(v, (uint32_t)(m->attr.size / CHUNK), from, bytes_first(data, n));
        m->attr.size += n;
        data = bytes_from(data, n);
    }
    if (m->tail_len + data.len <= VALUE_INLINE_BYTES) {
        tail_add(m, data);
        if (MUTANT(applied_aliases) && data.len)
            memcpy((uint8_t *)data.data, m->tail, data.len);
    } else if (!m->tail_len) {
        rows_append(v, meta_rows_end(m), data);
    } else {
        struct buf *all = &v->k->data;
        buf_set(all, meta_tail(m));
        buf_put(all, data);
        rows_append(v, meta_rows_end(m), buf_bytes(all));
        m->tail_len = 0;
    }
    m->attr.size += data.len;
}

/* How much of the chunk is in the value; a tail counts. */
static uint32_t chunk_bytes(const struct value *v, uint32_t chunk)
{
    uint64_t start = (uint64_t)chunk * CHUNK;
    return v->meta->attr.size <= start ? 0 : (uint32_t)MIN(v->meta->attr.size - start, CHUNK);
}

/* Copies `bytes` into k->chunk at `from`. If they overwrite either end of the span `lost`, that span shrinks. */
static void rewrite_put(struct value *v, uint32_t from, struct bytes bytes, struct chunk_span *lost)
{
    const uint32_t to = from + (uint32_t)bytes.len;
    if (bytes.len)
        memcpy(v->k->chunk.data + from, bytes.data, bytes.len);
    if (from <= lost->from)
        lost->from = MAX(lost->from, to);
    else if (to >= lost->to)
        lost->to = MIN(lost->to, from);
    if (lost->from >= lost->to)
        *lost = (struct chunk_span){0};
}

/* Fills k->chunk with the chunk's contents, and puts the bytes over them. Returns the span of its lost bytes. */
static struct chunk_span rewrite_begin(struct value *v, uint32_t chunk, uint32_t from, struct bytes bytes)
{
    struct buf *all = &v->k->chunk;
    uint32_t have = chunk_bytes(v, chunk), end = MAX(have, from + (uint32_t)bytes.len);
    buf_clear(all);
    uint32_t skip = from ? 0 : MIN((uint32_t)bytes.len, have); /* A replaced beginning is not read: it may be lost. */
    buf_grow(all, skip);
    const struct kv_span found = value_read_for_command(v, (uint64_t)chunk * CHUNK + skip, have - skip, all);
    struct chunk_span lost = {found.from % CHUNK, (uint32_t)(found.from % CHUNK + found.to - found.from)};
    if (end > have)
        memset(buf_grow(all, end - have), 0, end - have);
    rewrite_put(v, from, bytes, &lost);
    return lost;
}

/* Stores k->chunk in one write. */
static void rewrite_end(struct value *v, uint32_t chunk, struct chunk_span lost)
{
    struct bytes all = buf_bytes(&v->k->chunk);
    const uint32_t had_bytes = chunk_bytes(v, chunk);
    chunk_put(v, &(struct chunk_change){chunk, .bytes = all, .had_bytes = had_bytes, .rewrites = true, .lost = lost});
    if (!has_lists(v))
        gc_queue_chunk(v->k, v->shard, v->meta->generation, chunk, v->revision);
}

static void chunk_rewrite(struct value *v, uint32_t chunk, uint32_t from, struct bytes bytes)
{
    rewrite_end(v, chunk, rewrite_begin(v, chunk, from, bytes));
}

/* True if this command has written a row of the chunk. That row is in memory. */
static bool chunk_is_changed(struct value *v, uint32_t chunk)
{
    struct rowkey ours = row_data(v->shard, v->meta->generation, chunk, v->revision);
    return overlay_peek(&v->k->rows, rowkey_bytes(&ours)).len != 0;
}

static uint32_t chunk_rows_read(struct value *v, uint32_t chunk)
{
    struct rowkey from = row_data(v->shard, v->meta->generation, chunk, UINT64_MAX);
    struct rowkey to = row_data(v->shard, v->meta->generation, (uint64_t)chunk + 1, UINT64_MAX);
    struct scan s;
    struct data_id id = {0};
    uint32_t n = 0, behind = 0;
    bool whole = false;
    scan_open(&s, &v->k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (!whole && !behind && n < CHUNK_ROWS_MAX && scan_next(&s) && row_data_id(s.key, &id)) {
        struct reader in = reader_of(s.value);
        uint32_t head = read_le32(&in);
        whole = data_is_whole(head);
        behind = data_behind(head);
        n++;
    }
    scan_close(&s);
    return MIN(n + behind, CHUNK_ROWS_MAX);
}

/* How many rows of the chunk count, at most CHUNK_ROWS_MAX: then it is time to write it as one. Also if this command
 * wrote one already: there is one write per chunk and revision. */
static uint32_t chunk_rows(struct value *v, uint32_t chunk)
{
    struct overlay *o = &v->k->rows;
    if (chunk_is_changed(v, chunk))
        return CHUNK_ROWS_MAX;
    if (is_large(v)) {
        uint32_t rows = chunk < v->meta->high ? tally_rows(v->k, v->shard, v->meta->generation, chunk) : 0;
        return MIN(rows, CHUNK_ROWS_MAX);
    }
    uint32_t rows = chunk_count(o, v->shard, v->meta, chunk);
    if (rows == CHUNK_ROWS_UNKNOWN) {
        rows = chunk_rows_read(v, chunk);
        chunk_count_set(o, v->shard, v->meta->generation, chunk, rows);
    }
    return rows;
}

/* Bytes inside one chunk that begin no later than the value ends. */
static void chunk_patch(struct value *v, uint32_t chunk, uint32_t from, struct bytes bytes)
{
    if (chunk_is_hole(&v->k->rows, v->shard, v->meta, chunk)) {
        hole_fill(v, chunk, from, bytes);
        return;
    }
    uint32_t have = chunk_bytes(v, chunk);
    bool to_end = from + bytes.len >= have, has_rows = chunk < rows_high(v->meta);
    uint32_t behind = has_rows ? chunk_rows(v, chunk) : 0;
    struct row_list list;
    if (has_lists(v))
        row_list_begin(v->k, v->shard, v->meta, chunk, have, &list);
    bool wastes = has_lists(v) && bytes.len && row_list_would_waste(&list, from, (uint32_t)bytes.len, have);
    if (behind == CHUNK_ROWS_MAX || wastes) {
        chunk_rewrite(v, chunk, from, bytes);
        return;
    }
    bool has_count = v->k->format >= FORMAT_CLONES && !is_large(v) && !(to_end && from == 0);
    uint32_t head = from | (to_end ? 0 : DATA_KEEPS_REST) | (has_count ? behind << DATA_BEHIND_SHIFT : 0);
    chunk_put(v, &(struct chunk_change){chunk, head, bytes, .list = &list});
    if (to_end && from == 0 && has_rows && !has_lists(v))
        gc_queue_chunk(v->k, v->shard, v->meta->generation, chunk, v->revision);
}

/* Longer, with zeros: see the head about what must be hidden. */
void value_lengthen(struct value *v, uint64_t size)
{
    struct meta *m = v->meta;
    uint64_t old = m->attr.size;
    bool ends_in_tail = m->tail_len; /* Its new row ends with zeros. */
    value_tail_to_rows(v);
    if (is_large(v)) {
        if (old % CHUNK && old / CHUNK < rows_high(m) && !ends_in_tail && !meta_ends_in_hole(m))
            chunk_patch(v, (uint32_t)(old / CHUNK), (uint32_t)(old % CHUNK), BYTES_EMPTY);
        holes_resize(v, size);
        return;
    }
    uint64_t end = MIN((size + CHUNK - 1) / CHUNK, rows_high(m));
    if (old % CHUNK && old / CHUNK < end)
        chunk_rewrite(v, (uint32_t)(old / CHUNK), 0, BYTES_EMPTY);
    for (uint64_t c = (old + CHUNK - 1) / CHUNK; c < end; c++)
        chunk_put(v, &(struct chunk_change){.chunk = (uint32_t)c});
    m->attr.size = size;
}

void value_shrink(struct value *v, uint64_t size)
{
    struct meta *m = v->meta;
    uint64_t rows_end = meta_rows_end(m);
    m->tail_len = size > rows_end ? (uint32_t)(size - rows_end) : 0;
    if (v->k->format >= FORMAT_PAGES)
        holes_queue_data(v, chunks_of(size), chunks_of(rows_end));
    holes_resize(v, size);
    if (size >= rows_end)
        return;
    uint32_t end_chunk = shard_has_snapshots(v->k, v->shard) ? chunks_of(rows_end) : 0;
    if (!is_large(v))
        gc_queue_cut(v->k, v->shard, m->generation, chunks_of(size), end_chunk, v->revision);
    else if (v->k->format < FORMAT_PAGES)
        gc_queue_range(v->k, v->shard, m, chunks_of(size), chunks_of(rows_end), v->revision);
    /* An append and a cut, again and again, leave a row each time. */
    if (size % CHUNK && !meta_ends_in_hole(m) && chunk_rows(v, (uint32_t)(size / CHUNK)) == CHUNK_ROWS_MAX)
        chunk_rewrite(v, (uint32_t)(size / CHUNK), 0, BYTES_EMPTY);
}

void value_write(struct value *v, uint64_t offset, struct bytes data)
{
    if (data.len && offset > v->meta->attr.size)
        value_lengthen(v, offset);
    while (data.len) {
        uint32_t from = (uint32_t)(offset % CHUNK);
        size_t n = MIN(data.len, CHUNK - from);
        chunk_patch(v, (uint32_t)(offset / CHUNK), from, bytes_first(data, n));
        offset += n;
        data = bytes_from(data, n);
        v->meta->attr.size = MAX(v->meta->attr.size, offset);
    }
}

static uint64_t patch_end(const struct kv_request *q)
{
    uint64_t end = 0;
    for (unsigned i = 0; i < q->n_ranges; i++)
        if (q->ranges[i].len)
            end = MAX(end, q->ranges[i].offset + q->ranges[i].len);
    return end;
}

bool value_fits_tail(const struct value *v, uint64_t size, uint64_t kept)
{
    if (size > VALUE_INLINE_BYTES)
        return false;
    buf_clear(&v->k->data);
    return !value_read_for_command(v, 0, MIN(kept, meta_rows_end(v->meta)), &v->k->data).to;
}

/* The value that is small before and after: as bytes in memory, then a new generation without rows. */
static void patch_small(struct value *v, const struct kv_request *q, uint64_t truncated, uint64_t size)
{
    struct buf *all = &v->k->data;
    struct bytes data = q->data;
    buf_clear(all);
    value_read(&v->k->rows, v->shard, v->meta, v->revision, 0, truncated, all);
    size_t have = all->len;
    if (size > have)
        memset(buf_grow(all, size - have), 0, size - have);
    for (unsigned i = 0; i < q->n_ranges; i++) {
        if (q->ranges[i].len)
            memcpy(all->data + q->ranges[i].offset, data.data, q->ranges[i].len);
        data = bytes_from(data, q->ranges[i].len);
    }
    value_put(v, buf_bytes(all));
}

static bool lies_in_chunk(const struct kv_range *r, uint64_t chunk)
{
    return r->len && r->offset / CHUNK == chunk && chunks_of(r->offset + r->len) == chunk + 1;
}

/* True if the range lies in one full chunk, which this range and each further one would write anew. */
static bool rewrites_full_chunk(struct value *v, const struct kv_range *r)
{
    uint32_t chunk = (uint32_t)(r->offset / CHUNK);
    return has_lists(v) && lies_in_chunk(r, chunk) && chunk < meta_rows_end(v->meta) / CHUNK &&
           chunk_is_changed(v, chunk) && !chunk_is_hole(&v->k->rows, v->shard, v->meta, chunk);
}

/* Writes the first of `n` ranges together with the later ones in its chunk, and marks those as `done`. Older releases
 * rewrite the chunk once per range. The resulting rows are the same, because each rewrite replaces the previous one. */
static void ranges_rewrite(struct value *v, const struct kv_range *ranges, unsigned n, struct bytes data, bool *done)
{
    uint32_t chunk = (uint32_t)(ranges->offset / CHUNK);
    struct chunk_span lost = rewrite_begin(v, chunk, ranges->offset % CHUNK, bytes_first(data, ranges->len));
    for (unsigned i = 1; i < n; i++) {
        const struct kv_range *r = &ranges[i];
        data = bytes_from(data, ranges[i - 1].len);
        if (lies_in_chunk(r, chunk)) {
            rewrite_put(v, r->offset % CHUNK, bytes_first(data, r->len), &lost);
            done[i] = true;
        } else if (range_touches_chunk(r, chunk)) {
            break; /* Later ranges may overwrite this one. */
        }
    }
    rewrite_end(v, chunk, lost);
}

static void ranges_write(struct value *v, const struct kv_request *q)
{
    bool done[PATCH_RANGES_MAX] = {0};
    struct bytes data = q->data;
    for (unsigned i = 0; i < q->n_ranges; data = bytes_from(data, q->ranges[i++].len)) {
        if (done[i])
            continue;
        if (i && rewrites_full_chunk(v, &q->ranges[i]))
            ranges_rewrite(v, q->ranges + i, q->n_ranges - i, data, done + i);
        else
            value_write(v, q->ranges[i].offset, bytes_first(data, q->ranges[i].len));
    }
}

static void patch_in_place(struct value *v, const struct kv_request *q, uint64_t truncated, uint64_t end)
{
    struct meta *m = v->meta;
    if (truncated < m->attr.size)
        value_shrink(v, truncated);
    /* Before any other row of this revision: a chunk has one write per revision, and later ones see this. */
    if (end > meta_rows_end(m))
        value_tail_to_rows(v);
    if (truncated > m->attr.size)
        value_lengthen(v, truncated);
    ranges_write(v, q);
    m->attr.base = v->revision;
}

static uint64_t patch_truncated(const struct value *v, const struct kv_request *q)
{
    return q->flags & KV_TRUNCATE ? q->new_size : v->meta->attr.size;
}

void value_write_ranges(struct value *v, const struct kv_request *q)
{
    patch_in_place(v, q, patch_truncated(v, q), patch_end(q));
}

void value_patch(struct value *v, struct bytes key, const struct kv_request *q)
{
    uint64_t truncated = patch_truncated(v, q);
    uint64_t end = patch_end(q), size = MAX(truncated, end);
    bool small = value_fits_tail(v, size, truncated);
    value_keep_old(v, key, small);
    if (q->flags & KV_TRUNCATE && truncated <= v->meta->attr.size)
        v->meta->reserved.end = MIN(v->meta->reserved.end, truncated);
    if (small)
        patch_small(v, q, truncated, size);
    else
        patch_in_place(v, q, truncated, end);
}

/* A value that is all tail leaves nothing: whoever is pinned to it got its bytes with the open. (One that is all hole has no
 * rows, but is long.) */
void value_keep_old(struct value *v, struct bytes key, bool gone)
{
    const struct meta *m = v->meta;
    if (gone && rows_high(m) && m->attr.type == KV_FILE &&
        (shard_has_snapshots(v->k, v->shard) || sharers_include_writer(v->k, v->shard, m)))
        hold_value(v->k, v->shard, m, v->revision);
    else if (gone && rows_high(m))
        gc_queue_value(v->k, v->shard, m);
    if (meta_rows_end(m) == 0)
        return;
    uint8_t number[KEY_NUMBER_BYTES];
    uint64_t dir;
    struct bytes below;
    bool has_dir = v->k->format >= FORMAT_INODES && key_number(key_parent(key), &dir, &below) && !dentry_is_shared(key);
    if (v->k->format >= FORMAT_DIR_PREFIXES)
        key = key_for_ino(m->attr.ino, number);
    struct rowkey row = row_history(v->shard, key, m->attr.version);
    size_t head_bytes = has_dir ? HISTORY_DIR_BYTES : 0;
    struct buf head = {.data = overlay_put(&v->k->rows, rowkey_bytes(&row), head_bytes + meta_size(m)), .cap = head_bytes};
    if (has_dir) { /* a confined reader may go on when the file is gone */
        buf_put_u8(&head, 0);
        buf_put_le64(&head, dir);
    }
    meta_encode(m, head.data + head_bytes);
    gc_queue_history(v->k, v->shard, key, m->attr.version);
    pin_changes_note(v->k, m->attr.ino);
}
