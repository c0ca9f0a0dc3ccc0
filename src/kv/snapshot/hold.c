/* Hold lists: the rows that are dead and stay for a snapshot. An item is named by its snapshot and by the held row. */
#include "base/mutant.h"
#include "kv/fs/fs.h"
#include "kv/snapshot/cells.h"
#include "rows/extent.h"

#define HOLD_BYTES 24u
#define HOLD_SHARED_BYTES (HOLD_BYTES + 20u)
#define HOLD_CELLS_BYTES (HOLD_BYTES + 16u)
#define SHARD_BYTES 2u /* At the start of each key. */

/* ---- rows ---- */

static bool is_shared(struct bytes held) { return held.data[0] == ROW_SHARED; }
static bool has_cells(const struct hold *h) { return h->cells[0] || h->cells[1]; }

static size_t hold_size(struct bytes held, const struct hold *h)
{
    return is_shared(held) ? HOLD_SHARED_BYTES : has_cells(h) ? HOLD_CELLS_BYTES : HOLD_BYTES;
}

static void hold_write(struct kv *k, uint32_t shard, struct shard_snapshot *s, struct bytes held, const struct hold *h)
{
    size_t len = hold_size(held, h);
    struct buf row = {.data = row_put(k, row_hold(shard, s->id, held), len), .cap = len};
    buf_put_le64(&row, h->born);
    buf_put_le64(&row, h->died);
    buf_put_le64(&row, h->bytes);
    if (is_shared(held)) {
        buf_put_le64(&row, h->sharer.due_us);
        buf_put_le32(&row, h->sharer.chunk);
        buf_put_le64(&row, h->sharer.revision);
    } else if (has_cells(h)) {
        buf_put_le64(&row, h->cells[0]);
        buf_put_le64(&row, h->cells[1]);
    }
    catalog_charge(k, shard, s, held.len + h->bytes); /* Never 0, so a snapshot without bytes has no list. */
}

/* False: the item is malformed. */
static bool hold_decode(struct bytes key, struct bytes value, struct bytes *ret_held, struct hold *ret_h)
{
    struct reader k = reader_of(key), v = reader_of(value);
    read_bytes(&k, SHARD_BYTES + 1 + sizeof(uint64_t));
    if (!k.ok || !k.rest.len)
        return false;
    *ret_held = k.rest;
    *ret_h = (struct hold){0};
    ret_h->born = read_le64(&v);
    ret_h->died = read_le64(&v);
    ret_h->bytes = read_le64(&v);
    if (k.rest.data[0] == ROW_OLD && v.rest.len) {
        ret_h->cells[0] = read_le64(&v);
        ret_h->cells[1] = read_le64(&v);
    }
    if (value.len != hold_size(k.rest, ret_h))
        return false;
    if (!is_shared(k.rest))
        return k.rest.data[0] == ROW_OLD || k.rest.data[0] == ROW_DATA;
    ret_h->sharer = (struct queue_item){.kind = QUEUE_SHARED, .generation = ret_h->born};
    ret_h->sharer.due_us = read_le64(&v);
    ret_h->sharer.chunk = read_le32(&v);
    ret_h->sharer.revision = read_le64(&v);
    return true;
}

bool hold_row_valid(uint32_t format, struct bytes key, struct bytes value)
{
    struct bytes held;
    struct hold h;
    return hold_decode(key, value, &held, &h) && (format >= FORMAT_LARGE || !has_cells(&h));
}

bool hold_add(struct kv *k, uint32_t shard, struct bytes rowkey, const struct hold *h)
{
    struct shard_snapshot *s = catalog_holder(k, shard, h->born, h->died);
    if (s)
        hold_write(k, shard, s, bytes_from(rowkey, SHARD_BYTES), h);
    return s != NULL;
}

/* ---- data rows ---- */

/* A chunk that is truncated and then written again is in two items of the queue, but must be charged only once. */
static bool data_needs_item(struct kv *k, uint32_t shard, const struct shard_snapshot *s, struct bytes rowkey)
{
    bool listed = row_get(k, row_hold(shard, s->id, bytes_from(rowkey, SHARD_BYTES)));
    return overlay_get_unresolved(&k->rows, rowkey, &k->row) && !listed;
}

bool hold_data(struct kv *k, uint32_t shard, const struct data_id *row, uint64_t died)
{
    struct shard_snapshot *s = catalog_holder(k, shard, row->revision, died);
    if (!s || MUTANT(chunkall))
        return false;
    struct rowkey key = row_data_of(shard, row);
    if (data_needs_item(k, shard, s, rowkey_bytes(&key))) {
        size_t len = row_summary_of(rowkey_bytes(&key), buf_bytes(&k->row)).len;
        hold_add(k, shard, rowkey_bytes(&key), &(struct hold){.born = row->revision, .died = died, .bytes = len});
    }
    return true;
}

void hold_data_probe(struct kv *k, uint32_t shard, const struct data_id *row, uint64_t died)
{
    const struct shard_snapshot *s = catalog_holder(k, shard, row->revision, died);
    struct rowkey key = row_data_of(shard, row);
    if (s)
        data_needs_item(k, shard, s, rowkey_bytes(&key));
}

/* ---- generations ---- */

/* The item of a value that ends and shared the generation. */
static struct hold sharer_of(const struct meta *m, const struct shared *s, uint64_t died, uint64_t due_us)
{
    return (struct hold){.born = s->generation,
                         .died = died,
                         .bytes = s->bytes ? s->bytes : meta_bytes_below(m, s->high),
                         .sharer = {.due_us = due_us,
                                    .kind = QUEUE_SHARED,
                                    .generation = s->generation,
                                    .chunk = s->high,
                                    .revision = m->generation}};
}

static void sharer_queue(struct kv *k, uint32_t shard, const struct hold *h)
{
    uint8_t room[QUEUE_SHARER_BYTES];
    struct buf value = {.data = room, .cap = sizeof(room)};
    buf_put_le64(&value, h->died);
    buf_put_le64(&value, h->bytes);
    gc_queue_with(k, shard, h->sharer, buf_bytes(&value));
}

static bool sharer_hold(struct kv *k, uint32_t shard, const struct hold *h)
{
    struct rowkey key = row_shared(shard, h->born);
    return hold_add(k, shard, rowkey_bytes(&key), h);
}

/* Records the revision at which the held item died. sharer_holder() needs it to find the item when a value joins
 * later. */
static void sharers_note_held(struct kv *k, uint32_t shard, const struct hold *h)
{
    if (k->format < FORMAT_RESTORES)
        return;
    struct sharers s = sharers_read(k, shard, h->born);
    s.died = h->died;
    sharers_store(k, shard, h->born, &s);
}

void hold_value(struct kv *k, uint32_t shard, const struct meta *m, uint64_t died)
{
    uint64_t due_us = gc_old_version_due(k, shard);
    for (const struct shared *s = m->shared; s < m->shared + m->n_shared; s++) {
        struct hold h = sharer_of(m, s, died, due_us);
        sharer_queue(k, shard, &h);
    }
    const struct shared rows = sharers_own_rows(k, m);
    struct hold own = sharer_of(m, &rows, died, due_us);
    if (sharers_include_writer(k, shard, m)) {
        own.sharer.revision = died; /* The file may be pinned and dropped again, and each drop needs its own key. */
        sharer_queue(k, shard, &own);
    } else if (m->high && sharer_hold(k, shard, &own)) {
        sharers_begin(k, shard, m);
        sharers_note_held(k, shard, &own);
    } else {
        gc_queue_own_rows(k, shard, m);
    }
}

/* Returns the snapshot whose hold list has the generation's item, and reads that item into k->row. NULL: there is no
 * such snapshot, or the item is still on the list of a dropped snapshot. */
static struct shard_snapshot *sharer_holder(struct kv *k, uint32_t shard, uint64_t generation, struct rowkey *ret_item)
{
    const struct rowkey held = row_shared(shard, generation);
    struct shard_snapshot *s = catalog_holder(k, shard, generation, sharers_read(k, shard, generation).died);
    if (!s || k->format < FORMAT_RESTORES || MUTANT(sharedearly)) /* That bug needs an item that is not found. */
        return NULL;
    *ret_item = row_hold(shard, s->id, bytes_from(rowkey_bytes(&held), SHARD_BYTES));
    return row_get(k, *ret_item) ? s : NULL;
}

void hold_sharer_joins(struct kv *k, uint32_t shard, uint64_t generation)
{
    struct rowkey item;
    struct bytes held;
    struct hold h;
    struct shard_snapshot *holder = sharer_holder(k, shard, generation, &item);
    if (holder && hold_decode(rowkey_bytes(&item), buf_bytes(&k->row), &held, &h)) {
        catalog_charge(k, shard, holder, -(held.len + h.bytes)); /* Modulo 2^64. */
        row_delete(k, item);
        return;
    }
    struct sharers s = sharers_read(k, shard, generation);
    s.count++;
    sharers_store(k, shard, generation, &s);
}

void hold_sharer_probe(struct kv *k, uint32_t shard, uint64_t generation)
{
    struct rowkey item;
    sharer_holder(k, shard, generation, &item);
}

/* A held item keeps its reference, so the rows can be cloned again. */
bool hold_sharer_leaves(struct kv *k, uint32_t shard, const struct queue_item *i, struct bytes value)
{
    struct sharers s = sharers_read(k, shard, i->generation);
    struct reader r = reader_of(value);
    struct hold h = {.born = i->generation, .bytes = (uint64_t)i->chunk * VALUE_CHUNK_BYTES, .sharer = *i};
    if (!s.count) {
        k->rows.err = k->rows.err ? k->rows.err : RGKV_DAMAGED;
        return false;
    }
    if (value.len) {
        h.died = read_le64(&r);
        h.bytes = read_le64(&r);
    }
    h.died = s.died = MUTANT(sharedearly) ? h.died : MAX(h.died, s.died);
    if (s.count == 1 && sharer_hold(k, shard, &h)) {
        sharers_note_held(k, shard, &h);
        return false;
    }
    s.count--;
    sharers_store(k, shard, i->generation, &s);
    return s.count == 0;
}

/* ---- the list of a dropped snapshot ---- */

/* A generation goes back to the queue, because readers of the old version may still need it. */
static void item_free(struct kv *k, uint32_t shard, struct bytes held, const struct hold *h)
{
    struct rowkey key = row_shard_range(shard);
    if (is_shared(held)) {
        sharer_queue(k, shard, h);
        return;
    }
    memcpy(key.data + key.len, held.data, held.len);
    key.len += held.len;
    row_delete(k, key);
    if (has_cells(h))
        cells_delete(k, rowkey_bytes(&key), h);
}

/* Returns the bytes that were freed. */
static uint64_t item_release(struct kv *k, uint32_t shard, struct bytes key, struct bytes value)
{
    struct bytes held;
    struct hold h;
    if (!hold_decode(key, value, &held, &h)) {
        k->rows.err = RGKV_DAMAGED;
        return 0;
    }
    struct shard_snapshot *older = MUTANT(dropall) ? NULL : catalog_holder(k, shard, h.born, h.died);
    overlay_delete(&k->rows, key);
    if (older)
        hold_write(k, shard, older, held, &h);
    else
        item_free(k, shard, held, &h);
    return older ? 0 : h.bytes;
}

static void list_open(struct kv *k, uint32_t shard, const struct queue_item *i, unsigned wanted, struct scan *ret_s)
{
    struct rowkey from = row_hold(shard, i->generation, i->key);
    struct rowkey to = rowkey_end(row_hold(shard, i->generation, BYTES_EMPTY));
    scan_open_for(ret_s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to), wanted);
}

uint64_t hold_release(struct kv *k, uint32_t shard, const struct queue_item *i, unsigned *budget)
{
    struct scan s;
    uint64_t freed = 0;
    bool more;
    list_open(k, shard, i, *budget + 1, &s);
    for (; (more = scan_next(&s)) && *budget; --*budget)
        freed += item_release(k, shard, s.key, s.value);
    if (more)
        gc_queue_release(k, shard, i->generation, bytes_from(s.key, SHARD_BYTES + 1 + sizeof(uint64_t)));
    scan_close(&s);
    return freed;
}

void hold_release_probe(struct kv *k, uint32_t shard, const struct queue_item *i, unsigned budget)
{
    struct scan s;
    list_open(k, shard, i, budget + 1, &s);
    for (unsigned n = 0; n <= budget && scan_next(&s); n++)
        ;
    scan_close(&s);
}
