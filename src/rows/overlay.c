/* One hash table has all rows, so that a read or a change is one look-up. It grows by a bucket at a time, so no request waits until a million
 * rows have moved. What changed is listed in the order of its change, and sorted a part at a time, or when it is needed in order: for a scan,
 * and for a save, since a table takes neighbours in order sooner.
 *
 * When a layer is full: more rows make a write rarer and what it costs a row smaller (a row that changed twice is written once), and the time that
 * one write takes longer. */
#include "rows/overlay.h"

#include <limits.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/mutant.h"
#include "base/secret_hash.h"
#include "rows/extent.h"

#define ROWS_FULL 65536u
#define RANGES_FULL 16u
#define RANGES_OVERFULL 1024u     /* Each read compares its row with all deleted ranges. */
#define NAMES_DELETED_FULL 2048u
#define BYTES_FULL (32u << 20)
#define BYTES_FULL_MIN (1u << 18)  /* of one among many, which together have half of their memory */
#define ROW_KEPT_BYTES_MAX 6144u   /* of a row that is in the table: with a value that lies in it */
#define BUCKETS_FIRST 16u          /* a power of two */
#define BUCKETS_PER_ROW 2u         /* each other row in the bucket costs a cache miss */
#define SWEPT_AT_ONCE 128u         /* buckets */
#define SORTED_AT_ONCE 2048u       /* rows: a third of a millisecond */

#define PUSH(list, n, room, item) (ARRAY_RESERVE_ONE(list, n, room), (list)[(n)++] = (item))

/* ---- ranges that were deleted ---- */

static unsigned head_of(struct bytes key) { return (key.len > 0 ? (unsigned)key.data[0] << 8 : 0) | (key.len > 1 ? key.data[1] : 0); }

static bool range_has(const struct overlay_range *r, struct bytes key)
{
    if (head_of(key) < r->first || head_of(key) > r->last)
        return false;
    return bytes_cmp(key, buf_bytes(&r->from)) >= 0 && bytes_cmp(key, buf_bytes(&r->to)) < 0;
}

static bool ranges_hide(const struct overlay_ranges *l, struct bytes key, uint64_t number)
{
    for (unsigned i = 0; i < l->n; i++)
        if (l->ranges[i].number > number && range_has(&l->ranges[i], key))
            return true;
    return false;
}

static void range_release(struct overlay_range *r)
{
    buf_release(&r->from);
    buf_release(&r->to);
}

static void ranges_clear(struct overlay_ranges *l)
{
    for (unsigned i = 0; i < l->n; i++)
        range_release(&l->ranges[i]);
    l->n = 0;
}

/* ---- rows ---- */

static size_t row_bytes(const struct overlay_row *r) { return sizeof(*r) + r->key_len + r->room; }
static bool value_is_apart(const struct overlay_row *r) { return r->value && r->value != r->key + r->key_len; }
static bool is_saving(const struct overlay *o, const struct overlay_row *r) { return o->frozen && r->layer == o->layer - 1; }
static bool is_unsaved(const struct overlay *o, const struct overlay_row *r) { return r->layer == o->layer || is_saving(o, r); }

static bool is_gone(const struct overlay *o, const struct overlay_row *r)
{
    struct bytes key = overlay_row_key(r);
    return r->number < o->last_gone && !MUTANT(gone_rows_stay) &&
           (ranges_hide(&o->top.gone, key, r->number) || ranges_hide(&o->under.gone, key, r->number) || ranges_hide(&o->past, key, r->number));
}

bool overlay_has(const struct overlay *o, const struct overlay_row *r) { return r->value && !is_gone(o, r); }

static void row_free(struct overlay *o, struct overlay_row *r)
{
    o->memory->bytes -= row_bytes(r);
    if (value_is_apart(r))
        mem_free(r->value);
    mem_free(r);
}

static struct overlay_row **bucket_of(const struct overlay *o, uint64_t hash)
{
    uint64_t at = hash & o->mask;
    return &o->buckets[at < o->n_buckets ? at : at & o->mask >> 1];
}

/* Where the pointer to the row is, or would be. */
static struct overlay_row **row_at(const struct overlay *o, struct bytes key, uint64_t hash)
{
    struct overlay_row **at = bucket_of(o, hash);
    while (*at && ((*at)->hash != hash || !bytes_eq(overlay_row_key(*at), key)))
        at = &(*at)->next;
    return at;
}

/* The rows of one bucket are parted between it and a new one. */
static void buckets_add(struct overlay *o)
{
    if (o->n_buckets > o->mask)
        o->mask = o->mask * 2 + 1;
    struct overlay_row *r = o->buckets[o->n_buckets & o->mask >> 1], *next;
    o->buckets[o->n_buckets & o->mask >> 1] = NULL;
    PUSH(o->buckets, o->n_buckets, o->buckets_room, NULL);
    for (; r; r = next) {
        struct overlay_row **to = bucket_of(o, r->hash);
        next = r->next;
        r->next = *to;
        *to = r;
    }
}

static struct overlay_row *row_add(struct overlay *o, struct bytes key, uint64_t hash, size_t room)
{
    struct overlay_row *r = mem_alloc(sizeof(*r) + key.len + room), **at;
    ASSERT(key.len <= UINT16_MAX && room <= UINT32_MAX);
    *r = (struct overlay_row){.hash = hash, .key_len = (uint16_t)key.len, .room = (uint32_t)room, .value = room ? r->key + key.len : NULL};
    memcpy(r->key, key.data, key.len);
    o->memory->bytes += row_bytes(r);
    for (o->n_rows++; o->n_buckets < o->n_rows * BUCKETS_PER_ROW;)
        buckets_add(o);
    at = bucket_of(o, hash);
    r->next = *at;
    *at = r;
    return r;
}

static void row_drop(struct overlay *o, struct overlay_row **at)
{
    struct overlay_row *r = *at;
    *at = r->next;
    o->n_rows--;
    row_free(o, r);
}

/* ---- rows go ---- */

/* Of those that are as in the table, or are not there any more. `unused`: and those that nobody has used since this was asked last. */
static void bucket_sweep(struct overlay *o, unsigned bucket, bool unused)
{
    struct overlay_row **at = &o->buckets[bucket];
    while (*at) {
        struct overlay_row *r = *at;
        if (!is_unsaved(o, r) && ((unused && !r->used) || is_gone(o, r))) {
            row_drop(o, at);
            continue;
        }
        r->used &= !unused;
        at = &r->next;
    }
}

static void make_room(struct row_memory *m)
{
    for (unsigned n = 0; m->bytes > m->bytes_max && n < SWEPT_AT_ONCE; n++) {
        if (m->hand >= m->overlays->n_buckets) {
            m->overlays = m->overlays->next;
            m->hand = 0;
        }
        bucket_sweep(m->overlays, m->hand++, true);
    }
}

static void past_sweep(struct overlay *o, unsigned buckets)
{
    for (; o->past.n && buckets && o->swept < o->n_buckets; buckets--)
        bucket_sweep(o, o->swept++, false);
    if (o->past.n && o->swept < o->n_buckets)
        return;
    ranges_clear(&o->past);
    if (!o->top.gone.n && !o->under.gone.n)
        o->last_gone = 0;
}

/* What is many, and goes as ranges: rows of values, and names of what changed while a shard is copied. */
static bool comes_in_ranges(struct bytes key) { return key.len > 2 && (key.data[2] == ROW_DATA || key.data[2] == ROW_CHANGED); }
static bool is_kept(struct bytes key, size_t value_len) { return value_len <= ROW_KEPT_BYTES_MAX && !comes_in_ranges(key); }

static void past_add(struct overlay *o, struct overlay_range *r)
{
    if (comes_in_ranges(buf_bytes(&r->from))) {
        range_release(r); /* none of its rows is kept */
        return;
    }
    if (o->past.n == RANGES_FULL)
        past_sweep(o, UINT_MAX);
    PUSH(o->past.ranges, o->past.n, o->past.room, *r);
    o->last_gone = MAX(o->last_gone, r->number);
    o->swept = 0;
}

/* ---- an overlay ---- */

static void memory_join(struct overlay *o, struct row_memory *m)
{
    o->memory = m;
    CDL_APPEND(m->overlays, o);
    m->n_overlays++;
}

static void memory_leave(struct overlay *o)
{
    struct row_memory *m = o->memory;
    if (m->overlays == o)
        m->hand = 0;
    CDL_DELETE(m->overlays, o);
    m->n_overlays--;
}

void overlay_init(struct overlay *o, struct table *t)
{
    *o = (struct overlay){.table = t, .own = {.bytes_max = ROW_MEMORY_BYTES}, .layer = 2, .mask = BUCKETS_FIRST - 1, .n_buckets = BUCKETS_FIRST,
                          .buckets_room = BUCKETS_FIRST, .buckets = mem_zalloc(BUCKETS_FIRST * sizeof(*o->buckets))};
    memory_join(o, &o->own);
}

void overlay_share(struct overlay *o, struct row_memory *m)
{
    size_t bytes = o->memory->bytes;
    ASSERT(o->memory == &o->own);
    memory_leave(o);
    memory_join(o, m);
    m->bytes += bytes;
}

static void layer_release(struct overlay_layer *l)
{
    ranges_clear(&l->gone);
    mem_free(l->gone.ranges);
    mem_free(l->rows);
}

/* Its rows are as in the table from now on. */
static void under_clear(struct overlay *o)
{
    struct overlay_layer *l = &o->under;
    struct overlay_ranges gone = l->gone;
    o->frozen = false;
    fetched_clear(&o->fetched);
    memo_clear(&o->memo);
    for (unsigned i = 0; i < l->n_rows; i++) {
        struct overlay_row *r = l->rows[i];
        r->unstored = !r->value;
        if (r->replaced)
            row_free(o, r);
        else if (!is_kept(overlay_row_key(r), r->len))
            row_drop(o, row_at(o, overlay_row_key(r), r->hash));
    }
    l->gone.n = l->n_rows = l->n_sorted = l->names_deleted = 0;
    l->bytes = 0;
    o->changes++;
    for (unsigned i = 0; i < gone.n; i++)
        past_add(o, &gone.ranges[i]);
}

void overlay_release(struct overlay *o)
{
    if (!o->table)
        return;
    under_clear(o);
    for (unsigned i = 0; i < o->n_buckets; i++)
        while (o->buckets[i])
            row_drop(o, &o->buckets[i]);
    mem_free(o->buckets);
    layer_release(&o->top);
    layer_release(&o->under);
    ranges_clear(&o->past);
    mem_free(o->past.ranges);
    gaps_clear(&o->gaps);
    buf_release(&o->removed_from);
    memory_leave(o);
    *o = (struct overlay){0};
}

static uint64_t bytes_full(const struct overlay *o)
{
    return MAX(MIN(BYTES_FULL, o->memory->bytes_max / 2 / o->memory->n_overlays), BYTES_FULL_MIN);
}

bool overlay_full(const struct overlay *o)
{
    return o->top.n_rows >= ROWS_FULL || o->top.gone.n >= RANGES_FULL || o->top.names_deleted >= NAMES_DELETED_FULL || o->top.bytes >= bytes_full(o);
}

bool overlay_overfull(const struct overlay *o)
{
    return o->top.n_rows >= 4 * ROWS_FULL || o->top.gone.n >= RANGES_OVERFULL || o->top.bytes >= bytes_full(o) + BYTES_FULL;
}

/* ---- reading ---- */

/* Reading needs no space: whatever a disk means by that, the row cannot be read. */
static void note_error(struct overlay *o, enum rgkv_err err)
{
    if (err && err != RGKV_NOT_FOUND && !o->err)
        o->err = err == RGKV_NO_SPACE ? RGKV_IO : err;
    o->has_met_damage |= err == RGKV_DAMAGED || err == RGKV_IO;
}

void overlay_read_ended(struct overlay *o, enum rgkv_err err, const struct cold_range *c)
{
    if (!o->cold || err != RGKV_PENDING) {
        note_error(o, err);
        return;
    }
    o->missed = true;
    cold_add(o->cold, c);
}

static enum rgkv_err table_row(struct overlay *o, struct table *t, struct bytes key, struct buf *out)
{
    struct fetched_cursor c;
    if (o->uses_fetched && fetched_seek(&o->fetched, key, false, &c) && fetched_next(&c) && bytes_eq(c.key, key)) {
        buf_put(out, c.value);
        return RGKV_OK;
    }
    enum rgkv_err err = o->cold ? t->ops->get_now(t, key, out) : table_get(t, NULL, key, out);
    overlay_read_ended(o, err, &(struct cold_range){.from = key, .unresolved = t != o->table});
    return err;
}

static void row_keep(struct overlay *o, struct bytes key, uint64_t hash, struct bytes value, bool there)
{
    if (!is_kept(key, value.len))
        return;
    struct overlay_row *r = row_add(o, key, hash, there ? MAX(value.len, 1) : 0);
    r->number = ++o->last_number;
    r->used = true;
    r->unstored = !there;
    r->len = (uint32_t)value.len;
    if (value.len)
        memcpy(r->value, value.data, value.len);
    make_room(o->memory);
}

bool overlay_hides(const struct overlay *o, struct bytes key)
{
    return ranges_hide(&o->top.gone, key, 0) || (ranges_hide(&o->under.gone, key, 0) && !MUTANT(saving_unread));
}

bool overlay_knows(const struct overlay *o, struct bytes key)
{
    return *row_at(o, key, secret_hash(key)) || overlay_hides(o, key);
}

void overlay_cache(struct overlay *o, struct bytes key, const struct bytes *value)
{
    if (!overlay_knows(o, key))
        row_keep(o, key, secret_hash(key), value ? *value : BYTES_EMPTY, value != NULL);
}

static bool is_unseen(const struct overlay *o, const struct overlay_row *r)
{
    return (MUTANT(apply_reads_table) && r->layer == o->layer) || (MUTANT(saving_unread) && is_saving(o, r));
}

/* The command's first change may sweep a row of a deleted range away, and the command then asks the table. So the probe
 * must ask the table, too. */
static bool probe_skips(const struct overlay *o, const struct overlay_row *r)
{
    return o->cold && !is_unsaved(o, r) && is_gone(o, r);
}

/* True if this probe has already put the row on the miss list. Otherwise records the offset at which a miss would add
 * the row. A probe looks a row up several times, and each lookup would search all files of the table. */
static bool has_missed(struct overlay *o, struct bytes key, uint64_t hash)
{
    uint16_t *at = &o->cold_at[hash % ARRAY_LEN(o->cold_at)];
    struct cold_range c;
    if (*at >= o->cold_before && *at < o->cold->len) {
        struct reader r = reader_of(bytes_from(buf_bytes(o->cold), *at));
        if (cold_next(&r, &c) && !c.to.len && bytes_eq(c.from, key))
            return true;
    }
    *at = (uint16_t)o->cold->len;
    return false;
}

static bool get_from(struct overlay *o, struct table *t, struct bytes key, struct buf *out)
{
    uint64_t hash = secret_hash(key);
    struct overlay_row *r = *row_at(o, key, hash);
    buf_clear(out);
    if (r && !is_unseen(o, r) && !probe_skips(o, r)) {
        bool there = overlay_has(o, r);
        r->used = true;
        if (there)
            buf_put(out, bytes_of(r->value, r->len));
        return there;
    }
    if (overlay_hides(o, key))
        return false;
    if (row_is_data(key) && memo_get(&o->memo, key, out))
        return out->len;
    if (o->cold && !row_is_data(key) && has_missed(o, key, hash)) {
        o->missed = true;
        return false;
    }
    enum rgkv_err err = table_row(o, t, key, out);
    if (o->fills_memo && (err ? err == RGKV_NOT_FOUND : out->len > 0))
        memo_put(&o->memo, key, buf_bytes(out));
    if (!r && (!err || err == RGKV_NOT_FOUND))
        row_keep(o, key, hash, buf_bytes(out), !err);
    return !err;
}

bool overlay_get(struct overlay *o, struct bytes key, struct buf *out) { return get_from(o, o->table, key, out); }

/* Data rows are not kept in memory, so no later read finds the reference there. */
bool overlay_get_unresolved(struct overlay *o, struct bytes key, struct buf *out)
{
    return get_from(o, table_unresolved(o->table), key, out);
}

struct bytes overlay_peek(const struct overlay *o, struct bytes key)
{
    const struct overlay_row *r = *row_at(o, key, secret_hash(key));
    return r && overlay_has(o, r) ? bytes_of(r->value, r->len) : BYTES_EMPTY;
}

bool overlay_below(struct overlay *o, struct bytes key, bool unresolved, struct buf *out)
{
    ASSERT(!o->frozen);
    buf_clear(out);
    return !table_row(o, unresolved ? table_unresolved(o->table) : o->table, key, out);
}

/* ---- memos ---- */

uint8_t *overlay_memo(struct overlay *o, struct bytes key, size_t len, bool make)
{
    uint64_t hash = secret_hash(key);
    struct overlay_row *r = *row_at(o, key, hash);
    if (!r && !make)
        return NULL;
    if (!r) {
        make_room(o->memory);
        r = row_add(o, key, hash, len);
    }
    ASSERT(r->room == len);
    if (r->number <= o->memos_gone) {
        memset(r->value, 0, len);
        r->number = ++o->last_number;
    }
    r->used = true;
    return r->value;
}

void overlay_memos_forget(struct overlay *o) { o->memos_gone = o->last_number; }

/* ---- in order ---- */

static int by_key(const void *a, const void *b)
{
    return bytes_cmp(overlay_row_key(*(struct overlay_row *const *)a), overlay_row_key(*(struct overlay_row *const *)b));
}

static unsigned place_in(struct overlay_row *const *rows, unsigned n, struct bytes key)
{
    unsigned lo = 0, hi = n;
    while (lo < hi) {
        unsigned mid = (lo + hi) / 2;
        if (bytes_cmp(overlay_row_key(rows[mid]), key) < 0)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo;
}

/* The late ones are sorted, and the others make way for them, from the last one on. */
static void layer_sort(struct overlay_layer *l)
{
    unsigned left = l->n_sorted, late = l->n_rows - l->n_sorted;
    if (!late)
        return;
    struct overlay_row **rows = mem_alloc(late * sizeof(*rows));
    memcpy(rows, l->rows + left, late * sizeof(*rows));
    if (late > 1)
        qsort(rows, late, sizeof(*rows), by_key);
    for (; late; late--) {
        unsigned place = place_in(l->rows, left, overlay_row_key(rows[late - 1]));
        memmove(l->rows + place + late, l->rows + place, (left - place) * sizeof(*rows));
        l->rows[place + late - 1] = rows[late - 1];
        left = place;
    }
    mem_free(rows);
    l->n_sorted = l->n_rows;
}

unsigned overlay_place(struct overlay_layer *l, struct bytes key)
{
    layer_sort(l);
    return place_in(l->rows, l->n_rows, key);
}

bool overlay_changed(struct overlay *o, struct bytes prefix)
{
    unsigned at = overlay_place(&o->top, prefix);
    for (unsigned i = 0; i < o->top.gone.n; i++)
        if (bytes_starts(buf_bytes(&o->top.gone.ranges[i].from), prefix))
            return true;
    return at < o->top.n_rows && bytes_starts(overlay_row_key(o->top.rows[at]), prefix);
}

/* ---- changing ---- */

static bool is_name(struct bytes key) { return key.len > 2 && key.data[2] == ROW_META; }

/* The end of a change in a journal. */
struct old_state {
    enum { WAS_UNKNOWN, WAS_STORED, WAS_UNSAVED, WAS_SAVING } place; /* WAS_UNKNOWN: only the table knew */
    bool there;
    size_t key_len, value_len;
    struct overlay_row *saving; /* WAS_SAVING: that row stays as it is, so its value is not copied */
};

static void journal_add(struct overlay *o, struct bytes key)
{
    struct overlay_row *r = *row_at(o, key, secret_hash(key));
    struct old_state old = {.key_len = key.len, .there = r && overlay_has(o, r)};
    buf_put(&o->journal->changes, key);
    if (r && is_saving(o, r)) {
        old.place = WAS_SAVING;
        old.saving = r;
    } else if (r) {
        old.place = r->layer == o->layer ? WAS_UNSAVED : WAS_STORED;
        old.value_len = old.there ? r->len : 0;
        buf_put(&o->journal->changes, bytes_of(r->value, old.value_len));
    }
    buf_put(&o->journal->changes, bytes_of(&old, sizeof(old)));
}

/* What is being written stays as it is. */
static struct overlay_row *row_of(struct overlay *o, struct bytes key, size_t room)
{
    if (o->journal)
        journal_add(o, key);
    uint64_t hash = secret_hash(key);
    struct overlay_row **at = row_at(o, key, hash), *r = *at;
    if (r && is_saving(o, r)) {
        *at = r->next;
        o->n_rows--;
        r->replaced = true;
        r = NULL;
    }
    return r ? r : row_add(o, key, hash, room);
}

static void row_touched(struct overlay *o, struct overlay_row *r, size_t bytes_before)
{
    size_t bytes = row_bytes(r);
    o->memory->bytes += bytes - bytes_before;
    r->number = ++o->last_number;
    r->used = true;
    if (r->layer == o->layer) {
        o->top.bytes += bytes - bytes_before;
        return;
    }
    r->layer = o->layer;
    o->top.bytes += bytes;
    PUSH(o->top.rows, o->top.n_rows, o->top.rows_room, r);
    o->changes++;
    if (o->top.n_rows - o->top.n_sorted == SORTED_AT_ONCE)
        layer_sort(&o->top);
    past_sweep(o, SWEPT_AT_ONCE);
    make_room(o->memory);
}

uint8_t *overlay_put(struct overlay *o, struct bytes key, size_t len)
{
    ASSERT(len <= UINT32_MAX);
    gaps_split(&o->gaps, key);
    struct overlay_row *r = row_of(o, key, MAX(len, 1));
    size_t before = row_bytes(r);
    if (!r->value || r->room < len) {
        uint8_t *value = mem_alloc(r->value ? len + len / 2 : MAX(len, 1)); /* a row that grew will grow again */
        r->room = (uint32_t)(r->value ? len + len / 2 : MAX(len, 1));
        if (value_is_apart(r))
            mem_free(r->value);
        r->value = value;
    }
    r->len = (uint32_t)len;
    row_touched(o, r, before);
    return r->value;
}

/* The row came and went between two saves, as the names of a queue do: neither a scan nor the table has to hear of it. */
static void row_unlist(struct overlay *o, struct overlay_row *r)
{
    struct overlay_layer *l = &o->top;
    unsigned at = l->n_rows - 1;
    while (at > l->n_sorted && l->rows[at] != r)
        at--;
    if (l->rows[at] != r)
        at = place_in(l->rows, l->n_sorted, overlay_row_key(r));
    ASSERT(l->rows[at] == r);
    l->n_sorted -= at < l->n_sorted;
    memmove(l->rows + at, l->rows + at + 1, (--l->n_rows - at) * sizeof(*l->rows));
    l->bytes -= row_bytes(r);
    r->layer = 0;
    o->changes++;
}

void overlay_delete(struct overlay *o, struct bytes key)
{
    struct overlay_row *r = row_of(o, key, 0);
    size_t before = row_bytes(r);
    if (value_is_apart(r))
        mem_free(r->value);
    r->value = NULL;
    r->len = r->room = 0;
    row_touched(o, r, before);
    if ((r->unstored || MUTANT(deletion_unsaved)) && !o->lists_all)
        row_unlist(o, r);
    else
        o->top.names_deleted += is_name(key);
}

void overlay_delete_range(struct overlay *o, struct bytes from, struct bytes to)
{
    struct overlay_range r = {.number = ++o->last_number, .first = head_of(from), .last = head_of(to)};
    buf_put(&r.from, from);
    buf_put(&r.to, to);
    PUSH(o->top.gone.ranges, o->top.gone.n, o->top.gone.room, r);
    o->last_gone = r.number;
    o->changes++;
}

/* ---- taking changes back ---- */

void overlay_journal_begin(struct overlay *o, struct overlay_journal *j)
{
    ASSERT(!o->journal);
    *j = (struct overlay_journal){.n_ranges = o->top.gone.n, .names_deleted = o->top.names_deleted};
    o->journal = j;
}

static void row_restore(struct overlay *o, struct bytes key, struct bytes value, const struct old_state *old)
{
    uint8_t *to = old->there ? overlay_put(o, key, value.len) : NULL;
    if (value.len)
        memcpy(to, value.data, value.len);
    if (!old->there)
        overlay_delete(o, key);
    struct overlay_row *r = *row_at(o, key, secret_hash(key));
    if (old->place == WAS_STORED && r->layer == o->layer)
        row_unlist(o, r);
}

/* The row that is being written counts again, or else the table's. */
static void row_withdraw(struct overlay *o, struct bytes key, const struct old_state *old)
{
    struct overlay_row **at = row_at(o, key, secret_hash(key));
    if (*at && (*at)->layer == o->layer)
        row_unlist(o, *at);
    if (*at)
        row_drop(o, at);
    gaps_split(&o->gaps, key);
    if (old->place != WAS_SAVING)
        return;
    old->saving->replaced = false;
    old->saving->next = *at;
    *at = old->saving;
    o->n_rows++;
}

void overlay_journal_rollback(struct overlay *o)
{
    struct overlay_journal *j = o->journal;
    o->journal = NULL;
    if (o->top.gone.n > j->n_ranges)
        gaps_clear(&o->gaps);
    while (o->top.gone.n > j->n_ranges)
        range_release(&o->top.gone.ranges[--o->top.gone.n]);
    while (j->changes.len) {
        struct old_state old;
        memcpy(&old, j->changes.data + j->changes.len - sizeof(old), sizeof(old));
        j->changes.len -= old.key_len + old.value_len + sizeof(old);
        struct bytes key = bytes_of(j->changes.data + j->changes.len, old.key_len);
        if (old.place == WAS_STORED || old.place == WAS_UNSAVED)
            row_restore(o, key, bytes_of(key.data + key.len, old.value_len), &old);
        else
            row_withdraw(o, key, &old);
    }
    o->top.names_deleted = j->names_deleted;
    o->changes++;
    o->journal = j;
}

void overlay_journal_end(struct overlay *o)
{
    buf_release(&o->journal->changes);
    o->journal = NULL;
}

/* ---- into the table ---- */

/* Ranges first; a row that one of them took later is gone with it. */
enum rgkv_err overlay_layer_write(const struct overlay_layer *l, struct table *t)
{
    struct table_change *changes = mem_alloc(MAX((size_t)l->gone.n + l->n_rows, 1) * sizeof(*changes)), *c = changes;
    for (unsigned i = 0; i < l->gone.n; i++)
        *c++ = (struct table_change){TABLE_DELETE_RANGE, .key = buf_bytes(&l->gone.ranges[i].from), .end = buf_bytes(&l->gone.ranges[i].to)};
    for (unsigned i = 0; i < l->n_rows; i++) {
        const struct overlay_row *r = l->rows[i];
        struct bytes key = overlay_row_key(r);
        if (!ranges_hide(&l->gone, key, r->number))
            *c++ = r->value ? (struct table_change){TABLE_PUT, .key = key, .value = bytes_of(r->value, r->len)} : (struct table_change){TABLE_DELETE, .key = key};
    }
    enum rgkv_err err = table_write(t, changes, (size_t)(c - changes));
    mem_free(changes);
    return err;
}

static void layers_swap(struct overlay *o)
{
    struct overlay_layer top = o->top;
    o->top = o->under;
    o->under = top;
    o->changes++;
}

void overlay_freeze(struct overlay *o)
{
    ASSERT(!o->frozen && !o->journal);
    layer_sort(&o->top); /* nobody moves them while they are written */
    layers_swap(o);
    o->layer++;
    o->frozen = true;
}

void overlay_written(struct overlay *o, enum rgkv_err err)
{
    if (!err)
        under_clear(o);
    else if (err != RGKV_NO_SPACE && err != RGKV_PENDING)
        note_error(o, err);
}
