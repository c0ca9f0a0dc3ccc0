#include "store/extents/index.h"

#include <stdlib.h>

#include "base/hash_table.h"
#include "base/mutant.h"

enum { KIND_ROOT = 'a', KIND_SHARD = 'b', KIND_DEAD = 'd', KIND_LIVE = 'l', KIND_RANGE = 'r', KIND_STRIPE = 's' };

#define KIND_KEY_BYTES 4u
#define STRIPE_NAME_BYTES 15u /* Shard, kind, generation and chunk. */
#define STRIPE_CHUNKS 16u
#define SHARED_KEY_BYTES (STRIPE_NAME_BYTES - 1) /* These are equal in all keys of a stripe. */
#define ITEM_KEY_BYTES (1 + EXTENT_KEY_BYTES_MAX - SHARED_KEY_BYTES)
#define ITEM_BYTES (ITEM_KEY_BYTES + 12u)
#define STRIPE_ITEMS_MAX 1024u     /* 16 versions of each slice. Each change rewrites the whole stripe. */
#define MEASURED_STRIPES_MAX 1024u /* The size of a longer range is extrapolated. */

/* ---- keys ---- */

struct short_key {
    size_t len;
    uint8_t data[KIND_KEY_BYTES + EXTENT_KEY_BYTES_MAX];
};

static struct bytes key_bytes(const struct short_key *k) { return bytes_of(k->data, k->len); }

static struct short_key numbered_key(unsigned kind, uint64_t number, unsigned number_bytes)
{
    struct short_key k = {KIND_KEY_BYTES, EXTENT_INDEX_KEYS};
    k.data[KIND_KEY_BYTES - 1] = (uint8_t)kind;
    while (number_bytes--)
        k.data[k.len++] = (uint8_t)(number >> 8 * number_bytes);
    return k;
}

static struct short_key kind_key(unsigned kind) { return numbered_key(kind, 0, 0); }
static struct short_key shard_key(uint32_t shard) { return numbered_key(KIND_SHARD, shard, 2); }
static struct short_key segment_key(unsigned kind, uint32_t segment) { return numbered_key(kind, segment, 4); }

static uint64_t number_in(struct bytes key)
{
    uint64_t number = 0;
    for (size_t i = KIND_KEY_BYTES; i < key.len; i++)
        number = number << 8 | key.data[i];
    return number;
}

/* `key` may also be the shorter bound of a range. */
static struct short_key stripe_key(struct bytes key)
{
    struct short_key k = kind_key(KIND_STRIPE);
    for (size_t i = 0; i < MIN(key.len, STRIPE_NAME_BYTES); i++)
        k.data[k.len++] = i < SHARED_KEY_BYTES ? key.data[i] : (uint8_t)(key.data[i] & ~(STRIPE_CHUNKS - 1));
    return k;
}

void extent_index_stripes(struct bytes from, struct bytes to, struct buf *ret_from, struct buf *ret_to)
{
    struct short_key first = stripe_key(from);
    buf_set(ret_from, key_bytes(&first));
    buf_set(ret_to, bytes_str(EXTENT_STRIPE_KEYS));
    buf_put(ret_to, to.len ? to : bytes_str("\xff"));
}

static uint32_t shard_of(struct bytes key)
{
    return (key.len ? (uint32_t)key.data[0] << 8 : 0) | (key.len > 1 ? key.data[1] : 0);
}

/* The part of a range that lies in the data rows of one shard. */
struct shard_part {
    uint8_t first[3], end[3];
    struct bytes from, to;
    bool is_whole;
};

/* False: the part is empty. */
static bool shard_part_init(struct shard_part *p, uint32_t shard, struct bytes from, struct bytes to)
{
    const uint8_t high = (uint8_t)(shard >> 8), low = (uint8_t)shard;
    *p = (struct shard_part){{high, low, ROW_DATA}, {high, low, ROW_DATA + 1}};
    const struct bytes first = bytes_of(p->first, sizeof(p->first)), end = bytes_of(p->end, sizeof(p->end));
    p->from = bytes_cmp(from, first) > 0 ? from : first;
    p->to = bytes_cmp(to, end) < 0 ? to : end;
    p->is_whole = bytes_eq(p->from, first) && bytes_eq(p->to, end);
    return bytes_cmp(p->from, p->to) < 0;
}

/* ---- scans ---- */

static struct table_iter *iter_of_kind(struct table *t, struct short_key first)
{
    struct short_key end = kind_key(first.data[KIND_KEY_BYTES - 1] + 1u);
    return table_iter(t, NULL, key_bytes(&first), key_bytes(&end));
}

static enum rgkv_err iter_end(struct table *t, struct table_iter *i, enum rgkv_err err)
{
    err = err ? err : t->ops->iter_error(i);
    t->ops->iter_free(i);
    return err;
}

/* One extent in a stripe. */
struct item {
    struct short_key key;
    uint32_t segment;
    struct interval place;
};

/* Takes the next item from the value of the stripe with this key. False: at the end, or r->ok is false. */
static bool item_next(struct bytes stripe, struct reader *r, struct item *ret_item)
{
    r->ok &= stripe.len == KIND_KEY_BYTES + STRIPE_NAME_BYTES && r->rest.len % ITEM_BYTES == 0;
    if (!r->ok || !r->rest.len)
        return false;
    memcpy(ret_item->key.data, stripe.data + KIND_KEY_BYTES, SHARED_KEY_BYTES);
    ret_item->key.len = read_at_most(r, 1, EXTENT_KEY_BYTES_MAX);
    for (size_t i = SHARED_KEY_BYTES; i < EXTENT_KEY_BYTES_MAX; i++)
        ret_item->key.data[i] = read_u8(r);
    ret_item->segment = read_le32(r);
    ret_item->place.from = read_le32(r);
    ret_item->place.to = ret_item->place.from + read_le32(r);
    r->ok &= extent_key_fits(key_bytes(&ret_item->key)) && ret_item->place.from < ret_item->place.to;
    return r->ok;
}

static bool item_is_in(const struct item *item, struct bytes from, struct bytes to)
{
    return bytes_cmp(key_bytes(&item->key), from) >= 0 && bytes_cmp(key_bytes(&item->key), to) < 0;
}

/* ---- sizes ---- */

/* Sums the sizes of the extents in [from, to). Beyond MEASURED_STRIPES_MAX stripes the sum is extrapolated from the
 * size of the remaining stripes. After a failed read the result is too small. */
static uint64_t measure(struct table *t, struct bytes from, struct bytes to)
{
    struct buf first = {0}, end = {0};
    struct item item;
    uint64_t bytes = 0;
    extent_index_stripes(from, to, &first, &end);
    struct table_iter *i = table_iter(t, NULL, buf_bytes(&first), buf_bytes(&end));
    bool more = t->ops->iter_next(i);
    for (unsigned n = 0; more && n < MEASURED_STRIPES_MAX; n++, more = t->ops->iter_next(i))
        for (struct reader r = reader_of(t->ops->iter_value(i)); item_next(t->ops->iter_key(i), &r, &item);)
            bytes += item_is_in(&item, from, to) ? item.place.to - item.place.from : 0;
    uint64_t read = more ? t->ops->range_bytes(t, buf_bytes(&first), t->ops->iter_key(i)) : 0;
    if (read)
        bytes += (uint64_t)((double)bytes / (double)read *
                            (double)t->ops->range_bytes(t, t->ops->iter_key(i), buf_bytes(&end)));
    t->ops->iter_free(i);
    buf_release(&first);
    buf_release(&end);
    return bytes;
}

static uint64_t part_bytes(const struct extent_index *x, uint32_t shard, const struct shard_part *p)
{
    const struct index_shard *shards = x->shards;
    uint64_t listed = shards ? shards[shard].bytes : 0, deleted = shards ? shards[shard].deleted_bytes : 0;
    if (listed <= deleted)
        return 0;
    uint64_t measured = p->is_whole ? UINT64_MAX : measure(x->table, p->from, p->to);
    return MIN(listed - deleted, measured);
}

uint64_t extent_index_bytes(const struct extent_index *x, struct bytes from, struct bytes to)
{
    const struct index_shard *shards = x->shards;
    struct shard_part p;
    uint64_t bytes = 0;
    for (uint32_t shard = shard_of(from); shards && shard < NSHARDS_MAX && shard <= shard_of(to); shard++)
        if (shards[shard].bytes && shard_part_init(&p, shard, from, to))
            bytes += part_bytes(x, shard, &p);
    return bytes;
}

/* ---- the part in memory ---- */

static void remember_shard(struct extent_index *x, uint64_t shard, struct bytes value)
{
    struct reader r = reader_of(value);
    if (!x->shards)
        x->shards = mem_zalloc(NSHARDS_MAX * sizeof(struct index_shard));
    struct index_shard *s = &x->shards[shard];
    x->deleted_bytes -= s->deleted_bytes;
    s->bytes = read_le64(&r);
    s->deleted_bytes = read_le64(&r);
    x->deleted_bytes += s->deleted_bytes;
}

static enum rgkv_err load_shards(struct extent_index *x)
{
    struct table *t = x->table;
    struct table_iter *i = iter_of_kind(t, kind_key(KIND_SHARD));
    while (t->ops->iter_next(i)) {
        uint64_t shard = number_in(t->ops->iter_key(i));
        if (shard >= NSHARDS_MAX)
            return iter_end(t, i, RGKV_DAMAGED);
        remember_shard(x, shard, t->ops->iter_value(i));
    }
    return iter_end(t, i, RGKV_OK);
}

enum rgkv_err extent_index_load(struct extent_index *x, struct table *t)
{
    struct short_key key = kind_key(KIND_ROOT);
    struct buf value = {0};
    enum rgkv_err err = table_get(t, NULL, key_bytes(&key), &value);
    struct reader r = reader_of(buf_bytes(&value));
    *x = (struct extent_index){.table = t};
    x->root.serial = read_le64(&r);
    x->root.unswept = x->stored_unswept = read_le64(&r);
    x->root.dead_bytes = read_le64(&r);
    x->root.newest = read_le32(&r);
    const bool has_own = r.rest.len;
    x->root.own.unswept = has_own ? read_le32(&r) : OWN_SEGMENT_FIRST;
    x->root.own.end = has_own ? read_le32(&r) : OWN_SEGMENT_FIRST;
    buf_release(&value);
    if (err)
        return err == RGKV_NOT_FOUND ? RGKV_OK : err;
    return reader_done(&r) && x->root.serial ? load_shards(x) : RGKV_DAMAGED;
}

void extent_index_release(struct extent_index *x) { mem_free(x->shards); }

/* ---- the rows of an edit ---- */

struct index_row {
    struct short_key key;
    struct buf value; /* Empty: there is no such row. */
    bool is_changed;
    UT_hash_handle hh;
};

static void fail(struct index_edit *e, enum rgkv_err err) { e->err = e->err ? e->err : err; }

static struct index_row *row_find(struct index_edit *e, struct short_key key)
{
    struct index_row *row;
    HASH_FIND(hh, e->rows, key.data, key.len, row);
    return row;
}

static struct index_row *row_read(struct index_edit *e, struct short_key key)
{
    struct index_row *row = row_find(e, key);
    if (row)
        return row;
    row = mem_zalloc(sizeof(*row));
    row->key = key;
    HASH_ADD_KEYPTR(hh, e->rows, row->key.data, key.len, row);
    enum rgkv_err err = e->err ? e->err : table_get(e->index->table, NULL, key_bytes(&key), &row->value);
    e->err = err == RGKV_NOT_FOUND ? RGKV_OK : err;
    return row;
}

static struct buf *row_change(struct index_edit *e, struct short_key key)
{
    struct index_row *row = row_read(e, key);
    row->is_changed = true;
    return &row->value;
}

struct index_edit index_edit_begin(struct extent_index *x)
{
    struct index_edit e = {.index = x, .root = x->root};
    e.root.serial++;
    return e;
}

void index_edit_release(struct index_edit *e)
{
    struct index_row *row = e->rows;
    HASH_CLEAR(hh, e->rows);
    for (struct index_row *next; row; row = next) {
        next = row->hh.next;
        buf_release(&row->value);
        mem_free(row);
    }
}

static bool has_changes(const struct index_edit *e)
{
    for (const struct index_row *row = e->rows; row; row = row->hh.next)
        if (row->is_changed)
            return true;
    return e->root.own.unswept != e->index->root.own.unswept || e->root.own.end != e->index->root.own.end;
}

/* Encodes the root row. Without own segments their fields are omitted, so that release 0.14.0 can read the row. */
static void root_encode(const struct index_root *root, struct buf *out)
{
    buf_clear(out);
    buf_put_le64(out, root->serial);
    buf_put_le64(out, root->unswept);
    buf_put_le64(out, root->dead_bytes);
    buf_put_le32(out, root->newest);
    if (root->own.end == OWN_SEGMENT_FIRST)
        return;
    buf_put_le32(out, root->own.unswept);
    buf_put_le32(out, root->own.end);
}

static int by_key(const void *a, const void *b)
{
    return bytes_cmp(((const struct table_change *)a)->key, ((const struct table_change *)b)->key);
}

/* The index rows are sorted, because the table writes a large sorted batch more cheaply. */
static enum rgkv_err write_with_rows(const struct index_edit *e, const struct table_change *changes, size_t n)
{
    struct table_change *all = mem_alloc((n + HASH_COUNT(e->rows)) * sizeof(*all));
    size_t end = n;
    if (n)
        memcpy(all, changes, n * sizeof(*all));
    for (const struct index_row *row = e->rows; row; row = row->hh.next)
        if (row->is_changed)
            all[end++] = (struct table_change){row->value.len ? TABLE_PUT : TABLE_DELETE, key_bytes(&row->key),
                                               buf_bytes(&row->value)};
    qsort(all + n, end - n, sizeof(*all), by_key);
    enum rgkv_err err = table_write(e->index->table, all, end);
    mem_free(all);
    return err;
}

void index_edit_keep_order(struct index_edit *e)
{
    row_change(e, (struct short_key){sizeof(TABLE_APPLIED_KEY) - 1, TABLE_APPLIED_KEY});
}

enum rgkv_err index_edit_commit(struct index_edit *e, const struct table_change *changes, size_t n)
{
    struct extent_index *x = e->index;
    if (!e->err && !has_changes(e) && (!n || x->root.unswept == x->stored_unswept))
        return n ? table_write(x->table, changes, n) : RGKV_OK;
    if (!n)
        index_edit_keep_order(e);
    e->root.unswept = x->root.unswept;
    root_encode(&e->root, row_change(e, kind_key(KIND_ROOT)));
    enum rgkv_err err = e->err ? e->err : write_with_rows(e, changes, n);
    if (err)
        return err;
    x->root = e->root;
    x->stored_unswept = e->root.unswept;
    for (const struct index_row *row = e->rows; row; row = row->hh.next)
        if (row->key.data[KIND_KEY_BYTES - 1] == KIND_SHARD)
            remember_shard(x, number_in(key_bytes(&row->key)), buf_bytes(&row->value));
    return RGKV_OK;
}

/* ---- shards and segments ---- */

static bool may_have_extents(struct index_edit *e, uint32_t shard)
{
    const struct index_shard *shards = e->index->shards;
    return (shards && shards[shard].bytes) || row_find(e, shard_key(shard));
}

/* Adds to both counters. The deleted bytes are an estimate, so they are kept between 0 and the listed bytes. */
static void count(struct index_edit *e, uint32_t shard, int64_t bytes, int64_t deleted_bytes)
{
    struct buf *value = row_change(e, shard_key(shard));
    struct reader r = reader_of(buf_bytes(value));
    bytes += (int64_t)read_le64(&r);
    deleted_bytes += (int64_t)read_le64(&r);
    buf_clear(value);
    if (bytes <= 0)
        return;
    buf_put_le64(value, (uint64_t)bytes);
    buf_put_le64(value, (uint64_t)MIN(MAX(deleted_bytes, 0), bytes));
}

struct index_segment index_edit_segment(struct index_edit *e, uint32_t segment)
{
    struct index_segment s = {.live = buf_bytes(&row_read(e, segment_key(KIND_LIVE, segment))->value)};
    struct reader r = reader_of(buf_bytes(&row_read(e, segment_key(KIND_DEAD, segment))->value));
    s.dead = read_bytes(&r, r.rest.len - MIN(r.rest.len, sizeof(s.serial)));
    s.serial = read_le64(&r);
    return s;
}

unsigned index_edit_list_dead(struct index_edit *e, uint32_t first, unsigned n_max, uint32_t *ret_segments)
{
    struct table *t = e->index->table;
    struct table_iter *i = iter_of_kind(t, segment_key(KIND_DEAD, first));
    unsigned n = 0;
    while (n < n_max && t->ops->iter_next(i))
        ret_segments[n++] = (uint32_t)number_in(t->ops->iter_key(i));
    e->err = iter_end(t, i, e->err);
    return n;
}

void index_edit_forget_dead(struct index_edit *e, uint32_t segment)
{
    uint64_t bytes = intervals_bytes(index_edit_segment(e, segment).dead);
    e->root.dead_bytes -= MIN(e->root.dead_bytes, bytes);
    buf_clear(row_change(e, segment_key(KIND_DEAD, segment)));
}

void index_edit_report(struct index_edit *e, struct wal_places *to)
{
    for (const struct index_row *row = e->rows; row; row = row->hh.next) {
        const uint32_t number = (uint32_t)number_in(key_bytes(&row->key));
        if (row->key.data[KIND_KEY_BYTES - 1] != KIND_LIVE || segment_is_own(number))
            continue;
        const struct index_segment s = index_edit_segment(e, number);
        wal_places_set_extents(to, number, (struct wal_extent_bytes){intervals_bytes(s.live), intervals_bytes(s.dead)});
    }
}

/* ---- single extents ---- */

static void item_key_encode(struct bytes key, uint8_t to[static ITEM_KEY_BYTES])
{
    memset(to, 0, ITEM_KEY_BYTES);
    to[0] = (uint8_t)key.len;
    memcpy(to + 1, key.data + SHARED_KEY_BYTES, key.len - SHARED_KEY_BYTES);
}

bool index_edit_add(struct index_edit *e, struct bytes key, const struct extent *extent)
{
    const struct interval place = {extent->offset, extent->offset + extent->len};
    const struct index_segment s = index_edit_segment(e, extent->segment);
    if (row_read(e, stripe_key(key))->value.len / ITEM_BYTES >= STRIPE_ITEMS_MAX || intervals_overlap(s.live, place) ||
        intervals_overlap(s.dead, place))
        return false;
    struct buf *stripe = row_change(e, stripe_key(key));
    item_key_encode(key, buf_grow(stripe, ITEM_KEY_BYTES));
    buf_put_le32(stripe, extent->segment);
    buf_put_le32(stripe, extent->offset);
    buf_put_le32(stripe, extent->len);
    intervals_add(row_change(e, segment_key(KIND_LIVE, extent->segment)), place);
    count(e, shard_of(key), extent->len, 0);
    e->n_added++;
    return true;
}

static void make_dead(struct index_edit *e, const struct item *item)
{
    const uint32_t len = item->place.to - item->place.from;
    if (!intervals_remove(row_change(e, segment_key(KIND_LIVE, item->segment)), item->place))
        fail(e, RGKV_DAMAGED);
    struct buf *dead = row_change(e, segment_key(KIND_DEAD, item->segment));
    dead->len -= MIN(dead->len, sizeof(e->root.serial));
    intervals_add(dead, item->place);
    buf_put_le64(dead, e->root.serial);
    e->root.dead_bytes += len;
    e->makes_garbage = true;
    count(e, shard_of(key_bytes(&item->key)), -(int64_t)len, 0);
}

void index_edit_remove(struct index_edit *e, struct bytes key)
{
    uint8_t wanted[ITEM_KEY_BYTES];
    struct item item;
    size_t at = 0;
    if (!may_have_extents(e, shard_of(key)))
        return;
    struct index_row *stripe = row_read(e, stripe_key(key));
    item_key_encode(key, wanted);
    while (at + ITEM_BYTES <= stripe->value.len && memcmp(stripe->value.data + at, wanted, sizeof(wanted)) != 0)
        at += ITEM_BYTES;
    struct reader r = reader_of(bytes_from(buf_bytes(&stripe->value), at));
    if (!item_next(key_bytes(&stripe->key), &r, &item)) {
        fail(e, r.ok ? RGKV_OK : RGKV_DAMAGED);
        return;
    }
    memmove(stripe->value.data + at, r.rest.data, r.rest.len);
    stripe->value.len -= ITEM_BYTES;
    stripe->is_changed = true;
    make_dead(e, &item);
}

void index_edit_note_bad(struct index_edit *e, struct bytes key, bool is_bad)
{
    struct short_key note = {KIND_KEY_BYTES + key.len, EXTENT_NOTE_KEYS};
    ASSERT(extent_key_fits(key));
    memcpy(note.data + KIND_KEY_BYTES, key.data, key.len);
    if (is_bad != (row_read(e, note)->value.len != 0))
        buf_set(row_change(e, note), is_bad ? bytes_str("\1") : BYTES_EMPTY);
}

/* ---- deleted ranges ---- */

struct deleted_range {
    uint64_t bytes;
    struct bytes from, to;
};

static void range_encode(const struct deleted_range *d, struct buf *out)
{
    buf_put_le64(out, d->bytes);
    buf_put_le16(out, (uint16_t)d->from.len);
    buf_put(out, d->from);
    buf_put(out, d->to);
}

static bool range_decode(struct bytes value, struct deleted_range *ret_d)
{
    struct reader r = reader_of(value);
    ret_d->bytes = read_le64(&r);
    ret_d->from = read_bytes(&r, read_le16(&r));
    ret_d->to = r.rest;
    return r.ok && shard_of(ret_d->from) < NSHARDS_MAX;
}

void index_edit_delete_range(struct index_edit *e, struct bytes from, struct bytes to)
{
    struct shard_part p;
    for (uint32_t shard = shard_of(from); shard < NSHARDS_MAX && shard <= shard_of(to); shard++) {
        if (!may_have_extents(e, shard) || !shard_part_init(&p, shard, from, to))
            continue;
        const struct deleted_range d = {part_bytes(e->index, shard, &p), p.from, p.to};
        range_encode(&d, row_change(e, numbered_key(KIND_RANGE, ++e->root.serial, 8)));
        count(e, shard, 0, (int64_t)d.bytes);
        e->makes_garbage = true;
    }
}

/* True if the row is still deleted. A write after the deletion has replaced the stripe's item with a live one, which
 * must stay. */
static bool row_is_gone(struct index_edit *e, struct bytes key)
{
    struct buf value = {0};
    enum rgkv_err err = table_get(e->index->table, NULL, key, &value);
    buf_release(&value);
    if (err != RGKV_NOT_FOUND)
        fail(e, err);
    return err == RGKV_NOT_FOUND || MUTANT(extent_range_takes_newer);
}

static void resolve_stripe(struct index_edit *e, struct deleted_range *d, struct bytes key, struct bytes value)
{
    struct reader r = reader_of(value);
    for (struct item item; !e->err && item_next(key, &r, &item);) {
        if (!item_is_in(&item, d->from, d->to) || !row_is_gone(e, key_bytes(&item.key)))
            continue;
        uint64_t counted = MIN(d->bytes, item.place.to - item.place.from);
        d->bytes -= counted;
        count(e, shard_of(d->from), 0, -(int64_t)counted);
        index_edit_remove(e, key_bytes(&item.key));
    }
    fail(e, r.ok ? RGKV_OK : RGKV_DAMAGED);
}

/* Marks the extents of a deleted range as dead, in at most `stripes_max` stripes. Stores the remainder of the range in
 * `row`, and returns the number of stripes read. */
static unsigned resolve_range(struct index_edit *e, struct deleted_range d, unsigned stripes_max, struct buf *row)
{
    struct table *t = e->index->table;
    struct buf first = {0}, end = {0};
    unsigned n = 0;
    extent_index_stripes(d.from, d.to, &first, &end);
    struct table_iter *i = table_iter(t, NULL, buf_bytes(&first), buf_bytes(&end));
    bool more = t->ops->iter_next(i);
    for (; more && n < stripes_max; n++, more = t->ops->iter_next(i))
        resolve_stripe(e, &d, t->ops->iter_key(i), t->ops->iter_value(i));
    buf_clear(row);
    if (more)
        range_encode(&(struct deleted_range){d.bytes, bytes_from(t->ops->iter_key(i), KIND_KEY_BYTES), d.to}, row);
    else
        count(e, shard_of(d.from), 0, -(int64_t)d.bytes);
    e->err = iter_end(t, i, e->err);
    buf_release(&first);
    buf_release(&end);
    return n;
}

bool index_edit_resolve_ranges(struct index_edit *e, unsigned stripes_max)
{
    struct table *t = e->index->table;
    struct table_iter *i = iter_of_kind(t, kind_key(KIND_RANGE));
    struct deleted_range d;
    while (stripes_max && !e->err && t->ops->iter_next(i)) {
        struct buf *row = row_change(e, numbered_key(KIND_RANGE, number_in(t->ops->iter_key(i)), 8));
        fail(e, range_decode(t->ops->iter_value(i), &d) ? RGKV_OK : RGKV_DAMAGED);
        unsigned stripes = e->err ? 0 : resolve_range(e, d, stripes_max, row);
        stripes_max -= MAX(stripes, 1);
    }
    e->err = iter_end(t, i, e->err);
    return !stripes_max;
}
