#include "rows/preload.h"

#define ROWS_PER_NAME 3u /* The scan gives up after this number of rows per requested name. */

static struct bytes key_of(const struct rowkey *dir, struct bytes name, struct rowkey *room)
{
    struct buf key = {.data = room->data, .cap = sizeof room->data};
    buf_put(&key, rowkey_bytes(dir));
    buf_put(&key, name);
    return buf_bytes(&key);
}

/* Scans from the first name to the last. Only an exact scan caches what it finds. */
static void scan_names(struct overlay *o, const struct rowkey *dir, const struct bytes *names, unsigned n)
{
    const struct bytes *const end = names + n;
    const unsigned rows_max = ROWS_PER_NAME * n;
    struct rowkey room;
    struct listing l;
    listing_open(&l, o, dir, key_of(dir, names[0], &room), rows_max + 1);
    buf_set(&l.to, key_of(dir, end[-1], &room));
    buf_put_u8(&l.to, 0);
    for (unsigned rows = 0; names < end && rows < rows_max; rows++) {
        const bool has_row = listing_next(&l);
        if (o->missed || o->err)
            break;
        for (; names < end && (!has_row || bytes_cmp(*names, l.name) <= 0); names++)
            if (o->scans_cached)
                overlay_cache(o, key_of(dir, *names, &room), has_row && bytes_eq(*names, l.name) ? &l.value : NULL);
    }
    listing_close(&l);
}

/* Scans twice, as kv_read_now() does. The dry scan finds the cache misses, but may return deleted rows. If nothing was
 * missed, an exact scan caches the rows. */
bool preload_names(struct overlay *o, const struct rowkey *dir, const struct bytes *names, unsigned n)
{
    struct rowkey room;
    unsigned n_unknown = 0;
    for (unsigned i = 0; i < n && n_unknown < PRELOAD_NAMES_MIN; i++)
        n_unknown += !overlay_knows(o, key_of(dir, names[i], &room));
    if (n_unknown < PRELOAD_NAMES_MIN)
        return true;
    const bool missed_before = o->missed;
    o->missed = false;
    scan_names(o, dir, names, n);
    o->scans_cached = !o->missed;
    if (o->scans_cached)
        scan_names(o, dir, names, n);
    o->scans_cached = false;
    const bool is_cached = !o->missed;
    o->missed |= missed_before;
    return is_cached;
}

/* Records the gap that begins at `from`, as a side effect of listing up to the next existing name. Gives up at a cache
 * miss. */
static void record_gap(struct overlay *o, struct bytes from)
{
    const uint8_t *name = (const uint8_t *)memrchr(from.data, 0, from.len) + 1;
    struct rowkey dir = {.len = (size_t)(name - from.data)};
    struct buf *const cold = o->cold, ignored = {0};
    const bool missed_before = o->missed;
    struct listing l;
    memcpy(dir.data, from.data, dir.len);
    o->cold = &ignored;
    o->missed = false;
    listing_open(&l, o, &dir, from, 1);
    listing_next(&l);
    listing_close(&l);
    o->cold = cold;
    o->missed = missed_before;
    buf_release(&ignored);
}

void preload_note_removal(struct overlay *o, const struct rowkey *dir, struct bytes first_name)
{
    if (o->removed_from.len)
        record_gap(o, buf_bytes(&o->removed_from));
    buf_set(&o->removed_from, rowkey_bytes(dir));
    buf_put(&o->removed_from, first_name);
}
