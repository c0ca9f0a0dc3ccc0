/* A list is stored like a tally: as a data row of its generation, with the highest revision. Lists have a key range
 * apart from the chunks, so one block of the table holds the lists for several MiB of data, and mostly stays cached. */
#include "kv/value/row_list.h"

#include "base/mutant.h"
#include "rows/bad_rows.h"

#define CHUNK VALUE_CHUNK_BYTES
#define HEAD_BYTES (DATA_HEAD_BYTES + 12u)
#define ENTRY_BYTES 14u
#define SLICES_MAX (CHUNK / REWRITE_SLICE_BYTES)
#define WASTE_BYTES_MIN (CHUNK / 4) /* Less waste is not worth a rewrite, however short the chunk is. */

static_assert(SLICE_BYTES <= UINT16_MAX, "an entry has 16 bits for the length");
static_assert(SLICES_MAX <= 1u << (64 - DATA_SLICE_SHIFT), "an entry has room for the slice above the revision");
static_assert(CHUNK / SLICE_BYTES + 2 <= SLICES_MAX, "each end of the lost bytes may split a slice");

/* ---- the row ---- */

bool row_list_decode(struct bytes value, struct row_list *ret_l)
{
    struct reader r = reader_of(value);
    read_le32(&r);
    ret_l->unlisted_revision = read_le64(&r);
    ret_l->unlisted_bytes = read_le32(&r);
    for (ret_l->n = 0; r.ok && r.rest.len && ret_l->n < ROW_LIST_ROWS_MAX; ret_l->n++) {
        struct data_id id = data_id_unpack(0, 0, read_le64(&r));
        struct listed_row *row = &ret_l->rows[ret_l->n];
        *row = (struct listed_row){.revision = id.revision, .slice = id.slice, .head = read_le32(&r)};
        row->len = read_le16(&r);
        if ((row->head & DATA_FROM) + row->len > CHUNK)
            return false;
    }
    return reader_done(&r) && ret_l->n;
}

bool row_list_read(struct overlay *o, uint32_t shard, uint64_t generation, uint32_t chunk, struct row_list *ret_l)
{
    struct rowkey key = row_list_key(shard, generation, chunk);
    struct buf row = {0};
    bool found = overlay_get(o, rowkey_bytes(&key), &row), sound = found && row_list_decode(buf_bytes(&row), ret_l);
    if (found && !sound)
        o->err = RGKV_DAMAGED;
    buf_release(&row);
    return sound;
}

void row_list_store(struct kv *k, uint32_t shard, uint64_t generation, uint32_t chunk, const struct row_list *l)
{
    size_t len = HEAD_BYTES + l->n * ENTRY_BYTES;
    struct buf out = {.data = row_put(k, row_list_key(shard, generation, chunk), len), .cap = len};
    buf_put_le32(&out, 0);
    buf_put_le64(&out, l->unlisted_revision);
    buf_put_le32(&out, l->unlisted_bytes);
    for (const struct listed_row *row = l->rows; row < l->rows + l->n; row++) {
        buf_put_le64(&out, data_id_pack(row->revision, row->slice));
        buf_put_le32(&out, row->head);
        buf_put_le16(&out, row->len);
    }
}

/* ---- writes ---- */

static void list_clear(struct row_list *l) { l->unlisted_revision = l->unlisted_bytes = l->n = 0; }

/* In a clone, a chunk without a list mostly has only shared rows. A rewrite frees none, so they count as 0 bytes. */
void row_list_begin(struct kv *k, uint32_t shard, const struct meta *m, uint32_t chunk, uint32_t bytes,
                    struct row_list *ret_l)
{
    bool has_rows = bytes && chunk < m->high;
    if (has_rows && row_list_read(&k->rows, shard, m->generation, chunk, ret_l))
        return;
    list_clear(ret_l);
    if (!has_rows)
        return;
    ret_l->unlisted_revision = UINT64_MAX;
    ret_l->unlisted_bytes = m->n_shared ? 0 : bytes;
}

static uint32_t lost_flag(const struct chunk_write *w, uint32_t from)
{
    return from >= w->lost.from && from < w->lost.to ? DATA_IS_LOST : 0;
}

/* Returns the end of the slice that begins at `from`. It may lie behind the end of the write. */
static uint32_t slice_end(const struct chunk_write *w, uint32_t from)
{
    const uint32_t end = w->len > w->slice_bytes ? from - from % w->slice_bytes + w->slice_bytes : CHUNK;
    return from < w->lost.from ? MIN(end, w->lost.from) : from < w->lost.to ? MIN(end, w->lost.to) : end;
}

/* Only the last slice may zero the rest of the chunk. A scan meets that slice last, so it hides no other slice. */
static unsigned write_slice(const struct chunk_write *w, struct listed_row ret_slices[static SLICES_MAX])
{
    uint32_t from = w->head & DATA_FROM, to = from + w->len;
    unsigned n = 0;
    while (slice_end(w, from) < to) {
        uint16_t len = (uint16_t)(slice_end(w, from) - from);
        ret_slices[n] = (struct listed_row){w->revision, from | DATA_KEEPS_REST | lost_flag(w, from), len, (uint8_t)n};
        from += len;
        n++;
    }
    uint32_t flags = n && data_is_whole(w->head) ? DATA_FILLS_HOLE : w->head & ~DATA_FROM;
    ret_slices[n] =
        (struct listed_row){w->revision, from | flags | lost_flag(w, from), (uint16_t)(to - from), (uint8_t)n};
    return n + 1;
}

unsigned row_list_add(struct row_list *l, const struct chunk_write *w, struct row_list *ret_hidden)
{
    struct listed_row live[SLICES_MAX + ROW_LIST_ROWS_MAX];
    unsigned slices = write_slice(w, live), n = slices;
    struct cover newer;
    cover_init(&newer, (struct chunk_span){0, CHUNK});
    cover_add(&newer, data_span(w->head, w->len));
    list_clear(ret_hidden);
    for (const struct listed_row *row = l->rows; row < l->rows + l->n; row++) {
        struct chunk_span span = data_span(row->head, row->len), tested = span;
        if (MUTANT(half_hidden_row_goes))
            tested.to = (span.from + span.to + 1) / 2;
        *(cover_has(&newer, tested) ? &ret_hidden->rows[ret_hidden->n++] : &live[n++]) = *row;
        cover_add(&newer, span);
    }
    l->unlisted_revision = MIN(l->unlisted_revision, w->revision - 1);
    if (data_is_whole(w->head)) {
        ret_hidden->unlisted_revision = l->unlisted_revision;
        list_clear(l);
    }
    if (n > ROW_LIST_ROWS_MAX) { /* Rewrites prevent this, except in a list that came from another group. */
        n = slices;
        l->unlisted_revision = w->revision - 1;
    }
    l->n = n;
    memcpy(l->rows, live, n * sizeof(live[0]));
    return slices;
}

bool row_list_would_waste(const struct row_list *l, uint32_t from, uint32_t len, uint32_t bytes)
{
    struct row_list after = *l, hidden;
    uint32_t head = from + len < bytes ? from | DATA_KEEPS_REST : from;
    row_list_add(&after, &(struct chunk_write){UINT64_MAX, head, len, SLICE_BYTES}, &hidden);
    uint64_t stored = after.unlisted_bytes;
    for (unsigned i = 0; i < after.n; i++)
        stored += after.rows[i].len + ROW_OVERHEAD_BYTES;
    bytes = MAX(bytes, from + len);
    return stored > bytes + MAX(bytes / 2, WASTE_BYTES_MIN);
}

/* ---- truncations and holes ---- */

void row_lists_collect(struct kv *k, uint32_t shard, const struct queue_item *i, uint64_t end)
{
    end = MIN(end, VALUE_CHUNKS_MAX);
    if (k->format < FORMAT_PAGES || i->kind != QUEUE_CUT || i->chunk >= end)
        return;
    struct rowkey from = row_list_key(shard, i->generation, i->chunk);
    struct rowkey to = row_list_key(shard, i->generation, (uint32_t)end);
    struct row_list l;
    struct scan s;
    for (scan_open(&s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to)); scan_next(&s);)
        if (row_list_decode(s.value, &l) && l.rows[0].revision < i->revision)
            overlay_delete(&k->rows, s.key);
    scan_close(&s);
}
