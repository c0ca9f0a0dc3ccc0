#include "client/volume/maps.h"

#include <stdlib.h>
#include <utlist.h>

#define RUN_BYTES_MIN (64u << 10)

/* ---- windows ---- */

static struct window_key key_of(const struct file *f, uint64_t offset)
{
    return (struct window_key){f->stat.ino, offset - offset % MAP_WINDOW_BYTES};
}

static uint64_t cost_of(const struct window *w) { return sizeof *w + w->room * sizeof *w->pieces; }

static void count_bytes(struct memory *m, uint64_t before, uint64_t after)
{
    m->bytes = m->bytes - before + after;
    m->maps.bytes = m->maps.bytes - before + after;
}

struct window *window_find(const struct memory *m, const struct file *f, uint64_t offset)
{
    const struct window_key key = key_of(f, offset);
    struct window *w;
    HASH_FIND(hh, m->maps.by_key, &key, sizeof key, w);
    return w;
}

struct window *window_get(struct memory *m, struct file *f, uint64_t offset)
{
    struct window *w = window_find(m, f, offset);
    if (w)
        return w;
    w = mem_alloc(sizeof *w);
    *w = (struct window){.key = key_of(f, offset), .file = f};
    HASH_ADD(hh, m->maps.by_key, key, sizeof w->key, w);
    DL_APPEND(m->maps.by_use, w);
    DL_APPEND2(f->contents.windows, w, prev_of_file, next_of_file);
    count_bytes(m, 0, cost_of(w));
    return w;
}

static void window_free(struct memory *m, struct window *w)
{
    HASH_DEL(m->maps.by_key, w);
    DL_DELETE(m->maps.by_use, w);
    DL_DELETE2(w->file->contents.windows, w, prev_of_file, next_of_file);
    count_bytes(m, cost_of(w), 0);
    mem_free(w->pieces);
    mem_free(w);
}

void maps_drop(struct memory *m, struct file *f)
{
    while (f->contents.windows)
        window_free(m, f->contents.windows);
}

void maps_evict(struct memory *m, uint64_t bytes_max)
{
    while (m->maps.bytes > bytes_max)
        window_free(m, m->maps.by_use);
}

/* ---- pieces ---- */

static struct kv_span span_of(const struct window *w, const struct map_piece *p)
{
    return (struct kv_span){w->key.start + p->from, w->key.start + p->from + p->len};
}

static unsigned first_ending_after(const struct window *w, uint64_t offset)
{
    unsigned low = 0, high = w->n_pieces;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (span_of(w, &w->pieces[middle]).to <= offset)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void window_forget(struct window *w, struct kv_span span)
{
    unsigned first = first_ending_after(w, span.from), end = first;
    while (end < w->n_pieces && span_of(w, &w->pieces[end]).from < span.to)
        end++;
    if (end > first)
        memmove(&w->pieces[first], &w->pieces[end], (w->n_pieces - end) * sizeof *w->pieces);
    w->n_pieces -= end - first;
}

void maps_forget(const struct memory *m, const struct file *f, struct kv_span span)
{
    struct window *w = f->contents.windows;
    if (!w || span.from == span.to)
        return;
    if (span.from / MAP_WINDOW_BYTES != (span.to - 1) / MAP_WINDOW_BYTES)
        for (; w; w = w->next_of_file)
            window_forget(w, span);
    else if ((w = window_find(m, f, span.from)))
        window_forget(w, span);
}

uint64_t window_mapped_bytes(const struct window *w)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < w->n_pieces; i++)
        bytes += w->pieces[i].len;
    return bytes;
}

static int by_offset(const void *a, const void *b)
{
    const struct map_piece *x = a, *y = b;
    return (x->from > y->from) - (x->from < y->from);
}

/* Returns the number of the sorted pieces, or 0 if the map is malformed. */
static unsigned decode(struct bytes encoded, struct map_piece ret_pieces[static MAP_PIECES_MAX])
{
    struct reader r = reader_of(encoded);
    unsigned n = 0;
    while (r.ok && r.rest.len && n < MAP_PIECES_MAX)
        ret_pieces[n++] = map_piece_take(&r);
    qsort(ret_pieces, n, sizeof *ret_pieces, by_offset);
    for (unsigned i = 1; i < n; i++)
        r.ok &= ret_pieces[i - 1].from + ret_pieces[i - 1].len <= ret_pieces[i].from;
    return reader_done(&r) ? n : 0;
}

void window_absorb(struct memory *m, struct window *w, struct bytes pieces)
{
    struct map_piece added[MAP_PIECES_MAX];
    unsigned n = decode(pieces, added);
    if (!n)
        return;
    const struct kv_span span = {span_of(w, added).from, span_of(w, &added[n - 1]).to};
    window_forget(w, span);
    unsigned at = first_ending_after(w, span.from);
    uint64_t cost_before = cost_of(w);
    w->room = w->n_pieces + n;
    w->pieces = mem_realloc(w->pieces, w->room * sizeof *added);
    count_bytes(m, cost_before, cost_of(w));
    memmove(&w->pieces[at + n], &w->pieces[at], (w->n_pieces - at) * sizeof *added);
    memcpy(&w->pieces[at], added, n * sizeof *added);
    w->n_pieces += n;
    for (const struct edit *e = w->file->contents.edits; e; e = e->next_of_file)
        window_forget(w, e->span);
}

struct kv_span maps_first_run(const struct memory *m, const struct file *f, struct kv_span span)
{
    const struct window *w = f->contents.windows ? window_find(m, f, span.from) : NULL;
    struct kv_span run = {span.from, span.from};
    for (unsigned i = w ? first_ending_after(w, span.from) : 0; w && i < w->n_pieces; i++) {
        const struct kv_span piece = span_of(w, &w->pieces[i]);
        bool has_gap = piece.from > run.to;
        if (piece.from >= span.to || (has_gap && run.to - run.from >= RUN_BYTES_MIN))
            break;
        run = (struct kv_span){has_gap ? piece.from : run.from, MIN(piece.to, span.to)};
    }
    return run.to - run.from >= RUN_BYTES_MIN ? run : (struct kv_span){span.to, span.to};
}

static uint64_t window_plan(const struct window *w, struct kv_span span, struct extent_plan *plan)
{
    for (unsigned i = first_ending_after(w, span.from); i < w->n_pieces && span.from < span.to; i++) {
        const struct kv_span piece = span_of(w, &w->pieces[i]);
        uint64_t to = MIN(piece.to, span.to);
        if (piece.from > span.from ||
            !extent_plan_add(plan, &w->pieces[i], (uint32_t)(span.from - piece.from), (uint32_t)(to - span.from)))
            break;
        span.from = to;
    }
    return span.from;
}

uint64_t maps_plan(struct memory *m, const struct file *f, struct kv_span span, struct extent_plan *plan)
{
    for (struct window *w; span.from < span.to && (w = window_find(m, f, span.from));) {
        DL_DELETE(m->maps.by_use, w);
        DL_APPEND(m->maps.by_use, w);
        span.from = window_plan(w, span, plan);
        if (span.from < w->key.start + MAP_WINDOW_BYTES)
            break;
    }
    return span.from;
}
