/* A run must end beside a writer that is faster than the run. So *late* rows (ctrl/verify/cursor.h) are left to the
 * next run, as if one snapshot covered the whole shard. The data of late files is skipped with one seek. Other late
 * rows lie between old ones: they are digested, but their extents are not read, and the rate does not delay them. */
#include "node/verify/digest.h"

#include "kv/kv.h"
#include "rows/extent.h"

#define SHARD_KEY_BYTES 2u
#define LATE_ROW_DIVISOR 16u         /* A late row takes this part of its length from the budget. */
#define SCRUB_FILES_BYTES (4u << 20) /* Each scrub of the files seeks in every level, so small ranges are joined. */
#define PROBE_KEY_BYTES EXTENT_KEY_BYTES_MAX

struct digest *digest_new(struct table *t)
{
    struct digest *d = mem_zalloc(sizeof(*d));
    d->table = t;
    d->snapshot = table_snapshot(t);
    d->plain_snapshot = table_snapshot(table_unresolved(t));
    return d;
}

void digest_release_extents(struct digest *d)
{
    if (d->snapshot)
        table_snapshot_free(d->table, d->snapshot);
    d->snapshot = NULL;
}

void digest_free(struct digest *d)
{
    if (!d)
        return;
    digest_release_extents(d);
    table_snapshot_free(table_unresolved(d->table), d->plain_snapshot);
    buf_release(&d->next);
    buf_release(&d->unscrubbed);
    mem_free(d);
}

/* ---- one step ---- */

struct step {
    struct digest *d;
    const struct digest_disk *disk;
    struct table *table; /* With `snapshot`: where the rows are read. */
    const struct table_snapshot *snapshot;
    uint64_t limit;          /* Of d->bytes. */
    struct buf first_extent; /* The first key with an extent that is not scrubbed yet, or empty. */
    enum rgkv_err err;
    struct buf *why;
};

static uint32_t current_shard(const struct digest *d) { return d->check.first + d->end.shards; }
static bool continues_shard(const struct digest *d) { return d->check.from.len && !d->end.shards; }

static void note_error(struct step *s, enum rgkv_err err)
{
    if (err && s->err != RGKV_DAMAGED)
        s->err = err;
}

static void give_up(struct step *s, enum rgkv_err err)
{
    note_error(s, err);
    s->d->is_stuck = true;
    s->d->stage = DIGEST_ENDED;
}

/* ---- scrubs, up to d->next. Only the first error of a step leaves its sentence. ---- */

static void scrub(struct step *s, digest_scrub *how, struct bytes from, struct bytes to)
{
    if (how && bytes_cmp(from, to) < 0)
        note_error(s, how(s->d, from, to, s->why && !s->why->len ? s->why : NULL));
}

static void scrub_extents(struct step *s)
{
    if (s->first_extent.len)
        scrub(s, s->disk->scrub_extents, buf_bytes(&s->first_extent), buf_bytes(&s->d->next));
    buf_clear(&s->first_extent);
}

static void scrub_files(struct step *s)
{
    struct digest *d = s->d;
    scrub(s, s->disk->scrub_files, buf_bytes(&d->unscrubbed), buf_bytes(&d->next));
    buf_set(&d->unscrubbed, buf_bytes(&d->next));
    d->unscrubbed_bytes = 0;
}

/* ---- damaged blocks ---- */

static bool is_readable_from(const struct step *s, struct bytes from, struct bytes to)
{
    const struct table_ops *ops = s->table->ops;
    struct table_iter *i = table_iter(s->table, s->snapshot, from, to);
    bool is_readable = ops->iter_next(i) || !ops->iter_error(i);
    ops->iter_free(i);
    return is_readable;
}

static void pad_like_probe(struct buf *key)
{
    while (key->len < PROBE_KEY_BYTES)
        buf_put_u8(key, 0);
}

/* An iterator cannot step over a damaged block. So a binary search, bit by bit, finds the block's last key. */
static void skip_damage(struct step *s, struct bytes shard_end)
{
    struct rowkey last = row_shard_range(current_shard(s->d));
    pad_like_probe(&s->d->next);
    memset(last.data + last.len, 0, PROBE_KEY_BYTES - last.len);
    last.len = PROBE_KEY_BYTES;
    for (unsigned bit = SHARD_KEY_BYTES * 8; bit < PROBE_KEY_BYTES * 8; bit++) {
        uint8_t mask = 0x80u >> bit % 8;
        last.data[bit / 8] |= mask;
        if (bytes_cmp(rowkey_bytes(&last), buf_bytes(&s->d->next)) > 0 &&
            is_readable_from(s, rowkey_bytes(&last), shard_end))
            last.data[bit / 8] ^= mask;
    }
    struct rowkey behind = rowkey_end(last);
    note_error(s, RGKV_DAMAGED);
    buf_set(&s->d->next, rowkey_bytes(&behind));
    pad_like_probe(&s->d->next);
}

/* ---- rows ---- */

static bool is_late(const struct digest *d, struct bytes key, struct bytes stored)
{
    struct data_id id;
    struct meta m;
    if (!continues_shard(d) || !d->check.from.horizon || key.len <= SHARD_KEY_BYTES)
        return false;
    if (key.data[SHARD_KEY_BYTES] == ROW_META)
        return meta_decode(stored, &m) && m.attr.version > d->check.from.horizon;
    return extent_key_fits(key) && row_data_id(key, &id) && id.revision > d->check.from.horizon;
}

/* A generation is the revision that began the file's data, so all further data rows of the shard are late, too. */
static bool is_of_late_file(const struct digest *d, struct bytes key)
{
    struct data_id id;
    return continues_shard(d) && d->check.from.horizon && row_is_data(key) && row_data_id(key, &id) &&
           id.generation > d->check.from.horizon;
}

static void skip_late_files(struct step *s, struct table_iter *i)
{
    struct rowkey behind = rowkey_end(row_kind(current_shard(s->d), ROW_DATA));
    scrub_extents(s);
    scrub_files(s);
    buf_set(&s->d->next, rowkey_bytes(&behind));
    buf_set(&s->d->unscrubbed, rowkey_bytes(&behind));
    s->table->ops->iter_seek(i, rowkey_bytes(&behind));
}

static void hash_row(struct digest *d, struct bytes key, struct bytes value)
{
    uint64_t *digest = &d->digests[d->end.shards];
    *digest = hash64_seeded(value, hash64_seeded(key, *digest));
}

/* The stored bytes of a row are read twice: for the digest, and by the scrub of the files. */
static void charge_row(struct digest *d, struct bytes key, struct bytes stored, bool late)
{
    uint64_t whole_bytes = key.len + row_summary_of(key, stored).len, stored_bytes = key.len + stored.len;
    uint64_t cost = late ? whole_bytes / LATE_ROW_DIVISOR : whole_bytes;
    d->bytes += cost;
    d->shard_bytes += cost;
    d->unscrubbed_bytes += stored_bytes;
    d->disk_bytes += late ? 0 : whole_bytes + stored_bytes;
}

/* d->next is the row's key, and moves just behind that key. */
static void take_row(struct step *s, struct bytes key, struct bytes stored)
{
    struct digest *d = s->d;
    uint8_t room[ROW_FINGERPRINT_BYTES];
    bool late = is_late(d, key, stored);
    bool has_extent = extent_decode(key, stored, &(struct extent){0});
    hash_row(d, key, row_fingerprint(key, stored, room));
    charge_row(d, key, stored, late);
    if (has_extent && late)
        scrub_extents(s);
    else if (has_extent && !s->first_extent.len)
        buf_set(&s->first_extent, key);
    if (!continues_shard(d) && !s->err)
        note_error(s, usage_audit_row(&d->audit, current_shard(d), key, stored));
    buf_put_u8(&d->next, 0);
}

/* ---- shards ---- */

static void begin_shard(struct digest *d)
{
    d->audit = (struct usage_audit){.table = table_unresolved(d->table), .snapshot = d->plain_snapshot};
    d->shard_bytes = 0;
}

/* The shard's own row, with its revision and its counts, lies outside its range. The caller releases the result. */
static struct buf take_shard_row(struct step *s)
{
    struct rowkey key = row_shard(current_shard(s->d));
    struct buf value = {0};
    enum rgkv_err err = table_get(s->table, s->snapshot, rowkey_bytes(&key), &value);
    note_error(s, err == RGKV_NOT_FOUND ? RGKV_OK : err);
    hash_row(s->d, rowkey_bytes(&key), buf_bytes(&value));
    return value;
}

static void finish_shard(struct step *s)
{
    struct digest *d = s->d;
    struct buf row = take_shard_row(s);
    bool is_whole = kv_shard_row_is_whole(buf_bytes(&row));
    buf_release(&row);
    if (is_whole && !usage_audit_passed(&d->audit))
        d->miscounted |= UINT64_C(1) << d->end.shards;
    if (continues_shard(d))
        d->stage = is_whole && d->check.audits_counters ? DIGEST_COUNTERS : DIGEST_ENDED;
    else if (d->end.shards + 1 == d->check.count)
        d->stage = DIGEST_ENDED;
    d->end.shards++;
    begin_shard(d);
}

static bool ends_before(const struct digest *d, struct bytes key)
{
    return d->bytes >= d->check.budget && key.len > SHARD_KEY_BYTES &&
           key.len <= SHARD_KEY_BYTES + CURSOR_KEY_BYTES_MAX;
}

static void end_before(struct step *s, struct bytes key)
{
    struct digest *d = s->d;
    struct verify_cursor *c = &d->end.cursor;
    struct buf row = take_shard_row(s);
    *c = continues_shard(d) ? d->check.from : (struct verify_cursor){kv_shard_row_revision(buf_bytes(&row))};
    buf_release(&row);
    c->bytes += d->shard_bytes;
    c->len = (uint16_t)(key.len - SHARD_KEY_BYTES);
    memcpy(c->key, key.data + SHARD_KEY_BYTES, c->len);
    d->stage = DIGEST_ENDED;
}

/* Returns true if the step or the budget has ended, and false if the iterator has. */
static bool read_rows(struct step *s, struct table_iter *i)
{
    const struct table_ops *ops = s->table->ops;
    while (ops->iter_next(i)) {
        struct bytes key = ops->iter_key(i);
        buf_set(&s->d->next, key);
        if (ends_before(s->d, key))
            end_before(s, key);
        if (s->d->stage != DIGEST_ROWS || s->d->bytes >= s->limit)
            return true;
        if (is_of_late_file(s->d, key))
            skip_late_files(s, i);
        else
            take_row(s, key, ops->iter_value(i));
    }
    return false;
}

/* Only a wrong checksum is skipped: the search would read a bad sector dozens of times, for seconds each. */
static void read_shard(struct step *s)
{
    struct digest *d = s->d;
    struct rowkey end = rowkey_end(row_shard_range(current_shard(d)));
    struct table_iter *i = table_iter(s->table, s->snapshot, buf_bytes(&d->next), rowkey_bytes(&end));
    bool more = read_rows(s, i);
    enum rgkv_err err = more ? RGKV_OK : s->table->ops->iter_error(i);
    s->table->ops->iter_free(i);
    scrub_extents(s);
    if (err == RGKV_DAMAGED) {
        skip_damage(s, rowkey_bytes(&end));
        more = bytes_cmp(buf_bytes(&d->next), rowkey_bytes(&end)) < 0;
    } else if (err) {
        give_up(s, err);
    }
    if (more || d->is_stuck)
        return;
    buf_set(&d->next, rowkey_bytes(&end));
    finish_shard(s);
}

/* The rows behind all shards grow with the table, so a shard's later checks do not scrub those rows again. */
static void begin(struct step *s)
{
    struct digest *d = s->d;
    struct rowkey start = row_shard_range(d->check.first);
    buf_set(&d->next, rowkey_bytes(&start));
    buf_put(&d->next, verify_cursor_key(&d->check.from));
    buf_set(&d->unscrubbed, buf_bytes(&d->next));
    begin_shard(d);
    if (!continues_shard(d))
        scrub(s, s->disk->scrub_files, bytes_str(TABLE_APPLIED_KEY), bytes_str(EXTENT_STRIPE_KEYS));
}

static void read_shards(struct step *s)
{
    struct digest *d = s->d;
    if (!d->next.len)
        begin(s);
    while (!s->err && d->stage == DIGEST_ROWS && d->bytes < s->limit)
        read_shard(s);
    if (s->err || d->stage != DIGEST_ROWS || d->unscrubbed_bytes >= SCRUB_FILES_BYTES)
        scrub_files(s);
    if (d->stage == DIGEST_COUNTERS)
        buf_clear(&d->next);
}

static void read_counters(struct step *s)
{
    struct digest *d = s->d;
    enum rgkv_err err = usage_audit_step(&d->audit, d->check.first, &d->next, d->step_bytes, &d->disk_bytes);
    note_error(s, err);
    if (!err && d->next.len)
        return;
    d->miscounted = !err && !usage_audit_passed(&d->audit);
    d->stage = DIGEST_ENDED;
}

/* The controller's table is small, so one step reads all of it. */
static void read_controller(struct step *s)
{
    const struct table_ops *ops = s->table->ops;
    const struct bytes first = bytes_of("\0", 1);
    struct table_iter *i = table_iter(s->table, s->snapshot, first, bytes_str(TABLE_APPLIED_KEY));
    while (ops->iter_next(i))
        hash_row(s->d, ops->iter_key(i), ops->iter_value(i));
    note_error(s, ops->iter_error(i));
    ops->iter_free(i);
    scrub(s, s->disk->scrub_files, first, bytes_str(EXTENT_STRIPE_KEYS));
    s->d->end.shards = 1;
    s->d->stage = DIGEST_ENDED;
}

bool digest_needs_fresh_files(const struct digest *d)
{
    return d->stage == DIGEST_ROWS && !d->next.len && (!continues_shard(d) || d->disk_is_short);
}

enum rgkv_err digest_step(struct digest *d, const struct digest_disk *disk, struct buf *why)
{
    struct step s = {d, disk, table_unresolved(d->table), d->plain_snapshot, d->bytes + d->step_bytes, .why = why};
    ASSERT(d->stage != DIGEST_ENDED && d->check.count && d->check.count <= VERIFY_SHARDS_MAX && d->step_bytes);
    if (d->of_controller)
        read_controller(&s);
    else if (d->stage == DIGEST_ROWS)
        read_shards(&s);
    else
        read_counters(&s);
    buf_release(&s.first_extent);
    return s.err;
}
