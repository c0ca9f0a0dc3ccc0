/* A scan merges three sorted sources: the changed rows, those that are being saved, and the table. The first source
 * that has a key wins. */
#include "rows/scan.h"

#include "base/mutant.h"
#include "rows/extent.h"

static bool is_unresolved(const struct scan *s) { return s->table != s->overlay->table; }

static void scan_position(struct scan *s, struct bytes from)
{
    s->next = overlay_place(&s->overlay->top, from);
    s->next_under = s->overlay->frozen ? overlay_place(&s->overlay->under, from) : 0;
}

static void iter_open(struct scan *s, struct bytes from, struct bytes to)
{
    struct overlay *o = s->overlay;
    const struct table_ops *ops = s->table->ops;
    o->scanned = true;
    if (o->cold && !o->scans_cached)
        s->iter = ops->iter_now(s->table, from, to);
    else if (o->cold && ops->iter_cached)
        s->iter = ops->iter_cached(s->table, from, to);
    else
        s->iter = table_iter(s->table, NULL, from, to);
}

/* The first rows of a cold range are often cached, because they share a block with the range before. After an
 * early miss the prefetch starts at `start` and includes those rows, so that its result serves the whole scan. Many
 * cached rows would use up the prefetch's limit, so `start` is cleared once they exceed a quarter of that limit. */
static void count_passed_row(struct scan *s)
{
    s->passed_bytes += s->table->ops->iter_value(s->iter).len + COLD_RANGE_BYTES_MAX / COLD_ROWS_MAX;
    if (s->passed_bytes > COLD_RANGE_BYTES_MAX / 4)
        buf_clear(&s->start);
}

/* An error is noted at once, because `last` advances over rows in memory, and a moved iterator forgets its error. */
static void iter_step(struct scan *s)
{
    const struct table_ops *ops = s->table->ops;
    s->iter_has = ops->iter_next(s->iter);
    s->steps += s->steps_ahead + 1;
    s->steps_ahead = table_iter_skips(s->iter)->count;
    if (!s->iter_has) {
        const struct cold_range rest = {buf_bytes(s->start.len ? &s->start : &s->last), buf_bytes(&s->to), s->wanted,
                                        .unresolved = is_unresolved(s)};
        overlay_read_ended(s->overlay, ops->iter_error(s->iter), &rest);
    } else if (s->start.len) {
        count_passed_row(s);
    }
}

static void scan_step(struct scan *s)
{
    if (!s->iter) {
        s->iter_has = fetched_next(&s->fetched);
        if (s->iter_has || bytes_cmp(s->fetched.end, buf_bytes(&s->to)) >= 0)
            return;
        iter_open(s, s->fetched.end, buf_bytes(&s->bound));
    }
    iter_step(s);
}

static void scan_init(struct scan *s, struct overlay *o, struct bytes from, struct bytes to, unsigned wanted)
{
    *s = (struct scan){.overlay = o, .table = o->table, .changes = o->changes, .wanted = wanted};
    scan_position(s, from);
    buf_put(&s->to, to);
    buf_put(&s->last, from);
}

/* Opens a scan of `table`, which is the overlay's table or its unresolved one. */
static void scan_open_in(struct scan *s, struct overlay *o, struct table *table, struct bytes from, struct bytes to,
                         unsigned wanted)
{
    bool fetches = o->uses_fetched && row_is_data(from);
    scan_init(s, o, from, to, wanted);
    s->table = table;
    if (fetches && fetched_seek(&o->fetched, from, is_unresolved(s), &s->fetched))
        buf_put(&s->bound, to);
    else
        iter_open(s, from, to);
    if (fetches && s->iter && wanted == COLD_ROWS_MAX)
        buf_put(&s->start, from);
    scan_step(s);
    if (wanted == 1) /* A later miss names the rows from the last one on, so a prefetch of one row would not help. */
        s->wanted = COLD_ROWS_MAX;
}

void scan_open_for(struct scan *s, struct overlay *o, struct bytes from, struct bytes to, unsigned wanted)
{
    scan_open_in(s, o, o->table, from, to, wanted);
}

void scan_open_unresolved(struct scan *s, struct overlay *o, struct bytes from, struct bytes to, unsigned wanted)
{
    scan_open_in(s, o, table_unresolved(o->table), from, to, wanted);
}

static void scan_move(struct scan *s, struct bytes from)
{
    buf_set(&s->last, from);
    s->changes = s->overlay->changes;
    scan_position(s, from);
    s->started = false;
    s->steps_ahead = 0;
    buf_clear(&s->start);
    if (s->iter)
        s->table->ops->iter_seek(s->iter, from);
    else if (!fetched_seek(&s->overlay->fetched, from, is_unresolved(s), &s->fetched))
        iter_open(s, from, buf_bytes(&s->bound));
    scan_step(s);
}

void scan_seek(struct scan *s, struct bytes from, struct bytes to)
{
    buf_set(&s->to, to);
    scan_move(s, from);
}

/* Rows were added or removed, so the position after the last row must be found again. */
static void scan_find_position(struct scan *s)
{
    struct overlay_layer *l = &s->overlay->top;
    if (s->changes == s->overlay->changes)
        return;
    s->changes = s->overlay->changes;
    struct bytes last = buf_bytes(&s->last);
    s->next = overlay_place(l, last);
    if (s->started && s->next < l->n_rows && bytes_eq(overlay_row_key(l->rows[s->next]), last))
        s->next++;
}

static const struct overlay_row *scan_layer_row(const struct scan *s, const struct overlay_layer *l, unsigned next)
{
    if (next >= l->n_rows || bytes_cmp(overlay_row_key(l->rows[next]), buf_bytes(&s->to)) >= 0)
        return NULL;
    return l->rows[next];
}

static bool was_given(const struct scan *s, struct bytes key)
{
    return s->started && bytes_cmp(key, buf_bytes(&s->last)) <= 0;
}

/* The frozen layer's next row that was not changed since. */
static const struct overlay_row *scan_under_row(struct scan *s)
{
    const struct overlay *o = s->overlay;
    const struct overlay_row *r;
    if (!o->frozen || MUTANT(saving_unread))
        return NULL;
    while ((r = scan_layer_row(s, &o->under, s->next_under)) && (r->replaced || was_given(s, overlay_row_key(r))))
        s->next_under++;
    return r;
}

/* The next row of the layers. */
static const struct overlay_row *scan_overlay_row(struct scan *s)
{
    const struct overlay_row *top = scan_layer_row(s, &s->overlay->top, s->next), *under = scan_under_row(s);
    if (!top || !under)
        return top ? top : under;
    return bytes_cmp(overlay_row_key(top), overlay_row_key(under)) < 0 ? top : under;
}

/* The table's next row after the last one returned that no later change hides, or an empty key. */
static struct bytes scan_table_key(struct scan *s)
{
    const struct overlay *o = s->overlay;
    const struct table_ops *ops = s->table->ops;
    while (s->iter_has) {
        struct bytes key = s->iter ? ops->iter_key(s->iter) : s->fetched.key;
        if (bytes_cmp(key, buf_bytes(&s->to)) >= 0)
            return BYTES_EMPTY; /* the iterator has the bounds of the first range */
        if (!was_given(s, key) && !overlay_hides(o, key))
            return key;
        scan_step(s);
    }
    return BYTES_EMPTY;
}

static void scan_stand_on(struct scan *s, struct bytes key, struct bytes value)
{
    s->started = true;
    s->value = value;
    buf_set(&s->last, key);
    s->key = buf_bytes(&s->last); /* the caller may delete the row */
}

bool scan_next(struct scan *s)
{
    scan_find_position(s);
    for (;;) {
        const struct overlay_row *r = scan_overlay_row(s);
        struct bytes key = scan_table_key(s);
        if (!r && !key.len)
            return false;
        if (!r || (key.len && bytes_cmp(key, overlay_row_key(r)) < 0)) {
            scan_stand_on(s, key, s->iter ? s->table->ops->iter_value(s->iter) : s->fetched.value);
            return true;
        }
        s->next += s->next < s->overlay->top.n_rows && s->overlay->top.rows[s->next] == r;
        scan_stand_on(s, overlay_row_key(r), bytes_of(r->value, r->len));
        if (overlay_has(s->overlay, r))
            return true;
        s->steps++;
    }
}

void scan_close(struct scan *s)
{
    if (s->iter)
        s->table->ops->iter_free(s->iter);
    buf_release(&s->bound);
    buf_release(&s->start);
    buf_release(&s->to);
    buf_release(&s->last);
}

/* ---- a directory ---- */

/* A listing is one scan for each stretch between two gaps. One scan with seeks would not do: only its bound keeps an
 * iterator from running into a gap when the row before the gap is deleted. */

void listing_open(struct listing *l, struct overlay *o, const struct rowkey *dir, struct bytes from, unsigned wanted)
{
    struct rowkey end = rowkey_end(*dir);
    *l = (struct listing){.overlay = o, .dir_len = dir->len, .wanted = wanted};
    buf_put(&l->from, from);
    buf_put(&l->to, rowkey_bytes(&end));
}

/* Opens the scan at `from`, or behind the gap that has this key. False: the listing ends before. */
static bool stretch_open(struct listing *l, struct bytes from, bool *jumped)
{
    struct bytes to = buf_bytes(&l->to);
    const struct gap *gap = gaps_find(&l->overlay->gaps, from);
    if (gap && bytes_cmp(gap->from, from) <= 0 && bytes_cmp(from, to) < 0) {
        *jumped = true;
        from = gap->to;
        gap = gaps_find(&l->overlay->gaps, from);
    }
    if (bytes_cmp(from, to) >= 0)
        return false;
    scan_init(&l->scan, l->overlay, from, gap && bytes_cmp(gap->from, to) < 0 ? gap->from : to, l->wanted);
    iter_open(&l->scan, from, buf_bytes(&l->scan.to));
    table_iter_skips(l->scan.iter)->wanted = true;
    scan_step(&l->scan);
    return true;
}

static void stretch_close(struct listing *l)
{
    if (l->scan.iter)
        scan_close(&l->scan);
    l->scan.iter = NULL;
}

static bool stretch_open_next(struct listing *l, bool *jumped)
{
    struct buf end = l->scan.to;
    l->scan.to = (struct buf){0};
    stretch_close(l);
    bool opened = stretch_open(l, buf_bytes(&end), jumped);
    buf_release(&end);
    return opened;
}

/* Returns the steps that may have led to the scan's row. The iterator runs ahead of rows that are only in memory. Its
 * steps may lie before or behind such a row, so they count on both sides, as in a split gap. */
static uint64_t steps_take(struct scan *s)
{
    uint64_t steps = s->steps + s->steps_ahead;
    s->steps = 0;
    if (s->steps_ahead && s->iter_has && was_given(s, s->table->ops->iter_key(s->iter)))
        s->steps_ahead = 0;
    s->steps_ahead -= MIN(s->steps_ahead, GAP_STEPS);
    return steps;
}

/* After a miss or an error a scan gives only the rows in memory. A dry run spends no credit, because the exact run
 * after it must find the same gaps, or it would wait for the disk. */
static void gap_record(struct listing *l, struct bytes to, uint64_t steps, bool jumped)
{
    struct overlay *o = l->overlay;
    bool is_dry = o->cold && !o->scans_cached;
    if ((jumped || steps >= 2 * GAP_STEPS) && !o->err && !(o->cold && o->missed))
        gaps_add(&o->gaps, buf_bytes(&l->from), to, (int64_t)steps - (jumped && !is_dry ? GAP_STEPS : 0));
}

bool listing_next(struct listing *l)
{
    struct scan *s = &l->scan;
    uint64_t steps = 0;
    bool some = false, jumped = false;
    for (bool open = s->iter || stretch_open(l, buf_bytes(&l->from), &jumped); open;) {
        some = scan_next(s);
        steps += steps_take(s);
        open = !some && stretch_open_next(l, &jumped);
    }
    l->key = some ? s->key : buf_bytes(&l->to);
    l->name = some ? bytes_from(s->key, l->dir_len) : BYTES_EMPTY;
    l->value = s->value;
    gap_record(l, l->key, steps, jumped);
    buf_set(&l->from, l->key);
    buf_put_u8(&l->from, 0);
    return some;
}

void listing_seek(struct listing *l, struct bytes from)
{
    buf_set(&l->from, from);
    if (l->scan.iter && bytes_cmp(from, buf_bytes(&l->scan.to)) < 0)
        scan_move(&l->scan, from);
    else
        stretch_close(l);
}

/* The iterator may have crossed a gap behind the last row that was wanted. The rows in memory lead there. */
void listing_close(struct listing *l)
{
    if (l->scan.iter)
        buf_set(&l->to, buf_bytes(&l->scan.to));
    while (l->scan.iter && l->scan.steps_ahead)
        listing_next(l);
    stretch_close(l);
    buf_release(&l->from);
    buf_release(&l->to);
}
