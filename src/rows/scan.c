/* A scan merges three sorted sources: the changed rows, those that are being saved, and the table. The first source
 * that has a key wins. */
#include "rows/scan.h"

#include "base/mutant.h"

static void scan_position(struct scan *s, struct bytes from)
{
    s->next = overlay_place(&s->overlay->top, from);
    s->next_under = s->overlay->frozen ? overlay_place(&s->overlay->under, from) : 0;
}

/* An error is noted at once, because `last` advances over rows in memory, and a moved iterator forgets its error. */
static void scan_step(struct scan *s)
{
    const struct table_ops *ops = s->overlay->table->ops;
    s->iter_has = ops->iter_next(s->iter);
    if (!s->iter_has)
        overlay_read_ended(s->overlay, ops->iter_error(s->iter),
                           &(struct cold_range){buf_bytes(&s->last), buf_bytes(&s->to), s->wanted});
}

void scan_open_for(struct scan *s, struct overlay *o, struct bytes from, struct bytes to, unsigned wanted)
{
    *s = (struct scan){.overlay = o, .changes = o->changes, .wanted = wanted};
    scan_position(s, from);
    buf_put(&s->to, to);
    buf_put(&s->last, from);
    o->scanned = true;
    s->iter = o->cold && !o->scans_cached ? o->table->ops->iter_now(o->table, from, to)
                                          : table_iter(o->table, NULL, from, to);
    scan_step(s);
}

void scan_seek(struct scan *s, struct bytes from, struct bytes to)
{
    buf_set(&s->to, to);
    buf_set(&s->last, from);
    s->changes = s->overlay->changes;
    scan_position(s, from);
    s->started = false;
    s->overlay->table->ops->iter_seek(s->iter, from);
    scan_step(s);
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
    const struct table_ops *ops = o->table->ops;
    while (s->iter_has) {
        struct bytes key = ops->iter_key(s->iter);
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
            scan_stand_on(s, key, s->overlay->table->ops->iter_value(s->iter));
            return true;
        }
        s->next += s->next < s->overlay->top.n_rows && s->overlay->top.rows[s->next] == r;
        scan_stand_on(s, overlay_row_key(r), bytes_of(r->value, r->len));
        if (overlay_has(s->overlay, r))
            return true;
    }
}

void scan_close(struct scan *s)
{
    s->overlay->table->ops->iter_free(s->iter);
    buf_release(&s->to);
    buf_release(&s->last);
}

/* ---- a directory ---- */

void listing_open(struct listing *l, struct overlay *o, const struct rowkey *dir, struct bytes from, unsigned wanted)
{
    *l = (struct listing){.overlay = o,
                          .dir = dir,
                          .from = from,
                          .wanted = wanted,
                          .note = first_names_of(&o->first_names, rowkey_bytes(dir))};
}

static bool reads_were_sure(const struct overlay *o) { return !o->err && !(o->cold && o->missed); }

/* A name that a range deletion removed leaves the note here, so that a new name has room. */
static bool next_noted(struct listing *l)
{
    bool found = false;
    while (!found && l->noted < l->note->names.len) {
        l->name = dir_note_name(l->note, l->noted);
        buf_set(&l->key, rowkey_bytes(l->dir));
        buf_put(&l->key, l->name);
        bool wanted = bytes_cmp(buf_bytes(&l->key), l->from) >= 0;
        found = wanted && overlay_get(l->overlay, buf_bytes(&l->key), &l->row);
        if (wanted && !found && reads_were_sure(l->overlay))
            first_names_change(&l->overlay->first_names, buf_bytes(&l->key), false);
        else
            l->noted += l->name.len + 1;
    }
    l->value = buf_bytes(&l->row);
    return found;
}

/* False: the note has the whole directory. */
static bool scan_rest(struct listing *l)
{
    struct rowkey end = rowkey_end(*l->dir);
    struct bytes rest = buf_bytes(&l->note->rest);
    if (bytes_eq(rest, rowkey_bytes(&end)))
        return false;
    l->extends = bytes_cmp(l->from, rest) <= 0;
    scan_open_for(&l->scan, l->overlay, l->extends ? rest : l->from, rowkey_bytes(&end), l->wanted);
    return true;
}

/* After an error of the table a scan gives only the rows in memory: that must not get into the note. */
static bool next_scanned(struct listing *l)
{
    struct scan *s = &l->scan;
    bool some = scan_next(s);
    l->extends = l->extends && !l->overlay->table->ops->iter_error(s->iter) &&
                 dir_note_extend(l->note, some ? s->key : buf_bytes(&s->to), some);
    l->name = some ? bytes_from(s->key, l->dir->len) : BYTES_EMPTY;
    l->value = s->value;
    return some;
}

bool listing_next(struct listing *l)
{
    if (l->scan.iter)
        return next_scanned(l);
    return next_noted(l) || (scan_rest(l) && next_scanned(l));
}

void listing_close(struct listing *l)
{
    if (l->scan.iter)
        scan_close(&l->scan);
    buf_release(&l->key);
    buf_release(&l->row);
}
