/* The holder's side of a move, question by question. Any member may answer any of them, also one that comes late or
 * twice: whoever asks says the round and the last row that it has. Which rows are in a round, and why that is all: copy.c.
 *
 * Format of a piece: per row le32 length and key, le32 length and value; ROW_GONE for a length: there is no such row. */
#include "base/mutant.h"
#include "kv/move/cached.h"
#include "kv/move/move.h"

#define COPY_ROUNDS_CALM 16u   /* then it is not waited any longer for a better moment */
#define COPY_ROUNDS_MAX 32u    /* then the last difference is what it is */
#define SKIPPED_ROW_BYTES_MIN 4096u /* A smaller row is sent twice, which costs less than looking for it in the record. */
#define SKIPPED_PIECES_MAX 8u       /* One piece skips at most so many times its size. */
#define GONE_DATA_ROW_BYTES 256u    /* A deleted data row takes this much more of a piece, because the destination must look it up. */

/* ---- one row ---- */

struct piece {
    struct buf *out;
    size_t before, bytes_max;
    uint64_t count, hash;      /* of its rows that are there */
    size_t skipped_bytes;
    size_t gone_data_rows;
    bool by_fingerprint;
};

/* False: it does not fit any more; the first one always does. */
static bool piece_add(struct piece *p, struct bytes key, const struct bytes *value)
{
    size_t have = p->out->len - p->before, row = PIECE_ROW_HEAD_BYTES + key.len + (value ? value->len : 0);
    if (have && have + p->gone_data_rows * GONE_DATA_ROW_BYTES + row > p->bytes_max)
        return false;
    p->gone_data_rows += !value && row_is_data(key);
    buf_put_le32(p->out, (uint32_t)key.len);
    buf_put(p->out, key);
    buf_put_le32(p->out, value ? (uint32_t)value->len : ROW_GONE);
    if (value) {
        buf_put(p->out, *value);
        p->count++;
        p->hash += copy_row_hash(p->by_fingerprint, key, *value);
    }
    return true;
}

/* ---- the rows of a round ---- */

static struct rowkey round_range(const struct kv_pull *q)
{
    return q->round ? row_changed(q->shard, q->round, BYTES_EMPTY) : row_shard_range(q->shard);
}

static struct rowkey round_from(const struct kv_pull *q)
{
    struct rowkey from = round_range(q);
    if (q->after.len == 0)
        return from;
    if (q->round)
        from = row_changed(q->shard, q->round, q->after);
    else
        memcpy(from.data, q->after.data, from.len = q->after.len);
    from.data[from.len++] = 0; /* the first key behind it */
    return from;
}

static bool add_changed(struct kv *k, struct piece *p, struct bytes changed)
{
    struct bytes key = bytes_from(changed, CHANGED_HEAD_BYTES);
    bool there = overlay_get(&k->rows, key, &k->row);
    struct bytes value = buf_bytes(&k->row);
    return piece_add(p, key, there ? &value : NULL);
}

/* This takes a scan, because a probe cannot get a row with an empty value by its key (store/rocks/read.c). */
static bool is_in_round_1(struct kv *k, uint32_t shard, struct bytes key)
{
    struct rowkey from = row_changed(shard, 1, key), to = round_from(&(struct kv_pull){.shard = shard, .round = 1, .after = key});
    struct scan s;
    scan_open_for(&s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to), 1);
    bool found = scan_next(&s);
    scan_close(&s);
    return found;
}

/* Round 1 sends the rows that have changed, so round 0 need not. Otherwise it would follow a writer that adds rows ahead of the cursor. */
static bool skips(struct kv *k, const struct kv_pull *q, struct piece *p, const struct scan *s)
{
    const struct shard *shard = &k->shards[q->shard];
    bool recorded = shard->state == KV_SERVING && shard->copying.epoch == q->epoch && shard->copying.round == 1;
    bool may = k->format >= FORMAT_PAGES && recorded && shard->copy_changed_bytes;
    if (!may || s->value.len < SKIPPED_ROW_BYTES_MIN || p->skipped_bytes >= SKIPPED_PIECES_MAX * p->bytes_max ||
        !is_in_round_1(k, q->shard, s->key))
        return false;
    p->skipped_bytes += s->value.len;
    return true;
}

/* Rows behind the cursor until bytes_max, at least one. True: there are no more. */
static bool rows_take(struct kv *k, const struct kv_pull *q, struct piece *p)
{
    struct rowkey from = round_from(q), to = rowkey_end(round_range(q));
    struct scan s;
    bool fits = true;
    const struct buf *misses = k->rows.cold;
    size_t misses_end = misses ? misses->len + COPY_MISSES_BYTES_MAX : 0;
    scan_open(&s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (fits && (!misses || misses->len < misses_end) && scan_next(&s))
        fits = q->round ? add_changed(k, p, s.key) : skips(k, q, p, &s) || piece_add(p, s.key, &s.value);
    scan_close(&s);
    return fits;
}

/* ---- may it be read ---- */

static bool cursor_sound(const struct kv_pull *q)
{
    struct rowkey range = row_shard_range(q->shard);
    return q->after.len == 0 || (q->after.len < ROW_KEY_BYTES_MAX && bytes_starts(q->after, rowkey_bytes(&range)));
}

static bool is_frozen(const struct shard *s, uint64_t epoch)
{
    bool never = MUTANT(pull_unfrozen) && s->state == KV_SERVING && s->copying.epoch == epoch;
    return (s->state == KV_FROZEN && s->epoch == epoch) || never;
}

/* Of a frozen shard one round more than there are: it says again that the one before was the last. */
static enum rgkv_err round_is_over(const struct shard *s, const struct kv_pull *q)
{
    const struct copying *g = &s->copying;
    if (q->round == 0)
        return RGKV_OK;
    if (q->round + 1 < g->round || q->round > g->round + 1)
        return RGKV_WRONG_GROUP;
    if (is_frozen(s, q->epoch))
        return g->summed ? RGKV_OK : RGKV_MOVING;
    return q->round < g->round ? RGKV_OK : RGKV_MOVING;
}

static enum rgkv_err may_pull(struct kv *k, const struct kv_pull *q)
{
    const struct shard *s = &k->shards[q->shard];
    if (!cursor_sound(q))
        return RGKV_INVALID;
    if (s->epoch > q->epoch)
        return RGKV_WRONG_GROUP;
    bool copied = s->state == KV_SERVING && s->copying.epoch == q->epoch;
    return copied || is_frozen(s, q->epoch) ? round_is_over(s, q) : RGKV_MOVING;
}

static struct kv_pulled totals(const struct kv *k, const struct shard *s)
{
    return (struct kv_pulled){.count = s->copying.count, .hash = s->copying.hash, .revision = s->revision,
                              .clock_us = kv_shard_time(k, s)};
}

/* Each round of a frozen shard ends with the row of totals.c, which is in no table here. It is small, so it goes with the last piece in any case. */
static void add_totals_row(struct kv *k, uint32_t shard, struct piece *piece, struct kv_pulled *p)
{
    struct rowkey key = row_totals(shard);
    if (totals_are_empty(&k->shards[shard].totals))
        return;
    buf_clear(&k->row);
    totals_encode(&k->shards[shard].totals, &k->row);
    struct bytes value = buf_bytes(&k->row);
    p->count++;
    p->hash += copy_row_hash(piece->by_fingerprint, rowkey_bytes(&key), value);
    piece->bytes_max = SIZE_MAX;
    if (p->done)
        piece_add(piece, rowkey_bytes(&key), &value);
}

/* The mark makes the destination sum fingerprints. The mark is encoded as a deleted row, so no total counts it, and a
 * destination without FORMAT_UPKEEP refuses the piece. */
static void add_copy_mark(uint32_t shard, struct piece *piece)
{
    struct rowkey key = row_kind(shard, ROW_COPY_MARK);
    piece_add(piece, rowkey_bytes(&key), NULL);
}

/* Of a frozen shard that fits into one piece that is all: nothing changes any more, so no round is to come, and its totals are the piece's. */
static bool is_whole(const struct shard *s, const struct kv_pull *q, const struct kv_pulled *p)
{
    return p->done && q->round == 0 && q->after.len == 0 && is_frozen(s, q->epoch);
}

enum rgkv_err kv_pull(struct kv *k, const struct kv_pull *q, struct buf *out, struct kv_pulled *ret_p)
{
    ASSERT(k->finished);
    if (q->shard >= k->nshards)
        return RGKV_INVALID;
    enum rgkv_err err = may_pull(k, q);
    if (err)
        return err;
    copy_estimate_size(k, q->shard);
    const struct shard *s = &k->shards[q->shard];
    bool last_round = is_frozen(s, q->epoch) && q->round >= s->copying.round;
    struct kv_pulled p = totals(k, s);
    struct piece piece = {.out = out, .before = out->len, .bytes_max = q->bytes_max, .by_fingerprint = s->copying.collects};
    size_t before = out->len;
    if (s->copying.collects && q->round == 0 && q->after.len == 0)
        add_copy_mark(q->shard, &piece);
    p.done = (last_round && MUTANT(last_difference_skipped)) || rows_take(k, q, &piece);
    p.last = p.done && last_round;
    if (is_frozen(s, q->epoch))
        add_totals_row(k, q->shard, &piece, &p);
    if (is_whole(s, q, &p)) {
        p.last = true;
        p.count = piece.count;
        p.hash = piece.hash;
    }
    err = kv_take_read_error(k);
    if (err) {
        out->len = before;
        return err;
    }
    *ret_p = p;
    return RGKV_OK;
}

/* ---- what comes next ---- */

static bool fits_one_piece(struct kv *k, const struct kv_pull *q)
{
    struct kv_pull all = {.shard = q->shard, .round = q->round, .bytes_max = q->bytes_max};
    struct piece piece = {.out = &k->data, .bytes_max = q->bytes_max};
    buf_clear(&k->data);
    bool fits = rows_take(k, &all, &piece);
    return kv_take_read_error(k) == RGKV_OK && fits;
}

/* Changes join the round only when they are saved, and a freeze saves them. */
static bool much_is_unsaved(struct kv *k, uint32_t shard)
{
    struct rowkey range = row_shard_range(shard);
    struct overlay_layer *changed = &k->rows.top;
    size_t bytes = 0;
    unsigned i = overlay_place(changed, rowkey_bytes(&range));
    for (; i < changed->n_rows && bytes_starts(overlay_row_key(changed->rows[i]), rowkey_bytes(&range)); i++)
        bytes += changed->rows[i]->value ? changed->rows[i]->len : 0;
    return k->format >= FORMAT_PAGES && bytes > PULL_CHUNK_BYTES;
}

/* The round under way is asked for: it ends, with the shard frozen if little is left. */
static struct kv_command round_end(struct kv *k, const struct kv_pull *q)
{
    struct kv_command c = {.kind = KV_COPY, .shard = q->shard, .epoch = q->epoch, .round = q->round + 1};
    bool calm = q->calm || q->round >= COPY_ROUNDS_CALM;
    if (q->round >= COPY_ROUNDS_MAX || (calm && !much_is_unsaved(k, q->shard) && fits_one_piece(k, q)))
        c = (struct kv_command){.kind = KV_FREEZE, .shard = q->shard, .epoch = q->epoch};
    return c;
}

/* It is read faster than a copy of it is begun. (Until the first release is gone its way is kept, for the logs that a test compares.) */
static bool is_small(struct kv *k, const struct kv_pull *q)
{
    const struct shard *s = &k->shards[q->shard];
    return k->format > FORMAT_FIRST && s->bytes + s->keys * 64 < q->bytes_max && fits_one_piece(k, q);
}

bool kv_copy_next(struct kv *k, const struct kv_pull *q, struct kv_command *ret_c, uint64_t *ret_steps)
{
    const struct shard *s = &k->shards[q->shard];
    bool frozen = s->state == KV_FROZEN && s->epoch == q->epoch;
    bool serving = s->state == KV_SERVING && s->epoch < q->epoch && s->copying.epoch <= q->epoch;
    bool begins = serving && s->copying.epoch < q->epoch, next = serving && q->round == s->copying.round;
    bool sums = (frozen || serving) && !begins && !s->copying.summed;
    if (begins && (q->round || q->after.len))
        return false; /* what it has was not recorded here: never */
    if (begins && is_small(k, q)) {
        *ret_c = (struct kv_command){.kind = KV_FREEZE, .shard = q->shard, .epoch = q->epoch};
        return true;
    }
    if (begins) {
        *ret_c = (struct kv_command){.kind = KV_COPY, .shard = q->shard, .epoch = q->epoch, .round = 1};
        return true;
    }
    if (sums) {
        bool known = copy_sum(k, q->shard, ret_c);
        *ret_steps = copy_sum_steps(&k->shards[q->shard]);
        return known;
    }
    if (next && !MUTANT(pull_unfrozen))
        *ret_c = round_end(k, q);
    return next && !MUTANT(pull_unfrozen);
}
