#include "client/extents/maps.h"

#include <stdlib.h>
#include <utlist.h>

#define RUN_BYTES_MIN (64u << 10)
#define CHANGED_BYTES (MAP_WINDOW_BYTES / MAP_PAGE_BYTES / 8)

/* ---- files and windows ---- */

static struct window_key key_of(uint64_t ino, uint64_t offset)
{
    return (struct window_key){ino, offset - offset % MAP_WINDOW_BYTES};
}

static uint64_t cost_of(const struct window *w)
{
    return sizeof *w + w->room * sizeof *w->pieces + (w->changed ? CHANGED_BYTES : 0);
}

struct mapped_file *mapped_file_find(const struct maps *m, uint64_t ino)
{
    struct mapped_file *f;
    HASH_FIND(hh, m->files, &ino, sizeof ino, f);
    return f;
}

struct mapped_file *mapped_file_add(struct maps *m, const struct mapped_file *f, uint64_t offset)
{
    struct mapped_file *added = memcpy(mem_alloc(sizeof *f), f, sizeof *f);
    HASH_ADD(hh, m->files, ino, sizeof f->ino, added);
    m->bytes += sizeof *f;
    window_get(m, added, offset);
    return added;
}

struct window *window_find(const struct maps *m, uint64_t ino, uint64_t offset)
{
    const struct window_key key = key_of(ino, offset);
    struct window *w;
    HASH_FIND(hh, m->by_key, &key, sizeof key, w);
    return w;
}

struct window *window_get(struct maps *m, struct mapped_file *f, uint64_t offset)
{
    struct window *w = window_find(m, f->ino, offset);
    if (w)
        return w;
    w = mem_alloc(sizeof *w);
    *w = (struct window){.key = key_of(f->ino, offset), .file = f};
    HASH_ADD(hh, m->by_key, key, sizeof w->key, w);
    DL_APPEND(m->by_use, w);
    DL_APPEND2(f->windows, w, prev_of_file, next_of_file);
    m->bytes += cost_of(w);
    return w;
}

/* Frees the window. True: it was the last one of its file, which is then freed as well. */
static bool window_free(struct maps *m, struct window *w)
{
    struct mapped_file *f = w->file;
    HASH_DEL(m->by_key, w);
    DL_DELETE(m->by_use, w);
    DL_DELETE2(f->windows, w, prev_of_file, next_of_file);
    m->bytes -= cost_of(w);
    mem_free(w->changed);
    mem_free(w->pieces);
    mem_free(w);
    if (f->windows)
        return false;
    HASH_DEL(m->files, f);
    m->bytes -= sizeof *f;
    mem_free(f);
    return true;
}

void mapped_file_free(struct maps *m, struct mapped_file *f)
{
    while (f && !window_free(m, f->windows))
        ;
}

void maps_drop_group(struct maps *m, uint64_t gid)
{
    for (struct mapped_file *f = m->files, *next; f; f = next) {
        next = f->hh.next;
        if (f->gid == gid)
            mapped_file_free(m, f);
    }
}

void maps_evict(struct maps *m, uint64_t bytes_max)
{
    while (m->bytes > bytes_max)
        window_free(m, m->by_use);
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

/* Removes the pieces that overlap changed bytes, now and from the awaited map. */
static void window_note_change(struct window *w, struct kv_span span)
{
    const uint64_t start = w->key.start, to = MIN(span.to, start + MAP_WINDOW_BYTES);
    window_forget(w, span);
    if (!w->changed || to <= MAX(span.from, start))
        return;
    for (uint64_t page = (MAX(span.from, start) - start) / MAP_PAGE_BYTES; page * MAP_PAGE_BYTES < to - start; page++)
        w->changed[page / 64] |= UINT64_C(1) << page % 64;
}

void maps_forget(const struct maps *m, uint64_t ino, struct kv_span span)
{
    const struct mapped_file *f = span.from < span.to ? mapped_file_find(m, ino) : NULL;
    if (!f)
        return;
    if (span.to - span.from > MAP_WINDOW_BYTES) {
        for (struct window *w = f->windows; w; w = w->next_of_file)
            window_note_change(w, span);
        return;
    }
    for (uint64_t at = key_of(ino, span.from).start; at < span.to; at += MAP_WINDOW_BYTES) {
        struct window *w = window_find(m, ino, at);
        if (w)
            window_note_change(w, span);
    }
}

uint64_t window_mapped_bytes(const struct window *w)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < w->n_pieces; i++)
        bytes += w->pieces[i].len;
    return bytes;
}

/* Returns the number of the sorted pieces, or 0 if the map is malformed. */
static unsigned decode(struct bytes encoded, struct map_piece ret_pieces[static MAP_PIECES_MAX])
{
    struct reader r = reader_of(encoded);
    unsigned n = 0;
    while (r.ok && r.rest.len && n < MAP_PIECES_MAX)
        ret_pieces[n++] = map_piece_take(&r);
    qsort(ret_pieces, n, sizeof *ret_pieces, map_piece_order);
    for (unsigned i = 1; i < n; i++)
        r.ok &= ret_pieces[i - 1].from + ret_pieces[i - 1].len <= ret_pieces[i].from;
    return reader_done(&r) ? n : 0;
}

void window_await(struct maps *m, struct window *w, uint64_t request_id)
{
    ASSERT(!w->awaited);
    w->awaited = request_id;
    w->changed = mem_zalloc(CHANGED_BYTES);
    m->bytes += CHANGED_BYTES;
}

static bool has_changed(const struct window *w, const struct map_piece *p)
{
    for (uint32_t page = p->from / MAP_PAGE_BYTES; page * MAP_PAGE_BYTES < p->from + p->len; page++)
        if (w->changed[page / 64] >> page % 64 & 1)
            return true;
    return false;
}

/* Inserts sorted pieces, in place of all that lie between the first and the last of them. */
static void window_insert(struct window *w, const struct map_piece *added, unsigned n)
{
    const struct kv_span span = {span_of(w, added).from, span_of(w, &added[n - 1]).to};
    window_forget(w, span);
    unsigned at = first_ending_after(w, span.from);
    w->room = w->n_pieces + n;
    w->pieces = mem_realloc(w->pieces, w->room * sizeof *added);
    memmove(&w->pieces[at + n], &w->pieces[at], (w->n_pieces - at) * sizeof *added);
    memcpy(&w->pieces[at], added, n * sizeof *added);
    w->n_pieces += n;
}

void window_absorb(struct maps *m, struct window *w, struct bytes pieces)
{
    struct map_piece added[MAP_PIECES_MAX];
    unsigned n = decode(pieces, added), n_kept = 0;
    for (unsigned i = 0; i < n; i++)
        if (!has_changed(w, &added[i]))
            added[n_kept++] = added[i];
    m->bytes -= cost_of(w);
    if (n_kept)
        window_insert(w, added, n_kept);
    mem_free(w->changed);
    w->changed = NULL;
    w->awaited = 0;
    m->bytes += cost_of(w);
}

struct kv_span maps_first_run(const struct maps *m, uint64_t ino, struct kv_span span)
{
    const struct window *w = window_find(m, ino, span.from);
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

/* ---- plans ---- */

/* Adds the window's pieces for `span` to the plan of a read that begins at `start`. Returns the first offset that could
 * not be added. */
static uint64_t window_plan(const struct window *w, struct kv_span span, uint64_t start, struct extent_plan *plan)
{
    for (unsigned i = first_ending_after(w, span.from); i < w->n_pieces && span.from < span.to; i++) {
        const struct kv_span piece = span_of(w, &w->pieces[i]);
        uint64_t to = MIN(piece.to, span.to);
        if (piece.from > span.from || !extent_plan_add(plan, &w->pieces[i], (uint32_t)(span.from - piece.from),
                                                       (uint32_t)(to - span.from), (uint32_t)(span.from - start)))
            break;
        span.from = to;
    }
    return span.from;
}

/* The same for all windows of `span`. */
static uint64_t plan_span(struct maps *m, uint64_t ino, struct kv_span span, uint64_t start, struct extent_plan *plan)
{
    for (struct window *w; span.from < span.to && (w = window_find(m, ino, span.from));) {
        DL_DELETE(m->by_use, w);
        DL_APPEND(m->by_use, w);
        span.from = window_plan(w, span, start, plan);
        if (span.from < w->key.start + MAP_WINDOW_BYTES)
            break;
    }
    return span.from;
}

bool maps_plan(struct maps *m, uint64_t ino, struct kv_span span, struct read_plan *plan)
{
    plan->disk.n_runs = plan->disk.n_parts = plan->n_gaps = 0;
    plan->mapped_end = plan_span(m, ino, span, span.from, &plan->disk);
    if (plan->mapped_end == span.to)
        return true;
    plan->disk.n_runs = plan->disk.n_parts = 0;
    for (uint64_t at = span.from; at < span.to;) {
        const uint64_t end = MIN(span.to, key_of(ino, at).start + MAP_WINDOW_BYTES);
        const struct kv_span run = maps_first_run(m, ino, (struct kv_span){at, end});
        if (run.from > at && plan->n_gaps == READ_GAPS_MAX)
            return false;
        if (run.from > at)
            plan->gaps[plan->n_gaps++] = (struct kv_span){at, run.from};
        if (plan_span(m, ino, run, span.from, &plan->disk) != run.to)
            return false;
        at = run.to;
    }
    return plan->disk.n_parts > 0;
}
