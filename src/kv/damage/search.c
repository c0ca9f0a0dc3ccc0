/* Live rows are scanned first. So a row that becomes an old row or a pinned version between two pages is not missed. */
#include "kv/damage/search.h"

#include "kv/damage/protocol.h"
#include "kv/value/value_map.h"
#include "kv/pin/pins.h"

#define PAGE_ROWS_MAX 1000u
#define PAGE_BYTES_MAX (256u << 10) /* Of the scanned rows. A record is less than twice as long as its row. */
#define PAGE_CHUNKS_MAX 16u         /* Each checked chunk may need a prefetch of its own. */
#define NO_CHUNK UINT32_MAX
static_assert(4 * PAGE_BYTES_MAX <= DATA_BYTES_MAX, "a page leaves half of a reply for its last row and the snapshots");

struct page {
    struct kv *k;
    uint32_t shard;
    struct lost_rows lost;
    enum damage_pass pass;
    struct rowkey at; /* The current row. */
    uint32_t chunk;   /* The first chunk of the current row's file that is not checked. */
    size_t rows, bytes, chunks;
    struct buf records;
};

/* ---- the lost rows ---- */

static bool is_before(const struct lost_row *row, uint32_t shard, uint64_t generation, uint32_t chunk)
{
    if (row->shard != shard)
        return row->shard < shard;
    return row->id.generation != generation ? row->id.generation < generation : row->id.chunk < chunk;
}

/* Returns the shard's first lost row from that chunk on, perhaps of a later generation, or NULL. */
static const struct lost_row *lost_from(struct lost_rows lost, uint32_t shard, uint64_t generation, uint32_t chunk)
{
    size_t low = 0, high = lost.n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (is_before(&lost.rows[middle], shard, generation, chunk))
            low = middle + 1;
        else
            high = middle;
    }
    return low < lost.n && lost.rows[low].shard == shard ? &lost.rows[low] : NULL;
}

static bool is_lost(const void *page, const struct data_id *id)
{
    const struct page *p = page;
    const struct lost_row *row = lost_from(p->lost, p->shard, id->generation, id->chunk);
    for (; row && row < p->lost.rows + p->lost.n && is_before(row, p->shard, id->generation, id->chunk + 1); row++)
        if (row->id.revision == id->revision && row->id.slice == id->slice)
            return true;
    return false;
}

/* Returns the first chunk from `from` on in which any generation of the file has a lost row, or NO_CHUNK. */
static uint32_t next_lost_chunk(const struct page *p, const struct meta *m, uint32_t from)
{
    uint32_t next = NO_CHUNK;
    for (uint32_t i = 0; i <= m->n_shared; i++) {
        uint64_t generation = i < m->n_shared ? m->shared[i].generation : m->generation;
        const struct lost_row *row = lost_from(p->lost, p->shard, generation, from);
        if (row && row->id.generation == generation)
            next = MIN(next, row->id.chunk);
    }
    return next;
}

/* ---- one row ---- */

/* Sets the record's kind. False: the page is full, and the next page continues at p->chunk. */
static bool file_judge(struct page *p, const struct meta *m, struct damage_record *d)
{
    struct overlay *o = &p->k->rows;
    d->kind = DAMAGE_HIT;
    for (; (p->chunk = next_lost_chunk(p, m, p->chunk)) < chunks_of(meta_rows_end(m)); p->chunk++) {
        if (p->chunks++ == PAGE_CHUNKS_MAX)
            return false;
        /* Most lost rows show, so after a cache miss the dry run goes on to prefetch for the next file. */
        if (value_shows_row(o, p->shard, m, p->chunk, is_lost, p) || (o->cold && o->missed))
            return true;
    }
    d->kind = DAMAGE_INTACT;
    return true;
}

/* Completes the record from the current row's key, and appends it. */
static void record_add(struct page *p, const struct meta *m, struct damage_record d)
{
    uint8_t room[KEY_BYTES_MAX];
    struct rowkey key = p->at;
    struct buf dentry = {0};
    if (key.data[2] == ROW_OLD && key.len > OLD_SUFFIX_BYTES) {
        struct reader suffix = reader_of(bytes_from(rowkey_bytes(&key), key.len - sizeof(uint64_t)));
        d.died = read_be64(&suffix);
        key.len -= OLD_SUFFIX_BYTES;
        key.data[2] = ROW_META;
    }
    if (key.data[2] == ROW_PIN)
        d.born = DAMAGE_NOW;
    else if (!row_meta_key(rowkey_bytes(&key), &dentry) || dentry.len > KEY_BYTES_MAX)
        p->k->rows.err = RGKV_DAMAGED;
    else
        d.dentry = buf_bytes(&dentry);
    if (d.kind == DAMAGE_DIRECTORY)
        d.prefix = dir_prefix(m, d.dentry, room);
    damage_record_put(&p->records, &d);
    buf_release(&dentry);
}

/* False: the current row holds no meta row. */
static bool meta_of_row(struct page *p, struct bytes value, struct meta *ret_m)
{
    struct old_row old = {.meta = value};
    if (p->at.data[2] == ROW_PIN)
        return pin_row_version(rowkey_bytes(&p->at), value, ret_m);
    if ((p->at.data[2] == ROW_META || old_row_split(value, &old)) && meta_decode(old.meta, ret_m))
        return true;
    p->k->rows.err = RGKV_DAMAGED;
    return false;
}

/* False: the page is full, and the next page begins with this row. */
static bool row_visit(struct page *p, struct bytes value)
{
    struct meta m;
    if (p->rows++ == PAGE_ROWS_MAX || p->bytes >= PAGE_BYTES_MAX)
        return false;
    p->bytes += p->at.len + value.len;
    if (!meta_of_row(p, value, &m) || m.attr.alias != (p->pass == DAMAGE_PASS_LINKS))
        return true;
    struct damage_record d = {.ino = m.attr.ino, .born = m.attr.version, .died = UINT64_MAX};
    if (m.attr.alias || m.attr.type == KV_DIR)
        d.kind = m.attr.alias ? DAMAGE_ALIAS : DAMAGE_DIRECTORY;
    else if (next_lost_chunk(p, &m, 0) == NO_CHUNK)
        return true;
    else if (!file_judge(p, &m, &d))
        return false;
    record_add(p, &m, d);
    return true;
}

/* ---- the page ---- */

/* Visits the rows of p->at's kind, from p->at on. False: the page is full. */
static bool kind_scan(struct page *p)
{
    const struct rowkey from = p->at, to = rowkey_end(row_kind(p->shard, p->at.data[2]));
    struct scan s;
    bool has_room = true;
    scan_open(&s, &p->k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (has_room && scan_next(&s)) {
        if (!bytes_eq(s.key, rowkey_bytes(&from)))
            p->chunk = 0;
        p->at.len = MIN(s.key.len, sizeof(p->at.data));
        memcpy(p->at.data, s.key.data, p->at.len);
        has_room = row_visit(p, s.value);
    }
    scan_close(&s);
    return has_room;
}

/* True: the pass has ended. */
static bool page_fill(struct page *p)
{
    while (kind_scan(p)) {
        if (p->at.data[2] == ROW_PIN)
            return true;
        p->at = row_kind(p->shard, p->at.data[2] == ROW_META ? ROW_OLD : ROW_PIN);
    }
    return false;
}

static void put_snapshots(const struct shard_catalog *c, struct buf *out)
{
    for (unsigned i = 0; i < c->n; i++) {
        if (c->snapshots[i].until_us) /* No user can name a leased snapshot. */
            continue;
        buf_put_le64(out, c->snapshots[i].id);
        buf_put_le64(out, c->snapshots[i].revision);
    }
}

static void put_page(struct page *p, struct bytes from, struct buf *out)
{
    const size_t head = row_shard_range(p->shard).len;
    p->at = row_metas(p->shard);
    if (from.len) {
        memcpy(p->at.data + head, from.data, from.len);
        p->at.len = head + from.len;
    }
    bool is_last = page_fill(p);
    buf_put_u8(out, is_last ? DAMAGE_LAST : DAMAGE_MORE);
    buf_put_le64(out, p->k->shards[p->shard].revision);
    buf_put_le32(out, (uint32_t)p->records.len);
    buf_put(out, buf_bytes(&p->records));
    if (is_last)
        put_snapshots(&p->k->catalog->shards[p->shard], out);
    else
        damage_cursor_put(out, &(struct damage_cursor){p->pass, p->chunk, bytes_from(rowkey_bytes(&p->at), head)});
    buf_release(&p->records);
}

static void put_clean_shards(const struct kv *k, struct lost_rows lost, struct buf *out)
{
    buf_put_u8(out, DAMAGE_CLEAN);
    for (uint32_t shard = 0; shard < k->nshards; shard++)
        if (!kv_serving(&k->shards[shard]) && !lost_from(lost, shard, 0, 0))
            buf_put_le32(out, shard);
}

void damage_page_read(struct kv *k, const struct kv_request *q, struct lost_rows lost, struct buf *out)
{
    struct damage_cursor from;
    if (!lost_from(lost, q->shard, 0, 0))
        put_clean_shards(k, lost, out);
    else if (damage_cursor_parse(q->data, &from))
        put_page(&(struct page){k, q->shard, lost, from.pass, .chunk = from.chunk}, from.key, out);
}
