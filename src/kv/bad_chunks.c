/* Appends, clones, writes of whole chunks and removals read no data (P124). The check reads:
 *
 *   - the chunks at the edges of a hole or a truncation, and the values that a transaction compares;
 *   - the last chunk of a file, for any other change that keeps some of its bytes;
 *   - an inner chunk, for a partial write that may have to rewrite it (value/value.c).
 *
 * Only the last case depends on the unapplied entries, and only on their partial writes: an entry that changes an inner
 * chunk in another way has either had it checked, or leaves none of its bytes. A chunk with a known bad row is read for
 * each partial write, so that those fail consistently. */
#include "kv/bad_chunks.h"

#include "kv/probe.h"
#include "kv/txn/commit.h"
#include "kv/volume/batch.h"
#include "kv/volume/batch_apply.h"

#define CHUNK VALUE_CHUNK_BYTES
#define END_OF_FILE UINT64_MAX /* In place of a chunk: its load counts the changes that may move the file's end. */

struct file {
    struct op op;
    const struct bad_chunks *bad;
    struct unapplied *ahead;
    uint64_t id;         /* The number of the inode or the upload. */
    uint64_t size;       /* 0 if there is no such file. `meta` is then invalid. */
    uint64_t kept;       /* The bytes of `meta` that the request's truncations leave. */
    uint64_t good_chunk; /* The last one that was read, or UINT64_MAX. */
    struct meta meta;
};

static void file_begin(struct file *f, uint64_t id, bool found)
{
    f->id = id;
    f->kept = f->size = found && f->meta.attr.type == KV_FILE ? f->meta.attr.size : 0;
    f->good_chunk = UINT64_MAX;
}

/* ---- chunks ---- */

static bool generation_has_bad_row(const struct file *f, uint64_t generation, uint64_t chunk)
{
    struct rowkey from = row_data(f->op.q->shard, generation, chunk, UINT64_MAX);
    struct rowkey to = row_data(f->op.q->shard, generation, chunk + 1, UINT64_MAX);
    return f->bad->has_row(f->bad->arg, rowkey_bytes(&from), rowkey_bytes(&to));
}

static bool has_bad_row(const struct file *f, uint64_t chunk)
{
    if (!f->bad->arg)
        return false;
    bool has = generation_has_bad_row(f, f->meta.generation, chunk);
    for (uint32_t i = 0; i < f->meta.n_shared; i++)
        has |= generation_has_bad_row(f, f->meta.shared[i].generation, chunk);
    return has;
}

/* True if reading the chunk fails. While the caller prefetches, a probe suffices, because cached rows have passed their
 * checksums. A bad row never enters the cache, but newer rows may hide it. Once the caller has stopped prefetching,
 * the chunk is therefore really read. */
static bool is_unreadable(struct file *f, uint64_t chunk)
{
    struct op *o = &f->op;
    const uint64_t start = chunk * CHUNK;
    if (start >= f->kept || start >= meta_rows_end(&f->meta) || chunk == f->good_chunk)
        return false;
    buf_clear(&o->k->chunk);
    if (!o->rows->cold)
        value_read(o->rows, o->q->shard, &f->meta, f->meta.attr.version, start, MIN(f->kept - start, CHUNK),
                   &o->k->chunk);
    else if (!chunk_is_hole(o->rows, o->q->shard, &f->meta, (uint32_t)chunk))
        probe_whole_chunk(o, &f->meta, chunk);
    if (kv_take_read_error(o->k))
        return true;
    f->good_chunk = chunk;
    return false;
}

static bool edge_is_unreadable(struct file *f, uint64_t offset)
{
    return offset % CHUNK && is_unreadable(f, offset / CHUNK);
}

/* A small value is read as a whole. */
static bool is_small_and_unreadable(struct file *f) { return f->kept <= VALUE_INLINE_BYTES && is_unreadable(f, 0); }

/* Reads what decides about a rewrite of the chunk. False: it is not cached. */
static bool read_layout(struct file *f, uint32_t chunk, struct row_list *ret_list, uint32_t *ret_rows)
{
    struct op *o = &f->op;
    const bool missed_before = o->rows->missed;
    o->rows->missed = false;
    o->rows->fills_memo = true;
    row_list_begin(o->k, o->q->shard, &f->meta, chunk, CHUNK, ret_list);
    *ret_rows = tally_rows(o->k, o->q->shard, f->meta.generation, chunk);
    o->rows->fills_memo = false;
    const bool is_cached = !o->rows->missed;
    o->rows->missed |= missed_before;
    return is_cached;
}

static bool replaces_one_row(const struct row_list *list, struct chunk_span s)
{
    for (const struct listed_row *row = list->rows; row < list->rows + list->n; row++)
        if (row->head == (s.from | (s.to < CHUNK ? DATA_KEEPS_REST : 0)) && row->len == s.to - s.from)
            return true;
    return false;
}

/* Adds a write of `s` to the chunk's load. Returns true if chunk_patch() may rewrite the chunk for that write. While
 * the layout is not cached the answer is false, since a guess would make each cold write read its chunk. */
static bool count_write(struct file *f, uint32_t chunk, struct chunk_span s)
{
    const uint32_t len = s.to - s.from, slices = len > SLICE_BYTES ? CHUNK / SLICE_BYTES : 1;
    const struct chunk_load before = unapplied_load(f->ahead, f->id, chunk);
    struct chunk_load own = {slices, len + slices * ROW_OVERHEAD_BYTES};
    struct row_list list;
    uint32_t rows;
    bool rewrites = f->op.k->format < FORMAT_PAGES || chunk >= MIN(f->kept, meta_rows_end(&f->meta)) / CHUNK;
    if (!rewrites && read_layout(f, chunk, &list, &rows)) {
        list.unlisted_bytes += before.bytes;
        rewrites = rows + before.rows >= CHUNK_ROWS_MAX || row_list_would_waste(&list, s.from, len, CHUNK);
        if (!before.bytes && replaces_one_row(&list, s)) /* A database writes the same pages repeatedly. */
            own.bytes = 0;
    }
    unapplied_add(f->ahead, f->id, chunk, own);
    return rewrites;
}

/* Checks the part of ranges[i] in one chunk. A second range of the same command always rewrites the chunk. */
static bool part_hits(struct file *f, const struct kv_range *ranges, unsigned i, uint64_t chunk)
{
    const uint64_t start = chunk * CHUNK, end = ranges[i].offset + ranges[i].len;
    const struct chunk_span s = {(uint32_t)(MAX(ranges[i].offset, start) - start), (uint32_t)MIN(end - start, CHUNK)};
    if (s.to - s.from == CHUNK)
        return false;
    bool rewrites = count_write(f, (uint32_t)chunk, s);
    if (start >= f->kept || (!s.from && end >= f->kept))
        return false;
    while (!rewrites && i--)
        rewrites = range_touches_chunk(&ranges[i], chunk);
    return (rewrites || has_bad_row(f, chunk)) && is_unreadable(f, chunk);
}

/* A range behind the end also touches the last chunk. */
static bool range_hits(struct file *f, const struct kv_range *ranges, unsigned i)
{
    const struct kv_range *r = &ranges[i];
    if (!r->len)
        return false;
    const uint64_t first = r->offset / CHUNK, last = (r->offset + r->len - 1) / CHUNK;
    return part_hits(f, ranges, i, first) || (last != first && part_hits(f, ranges, i, last)) ||
           (r->offset > f->kept && edge_is_unreadable(f, f->kept));
}

static bool allocation_hits(struct file *f, struct kv_span s, bool punches)
{
    return (punches && (edge_is_unreadable(f, s.from) || edge_is_unreadable(f, s.to))) ||
           (s.to > f->kept && edge_is_unreadable(f, f->kept));
}

/* ---- patches and uploads ---- */

static void find_file(struct file *f, const struct kv_request *q)
{
    struct op o = {.k = f->op.k, .rows = f->op.rows, .q = q};
    op_lookup(&o);
    const bool found = op_find_file(&o, &f->meta);
    file_begin(f, found ? f->meta.attr.ino : q->ino, found);
}

static void find_upload(struct file *f, const struct kv_request *q)
{
    struct kv *k = f->op.k;
    struct upload_row row;
    const bool found = row_get(k, row_upload(q->shard, q->upload.id)) && upload_row_decode(buf_bytes(&k->row), &row);
    if (found)
        f->meta = row.meta;
    file_begin(f, q->upload.id, found);
}

static bool write_hits(struct file *f, const struct kv_request *q)
{
    (q->op == KV_PATCH ? find_file : find_upload)(f, q);
    if (q->op == KV_PUT)
        return q->upload.length > f->kept && edge_is_unreadable(f, f->kept);
    if (q->flags & KV_TRUNCATE)
        f->kept = MIN(f->kept, q->new_size);
    bool hits = is_small_and_unreadable(f) || (q->flags & KV_TRUNCATE && edge_is_unreadable(f, f->kept));
    if (kv_allocates(q))
        return hits || allocation_hits(f, q->span, q->flags & KV_PUNCH);
    for (unsigned i = 0; !hits && i < q->n_ranges; i++)
        hits = range_hits(f, q->ranges, i);
    return hits;
}

/* ---- transactions ---- */

static bool compares_value(const struct kv_request *q)
{
    struct txn_step step = {.txn = q->data};
    struct txn t;
    struct txn_line l;
    bool valid = (q->op == KV_TXN || txn_step_parse(q->data, &step)) && txn_parse(step.txn, &t);
    while (valid && txn_next(&t.lines, &l))
        if (l.shard == q->shard && l.verb == TXN_IF_VALUE)
            return true;
    return false;
}

/* A file of another size is read too, because an unapplied entry may change its size. */
static bool condition_hits(struct file *f, const struct kv_request *txn, const struct txn_line *l)
{
    const struct kv_request line = txn_line_request(txn, l);
    find_file(f, &line);
    f->kept = MIN(f->kept, l->data.len);
    for (uint32_t chunk = 0; chunk < chunks_of(f->kept); chunk++)
        if (is_unreadable(f, chunk))
            return true;
    return false;
}

static bool txn_hits(struct file *f, const struct kv_request *q)
{
    struct kv_request txn;
    struct txn_line l;
    if (!txn_probe(f->op.k, q, &txn))
        return false;
    for (struct txn t = txn_of(txn.data); txn_next(&t.lines, &l);)
        if (l.shard == q->shard && l.verb == TXN_IF_VALUE && condition_hits(f, &txn, &l))
            return true;
    return false;
}

/* ---- batches ---- */

/* Counts a change that may move the file's end. Returns true if it is certain to become an append. */
static bool count_resize(struct file *f, const struct change *c)
{
    if (c->kind == CHANGE_WRITE && c->offset + c->data.len <= f->size)
        return false;
    const bool is_first = !unapplied_load(f->ahead, f->id, END_OF_FILE).rows;
    unapplied_add(f->ahead, f->id, END_OF_FILE, (struct chunk_load){.rows = 1});
    return is_first && c->kind == CHANGE_WRITE && c->offset == f->size;
}

static bool change_hits(struct file *f, const struct change *c)
{
    if (is_small_and_unreadable(f))
        return true;
    if (c->kind == CHANGE_TRUNCATE)
        return edge_is_unreadable(f, MIN(c->offset, f->kept));
    if (c->kind == CHANGE_ALLOCATE)
        return allocation_hits(f, (struct kv_span){c->offset, c->offset + c->length}, c->flags & CHANGE_PUNCHES);
    return range_hits(f, &(struct kv_range){c->offset, (uint32_t)c->data.len}, 0);
}

/* Counts the truncations among the batch's first `n` changes. */
static void apply_truncations(struct file *f, struct reader changes, unsigned n)
{
    for (struct change c; n-- && change_next(&changes, &c);)
        if (c.kind == CHANGE_TRUNCATE && c.ino == f->id)
            f->kept = MIN(f->kept, c.offset);
}

static bool batch_hits(struct file *f, const struct batch_numbers *unused, struct reader changes)
{
    struct reader rest = changes;
    struct change c;
    for (unsigned n = 1; change_next(&rest, &c); n++) {
        if (c.kind != CHANGE_WRITE && c.kind != CHANGE_TRUNCATE && c.kind != CHANGE_ALLOCATE)
            continue;
        if (c.ino != f->id)
            file_begin(f, c.ino, !batch_numbers_have(unused, c.ino) && change_find_file(&f->op, &c, &f->meta));
        if (count_resize(f, &c) || !change_hits(f, &c))
            continue;
        apply_truncations(f, changes, n);
        if (change_hits(f, &c))
            return true;
    }
    return false;
}

static enum rgkv_err check_batch(struct file *f)
{
    struct batch_reader batch;
    struct batch_numbers unused;
    op_lookup(&f->op);
    const uint64_t distance = batch_distance(&f->op, &batch, &unused);
    if (!distance || !batch_hits(f, &unused, batch.changes))
        return RGKV_OK;
    return distance == 1 ? RGKV_DAMAGED : RGKV_BUSY;
}

/* ---- requests ---- */

bool kv_may_read_chunks(const struct kv_request *q)
{
    if (kv_op_is_on(q->op, KV_ON_TXN))
        return compares_value(q);
    return q->op == KV_PATCH || q->op == KV_VOLUME_BATCH || q->op == KV_UPLOAD_WRITE ||
           (q->op == KV_PUT && q->flags & KV_UPLOADED);
}

enum rgkv_err kv_check_bad_chunks(struct kv *k, const struct kv_request *q, const struct bad_chunks *bad,
                                  struct unapplied *ahead, struct buf *misses)
{
    struct file f = {{.k = k, .rows = &k->rows, .q = q}, bad, ahead};
    enum rgkv_err err = RGKV_OK;
    if (!kv_may_read_chunks(q) || kv_serving(&k->shards[q->shard]))
        return RGKV_OK;
    probe_begin(k, misses);
    if (q->op == KV_VOLUME_BATCH)
        err = check_batch(&f);
    else if (kv_op_is_on(q->op, KV_ON_TXN) ? txn_hits(&f, q) : write_hits(&f, q))
        err = RGKV_DAMAGED;
    kv_take_read_error(k); /* Applying the request meets any other error again. */
    return probe_end(k) ? err : RGKV_PENDING;
}
