/* Shards come and go. The epoch is the only fence (P17): a command whose epoch does not fit does nothing, so it may come
 * late, twice, or out of order.
 *
 *              IMPORT e > ours (from a group)                    IMPORT_END, count and hash equal
 *     NONE ──────────────────────────────▶ IMPORTING ─────────────────────────────▶ PREPARED
 *      ▲ ▲                                  │    CHUNK: rows                      ▲ │     │ ACTIVATE e = ours
 *      │ └──────── DROP e > ours ───────────┴─────────── IMPORT e > ours, from 0 ─┘ │     ▼
 *      │                        (also from PREPARED) ◀──────────────────────────────┘  SERVING ◀┐ THAW e > ours
 *      │                                                                                │        │ (also SERVING)
 *      └──────────────── DROP e ≥ ours ──────────────── FROZEN ◀── FREEZE e > ours ─────┴────────┘
 *                                                        (also FROZEN)
 *
 * While SERVING, COPY e > ours begins the copy of a move to epoch e (copy.c); what it recorded stays while FROZEN.
 *
 * After a lost majority (ctrl/recovery.h):
 *
 *     PREPARED, SERVING, FROZEN ──RECOVER──▶ SUSPENDED ──DISCARD e > ours──▶ NONE
 *     any state ──REVIVE e > ours──▶ SUSPENDED at e ──REVIVE e, until all files are renumbered──▶ PREPARED
 *
 * IMPORT with a higher epoch is taken in every state but SERVING and SUSPENDED. It and DROP clear the shard's whole range themselves
 * (P10). A frozen shard's clock stands (P9); ACTIVATE and THAW let it go on from there (P18). */
#include "base/history_id.h"
#include "base/mutant.h"
#include "kv/expiry/lifetimes.h"
#include "kv/fs/forest.h"
#include "kv/move/move.h"
#include "kv/pin/pins.h"
#include "kv/snapshot/keep.h"
#include "kv/txn/parts.h"
#include "kv/usage/usage.h"
#include "kv/watch/history.h"
#include "rows/extent.h"

void shard_load(struct kv *k, uint32_t shard, struct scan *s)
{
    gc_find_due(k, shard, s);
    intents_find(k, shard, s);
    txn_parts_load(k, shard, s);
    redirects_find(k, shard, s);
    usage_load(k, shard, s);
    uploads_load(k, shard, s);
    locks_load(k, shard, s);
    lifetimes_load(k, shard, s);
    pins_load(k, shard, s);
    pin_changes_note_all(k);
    catalog_load(k, shard, s);
    watch_history_load(k, shard, s);
}

static void shard_reload(struct kv *k, uint32_t shard)
{
    struct rowkey from = row_shard_range(shard), to = rowkey_end(from);
    struct scan s;
    scan_open(&s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    shard_load(k, shard, &s);
    scan_close(&s);
    chunk_counts_forget(&k->rows);
}

const char *kv_shard_state_name(enum kv_shard_state s)
{
    switch (s) {
    case KV_NONE:
        return "none";
    case KV_IMPORTING:
        return "importing";
    case KV_PREPARED:
        return "prepared";
    case KV_SERVING:
        return "serving";
    case KV_FROZEN:
        return "frozen";
    case KV_SUSPENDED:
        return "suspended";
    }
    return "?";
}

static void shard_unload(struct kv *k, uint32_t shard)
{
    intents_forget_shard(k, shard);
    txn_parts_forget_shard(k->txns, shard);
    locks_forget_shard(k->locks, shard);
    lifetimes_forget_shard(k->lifetimes, shard);
    pins_forget_shard(k->pins, shard);
    catalog_forget_shard(k->catalog, shard);
    watch_history_forget(k, shard);
    open_uploads_forget_shard(k, shard);
    forest_clear(&k->forests[shard]);
    k->shards[shard].has_redirects = false;
}

static void shard_clear(struct kv *k, uint32_t shard)
{
    struct shard *s = &k->shards[shard];
    struct rowkey from = row_shard_range(shard), to = rowkey_end(from);
    if (!MUTANT(import_uncleared))
        overlay_delete_range(&k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    trim_note(k, shard, s->bytes);
    copy_end(k, shard);
    shard_unload(k, shard);
    s->totals = (struct shard_totals){0};
    s->from = s->clock_us = s->offset_us = s->revision = s->keys = s->bytes = s->sessions = 0;
    s->import_round = s->import_rows = s->import_hash = s->import_bytes = 0;
    s->import_is_marked = false;
    s->due_us = UINT64_MAX;
    buf_clear(&s->cursor);
}

static void shard_enter(struct kv *k, uint32_t shard, enum kv_shard_state state, uint64_t epoch)
{
    struct shard *s = &k->shards[shard];
    s->state = state;
    s->epoch = epoch;
    k->catalog->sums_valid = false;
    kv_shard_changed(k, shard);
}

static enum rgkv_err shard_import(struct kv *k, const struct kv_command *c)
{
    struct shard *s = &k->shards[c->shard];
    if (c->epoch <= s->epoch || s->state == KV_SERVING || s->state == KV_SUSPENDED)
        return RGKV_STALE;
    shard_clear(k, c->shard);
    s->from = c->from;
    if (c->from == 0)
        life_begin_empty(k, c->shard, c->epoch);
    shard_enter(k, c->shard, c->from ? KV_IMPORTING : KV_PREPARED, c->epoch);
    return RGKV_OK;
}

/* ---- rows of an image ---- */

struct image_row {
    struct bytes key, value;
    bool gone;                 /* deleted since the last round */
};

static bool row_next(struct reader *r, struct image_row *ret_row)
{
    if (!r->ok || !r->rest.len)
        return false;
    struct image_row row = {0};
    row.key = read_bytes(r, read_le32(r));
    uint32_t len = read_le32(r);
    row.gone = len == ROW_GONE;
    row.value = read_bytes(r, row.gone ? 0 : len);
    *ret_row = row;
    return r->ok;
}

static bool is_copy_mark(const struct kv *k, const struct kv_command *c, const struct image_row *row)
{
    if (!row->gone || c->round || k->format < FORMAT_UPKEEP)
        return false;
    struct rowkey mark = row_kind(c->shard, ROW_COPY_MARK);
    return bytes_eq(row->key, rowkey_bytes(&mark));
}

struct bytes kv_piece_cursor(struct bytes rows, struct bytes after)
{
    struct reader r = reader_of(rows);
    struct image_row row;
    while (row_next(&r, &row) && row.key.len <= ROW_KEY_BYTES_MAX)
        after = row.key;
    return after;
}

static bool image_row_valid(struct kv *k, uint32_t shard, uint64_t round, const struct image_row *row)
{
    struct rowkey range = row_shard_range(shard);
    if (!row->gone)
        return row_valid(k->format, shard, k->nshards, row->key, row->value, &k->import_scratch);
    return round && row->key.len <= ROW_KEY_BYTES_MAX && row->key.len > range.len && bytes_starts(row->key, rowkey_bytes(&range));
}

static bool rows_valid(struct kv *k, const struct kv_command *c)
{
    struct reader r = reader_of(c->rows);
    struct bytes last = c->after;
    struct image_row row;
    while (row_next(&r, &row)) {
        if (bytes_cmp(row.key, last) <= 0 || !(is_copy_mark(k, c, &row) || image_row_valid(k, c->shard, c->round, &row)))
            return false;
        last = row.key;
    }
    return r.ok;
}

bool kv_takes_rows(struct kv *k, const struct kv_command *chunk) { return k->format == FORMAT_NEWEST || rows_valid(k, chunk); }

/* One more row of the image, or with -1 one less. */
static void row_count(struct shard *s, struct bytes key, struct bytes value, uint64_t n)
{
    struct kv_attr a;
    s->import_rows += n;
    s->import_hash += n * copy_row_hash(s->import_is_marked, key, value);
    if (key.data[2] == ROW_SESSION)
        s->sessions += n;
    if (key.data[2] != ROW_META || !attr_decode(value, &a))
        return;
    s->keys += a.alias ? 0 : n;
    s->bytes += n * kv_attr_allocated(&a);
}

static void row_write(struct kv *k, const struct image_row *row)
{
    if (row->gone) {
        overlay_delete(&k->rows, row->key);
        return;
    }
    if (MUTANT(dedup_not_moved) && row->key.data[2] == ROW_SESSION)
        return;
    if (MUTANT(rowsleft) && (row->key.data[2] == ROW_LOCK_SESSION || row->key.data[2] == ROW_CLAIM))
        return;
    if (MUTANT(moveforgets) && row->key.data[2] == ROW_FS_SNAPSHOT)
        return;
    uint8_t *to = overlay_put(&k->rows, row->key, row->value.len);
    if (row->value.len)
        memcpy(to, row->value.data, row->value.len);
}

/* Reads the row that arrived under this key in an earlier round into k->row. False: there is none. */
static bool get_replaced(struct kv *k, const struct shard *s, struct bytes key)
{
    return (s->import_is_marked ? overlay_get_unresolved : overlay_get)(&k->rows, key, &k->row);
}

void shard_probe_chunk(struct kv *k, const struct kv_command *c)
{
    struct reader r = reader_of(c->rows);
    struct image_row row;
    while (c->round && c->shard < k->nshards && row_next(&r, &row))
        if (extent_key_fits(row.key))
            get_replaced(k, &k->shards[c->shard], row.key);
}

/* In round 0 every row is new. */
static void row_import(struct kv *k, struct shard *s, const struct image_row *row)
{
    if (s->import_round && get_replaced(k, s, row->key))
        row_count(s, row->key, buf_bytes(&k->row), (uint64_t)-1);
    if (!row->gone)
        row_count(s, row->key, row->value, 1);
    row_write(k, row);
    buf_set(&s->cursor, row->key);
}

static enum rgkv_err shard_chunk(struct kv *k, const struct kv_command *c)
{
    struct shard *s = &k->shards[c->shard];
    bool here = c->round == s->import_round && bytes_eq(c->after, buf_bytes(&s->cursor));
    if (s->state != KV_IMPORTING || c->epoch != s->epoch || !(here || MUTANT(chunk_twice)))
        return RGKV_STALE;
    if (!rows_valid(k, c))
        return RGKV_INVALID;
    struct reader r = reader_of(c->rows);
    struct image_row row;
    while (row_next(&r, &row)) {
        s->import_is_marked |= is_copy_mark(k, c, &row);
        row_import(k, s, &row);
    }
    if (c->done) {
        s->import_round++;
        buf_clear(&s->cursor);
    }
    s->import_steps++;
    s->import_bytes += c->rows.len;
    kv_shard_changed(k, c->shard);
    return RGKV_OK;
}

static bool totals_equal(const struct shard *s, const struct kv_command *c)
{
    bool unchecked = MUTANT(chunk_lost) || MUTANT(chunk_twice) || MUTANT(change_unrecorded) || MUTANT(deletion_unrecorded) ||
                     MUTANT(last_difference_skipped) || MUTANT(pull_unfrozen);
    return (c->count == s->import_rows && c->hash == s->import_hash) || unchecked;
}

static void totals_import(struct kv *k, uint32_t shard)
{
    struct rowkey key = row_totals(shard);
    if (k->format < FORMAT_INODES || !overlay_get(&k->rows, rowkey_bytes(&key), &k->row))
        return;
    struct reader r = reader_of(buf_bytes(&k->row));
    if (!MUTANT(counters_not_moved))
        totals_decode(&r, &k->shards[shard].totals);
    overlay_delete(&k->rows, rowkey_bytes(&key));
}

static enum rgkv_err shard_import_end(struct kv *k, const struct kv_command *c)
{
    struct shard *s = &k->shards[c->shard];
    if (s->state != KV_IMPORTING || c->epoch != s->epoch || c->round != s->import_round || s->cursor.len)
        return RGKV_STALE;
    if (!totals_equal(s, c))
        return RGKV_DAMAGED;
    s->revision = MUTANT(revision_not_moved) ? 0 : c->revision;
    s->clock_us = c->clock_us;
    totals_import(k, c->shard);
    shard_enter(k, c->shard, KV_PREPARED, c->epoch);
    return RGKV_OK;
}

/* ---- serving and not ---- */

static void clock_start(struct kv *k, struct shard *s) { s->offset_us = MUTANT(clock_restarts) ? 0 : s->clock_us - k->time_us; }

static enum rgkv_err shard_freeze(struct kv *k, const struct kv_command *c)
{
    struct shard *s = &k->shards[c->shard];
    if ((s->state != KV_SERVING && s->state != KV_FROZEN) || c->epoch <= s->epoch || c->epoch < s->copying.epoch)
        return RGKV_STALE;
    s->clock_us = kv_shard_time(k, s);
    if (s->copying.epoch != c->epoch)
        copy_begin(k, c->shard, c->epoch);
    shard_enter(k, c->shard, KV_FROZEN, c->epoch);
    return RGKV_OK;
}

static enum rgkv_err shard_activate(struct kv *k, const struct kv_command *c)
{
    struct shard *s = &k->shards[c->shard];
    if (s->state != KV_PREPARED || c->epoch != s->epoch)
        return RGKV_STALE;
    clock_start(k, s);
    s->from = s->import_round = s->import_rows = s->import_hash = 0;
    s->import_is_marked = false;
    shard_reload(k, c->shard);
    shard_enter(k, c->shard, KV_SERVING, c->epoch);
    index_backfill_begin(k, c->shard, false);
    usage_count_begin(k, c->shard);
    redirects_announce(k, c->shard);
    return RGKV_OK;
}

static enum rgkv_err shard_thaw(struct kv *k, const struct kv_command *c)
{
    struct shard *s = &k->shards[c->shard];
    if ((s->state != KV_SERVING && s->state != KV_FROZEN) || (c->epoch <= s->epoch && !MUTANT(thaw_stale)))
        return RGKV_STALE;
    if (s->state == KV_FROZEN)
        clock_start(k, s);
    if (s->copying.epoch <= c->epoch)
        copy_end(k, c->shard);
    shard_enter(k, c->shard, KV_SERVING, c->epoch);
    index_backfill_begin(k, c->shard, false);
    usage_count_begin(k, c->shard);
    redirects_announce(k, c->shard);
    return RGKV_OK;
}

static bool may_drop(const struct shard *s, uint64_t epoch)
{
    switch (s->state) {
    case KV_FROZEN:
        return epoch >= s->epoch || MUTANT(drop_stale);
    case KV_IMPORTING:
    case KV_PREPARED:
        return epoch > s->epoch;
    case KV_SERVING:
        return MUTANT(drop_stale);
    case KV_NONE:
    case KV_SUSPENDED:
        break;
    }
    return false;
}

static enum rgkv_err shard_drop(struct kv *k, const struct kv_command *c)
{
    if (!may_drop(&k->shards[c->shard], c->epoch))
        return RGKV_STALE;
    shard_clear(k, c->shard);
    shard_enter(k, c->shard, KV_NONE, c->epoch);
    return RGKV_OK;
}

/* ---- after a lost majority ---- */

static bool is_whole(const struct shard *s) { return s->state != KV_NONE && s->state != KV_IMPORTING; }

static void shard_suspend(struct kv *k, uint32_t shard, uint64_t epoch)
{
    struct shard *s = &k->shards[shard];
    if (s->state == KV_PREPARED)
        shard_reload(k, shard);
    s->clock_us = kv_shard_time(k, s);
    copy_end(k, shard);
    shard_enter(k, shard, KV_SUSPENDED, epoch);
}

/* A frozen copy gets the epoch before its move, because the destination may have served the shard at that of the move.
 * An import must not end, for the same reason. */
enum rgkv_err shards_suspend(struct kv *k, uint64_t recovery_id)
{
    if (k->format < FORMAT_RECOVERY)
        return RGKV_INVALID;
    /* The node may have chosen the id before it had applied an earlier recovery in its log. */
    if (history_is_random(recovery_id) && recovery_id <= k->recovery_id)
        recovery_id = history_next(k->recovery_id, 0, (uint32_t)recovery_id);
    k->recovery_id = MAX(recovery_id, k->recovery_id + 1);
    k->time_dirty = true;
    for (uint32_t i = 0; i < k->nshards; i++) {
        struct shard *s = &k->shards[i];
        if (is_whole(s)) {
            shard_suspend(k, i, s->epoch - (s->state == KV_FROZEN));
        } else if (s->state == KV_IMPORTING) {
            shard_clear(k, i);
            shard_enter(k, i, KV_NONE, s->epoch);
        }
    }
    return RGKV_OK;
}

static enum rgkv_err shard_revive(struct kv *k, const struct kv_command *c)
{
    struct shard *s = &k->shards[c->shard];
    if (k->format < FORMAT_RECOVERY)
        return RGKV_INVALID;
    if (!is_whole(s))
        return shard_import(k, &(struct kv_command){.shard = c->shard, .epoch = c->epoch});
    if (c->epoch > s->epoch) {
        const uint64_t parent_epoch = s->epoch - (s->state == KV_FROZEN);
        shard_suspend(k, c->shard, c->epoch);
        buf_clear(&s->cursor);
        life_begin_revived(k, c->shard, c->epoch, parent_epoch);
    }
    if (s->state != KV_SUSPENDED || c->epoch != s->epoch)
        return RGKV_STALE;
    kv_shard_changed(k, c->shard);
    if (c->renumber && !MUTANT(lost_numbers_twice) && !renumber_some(k, c->shard))
        return RGKV_OK;
    buf_clear(&s->cursor);
    shard_unload(k, c->shard);
    shard_enter(k, c->shard, KV_PREPARED, c->epoch);
    return RGKV_OK;
}

/* The epoch stays, because the shard may be about to arrive at the command's. */
static enum rgkv_err shard_discard(struct kv *k, const struct kv_command *c)
{
    const struct shard *s = &k->shards[c->shard];
    if (s->state != KV_SUSPENDED || c->epoch <= s->epoch)
        return RGKV_STALE;
    shard_clear(k, c->shard);
    shard_enter(k, c->shard, KV_NONE, s->epoch);
    return RGKV_OK;
}

enum rgkv_err shard_command(struct kv *k, const struct kv_command *c)
{
    if (c->shard >= k->nshards || c->epoch == 0)
        return RGKV_INVALID;
    switch (c->kind) {
    case KV_IMPORT:
        return shard_import(k, c);
    case KV_CHUNK:
        return shard_chunk(k, c);
    case KV_IMPORT_END:
        return shard_import_end(k, c);
    case KV_FREEZE:
        return shard_freeze(k, c);
    case KV_ACTIVATE:
        return shard_activate(k, c);
    case KV_THAW:
        return shard_thaw(k, c);
    case KV_DROP:
        return shard_drop(k, c);
    case KV_COPY:
    case KV_COPY_SUM:
        return copy_command(k, c);
    case KV_REVIVE:
        return shard_revive(k, c);
    case KV_DISCARD:
        return shard_discard(k, c);
    case KV_RECOVER:
    case KV_ANNOUNCE:
    case KV_REQUEST:
    case KV_CLOCK:
    case KV_FORMAT:
    case KV_LEASE_HOLDER:
    case KV_BARRIER:
    case KV_DROP_SNAPSHOT:
    case KV_VERIFY:
    case KV_SILENCES:
    case KV_EVICT:
        break;
    }
    return RGKV_INVALID;
}
