/* A note covers about one table file's worth of keys, or any range that is nearly all garbage.
 *
 *     deletions ──measured in the files' indexes──▶ note ──a quarter is dead──▶ ripe ──enough are ripe──▶ chosen
 *
 * A compaction rewrites the files of its range, and it takes the deletions there through levels 0 and 1. The first
 * cost belongs to each note, and the notes that are chosen together share the second.
 *
 * Encoding, for each note: le64 bytes, le64 dead bytes, le16 length and `from`, le16 length and `to`. */
#include "store/garbage.h"

#include <stdlib.h>

#include "rows/rows.h"

#define WORTH_PARTS 4u                           /* One byte of garbage is worth rewriting so many, … */
#define PATIENT_PARTS 16u                        /* … or so many, if no more garbage comes or space is short. */
#define SAMPLE_ONE_IN 8u                         /* Of single rows. Measuring each would cost more than deleting it. */
#define ROW_BYTES_MAX (VALUE_CHUNK_BYTES + 512u) /* On disk, with its share of the file's index and filter. */
/* The key of a data row (rows/rows.h) is the generation's prefix, the chunk and the revision. */
#define GENERATION_KEY_BYTES 11u
#define CHUNK_KEY_BYTES 15u
#define DATA_KEY_BYTES 23u

/* ---- notes ---- */

static uint64_t measure(const struct garbage *g, struct bytes from, struct bytes to)
{
    return g->table->ops->range_bytes(g->table, from, to);
}

static uint64_t table_bytes(const struct garbage *g)
{
    return measure(g, bytes_of("\0", 1), bytes_str("\xff\xff\xff"));
}

/* A small table has small files, or few: there a tenth of the data must still fill a note. */
static uint64_t note_bytes(const struct garbage *g) { return MIN(g->file_bytes, table_bytes(g) / 8); }

static uint64_t dead(const struct garbage_note *note) { return MIN(note->dead_bytes, note->bytes); }
static struct bytes from_of(const struct garbage_note *note) { return buf_bytes(&note->from); }
static struct bytes to_of(const struct garbage_note *note) { return buf_bytes(&note->to); }

/* A buffer of the key's own size, for there are many notes. */
static struct buf copy_of(struct bytes key)
{
    struct buf copy = {.data = mem_alloc(key.len + 1), .cap = key.len + 1};
    buf_put(&copy, key);
    return copy;
}

/* The note has no range yet. */
static void note_set_range(struct garbage_note *note, struct bytes from, struct bytes to)
{
    note->from = copy_of(from);
    note->to = copy_of(to);
}

static void note_release(struct garbage_note *note)
{
    buf_release(&note->from);
    buf_release(&note->to);
    *note = (struct garbage_note){0};
}

/* RocksDB's own compactions take garbage, too: what a range has lost was garbage. A range that has grown far with live
 * rows is given up, because it would swallow all later notes in it and never be ripe. */
static void note_refresh(const struct garbage *g, struct garbage_note *note)
{
    uint64_t bytes = measure(g, from_of(note), to_of(note));
    note->dead_bytes -= MIN(note->dead_bytes, note->bytes - MIN(note->bytes, bytes));
    note->bytes = bytes;
    if (!bytes || (bytes > 4 * g->file_bytes && note->dead_bytes < bytes / WORTH_PARTS))
        note->dead_bytes = 0;
}

static void remove_at(struct garbage *g, size_t at)
{
    note_release(&g->notes[at]);
    memmove(&g->notes[at], &g->notes[at + 1], (--g->n - at) * sizeof(*g->notes));
}

/* Returns the first note that ends behind the key. */
static size_t find(const struct garbage *g, struct bytes key)
{
    size_t low = 0, high = g->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (bytes_cmp(to_of(&g->notes[middle]), key) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Adds the note at `at` to `note`, if they overlap or make a good note together. True: the one at `at` is gone. */
static bool absorb(struct garbage *g, struct garbage_note *note, size_t at, uint64_t bytes_max)
{
    struct garbage_note *other = &g->notes[at];
    bool overlap = bytes_cmp(from_of(other), to_of(note)) < 0 && bytes_cmp(from_of(note), to_of(other)) < 0;
    bool earlier = bytes_cmp(from_of(other), from_of(note))<0, later = bytes_cmp(to_of(other), to_of(note))> 0;
    note_refresh(g, other);
    if (other->dead_bytes) {
        uint64_t bytes = measure(g, from_of(earlier ? other : note), to_of(later ? other : note));
        if (!overlap && bytes > bytes_max && dead(note) + dead(other) < bytes - bytes / 4)
            return false;
        if (earlier)
            buf_set(&note->from, from_of(other));
        if (later)
            buf_set(&note->to, to_of(other));
        if (other->seen_bytes > note->seen_bytes) {
            note->seen_bytes = other->seen_bytes;
            note->looks = other->looks;
        }
        note->bytes = bytes;
        note->dead_bytes += other->dead_bytes;
    }
    remove_at(g, at);
    return true;
}

static void insert_at(struct garbage *g, size_t at, struct garbage_note note)
{
    ARRAY_RESERVE_ONE(g->notes, g->n, g->room);
    memmove(&g->notes[at + 1], &g->notes[at], (g->n++ - at) * sizeof(*g->notes));
    g->notes[at] = note;
}

/* Takes the note. */
static void add(struct garbage *g, struct garbage_note note)
{
    uint64_t bytes_max = note_bytes(g);
    size_t at = find(g, from_of(&note));
    while (at < g->n && absorb(g, &note, at, bytes_max))
        ;
    while (at && absorb(g, &note, at - 1, bytes_max))
        at--;
    insert_at(g, at, note);
}

uint64_t garbage_bytes(const struct garbage *g)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < g->n; i++)
        bytes += dead(&g->notes[i]);
    return bytes;
}

void garbage_release(struct garbage *g)
{
    while (g->n)
        remove_at(g, g->n - 1);
    note_release(&g->taken);
    mem_free(g->notes);
}

/* ---- what deletions hide ---- */

/* A block counts for the range that has its key in the file's index. That is the key of its last row; in files of
 * releases up to 0.8.0 it may be the next prefix. So a range ends just behind that prefix. */
static void set_behind_prefix(struct buf *to, struct bytes prefix)
{
    buf_set(to, prefix);
    while (to->len && !++to->data[to->len - 1])
        to->len--;
    buf_put_u8(to, 0);
}

static bool is_data(struct bytes key) { return key.len == DATA_KEY_BYTES && key.data[2] == ROW_DATA; }
static uint32_t chunk_of(struct bytes key)
{
    return read_be32(&(struct reader){bytes_from(key, GENERATION_KEY_BYTES), true});
}

static bool continues_value(struct bytes key, struct bytes next)
{
    return is_data(key) && is_data(next) && bytes_starts(next, bytes_first(key, GENERATION_KEY_BYTES)) &&
           chunk_of(next) - chunk_of(key) <= 1;
}

static uint64_t add_range(struct garbage *g, struct bytes from, struct bytes to, uint64_t bytes_max, unsigned weight)
{
    struct garbage_note note = {.bytes = measure(g, from, to)};
    if (!note.bytes) /* The rows never left the write buffer. */
        return 0;
    note.dead_bytes = MIN(note.bytes, bytes_max) * weight;
    note_set_range(&note, from, to);
    add(g, note);
    return note.dead_bytes;
}

/* `keys` are one row, or adjacent chunks of one value. The older rows of a chunk go no later than the newer ones. */
static uint64_t add_rows(struct garbage *g, const struct bytes *keys, size_t n, struct buf *to)
{
    struct bytes first = keys[0], last = keys[n - 1];
    uint64_t bytes_max = n * ROW_BYTES_MAX;
    if (n == 1 && !prng_chance(&g->prng, 1, SAMPLE_ONE_IN))
        return 0;
    if (is_data(first)) {
        set_behind_prefix(to, bytes_first(last, GENERATION_KEY_BYTES));
        if (chunk_of(first) || measure(g, first, buf_bytes(to)) > bytes_max) /* The value goes on. */
            set_behind_prefix(to, bytes_first(last, CHUNK_KEY_BYTES));
    } else {
        buf_set(to, last);
        buf_put_u8(to, 0);
    }
    return add_range(g, first, buf_bytes(to), bytes_max, n == 1 ? SAMPLE_ONE_IN : 1);
}

static int by_key(const void *a, const void *b)
{
    return bytes_cmp(*(const struct bytes *)a, *(const struct bytes *)b);
}

uint64_t garbage_add_batch(struct garbage *g, const struct table_change *changes, size_t n)
{
    struct bytes *keys = mem_alloc((n + 1) * sizeof(*keys));
    struct buf to = {0};
    size_t n_keys = 0;
    uint64_t bytes = 0;
    for (const struct table_change *c = changes; c < changes + n; c++) {
        if (c->kind == TABLE_DELETE)
            keys[n_keys++] = c->key;
        if (c->kind == TABLE_DELETE_RANGE && bytes_cmp(c->key, c->end) < 0)
            bytes += add_range(g, c->key, c->end, UINT64_MAX, 1);
    }
    qsort(keys, n_keys, sizeof(*keys), by_key);
    for (size_t first = 0, end = 1; first < n_keys; first = end++) {
        while (end < n_keys && continues_value(keys[end - 1], keys[end]))
            end++;
        bytes += add_rows(g, keys + first, end - first, &to);
    }
    buf_release(&to);
    mem_free(keys);
    return bytes;
}

/* ---- what to compact ---- */

static bool is_ripe(const struct garbage_note *note, uint64_t bytes_min, unsigned parts)
{
    return dead(note) && dead(note) >= MAX(note->bytes, bytes_min) / parts;
}

static void note_look(struct garbage_note *note)
{
    if (note->dead_bytes > note->seen_bytes + note->seen_bytes / 16)
        note->looks = 0;
    if (!note->looks || note->dead_bytes < note->seen_bytes)
        note->seen_bytes = note->dead_bytes;
    note->looks += note->looks < GARBAGE_SETTLED_LOOKS;
}

/* Chooses all ripe notes, if they are worth the work on the upper levels. Garbage that still grows must be worth more,
 * or a steady load would rewrite those levels without pause. */
static void choose_ripe(struct garbage *g, bool space_is_short)
{
    uint64_t bytes_min = note_bytes(g), ripe = 0, settled = 0;
    uint64_t upper = space_is_short ? 0 : MIN(g->upper_bytes, table_bytes(g));
    unsigned parts = space_is_short ? PATIENT_PARTS : WORTH_PARTS;
    for (size_t i = g->n; i--;) {
        struct garbage_note *note = &g->notes[i];
        note_look(note);
        if (is_ripe(note, bytes_min, parts))
            note_refresh(g, note);
        if (is_ripe(note, bytes_min, parts)) {
            ripe += dead(note);
            settled += note->looks == GARBAGE_SETTLED_LOOKS ? dead(note) : 0;
        } else if (!note->dead_bytes) {
            remove_at(g, i);
        }
    }
    if (ripe < GARBAGE_BYTES_MIN || (ripe < upper / WORTH_PARTS && settled < upper / PATIENT_PARTS))
        return;
    for (size_t i = 0; i < g->n; i++)
        g->notes[i].chosen = is_ripe(&g->notes[i], bytes_min, parts);
}

static double density(const struct garbage_note *note) { return (double)dead(note) / (double)(note->bytes + 1); }

/* The densest note needs the least room for its output. An earlier piece may have taken its garbage along. */
static const struct garbage_note *next_chosen(struct garbage *g)
{
    for (;;) {
        struct garbage_note *best = NULL;
        for (size_t i = 0; i < g->n; i++)
            if (g->notes[i].chosen && (!best || density(&g->notes[i]) > density(best)))
                best = &g->notes[i];
        if (!best)
            return NULL;
        uint64_t before = dead(best);
        note_refresh(g, best);
        if (dead(best) > before / 2)
            return best;
        best->chosen = false;
    }
}

const struct garbage_note *garbage_choose(struct garbage *g, bool space_is_short)
{
    const struct garbage_note *note = next_chosen(g);
    if (note)
        return note;
    choose_ripe(g, space_is_short);
    return next_chosen(g);
}

void garbage_take(struct garbage *g, const struct garbage_note *note, struct bytes end)
{
    size_t at = (size_t)(note - g->notes);
    struct garbage_note *rest = &g->notes[at], *piece = &g->taken;
    ASSERT(!piece->to.len && bytes_cmp(from_of(note), end) < 0 && bytes_cmp(end, to_of(note)) <= 0);
    note_set_range(piece, from_of(note), end);
    piece->bytes = MIN(rest->bytes, measure(g, from_of(piece), end));
    piece->dead_bytes = (uint64_t)(density(rest) * (double)piece->bytes);
    rest->dead_bytes = dead(rest) - MIN(dead(rest), piece->dead_bytes);
    rest->bytes -= piece->bytes;
    if (bytes_eq(end, to_of(rest)))
        remove_at(g, at);
    else
        buf_set(&rest->from, to_of(piece));
}

void garbage_taken_ends(struct garbage *g, bool compacted)
{
    if (compacted) {
        note_release(&g->taken);
        return;
    }
    note_refresh(g, &g->taken);
    add(g, g->taken);
    g->taken = (struct garbage_note){0};
}

/* ---- as bytes ---- */

static void note_encode(const struct garbage_note *note, struct buf *out)
{
    buf_put_le64(out, note->bytes);
    buf_put_le64(out, note->dead_bytes);
    buf_put_le16(out, (uint16_t)note->from.len);
    buf_put(out, from_of(note));
    buf_put_le16(out, (uint16_t)note->to.len);
    buf_put(out, to_of(note));
}

void garbage_encode(const struct garbage *g, struct buf *out)
{
    for (size_t i = 0; i < g->n; i++)
        note_encode(&g->notes[i], out);
    if (g->taken.to.len)
        note_encode(&g->taken, out);
}

/* Notes in their order are not measured: that would open every table file. */
void garbage_decode(struct garbage *g, struct bytes in)
{
    for (struct reader r = reader_of(in); r.rest.len;) {
        struct garbage_note note = {0};
        note.bytes = read_le64(&r);
        note.dead_bytes = read_le64(&r);
        struct bytes from = read_bytes(&r, read_le16(&r));
        struct bytes to = read_bytes(&r, read_le16(&r));
        if (!r.ok || bytes_cmp(from, to) >= 0)
            return;
        note_set_range(&note, from, to);
        if (find(g, from) == g->n)
            insert_at(g, g->n, note);
        else
            add(g, note);
    }
}
