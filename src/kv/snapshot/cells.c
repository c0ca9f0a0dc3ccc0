#include "kv/snapshot/cells.h"

#include "base/mutant.h"

#define KIND_END 3u   /* A key's shard and kind. */
#define CELL_BYTES 9u /* In a key: the level and the first revision. */
#define CELL_ROWS_WANTED 256u

struct cell {
    unsigned level;
    uint64_t first;
};

static uint64_t cell_end(struct cell c) { return c.first + (1ull << c.level); }
static struct cell cell_around(uint64_t revision, unsigned level)
{
    return (struct cell){level, revision >> level << level};
}

/* The largest cell that begins at `first` and does not include `end`, which is greater. */
static struct cell cell_from(uint64_t first, uint64_t end)
{
    unsigned fits = CELL_LEVELS - 1 - (unsigned)__builtin_clzll(end - first);
    return (struct cell){first ? MIN(fits, (unsigned)__builtin_ctzll(first)) : fits, first};
}

/* ---- rows ---- */

/* The start of a key up to the zero behind the directory. Empty if there is no zero. */
static struct bytes dir_of(struct bytes key)
{
    const uint8_t *zero = key.len > KIND_END ? memchr(key.data + KIND_END, 0, key.len - KIND_END) : NULL;
    return bytes_first(key, zero ? (size_t)(zero - key.data) + 1 : 0);
}

/* Empty for the row of a file with several names, which no listing shows. */
static struct bytes old_name_of(struct bytes old_key)
{
    struct bytes dir = dir_of(old_key), rest = bytes_from(old_key, dir.len);
    return bytes_first(rest, dir.len ? rest.len - MIN(rest.len, OLD_SUFFIX_BYTES) : 0);
}

static struct rowkey cell_key(struct bytes dir, struct cell c, struct bytes name)
{
    struct rowkey key;
    struct buf b = {.data = key.data, .cap = sizeof(key.data)};
    buf_put(&b, dir);
    buf_put_u8(&b, (uint8_t)c.level);
    buf_put_le64(&b, __builtin_bswap64(c.first));
    buf_put(&b, name);
    key.data[2] = ROW_CELL;
    key.len = b.len;
    return key;
}

bool cell_row_valid(struct bytes key, struct bytes value)
{
    struct bytes dir = dir_of(key);
    return dir.len && key.len > dir.len + CELL_BYTES && key.len <= KIND_END + KEY_BYTES_MAX + 1 + CELL_BYTES &&
           key.data[dir.len] < CELL_LEVELS && value.len == sizeof(uint64_t);
}

/* No later snapshot can fall into a cell, because the cell has ended. */
void cells_add(struct kv *k, uint32_t shard, struct bytes old_key, struct hold *h)
{
    struct bytes name = old_name_of(old_key);
    uint64_t at = h->born;
    for (unsigned n = 0; name.len && at < h->died; n++) {
        struct cell c = cell_from(at, h->died);
        at = cell_end(c);
        const struct shard_snapshot *newest = catalog_holder(k, shard, c.first, at);
        if (!newest || !newest->indexed)
            continue;
        struct rowkey key = cell_key(dir_of(old_key), c, name);
        struct buf value = {.data = row_put(k, key, sizeof(uint64_t)), .cap = sizeof(uint64_t)};
        buf_put_le64(&value, h->died);
        h->cells[n / 64] |= 1ull << n % 64;
        h->bytes += key.len + value.len;
    }
}

void cells_delete(struct kv *k, struct bytes old_key, const struct hold *h)
{
    struct bytes name = old_name_of(old_key);
    uint64_t at = h->born;
    for (unsigned n = 0; name.len && at < h->died && !MUTANT(cells_stay); n++) {
        struct cell c = cell_from(at, h->died);
        at = cell_end(c);
        if (h->cells[n / 64] >> n % 64 & 1)
            row_delete(k, cell_key(dir_of(old_key), c, name));
    }
}

/* ---- scans ---- */

static struct rowkey key_after(const struct rowkey *dir, struct cell c, struct bytes name)
{
    struct rowkey key = cell_key(rowkey_bytes(dir), c, name);
    key.data[key.len++] = 0;
    return key;
}

/* Returns a bit for each level whose cell has a name behind `after`. Most levels have no row in the directory, and the
 * row that a seek finds shows the next level that has one. If this listing misses the cache, each level goes on the
 * miss list. */
static uint64_t levels_with_names(const struct snapshot_view *v, const struct rowkey *dir, struct bytes after)
{
    struct overlay *rows = &v->k->rows;
    struct rowkey cells = *dir;
    struct listing l;
    uint64_t levels = 0;
    const bool missed_before = rows->missed;
    rows->missed = false;
    cells.data[2] = ROW_CELL;
    listing_open(&l, rows, &cells, rowkey_bytes(&cells), 1);
    bool has_row = listing_next(&l);
    for (unsigned level = 0; level < CELL_LEVELS && v->k->shards[v->shard].revision >> level; level++) {
        struct rowkey from = key_after(dir, cell_around(v->revision, level), after);
        if (has_row ? bytes_cmp(l.key, rowkey_bytes(&from)) < 0 : rows->cold && rows->missed) {
            listing_seek(&l, rowkey_bytes(&from));
            has_row = listing_next(&l);
        }
        if (has_row && bytes_starts(l.key, bytes_first(rowkey_bytes(&from), dir->len + CELL_BYTES)))
            levels |= 1ull << level;
    }
    listing_close(&l);
    rows->missed |= missed_before;
    return levels;
}

static void find_first(struct cell_scan *s)
{
    s->first = 0;
    for (unsigned i = 1; i < s->n_cells; i++)
        if (bytes_cmp(s->cells[i].name, s->cells[s->first].name) < 0)
            s->first = i;
    struct reader value = reader_of(s->n_cells ? s->cells[s->first].value : BYTES_EMPTY);
    s->name = s->n_cells ? s->cells[s->first].name : BYTES_EMPTY;
    s->died = read_le64(&value);
}

static void cell_advance(struct cell_scan *s, unsigned i)
{
    if (listing_next(&s->cells[i]))
        return;
    listing_close(&s->cells[i]);
    s->cells[i] = s->cells[--s->n_cells];
}

void cell_scan_open(struct cell_scan *s, const struct snapshot_view *v, const struct rowkey *dir, struct bytes after)
{
    s->n_cells = 0;
    for (uint64_t levels = levels_with_names(v, dir, after); levels; levels &= levels - 1) {
        struct cell c = cell_around(v->revision, (unsigned)__builtin_ctzll(levels));
        struct rowkey start = cell_key(rowkey_bytes(dir), c, BYTES_EMPTY), from = key_after(dir, c, after);
        listing_open(&s->cells[s->n_cells++], &v->k->rows, &start, rowkey_bytes(&from), CELL_ROWS_WANTED);
        cell_advance(s, s->n_cells - 1);
    }
    find_first(s);
}

void cell_scan_next(struct cell_scan *s)
{
    cell_advance(s, s->first);
    find_first(s);
}

void cell_scan_close(struct cell_scan *s)
{
    while (s->n_cells)
        listing_close(&s->cells[--s->n_cells]);
}
