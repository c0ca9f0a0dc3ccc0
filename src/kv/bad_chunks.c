/* Whether a write really rewrites its chunk depends on the entries that are not applied yet (fs/value.c). So each
 * change of a part of a chunk counts. Appends, writes of whole chunks and removals read no data (P124). */
#include "kv/bad_chunks.h"

#include "kv/fs/fs.h"
#include "kv/txn/commit.h"
#include "kv/volume/batch.h"
#include "kv/volume/batch_apply.h"

#define CHUNK VALUE_CHUNK_BYTES

struct file {
    struct kv *k;
    uint32_t shard;
    const struct bad_chunks *bad;
    struct meta meta;
    uint64_t kept; /* The bytes of `meta` that the request's truncations leave. */
};

static bool generation_has_bad_row(const struct file *f, uint64_t generation, uint64_t chunk)
{
    struct rowkey from = row_data(f->shard, generation, chunk, UINT64_MAX);
    struct rowkey to = row_data(f->shard, generation, chunk + 1, UINT64_MAX);
    return f->bad->has_row(f->bad->arg, rowkey_bytes(&from), rowkey_bytes(&to));
}

/* Newer rows may hide the bad row, so a read decides. */
static bool is_unreadable(const struct file *f, uint64_t offset)
{
    const uint64_t chunk = offset / CHUNK;
    if (chunk * CHUNK >= f->kept)
        return false;
    bool has_bad_row = generation_has_bad_row(f, f->meta.generation, chunk);
    for (uint32_t i = 0; i < f->meta.n_shared; i++)
        has_bad_row |= generation_has_bad_row(f, f->meta.shared[i].generation, chunk);
    if (!has_bad_row)
        return false;
    buf_clear(&f->k->chunk);
    value_read(&f->k->rows, f->shard, &f->meta, f->meta.attr.version, chunk * CHUNK,
               MIN(f->kept - chunk * CHUNK, CHUNK), &f->k->chunk);
    return kv_take_read_error(f->k) != RGKV_OK;
}

static bool edge_is_unreadable(const struct file *f, uint64_t offset)
{
    return offset % CHUNK && is_unreadable(f, offset);
}

/* A span behind the end also touches the last chunk. */
static bool span_hits(const struct file *f, uint64_t from, uint64_t to)
{
    return edge_is_unreadable(f, MIN(from, f->kept)) || (to < f->kept && edge_is_unreadable(f, to));
}

static bool allocation_hits(const struct file *f, uint64_t from, uint64_t to)
{
    return span_hits(f, from, to) || (to > f->kept && edge_is_unreadable(f, f->kept));
}

/* A small value is read as a whole. */
static bool is_small_and_unreadable(const struct file *f)
{
    return f->kept <= VALUE_INLINE_BYTES && is_unreadable(f, 0);
}

static bool find_file(struct file *f, const struct kv_request *q)
{
    struct op o = {.k = f->k, .rows = &f->k->rows, .q = q};
    op_lookup(&o);
    bool found = op_find_file(&o, &f->meta) && f->meta.attr.type == KV_FILE;
    f->kept = found ? f->meta.attr.size : 0;
    return found;
}

static bool patch_hits(struct file *f, const struct kv_request *q)
{
    if (!find_file(f, q))
        return false;
    if (q->flags & KV_TRUNCATE)
        f->kept = MIN(f->kept, q->new_size);
    bool hits = is_small_and_unreadable(f) || (q->flags & KV_TRUNCATE && edge_is_unreadable(f, f->kept));
    if (kv_allocates(q))
        return hits || allocation_hits(f, q->span.from, q->span.to);
    for (unsigned i = 0; !hits && i < q->n_ranges; i++)
        hits = span_hits(f, q->ranges[i].offset, q->ranges[i].offset + q->ranges[i].len);
    return hits;
}

/* ---- transactions ---- */

static bool condition_hits(struct file *f, const struct kv_request *txn, const struct txn_line *l)
{
    const struct kv_request line = txn_line_request(txn, l);
    if (!find_file(f, &line) || f->kept != l->data.len)
        return false;
    for (uint64_t offset = 0; offset < f->kept; offset += CHUNK)
        if (is_unreadable(f, offset))
            return true;
    return false;
}

static bool txn_hits(struct file *f, const struct kv_request *q)
{
    struct txn_step step;
    struct kv_request txn;
    struct txn_line l;
    bool has_conditions = q->op == KV_TXN || (txn_step_parse(q->data, &step) && step.kind == TXN_PREPARE);
    if (!has_conditions || !txn_probe(f->k, q, &txn))
        return false;
    for (struct txn t = txn_of(txn.data); txn_next(&t.lines, &l);)
        if (l.shard == f->shard && l.verb == TXN_IF_VALUE && condition_hits(f, &txn, &l))
            return true;
    return false;
}

/* ---- batches ---- */

static bool change_hits(const struct file *f, const struct change *c)
{
    if (is_small_and_unreadable(f))
        return true;
    if (c->kind == CHANGE_TRUNCATE)
        return edge_is_unreadable(f, MIN(c->offset, f->kept));
    if (c->kind == CHANGE_ALLOCATE)
        return allocation_hits(f, c->offset, c->offset + c->length);
    return span_hits(f, c->offset, c->offset + c->data.len);
}

/* Counts the truncations among the batch's first `n` changes. */
static void apply_truncations(struct file *f, struct reader changes, unsigned n)
{
    for (struct change c; n-- && change_next(&changes, &c);)
        if (c.kind == CHANGE_TRUNCATE && c.ino == f->meta.attr.ino)
            f->kept = MIN(f->kept, c.offset);
}

static bool batch_hits(struct file *f, const struct op *o, struct reader changes)
{
    struct reader rest = changes;
    struct change c;
    for (unsigned n = 1; change_next(&rest, &c); n++) {
        bool changes_data = c.kind == CHANGE_WRITE || c.kind == CHANGE_TRUNCATE || c.kind == CHANGE_ALLOCATE;
        if (!changes_data || !change_find_file(o, &c, &f->meta) || f->meta.attr.type != KV_FILE)
            continue;
        f->kept = f->meta.attr.size;
        if (!change_hits(f, &c))
            continue;
        apply_truncations(f, changes, n);
        if (change_hits(f, &c))
            return true;
    }
    return false;
}

static enum rgkv_err check_batch(struct file *f, const struct kv_request *q)
{
    struct op o = {.k = f->k, .rows = &f->k->rows, .q = q};
    struct batch_reader batch;
    op_lookup(&o);
    const uint64_t ahead = batch_distance(&o, &batch);
    if (!ahead || !batch_hits(f, &o, batch.changes))
        return RGKV_OK;
    return ahead == 1 ? RGKV_DAMAGED : RGKV_BUSY;
}

enum rgkv_err kv_check_bad_chunks(struct kv *k, const struct kv_request *q, const struct bad_chunks *bad)
{
    struct rowkey from = row_kind(q->shard, ROW_DATA), to = row_kind(q->shard, ROW_DATA + 1);
    struct file f = {k, q->shard, bad};
    enum rgkv_err err = RGKV_OK;
    if (!bad->has_row(bad->arg, rowkey_bytes(&from), rowkey_bytes(&to)) || kv_serving(&k->shards[q->shard]))
        return RGKV_OK;
    if (q->op == KV_VOLUME_BATCH)
        err = check_batch(&f, q);
    else if (q->op == KV_PATCH ? patch_hits(&f, q) : kv_op_is_on(q->op, KV_ON_TXN) && txn_hits(&f, q))
        err = RGKV_DAMAGED;
    kv_take_read_error(k); /* Applying the request meets any other error again. */
    return err;
}
