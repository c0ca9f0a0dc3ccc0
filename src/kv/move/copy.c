/* A shard is copied while it is served (P16): copy first, freeze last.
 *
 *     KV_COPY e, round 1     from here on each row that changes leaves a row `changed` of round 1
 *       destination          reads all rows, as each is when it is read: round 0
 *     KV_COPY e, round 2     changes are recorded in round 2; round 1 is over and what it names is read: again as it is now
 *       …                    each round is shorter than the one before, until one fits into a single piece and the
 *                            one before took little time (else nobody knows how long the next thing takes):
 *     KV_FREEZE e            the round under way is the last; nothing changes any more
 *       destination          reads it, compares totals, is prepared
 *
 * Why that is enough: a row that differs at the destination from what it is here changed after it was read, so a round
 * that is still to be read names it. When the shard is frozen and the last round was read there is no such round. No
 * snapshot is needed for that, and nothing of it is only in memory: any leader, here or there, goes on where the last one was.
 * Round r and what it names stay until r + 2 begins. Rounds get shorter because the leader slows writers that would outrun the copy
 * (node/cross/throttle.h).
 *
 * What is recorded is found where rows are saved and not where rows are changed, so no operation can forget it.
 * No range of rows ever goes: the collector deletes row by row (gc_stepwise.h), or not at all if the copy began before FORMAT_UPKEEP.
 *
 * A shard that fits into a single piece is frozen at once: to read it takes no longer than to begin a copy.
 *
 * Totals: count and sum of hashes over all rows. A change subtracts what the row was and adds what it is now, so what is
 * needed besides is the sum at the beginning. The leader counts the rows in steps, takes off what each row had changed by before it was
 * counted, and logs the rest (KV_COPY_SUM). A freeze without a copy before it begins one: then all is read while frozen. */
#include "base/mutant.h"
#include "kv/move/cached.h"
#include "kv/move/move.h"
#include "kv/move/size.h"
#include "rows/extent.h"

#define SUM_STEP_ROWS 8192u
#define RECORDED_AT_ONCE 512u

struct row_sum {
    uint64_t count, hash;
};

struct copy_scan {
    struct buf next; /* The rows before this key are counted. */
    struct row_sum sum;
    uint64_t steps, bytes;
    bool by_fingerprint;
};

static void copy_scan_free(struct shard *s)
{
    if (s->scan)
        buf_release(&s->scan->next);
    mem_free(s->scan);
    s->scan = NULL;
}

/* ---- the record ---- */

static void changed_forget(struct kv *k, struct rowkey range)
{
    struct rowkey to = rowkey_end(range);
    overlay_delete_range(&k->rows, rowkey_bytes(&range), rowkey_bytes(&to));
}

void copy_end(struct kv *k, uint32_t shard)
{
    struct shard *s = &k->shards[shard];
    if (!s->copying.epoch)
        return;
    changed_forget(k, row_changed(shard, 0, BYTES_EMPTY));
    copy_scan_free(s);
    s->copying = (struct copying){0};
    s->copy_counted_bytes = s->copy_changed_bytes = s->copy_freed_bytes = 0;
    k->n_copying--;
    kv_shard_changed(k, shard);
}

void copy_begin(struct kv *k, uint32_t shard, uint64_t epoch)
{
    copy_end(k, shard);
    k->shards[shard].copying = (struct copying){.epoch = epoch, .round = 1};
    k->n_copying++;
    kv_shard_changed(k, shard);
}

static enum rgkv_err next_round(struct kv *k, const struct kv_command *c)
{
    struct copying *g = &k->shards[c->shard].copying;
    if (c->epoch != g->epoch || c->round != g->round + 1)
        return RGKV_STALE;
    if (g->round > 1)
        changed_forget(k, row_changed(c->shard, g->round - 1, BYTES_EMPTY));
    g->round++;
    kv_shard_changed(k, c->shard);
    return RGKV_OK;
}

static enum rgkv_err summed(struct kv *k, const struct kv_command *c)
{
    struct shard *s = &k->shards[c->shard];
    if (c->epoch != s->copying.epoch || s->copying.summed)
        return RGKV_STALE;
    s->copying.summed = true;
    s->copying.count += c->count;
    s->copying.hash += c->hash;
    copy_scan_free(s);
    kv_shard_changed(k, c->shard);
    return RGKV_OK;
}

enum rgkv_err copy_command(struct kv *k, const struct kv_command *c)
{
    struct shard *s = &k->shards[c->shard];
    if (c->kind == KV_COPY_SUM)
        return summed(k, c);
    if (s->state != KV_SERVING || c->epoch <= s->epoch || c->epoch < s->copying.epoch)
        return RGKV_STALE;
    if (c->epoch == s->copying.epoch || c->round != 1)
        return next_round(k, c);
    copy_begin(k, c->shard, c->epoch);
    s->copying.collects = k->format >= FORMAT_UPKEEP;
    return RGKV_OK;
}

uint64_t copy_row_hash(bool by_fingerprint, struct bytes key, struct bytes value)
{
    uint8_t room[ROW_FINGERPRINT_BYTES];
    return hash64_seeded(by_fingerprint ? row_fingerprint(key, value, room) : value, hash64(key));
}

static void record_row(struct kv *k, uint32_t shard, const struct overlay_row *r)
{
    struct copying *g = &k->shards[shard].copying;
    struct bytes key = overlay_row_key(r);
    struct copy_scan *scan = k->shards[shard].scan;
    struct row_sum change = {0};
    if (r->value)
        change = (struct row_sum){1, copy_row_hash(g->collects, key, bytes_of(r->value, r->len))};
    if (overlay_below(&k->rows, key, g->collects, &k->row)) {
        change.count--;
        change.hash -= copy_row_hash(g->collects, key, buf_bytes(&k->row));
        size_t freed_bytes = PIECE_ROW_HEAD_BYTES + key.len + row_summary_of(key, buf_bytes(&k->row)).len;
        k->shards[shard].copy_freed_bytes += freed_bytes;
    }
    g->count += change.count;
    g->hash += change.hash;
    if (scan && bytes_cmp(key, buf_bytes(&scan->next)) >= 0) { /* The scan will count the changed row. */
        scan->sum.count -= change.count;
        scan->sum.hash -= change.hash;
    }
    if (r->value || !row_is_data(key)) /* The collector's work must not throttle the writers. */
        k->shards[shard].copy_changed_bytes += PIECE_ROW_HEAD_BYTES + key.len + (r->value ? r->len : 0);
    if (!MUTANT(change_unrecorded) && (r->value || !MUTANT(deletion_unrecorded)))
        row_put(k, row_changed(shard, g->round, key), 0);
}

/* The rows that this adds are listed behind all others. */
static void record_shard(struct kv *k, uint32_t shard)
{
    struct rowkey range = row_shard_range(shard);
    struct overlay_layer *changed = &k->rows.top;
    unsigned i = overlay_place(changed, rowkey_bytes(&range));
    for (; i < changed->n_rows && bytes_starts(overlay_row_key(changed->rows[i]), rowkey_bytes(&range)); i++) {
        record_row(k, shard, changed->rows[i]);
        kv_shard_changed(k, shard);
    }
}

void copy_record(struct kv *k)
{
    for (uint32_t s = 0; k->n_copying && s < k->nshards; s++)
        if (k->shards[s].copying.epoch)
            record_shard(k, s);
}

static void probe_shard(struct kv *k, uint32_t shard, size_t misses_end)
{
    struct rowkey from = row_shard_range(shard), to = rowkey_end(from);
    struct overlay_layer *changed = &k->rows.top;
    unsigned end = overlay_place(changed, rowkey_bytes(&to));
    for (unsigned i = overlay_place(changed, rowkey_bytes(&from)); i < end && k->rows.cold->len < misses_end; i++)
        overlay_below(&k->rows, overlay_row_key(changed->rows[i]), k->shards[shard].copying.collects, &k->row);
}

void copy_probe_record(struct kv *k)
{
    size_t misses_end = k->rows.cold->len + COPY_MISSES_BYTES_MAX;
    for (uint32_t s = 0; k->n_copying && s < k->nshards; s++)
        if (k->shards[s].copying.epoch)
            probe_shard(k, s, misses_end);
}

/* What a save records belongs to one round, and what a round begins with is equal on all replicas, whenever they save. */
bool copy_waits(struct kv *k, const struct kv_command *c)
{
    bool begins_round = c->kind == KV_COPY || c->kind == KV_FREEZE;
    struct rowkey shard = row_shard_range(c->shard);
    return begins_round && overlay_changed(&k->rows, rowkey_bytes(&shard));
}

/* For each row the loop looks up what the table has. */
bool copy_full(const struct kv *k) { return k->n_copying && k->rows.top.n_rows >= RECORDED_AT_ONCE; }

/* ---- the sum ---- */

void copy_release(struct kv *k)
{
    for (uint32_t s = 0; s < k->nshards; s++)
        copy_scan_free(&k->shards[s]);
}

static struct copy_scan *scan_new(const struct copying *g, struct bytes from)
{
    struct copy_scan *scan = mem_alloc(sizeof(*scan));
    *scan = (struct copy_scan){.sum = {-g->count, -g->hash}, .by_fingerprint = g->collects};
    buf_put(&scan->next, from);
    return scan;
}

/* A step ends before the last row that one prefetch of `rest` reads, so the step touches no other block. */
static enum rgkv_err find_step_end(struct overlay *o, const struct cold_range *rest, struct buf *end)
{
    struct table *t = rest->unresolved ? table_unresolved(o->table) : o->table;
    const struct table_ops *ops = t->ops;
    struct table_iter *i = o->cold ? ops->iter_now(t, rest->from, rest->to) : table_iter(t, NULL, rest->from, rest->to);
    buf_set(end, rest->to);
    for (size_t rows = 1, bytes = 0; ops->iter_next(i); rows++) {
        bytes += ops->iter_value(i).len;
        if (rows == rest->rows || (rows > 1 && bytes >= COLD_RANGE_BYTES_MAX)) {
            buf_set(end, ops->iter_key(i));
            break;
        }
    }
    enum rgkv_err err = ops->iter_error(i);
    ops->iter_free(i);
    if (err == RGKV_PENDING)
        overlay_read_ended(o, err, rest);
    return err;
}

static void count_row(struct copy_scan *scan, struct bytes key, struct bytes value)
{
    scan->sum.count++;
    scan->sum.hash += copy_row_hash(scan->by_fingerprint, key, value);
    scan->steps++;
    scan->bytes += PIECE_ROW_HEAD_BYTES + key.len + row_summary_of(key, value).len;
}

static bool is_being_saved(struct overlay *o, struct bytes key)
{
    unsigned at = overlay_place(&o->under, key);
    return at < o->under.n_rows && bytes_eq(overlay_row_key(o->under.rows[at]), key);
}

/* Counts the rows as they were last recorded. The rows of a running save come from memory: the table may not have them yet. */
static enum rgkv_err count_rows(struct overlay *o, struct copy_scan *scan, struct bytes to)
{
    struct table *t = scan->by_fingerprint ? table_unresolved(o->table) : o->table;
    const struct table_ops *ops = t->ops;
    const struct bytes from = buf_bytes(&scan->next);
    struct table_iter *i = ops->iter_cached ? ops->iter_cached(t, from, to) : table_iter(t, NULL, from, to);
    while (ops->iter_next(i))
        if (!is_being_saved(o, ops->iter_key(i)))
            count_row(scan, ops->iter_key(i), ops->iter_value(i));
    enum rgkv_err err = ops->iter_error(i);
    ops->iter_free(i);
    for (unsigned at = overlay_place(&o->under, from), end = overlay_place(&o->under, to); at < end; at++) {
        const struct overlay_row *r = o->under.rows[at];
        if (r->value)
            count_row(scan, overlay_row_key(r), bytes_of(r->value, r->len));
    }
    return err;
}

/* After a miss or an error the scan is unchanged, so the next call repeats the step. */
static void count_step(struct overlay *o, struct copy_scan *scan, struct bytes to)
{
    const struct cold_range rest = {buf_bytes(&scan->next), to, SUM_STEP_ROWS, .unresolved = scan->by_fingerprint};
    struct copy_scan after = *scan;
    struct buf end = {0};
    if (!bytes_eq(rest.from, to) && !find_step_end(o, &rest, &end) && !count_rows(o, &after, buf_bytes(&end))) {
        *scan = after;
        buf_set(&scan->next, buf_bytes(&end));
    }
    buf_release(&end);
}

bool copy_sum(struct kv *k, uint32_t shard, struct kv_command *ret_c)
{
    struct rowkey from = row_shard_range(shard), to = rowkey_end(from);
    struct shard *s = &k->shards[shard];
    if (!s->scan && k->rows.frozen)
        return false; /* A save from before the copy may still delete ranges of the table. */
    if (!s->scan)
        s->scan = scan_new(&s->copying, rowkey_bytes(&from));
    count_step(&k->rows, s->scan, rowkey_bytes(&to));
    s->copy_counted_bytes = s->scan->bytes;
    if (!bytes_eq(buf_bytes(&s->scan->next), rowkey_bytes(&to)))
        return false;
    *ret_c = (struct kv_command){.kind = KV_COPY_SUM, .shard = shard, .epoch = s->copying.epoch, .count = s->scan->sum.count, .hash = s->scan->sum.hash};
    return true;
}

void copy_estimate_size(struct kv *k, uint32_t shard)
{
    struct shard *s = &k->shards[shard];
    if (!s->copying.summed || s->copy_counted_bytes)
        return;
    struct rowkey from = row_shard_range(shard), to = rowkey_end(from);
    uint64_t bytes = k->rows.table->ops->range_bytes(k->rows.table, rowkey_bytes(&from), rowkey_bytes(&to));
    s->copy_counted_bytes = MAX(bytes, 1);
}

uint64_t copy_sum_steps(const struct shard *s) { return s->scan ? s->scan->steps : 0; }

struct kv_copy_size kv_copy_size(const struct kv *k, uint32_t shard)
{
    const struct shard *s = &k->shards[shard];
    return (struct kv_copy_size){s->copy_counted_bytes, s->copy_changed_bytes, s->copy_freed_bytes};
}
