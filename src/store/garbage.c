/* A note covers about one table file's worth of keys, or any range that is nearly all garbage.
 *
 *     deletions ──measured in the files' indexes──▶ note ──a quarter is dead, and it has settled──▶ ripe
 *                                                                               chosen ◀──enough are ripe──┘
 *
 * A compaction rewrites the files of its range, and it takes the deletions there through levels 0 and 1. The first
 * cost belongs to each note, and the notes that are chosen together share the second. A range that is still losing
 * rows waits, or its live rows would be rewritten for each quarter. Under a steady load a note settles when it has
 * the garbage of some 50 looks.
 *
 * Overwritten pages lie among live ones, and a database that goes on writing makes RocksDB compact them anyway. So
 * their garbage makes no note ripe until the overwrites pause, there is much of it, or space is short (P110).
 *
 * Encoding, for each note: le64 bytes, le64 dead bytes, le16 length and `from`, le16 length and `to`. After a restart
 * `deleted_bytes` equals `dead_bytes`, so none of the saved garbage waits for a pause in the overwrites. */
#include "store/garbage.h"

#include <stdlib.h>

#include "rows/rows.h"
#include "store/overwrites.h"

#define WORTH_PARTS 4u          /* One byte of garbage is worth rewriting so many, … */
#define NEIGHBOUR_PARTS 8u      /* … or so many beside a chosen note, … */
#define PATIENT_PARTS 16u       /* … or so many, if no more garbage comes or space is short. */
#define LAST_RESORT_PARTS 128u  /* On a full disk. Overwrites of all its data leave about so much before ENOSPC. */
#define SAMPLE_ONE_IN 8u        /* Of deleted rows. Measuring each would cost more than deleting it. */
#define QUIET_BYTES (32u << 10) /* Less new garbage between two looks is none. */
#define TRICKLE_PARTS 32u       /* Overwrites that add less than this part to their garbage do not end a quiet time. */
#define MEASURED_NOTES_MAX 256u /* Of more notes, garbage_returning_bytes measures a sample. */
/* The key of a data row (rows/rows.h) is the generation's prefix, the chunk and the revision. */
#define GENERATION_KEY_BYTES 11u
#define CHUNK_KEY_BYTES 15u
#define DATA_KEY_BYTES 23u

/* ---- notes ---- */

static uint64_t measure(const struct garbage *g, struct bytes from, struct bytes to)
{
    return g->table->ops->range_bytes(g->table, from, to);
}

/* This walks over the list of all files, so each batch or check does it once. */
static void measure_table(struct garbage *g)
{
    g->table_bytes = measure(g, bytes_of("\0", 1), bytes_str("\xff\xff\xff"));
}

/* A small table has small files, or few: there a tenth of the data must still fill a note. */
static uint64_t note_bytes(const struct garbage *g) { return MIN(g->file_bytes, g->table_bytes / 8); }

static uint64_t dead(const struct garbage_note *note) { return MIN(note->dead_bytes, note->bytes); }
static uint64_t deleted(const struct garbage_note *note) { return MIN(note->deleted_bytes, dead(note)); }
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

static bool overlap(const struct garbage_note *a, const struct garbage_note *b)
{
    return bytes_cmp(from_of(a), to_of(b)) < 0 && bytes_cmp(from_of(b), to_of(a)) < 0;
}

static bool mostly_dead(uint64_t dead_bytes, uint64_t bytes) { return dead_bytes >= bytes - bytes / 4; }

/* Such a note would swallow all later ones in its range, and never be ripe. */
static bool is_too_thin(const struct garbage *g, uint64_t dead_bytes, uint64_t bytes)
{
    return bytes > 4 * g->file_bytes && dead_bytes < bytes / NEIGHBOUR_PARTS;
}

/* RocksDB's own compactions take garbage, too: what a range has lost was garbage. But the piece that is being compacted
 * loses older garbage than a note there knows. A range that has grown far with live rows is given up. */
static void note_refresh(const struct garbage *g, struct garbage_note *note)
{
    uint64_t bytes = measure(g, from_of(note), to_of(note));
    if (note == &g->taken || !overlap(note, &g->taken))
        note->dead_bytes -= MIN(note->dead_bytes, note->bytes - MIN(note->bytes, bytes));
    note->bytes = bytes;
    if (!bytes || is_too_thin(g, note->dead_bytes, bytes))
        note->dead_bytes = 0;
    note->deleted_bytes = MIN(note->deleted_bytes, note->dead_bytes);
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

static const struct garbage_note *earlier(const struct garbage_note *a, const struct garbage_note *b)
{
    return bytes_cmp(from_of(a), from_of(b)) < 0 ? a : b;
}

static const struct garbage_note *later(const struct garbage_note *a, const struct garbage_note *b)
{
    return bytes_cmp(to_of(a), to_of(b)) > 0 ? a : b;
}

static uint64_t measure_both(const struct garbage *g, const struct garbage_note *a, const struct garbage_note *b)
{
    return measure(g, from_of(earlier(a, b)), to_of(later(a, b)));
}

/* Extends `note` to cover `other`. `bytes` is the size of the merged key range, including the gap between the two. */
static void note_merge(struct garbage_note *note, const struct garbage_note *other, uint64_t bytes)
{
    if (earlier(other, note) == other)
        buf_set(&note->from, from_of(other));
    if (later(other, note) == other)
        buf_set(&note->to, to_of(other));
    if (other->seen_bytes > note->seen_bytes) {
        note->seen_bytes = other->seen_bytes;
        note->looks = other->looks;
    }
    note->bytes = bytes;
    note->dead_bytes += other->dead_bytes;
    note->deleted_bytes += other->deleted_bytes;
}

/* Adds the note at `at` to `note`, if they overlap or make a good note together. True: the one at `at` is gone. */
static bool absorb(struct garbage *g, struct garbage_note *note, size_t at)
{
    struct garbage_note *other = &g->notes[at];
    note_refresh(g, other);
    if (other->dead_bytes) {
        uint64_t bytes = measure_both(g, note, other);
        if (!overlap(note, other) && bytes > note_bytes(g) && !mostly_dead(dead(note) + dead(other), bytes))
            return false;
        note->chosen |= other->chosen && overlap(note, other);
        note_merge(note, other, bytes);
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
    size_t at = find(g, from_of(&note));
    while (at < g->n && absorb(g, &note, at))
        ;
    while (at && absorb(g, &note, at - 1))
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

/* One batch of deletions. */
struct noting {
    struct garbage *g;
    struct buf probe, to;
    uint64_t dead_bytes;
    size_t fresh; /* The note that was measured last, or SIZE_MAX. */
    struct overwrites overwrites;
};

/* Most rows lie in a note already. They come in the order of their keys, so a batch measures that note once. */
static void note_garbage(struct noting *b, struct bytes from, struct bytes to, struct garbage_note note)
{
    struct garbage *g = b->g;
    if (!note.bytes) /* The rows never left the write buffer. */
        return;
    if (!b->dead_bytes)
        measure_table(g);
    b->dead_bytes += note.dead_bytes;
    g->overwrites.new_bytes += note.dead_bytes - note.deleted_bytes;
    size_t at = find(g, from);
    if (at == b->fresh && bytes_cmp(from_of(&g->notes[at]), from) <= 0 && bytes_cmp(to, to_of(&g->notes[at])) <= 0) {
        g->notes[at].dead_bytes += note.dead_bytes;
        g->notes[at].deleted_bytes += note.deleted_bytes;
        return;
    }
    note_set_range(&note, from, to);
    add(g, note);
    b->fresh = find(g, from);
}

/* Sets `key` to the shortest one behind all that begin with it. */
static void step_over(struct buf *key)
{
    while (key->len && !++key->data[key->len - 1])
        key->len--;
}

/* Measures from b->probe up to `last` itself, and leaves the end of that range in b->to. */
static uint64_t measure_through(struct noting *b, struct bytes last)
{
    buf_set(&b->to, last);
    buf_put_u8(&b->to, 0);
    return measure(b->g, buf_bytes(&b->probe), buf_bytes(&b->to));
}

/* In files of releases up to 0.8.0 the index has a short key between a block and the next one. Before the next chunk
 * that is the row's key up to the first byte of the revision that can grow. Before another value it lies behind all
 * chunks below 1 TiB. Neither is the key of a row, so other files have nothing there. */
static uint64_t measure_in_old_file(struct noting *b, struct bytes key)
{
    size_t len = CHUNK_KEY_BYTES + 1;
    while (len < key.len && key.data[len - 1] == 0xff)
        len++;
    buf_set(&b->probe, bytes_first(key, len));
    step_over(&b->probe);
    uint64_t bytes = measure_through(b, buf_bytes(&b->probe));
    if (bytes)
        return bytes;
    buf_set(&b->probe, bytes_first(key, GENERATION_KEY_BYTES));
    buf_put_u8(&b->probe, 1);
    bytes = measure_through(b, buf_bytes(&b->probe));
    if (!bytes) { /* The value's map and row lists lie between these two keys, and must not count. */
        b->probe.len--;
        step_over(&b->probe);
        bytes = measure_through(b, buf_bytes(&b->probe));
    }
    return MIN(bytes, VALUE_CHUNK_BYTES);
}

/* A block counts for the key of its last row. So a row among small ones has nothing or the whole block, which is right
 * on average. Its neighbours say nothing: an overwritten page goes, and the other rows of its chunk stay. */
static void note_row(struct noting *b, struct bytes key)
{
    buf_set(&b->probe, key);
    uint64_t bytes = measure_through(b, key);
    if (!bytes && key.len == DATA_KEY_BYTES && key.data[2] == ROW_DATA)
        bytes = measure_in_old_file(b, key);
    struct garbage_note note = {.bytes = bytes, .dead_bytes = bytes * SAMPLE_ONE_IN};
    note.deleted_bytes = overwrites_explain(&b->overwrites, key) ? 0 : note.dead_bytes;
    note_garbage(b, key, buf_bytes(&b->to), note);
}

static void note_range(struct noting *b, struct bytes from, struct bytes to)
{
    uint64_t bytes = measure(b->g, from, to);
    note_garbage(b, from, to, (struct garbage_note){.bytes = bytes, .dead_bytes = bytes, .deleted_bytes = bytes});
}

static int by_key(const void *a, const void *b)
{
    return bytes_cmp(*(const struct bytes *)a, *(const struct bytes *)b);
}

uint64_t garbage_add_batch(struct garbage *g, const struct table_change *changes, size_t n)
{
    struct bytes *keys = mem_alloc((n + 1) * sizeof(*keys));
    struct noting b = {.g = g, .fresh = SIZE_MAX, .overwrites = overwrites_of_batch(changes, n)};
    size_t n_keys = 0;
    for (const struct table_change *c = changes; c < changes + n; c++) {
        if (c->kind == TABLE_DELETE)
            keys[n_keys++] = c->key;
        if (c->kind == TABLE_DELETE_RANGE && bytes_cmp(c->key, c->end) < 0)
            note_range(&b, c->key, c->end);
    }
    qsort(keys, n_keys, sizeof(*keys), by_key);
    for (size_t first = 0; first < n_keys; first += SAMPLE_ONE_IN) {
        size_t sample = first + prng_below(&g->prng, SAMPLE_ONE_IN);
        if (sample < n_keys)
            note_row(&b, keys[sample]);
    }
    buf_release(&b.probe);
    buf_release(&b.to);
    overwrites_release(&b.overwrites);
    mem_free(keys);
    g->new_bytes += b.dead_bytes;
    return b.dead_bytes;
}

/* ---- what to compact ---- */

static bool has_settled(const struct garbage_note *note) { return note->looks == GARBAGE_SETTLED_LOOKS; }
static bool is_dense(const struct garbage_note *note) { return mostly_dead(dead(note), note->bytes); }

/* The garbage that counts towards a compaction now. */
static uint64_t due(const struct garbage *g, const struct garbage_note *note)
{
    return g->overwrites.wait ? deleted(note) : dead(note);
}

static bool is_ripe(const struct garbage *g, const struct garbage_note *note, bool space_is_short)
{
    uint64_t enough = MAX(note->bytes, note_bytes(g)) / (space_is_short ? PATIENT_PARTS : WORTH_PARTS);
    return due(g, note) && due(g, note) >= enough && (space_is_short || has_settled(note) || is_dense(note));
}

static void note_look(struct garbage_note *note)
{
    if (note->dead_bytes > note->seen_bytes + note->seen_bytes / 16)
        note->looks = 0;
    if (!note->looks || note->dead_bytes < note->seen_bytes)
        note->seen_bytes = note->dead_bytes;
    note->looks += note->looks < GARBAGE_SETTLED_LOOKS;
}

static void table_look(struct garbage *g)
{
    g->quiet_looks = g->new_bytes < QUIET_BYTES ? MIN(g->quiet_looks + 1, GARBAGE_SETTLED_LOOKS) : 1;
    g->new_bytes = 0;
    measure_table(g);
}

static void overwrites_look(struct garbage *g, bool space_is_short, uint64_t now_us)
{
    struct garbage_overwrites *o = &g->overwrites;
    uint64_t bytes = 0;
    ARRAY_FOR_EACH(const struct garbage_note, note, g->notes, g->n)
        bytes += dead(note) - deleted(note);
    if (o->new_bytes > bytes / TRICKLE_PARTS)
        *o = (struct garbage_overwrites){.busy_us = now_us};
    o->go_on = !space_is_short && bytes >= GARBAGE_BYTES_MIN && now_us < o->busy_us + GARBAGE_OVERWRITES_QUIET_US;
    o->wait = o->go_on && bytes < g->upper_bytes;
}

bool garbage_is_quiet(const struct garbage *g) { return g->quiet_looks == GARBAGE_SETTLED_LOOKS; }

static bool are_near(const struct garbage *g, const struct garbage_note *a, const struct garbage_note *b)
{
    return measure_both(g, a, b) <= a->bytes + b->bytes + g->file_bytes;
}

/* Each compaction of a range that is being written flushes, and rewrites level 1. So a file whose pages are overwritten
 * is compacted as a whole, and its notes then ripen together. */
static void choose_neighbour(struct garbage *g, const struct garbage_note *note, struct garbage_note *neighbour)
{
    if (!note->chosen || neighbour->chosen || !are_near(g, note, neighbour))
        return;
    note_refresh(g, neighbour);
    neighbour->chosen = due(g, neighbour) > neighbour->bytes / NEIGHBOUR_PARTS;
}

static void choose_neighbours(struct garbage *g)
{
    for (size_t i = 1; i < g->n; i++)
        choose_neighbour(g, &g->notes[i - 1], &g->notes[i]);
    for (size_t i = g->n; i > 1; i--)
        choose_neighbour(g, &g->notes[i - 1], &g->notes[i - 2]);
}

/* Makes one note of the chosen one at `at`, the next chosen one and all between them, or returns false. */
static bool join_next_chosen(struct garbage *g, size_t at)
{
    struct garbage_note *note = &g->notes[at];
    size_t last = at + 1;
    while (last < g->n && !g->notes[last].chosen)
        last++;
    if (last == g->n || !are_near(g, note, &g->notes[last]))
        return false;
    uint64_t bytes = measure_both(g, note, &g->notes[last]);
    if (is_too_thin(g, dead(note) + dead(&g->notes[last]), bytes))
        return false;
    for (; last > at; last--) {
        note_merge(note, &g->notes[last], bytes);
        remove_at(g, last);
    }
    return true;
}

/* A compaction rewrites whole files, so notes that may share one are compacted together. */
static void join_chosen(struct garbage *g)
{
    for (size_t at = 0; at < g->n; at++)
        while (g->notes[at].chosen && join_next_chosen(g, at))
            ;
}

/* Chooses all ripe notes, if they are worth the work on the upper levels. Garbage must be worth more if more of its
 * kind is coming, or a steady load would rewrite those levels without pause. */
static void choose_ripe(struct garbage *g, bool space_is_short)
{
    uint64_t ripe = 0, complete = 0;
    table_look(g);
    for (size_t i = g->n; i--;) {
        struct garbage_note *note = &g->notes[i];
        note_look(note);
        if (is_ripe(g, note, space_is_short))
            note_refresh(g, note);
        if (is_ripe(g, note, space_is_short)) {
            ripe += due(g, note);
            complete += has_settled(note) && (is_dense(note) || garbage_is_quiet(g)) ? due(g, note) : 0;
        } else if (!note->dead_bytes) {
            remove_at(g, i);
        }
    }
    uint64_t upper = space_is_short ? 0 : MIN(g->upper_bytes, g->table_bytes);
    if (ripe < GARBAGE_BYTES_MIN || (ripe < upper / WORTH_PARTS && complete < upper / PATIENT_PARTS))
        return;
    for (size_t i = 0; i < g->n; i++)
        g->notes[i].chosen = is_ripe(g, &g->notes[i], space_is_short);
    if (space_is_short) /* Small pieces need less room. */
        return;
    if (!garbage_is_quiet(g))
        choose_neighbours(g);
    join_chosen(g);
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

const struct garbage_note *garbage_choose(struct garbage *g, bool space_is_short, uint64_t now_us)
{
    const struct garbage_note *note = next_chosen(g);
    if (note)
        return note;
    overwrites_look(g, space_is_short, now_us);
    choose_ripe(g, space_is_short);
    return next_chosen(g);
}

static bool goes_on_full_disk(const struct garbage *g, const struct garbage_note *note)
{
    return dead(note) > MAX(note->bytes, note_bytes(g)) / LAST_RESORT_PARTS;
}

const struct garbage_note *garbage_last_resort(struct garbage *g)
{
    for (;;) {
        struct garbage_note *best = NULL;
        ARRAY_FOR_EACH(struct garbage_note, note, g->notes, g->n)
            if (goes_on_full_disk(g, note) && (!best || density(note) > density(best)))
                best = note;
        if (!best)
            return NULL;
        uint64_t before = dead(best);
        note_refresh(g, best);
        if (dead(best) >= before)
            return best;
    }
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
    piece->deleted_bytes = MIN(rest->deleted_bytes, piece->dead_bytes); /* Either part may have the deleted rows. */
    rest->deleted_bytes = MIN(rest->deleted_bytes, rest->dead_bytes);
    rest->bytes -= piece->bytes;
    if (bytes_eq(end, to_of(rest)))
        remove_at(g, at);
    else
        buf_set(&rest->from, to_of(piece));
}

void garbage_taken_ends(struct garbage *g, bool compacted)
{
    struct garbage_note *piece = &g->taken;
    for (size_t at = find(g, from_of(piece)); at < g->n && overlap(&g->notes[at], piece); at++)
        note_refresh(g, &g->notes[at]);
    if (compacted) {
        note_release(piece);
        return;
    }
    note_refresh(g, piece);
    struct garbage_note again = *piece;
    *piece = (struct garbage_note){0};
    add(g, again);
}

/* ---- the space that will return ---- */

/* Estimates the note's remaining garbage. The note is not updated, so that the estimate affects no compaction. A note
 * begins and ends at sampled rows, so some of its garbage may lie outside its range. */
static uint64_t dead_now(const struct garbage *g, const struct garbage_note *note)
{
    uint64_t bytes = measure(g, from_of(note), to_of(note)), lost = note->bytes - MIN(note->bytes, bytes);
    uint64_t beside = MIN(bytes, (SAMPLE_ONE_IN - 1) * VALUE_CHUNK_BYTES);
    return MIN(note->dead_bytes - MIN(note->dead_bytes, lost), bytes + beside);
}

uint64_t garbage_returning_bytes(const struct garbage *g)
{
    uint64_t ripe = 0, n_ripe = 0, sampled = 0, sampled_now = 0;
    for (size_t i = 0; i < g->n; i++) {
        const struct garbage_note *note = &g->notes[i];
        if (!goes_on_full_disk(g, note))
            continue;
        ripe += dead(note);
        if (n_ripe++ % (g->n / MEASURED_NOTES_MAX + 1))
            continue;
        sampled += dead(note);
        sampled_now += dead_now(g, note);
    }
    uint64_t bytes = sampled_now;
    if (sampled)
        bytes += (uint64_t)((double)(ripe - sampled) / (double)sampled * (double)sampled_now);
    bytes += g->taken.to.len ? dead_now(g, &g->taken) : 0;
    return bytes < GARBAGE_BYTES_MIN ? 0 : bytes;
}

/* A lower bound for the note's garbage within the range. A note does not say where its garbage lies, so only the amount
 * that cannot fit into the rest of the note counts. */
static uint64_t dead_inside(const struct garbage *g, const struct garbage_note *note, struct bytes from,
                            struct bytes to)
{
    uint64_t outside = 0, now = dead_now(g, note), bytes = MIN(now, dead(note));
    if (bytes_cmp(from_of(note), from) < 0)
        outside += measure(g, from_of(note), from);
    if (bytes_cmp(to, to_of(note)) < 0)
        outside += measure(g, to, to_of(note));
    return bytes - MIN(bytes, outside);
}

uint64_t garbage_uncounted_bytes(const struct garbage *g, struct bytes from, struct bytes to)
{
    uint64_t bytes = measure(g, from, to);
    for (size_t at = find(g, from); bytes && at < g->n && bytes_cmp(from_of(&g->notes[at]), to) < 0; at++) {
        uint64_t counted = goes_on_full_disk(g, &g->notes[at]) ? dead_inside(g, &g->notes[at], from, to) : 0;
        bytes -= MIN(bytes, counted);
    }
    return bytes;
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
        note.dead_bytes = note.deleted_bytes = read_le64(&r);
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
