/* Reads a value's bytes (value.c has their layout).
 *
 * A chunk is *painted* into the output row by row, newest first, until the wanted bytes are covered. Rows newer than
 * the wanted version are skipped, and an older row never overwrites painted bytes. Own rows come before shared rows.
 *
 * A small read takes its rows from the chunk's row list. Larger reads scan. A read inside a command scans too, because
 * the command's prefetch cannot foresee the list that the command's own writes will leave. */
#include <stdlib.h>

#include "base/mutant.h"
#include "kv/fs/fs.h"
#include "kv/value/value_map.h"
#include "rows/bad_rows.h"

#define CHUNK VALUE_CHUNK_BYTES
#define LISTED_READ_BYTES_MAX (CHUNK / 2)
#define IDLE_ROWS_MAX 8u /* A scan steps over this many useless rows before it seeks, since a seek costs more. */
#define MAP_RUNS_MAX 16u /* Of data between holes. Each run needs a scan. */

struct mapping {
    struct buf *out; /* An array of struct map_piece. */
    uint64_t start;  /* The offset in the value from which their `from` counts. */
    unsigned n_pieces;
    size_t whole_bytes; /* Of the painted rows that have no extent. */
};

struct row_search {
    row_filter *matches;
    const void *arg;
    bool found;
};

/* A read of the bytes [offset, end) of a value into `out`, which is all zeros at first. */
struct row_read {
    struct overlay *rows;
    uint32_t shard;
    uint64_t offset, end;
    uint8_t *out;
    struct mapping *map; /* If not NULL, extents become pieces here. Other rows are copied to `out`, if set. */
    uint64_t chunk;      /* The chunk that is being painted; UINT64_MAX: none yet. */
    struct cover cover;  /* The bytes of that chunk that are painted, or not wanted. */
    bool by_key;         /* A scan only lists the rows, and reads those that show. */
    struct kv_span lost; /* Includes all painted bytes that are lost. {0}: there are none. */

    struct row_search *search; /* With `by_key`: if not NULL, the rows that show are tested, and not read. */
};

/* ---- painting ---- */

static void turn_to(struct row_read *r, uint64_t chunk)
{
    uint64_t start = chunk * CHUNK;
    r->chunk = chunk;
    cover_init(&r->cover, (struct chunk_span){(uint32_t)(MAX(r->offset, start) - start),
                                              (uint32_t)(MIN(r->end, start + CHUNK) - start)});
}

static bool is_painted(const struct row_read *r, uint64_t chunk)
{
    return r->chunk == chunk && cover_is_full(&r->cover);
}

/* Returns the smallest span that includes both spans. {0} is the empty span. */
static struct kv_span span_union(struct kv_span a, struct kv_span b)
{
    return !a.to ? b : !b.to ? a : (struct kv_span){MIN(a.from, b.from), MAX(a.to, b.to)};
}

static void paint(struct row_read *r, struct bytes row)
{
    struct reader in = reader_of(row);
    uint32_t head = read_le32(&in), from = head & DATA_FROM, to = from + (uint32_t)in.rest.len;
    struct chunk_span s = cover_gap(&r->cover, (struct chunk_span){from, to});
    for (; s.from < s.to; s = cover_gap(&r->cover, (struct chunk_span){s.to, to})) {
        const struct kv_span painted = {r->chunk * CHUNK + s.from, r->chunk * CHUNK + s.to};
        memcpy(r->out + (painted.from - r->offset), in.rest.data + (s.from - from), s.to - s.from);
        if (head & DATA_IS_LOST)
            r->lost = span_union(r->lost, painted);
    }
    if (!in.ok || !cover_add(&r->cover, data_span(head, to - from)))
        r->rows->err = RGKV_DAMAGED;
}

static bool map_is_full(const struct mapping *map)
{
    return map && (map->n_pieces == MAP_PIECES_MAX || map->whole_bytes > map_whole_bytes_max(map->n_pieces));
}

static void paint_reference(struct row_read *r, const struct extent *e)
{
    uint32_t from = e->head & DATA_FROM, to = from + e->len;
    struct chunk_span s = cover_gap(&r->cover, (struct chunk_span){from, to});
    for (; s.from < s.to && !map_is_full(r->map); s = cover_gap(&r->cover, (struct chunk_span){s.to, to})) {
        const struct map_piece piece = {.from = (uint32_t)(r->chunk * CHUNK + s.from - r->map->start),
                                        .len = s.to - s.from,
                                        .skip = s.from - from,
                                        .segment = e->segment,
                                        .offset = e->offset,
                                        .extent_len = e->len,
                                        .checksum = e->checksum};
        buf_put(r->map->out, bytes_of(&piece, sizeof piece));
        r->map->n_pieces++;
    }
}

/* A row without an extent gets no piece, but hides older rows all the same. */
static void paint_map(struct row_read *r, struct bytes key, struct bytes stored)
{
    struct reader in = reader_of(stored);
    struct extent e = {.head = read_le32(&in)};
    e.len = (uint32_t)in.rest.len;
    const bool is_extent = extent_decode(key, stored, &e);
    if (!is_extent && r->out) {
        paint(r, stored);
        return;
    }
    if (is_extent)
        paint_reference(r, &e);
    else if (!cover_has(&r->cover, data_span(e.head, e.len)))
        r->map->whole_bytes += stored.len;
    if (!in.ok || !cover_add(&r->cover, data_span(e.head, e.len)))
        r->rows->err = RGKV_DAMAGED;
}

/* A point lookup is cheaper than a scan: it reads one file of the table, and a scan reads a file of every level. */
static bool paint_by_key(struct row_read *r, const struct data_id *id)
{
    struct rowkey key = row_data_of(r->shard, id);
    struct buf row = {0};
    bool found = overlay_get(r->rows, rowkey_bytes(&key), &row);
    if (found)
        paint(r, buf_bytes(&row));
    buf_release(&row);
    return found;
}

/* An uncached row still counts as covering its bytes, so that a dry run prefetches only the rows that are needed. */
static void paint_if_visible(struct row_read *r, const struct data_id *id, struct row_summary row)
{
    struct overlay *o = r->rows;
    const uint32_t len = (uint32_t)row.len - DATA_HEAD_BYTES;
    bool shows = !cover_has(&r->cover, data_span(row.head | DATA_KEEPS_REST, len));
    if (shows && r->search)
        r->search->found |= r->search->matches(r->search->arg, id);
    else if (shows && !paint_by_key(r, id) && !o->err && !(o->cold && o->missed))
        o->err = RGKV_DAMAGED;
    cover_add(&r->cover, data_span(row.head, len));
}

/* ---- scans ---- */

/* The rows of a chunk come newest first. A chunk that is written often can have thousands of rows that are hidden and
 * not yet collected, or newer than `at`. So the scan seeks past a long run of such rows. */
static void chunks_paint(struct row_read *r, uint64_t generation, uint64_t at, uint64_t first, uint64_t last,
                         unsigned wanted)
{
    struct rowkey from = row_data(r->shard, generation, first, at);
    struct rowkey to = row_data(r->shard, generation, last + 1, UINT64_MAX);
    struct scan s;
    struct data_id id;
    unsigned idle = 0;
    (r->map || r->by_key ? scan_open_unresolved : scan_open_for)(&s, r->rows, rowkey_bytes(&from), rowkey_bytes(&to),
                                                                 wanted);
    while (!is_painted(r, last) && !map_is_full(r->map) && scan_next(&s) && !r->rows->err) {
        if (!row_data_id(s.key, &id)) {
            r->rows->err = RGKV_DAMAGED;
            break;
        }
        if (id.chunk != r->chunk)
            turn_to(r, id.chunk);
        bool behind = is_painted(r, id.chunk);
        idle = behind || id.revision > at ? idle + 1 : 0;
        if (!idle && r->map)
            paint_map(r, s.key, s.value);
        else if (!idle && r->by_key)
            paint_if_visible(r, &id, row_summary_of(s.key, s.value));
        else if (!idle)
            paint(r, s.value);
        if (idle == IDLE_ROWS_MAX) {
            from = row_data(r->shard, generation, (uint64_t)id.chunk + behind, at);
            scan_seek(&s, rowkey_bytes(&from), rowkey_bytes(&to));
            idle = 0;
        }
    }
    scan_close(&s);
}

/* A scan also reads the extents of hidden rows. A lost row that only a snapshot needs must not fail the read (P132).
 * So a failed scan is repeated with `by_key`, which reads only the visible rows. */
static void chunks_scan(struct row_read *r, uint64_t generation, uint64_t at, uint64_t first, uint64_t last,
                        unsigned wanted)
{
    if (r->rows->err)
        return;
    const struct row_read before = *r;
    chunks_paint(r, generation, at, first, last, wanted);
    if (!r->rows->err || r->map || r->by_key || !r->rows->table->ops->unresolved)
        return;
    *r = before;
    r->by_key = true;
    r->rows->err = RGKV_OK;
    chunks_paint(r, generation, at, first, last, wanted);
}

/* ---- row lists ---- */

/* Returns the revision from which a scan must go on, or 0. The list serves an old version too, unless the wanted bytes
 * have changed since. */
static uint64_t list_paint(struct row_read *r, uint64_t generation, uint64_t at)
{
    struct overlay *o = r->rows;
    struct row_list l;
    bool missed_before = o->missed;
    o->missed = false;
    bool found = row_list_read(o, r->shard, generation, (uint32_t)r->chunk, &l), uncached = o->missed;
    o->missed |= missed_before;
    if (uncached)
        cover_add(&r->cover, (struct chunk_span){0, CHUNK}); /* Prefetch only the list; the retry finds the rows. */
    if (!found)
        return at;
    for (const struct listed_row *row = l.rows; row < l.rows + l.n; row++) {
        if (cover_has(&r->cover, data_span(row->head, row->len)))
            continue;
        if (row->revision > at && !MUTANT(list_ignores_version))
            return at;
        const struct data_id id = {generation, row->revision, (uint32_t)r->chunk, row->slice};
        paint_if_visible(r, &id, (struct row_summary){row->head, DATA_HEAD_BYTES + row->len});
    }
    return MIN(l.unlisted_revision, at);
}

/* ---- values ---- */

/* One generation of a value. */
struct layer {
    uint64_t generation, at;
    uint32_t high;
    bool one_put;
};

static void layer_paint(struct row_read *r, const struct layer *l, bool by_list)
{
    if (r->chunk >= l->high || cover_is_full(&r->cover))
        return;
    if (l->one_put) {
        paint_by_key(r, &(struct data_id){l->generation, l->generation, (uint32_t)r->chunk});
        return;
    }
    uint64_t at = by_list ? list_paint(r, l->generation, l->at) : l->at;
    if (at && !cover_is_full(&r->cover))
        chunks_scan(r, l->generation, at, r->chunk, r->chunk, by_list ? 1 : COLD_ROWS_MAX);
}

/* A command reads above the value's version, and may have changed a Put's rows. So `one_put` is false for a command. */
static unsigned layers_of(const struct meta *m, uint64_t at, struct layer ret_layers[static SHARED_MAX + 1])
{
    unsigned n = 0;
    if (m->high)
        ret_layers[n++] = (struct layer){m->generation, at, m->high, value_is_one_put(m) && at == m->generation};
    for (const struct shared *s = m->shared; s < m->shared + m->n_shared; s++)
        ret_layers[n++] = (struct layer){s->generation, UINT64_MAX, s->high, s->one_put && at == m->attr.version};
    return n;
}

static struct kv_span rows_read(struct overlay *o, uint32_t shard, const struct meta *m, uint64_t at, uint64_t offset,
                                uint64_t len, uint8_t *out, struct mapping *map)
{
    struct row_read r = {o, shard, offset, offset + len, out, map, .chunk = UINT64_MAX};
    struct layer layers[SHARED_MAX + 1];
    unsigned n = layers_of(m, at, layers);
    uint64_t first = offset / CHUNK, last = (r.end - 1) / CHUNK;
    bool by_list = at == m->attr.version && len <= LISTED_READ_BYTES_MAX && len < meta_rows_end(m);
    if (n == 1 && !by_list && !layers[0].one_put) {
        chunks_scan(&r, layers[0].generation, layers[0].at, first, last, COLD_ROWS_MAX);
        return r.lost;
    }
    for (uint64_t chunk = first; chunk <= last; chunk++) {
        turn_to(&r, chunk);
        for (unsigned i = 0; i < n; i++)
            layer_paint(&r, &layers[i], by_list);
    }
    return r.lost;
}

static struct kv_span extents_read(struct overlay *o, uint32_t shard, const struct meta *m, uint64_t at,
                                   uint64_t offset, uint64_t end, uint8_t *out, struct mapping *map)
{
    struct kv_span lost = {0};
    while (offset < end) { /* Advances by at least one chunk, even if a node of the hole map is not cached. */
        uint32_t first = (uint32_t)(offset / CHUNK);
        bool hole = chunk_is_hole(o, shard, m, first);
        uint64_t next = holes_find(o, shard, m, first + 1, chunks_of(end), !hole);
        uint64_t len = MIN(next * CHUNK, end) - offset;
        memset(out, 0, len);
        if (!hole)
            lost = span_union(lost, rows_read(o, shard, m, at, offset, len, out, map));
        offset += len;
        out += len;
    }
    return lost;
}

/* As value_read(). With `map`, the bytes of extents stay zeros, and get pieces instead. */
static struct kv_span range_read(struct overlay *o, uint32_t shard, const struct meta *m, uint64_t at, uint64_t offset,
                                 uint64_t len, struct buf *out, struct mapping *map)
{
    offset = MIN(offset, m->attr.size);
    len = MIN(len, m->attr.size - offset);
    uint64_t rows_end = meta_rows_end(m), end = offset + len;
    uint8_t *to = buf_grow(out, len);
    const struct kv_span lost = extents_read(o, shard, m, at, offset, MIN(end, rows_end), to, map);
    if (end > rows_end && len) {
        uint64_t first = MAX(offset, rows_end);
        memcpy(to + (first - offset), m->tail + (first - rows_end), end - first);
    }
    return lost;
}

struct kv_span value_read(struct overlay *o, uint32_t shard, const struct meta *m, uint64_t at, uint64_t offset,
                          uint64_t len, struct buf *out)
{
    return range_read(o, shard, m, at, offset, len, out, NULL);
}

struct kv_span value_read_for_command(const struct value *v, uint64_t offset, uint64_t len, struct buf *out)
{
    const struct kv_span lost = value_read(&v->k->rows, v->shard, v->meta, v->revision, offset, len, out);
    return v->k->format >= FORMAT_HISTORIES ? lost : (struct kv_span){0};
}

/* ---- maps ---- */

static struct map_piece *pieces_of(const struct mapping *map) { return (struct map_piece *)map->out->data; }

static void pieces_put(const struct mapping *map, struct buf *out)
{
    for (unsigned i = 0; i < map->n_pieces; i++)
        map_piece_put(out, &pieces_of(map)[i]);
}

/* `out` holds the range from `at` on. Removes the bytes that the pieces cover, and appends the pieces. */
static void mix(const struct mapping *map, struct buf *out, size_t at)
{
    struct map_piece *pieces = pieces_of(map);
    const size_t len = out->len - at;
    qsort(pieces, map->n_pieces, sizeof *pieces, map_piece_order);
    out->len = at + pieces->from;
    for (unsigned i = 0; i < map->n_pieces; i++) {
        const size_t from = pieces[i].from + pieces[i].len, to = i + 1 < map->n_pieces ? pieces[i + 1].from : len;
        memmove(out->data + out->len, out->data + at + from, to - from);
        out->len += to - from;
    }
    pieces_put(map, out);
    buf_put_le32(out, map->n_pieces);
}

enum rgkv_err value_read_mixed(struct overlay *o, uint32_t shard, const struct meta *m, uint64_t offset, uint64_t len,
                               struct buf *out)
{
    struct buf pieces = {0};
    struct mapping map = {&pieces, offset};
    const size_t at = out->len;
    const bool has_lost_bytes = range_read(o, shard, m, m->attr.version, offset, len, out, &map).to;
    if (map.n_pieces)
        mix(&map, out, at);
    buf_release(&pieces);
    if (has_lost_bytes)
        return RGKV_DAMAGED;
    return map_is_full(&map) || (map.n_pieces && out->len - at >= len) ? RGKV_BUSY : RGKV_OK;
}

void value_map(struct overlay *o, uint32_t shard, const struct meta *m, uint64_t offset, struct buf *out)
{
    struct layer layers[SHARED_MAX + 1];
    if (!o->table->ops->unresolved || offset >= meta_rows_end(m) || !layers_of(m, m->attr.version, layers))
        return;
    struct buf pieces = {0};
    struct mapping map = {&pieces, offset - offset % MAP_WINDOW_BYTES};
    uint64_t end = MIN(meta_rows_end(m), (uint64_t)layers->high * CHUNK);
    end = MIN(end, map.start + MAP_WINDOW_BYTES);
    for (unsigned runs = 0; offset < end && runs < MAP_RUNS_MAX && !map_is_full(&map) && !(o->cold && o->missed);) {
        uint32_t first = (uint32_t)(offset / CHUNK);
        bool hole = chunk_is_hole(o, shard, m, first);
        uint64_t next = holes_find(o, shard, m, first + 1, chunks_of(end), !hole);
        struct row_read r = {o, shard, offset, MIN(next * CHUNK, end), .map = &map, .chunk = UINT64_MAX};
        if (!hole)
            chunks_scan(&r, layers->generation, layers->at, first, (r.end - 1) / CHUNK, COLD_ROWS_OF_MAP);
        runs += !hole;
        offset = r.end;
    }
    pieces_put(&map, out);
    buf_release(&pieces);
}

bool value_shows_row(struct overlay *o, uint32_t shard, const struct meta *m, uint32_t chunk, row_filter *matches,
                     const void *arg)
{
    struct row_search search = {matches, arg};
    struct row_read r = {o, shard, .end = meta_rows_end(m), .search = &search, .by_key = true};
    struct layer layers[SHARED_MAX + 1];
    unsigned n = chunk_is_hole(o, shard, m, chunk) ? 0 : layers_of(m, m->attr.version, layers);
    turn_to(&r, chunk);
    for (const struct layer *l = layers; l < layers + n; l++)
        if (chunk < l->high)
            chunks_scan(&r, l->generation, l->at, chunk, chunk, COLD_ROWS_MAX);
    return search.found;
}
