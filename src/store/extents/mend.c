/* The bad rows of an extent table (P131). A mended row is stored whole, and its extent dies like that of any replaced
 * row. Writing into the extent itself could tear the blocks that the extent shares with its neighbours.
 *
 * Each known bad row has a *note* in the index, so a restart does not forget which files are lost. */
#include "base/mutant.h"
#include "store/extents/internal.h"

#define FOUND_BYTES_MAX ((size_t)2 * BAD_ROWS_MAX * (1 + EXTENT_KEY_BYTES_MAX))

/* ---- rows that reads have found ---- */

static void add_found(struct found_rows *found, struct bytes key, struct bytes why)
{
    if (!found->keys.len)
        buf_set(&found->why, why);
    if (found->keys.len >= FOUND_BYTES_MAX)
        return;
    buf_put_u8(&found->keys, (uint8_t)key.len);
    buf_put(&found->keys, key);
}

void extents_note_bad_row(struct extent_table *t, struct bytes key, enum rgkv_err err, struct bytes why)
{
    pthread_mutex_lock(&t->readers.lock);
    add_found(&t->found, key, why);
    t->found.err = t->found.err == RGKV_DAMAGED ? RGKV_DAMAGED : err;
    pthread_mutex_unlock(&t->readers.lock);
}

static void take(struct table *table, struct buf *keys, struct buf *why)
{
    struct extent_table *t = extent_table_of(table);
    pthread_mutex_lock(&t->readers.lock);
    t->found.has_taker = true;
    if (t->found.keys.len) {
        buf_put(keys, buf_bytes(&t->found.keys));
        buf_put(why, buf_bytes(&t->found.why));
        buf_release(&t->found.keys);
    }
    pthread_mutex_unlock(&t->readers.lock);
}

static bool are_in_log(struct table *table)
{
    struct extent_table *t = extent_table_of(table);
    return t->found.log_end && t->o.places && t->found.log_end > wal_places_oldest(t->o.places);
}

/* ---- notes ---- */

/* Loads the notes of bad rows into `found`. A failed scan is ignored here, because the inner table reports that damage
 * itself. */
void extents_load_bad_rows(struct extent_table *t)
{
    const struct table_ops *ops = t->o.inner->ops;
    const struct bytes first = bytes_str(EXTENT_NOTE_KEYS);
    struct table_iter *i = table_iter(t->o.inner, NULL, first, bytes_str(EXTENT_NOTE_KEYS "\xff"));
    while (ops->iter_next(i))
        if (extent_key_fits(bytes_from(ops->iter_key(i), first.len)))
            add_found(&t->found, bytes_from(ops->iter_key(i), first.len), bytes_str("they were found before"));
    ops->iter_free(i);
}

/* Adds or removes the row's note. A `row` that is not empty replaces the reference in the same batch.
 * Needs `writing`. */
static enum rgkv_err write_note(struct extent_table *t, struct bytes key, bool is_bad, struct bytes row)
{
    const struct table_change put = {TABLE_PUT, key, row};
    struct index_edit e = index_edit_begin(&t->index);
    index_edit_note_bad(&e, key, is_bad);
    if (row.len) {
        if (!MUTANT(mend_keeps_extent))
            index_edit_remove(&e, key);
        index_edit_keep_order(&e);
    }
    enum rgkv_err err = index_edit_commit(&e, &put, row.len != 0);
    if (!err && e.makes_garbage) {
        index_edit_report(&e, t->o.places);
        t->collector.is_due = true;
    }
    index_edit_release(&e);
    extents_publish(t);
    return err;
}

/* Adds or removes the row's note. A full disk is no error, because the note is written again at the row's next
 * examination. */
static enum rgkv_err set_note(struct extent_table *t, struct bytes key, bool is_bad)
{
    pthread_mutex_lock(&t->writing);
    enum rgkv_err err = write_note(t, key, is_bad, BYTES_EMPTY);
    pthread_mutex_unlock(&t->writing);
    return err == RGKV_NO_SPACE || err == RGKV_PENDING ? RGKV_OK : err;
}

/* ---- mending ---- */

/* Reads the row's reference and fingerprint. NOT_FOUND: the row is deleted, or is stored whole. */
static enum rgkv_err read_reference(struct extent_table *t, struct bytes key, struct extent *ret_e,
                                    uint8_t ret_fingerprint[ROW_FINGERPRINT_BYTES])
{
    struct buf stored = {0};
    enum rgkv_err err = table_get(t->o.inner, NULL, key, &stored);
    if (!err && !extent_decode(key, buf_bytes(&stored), ret_e))
        err = RGKV_NOT_FOUND;
    if (!err)
        row_fingerprint(key, buf_bytes(&stored), ret_fingerprint);
    buf_release(&stored);
    return err;
}

/* Replaces the row's reference with `value`, if the fingerprints match. `writing` is held throughout, so no other batch
 * can delete or replace the row between the check and the write. */
static enum rgkv_err mend(struct table *table, struct bytes key, struct bytes value)
{
    struct extent_table *t = extent_table_of(table);
    uint8_t own[ROW_FINGERPRINT_BYTES];
    pthread_mutex_lock(&t->writing);
    enum rgkv_err err = read_reference(t, key, &(struct extent){0}, own);
    if (err == RGKV_NOT_FOUND && MUTANT(mend_revives_row))
        write_note(t, key, false, value);
    if (!err && !row_has_fingerprint(key, value, bytes_of(own, sizeof(own))) && !MUTANT(mend_unproven))
        err = RGKV_NOT_FOUND;
    if (!err)
        err = write_note(t, key, false, value);
    pthread_mutex_unlock(&t->writing);
    return err;
}

static enum rgkv_err give_up(struct table *table, struct bytes key)
{
    struct extent_table *t = extent_table_of(table);
    struct buf row = {0};
    struct extent e;
    pthread_mutex_lock(&t->writing);
    enum rgkv_err err = read_reference(t, key, &e, (uint8_t[ROW_FINGERPRINT_BYTES]){0});
    if (!err) {
        buf_put_le32(&row, e.head | DATA_IS_LOST);
        while (row.len < DATA_HEAD_BYTES + e.len)
            buf_put(&row, bytes_str(LOST_BLOCK_TEXT "\n"));
        err = write_note(t, key, false, bytes_first(buf_bytes(&row), DATA_HEAD_BYTES + e.len));
    }
    pthread_mutex_unlock(&t->writing);
    buf_release(&row);
    return err;
}

/* Reads the extent both through the caches and from the disk. If only one read succeeds, its bytes repair the row.
 * NOT_FOUND: both reads succeed, so the row is intact. */
static enum rgkv_err read_both_ways(struct extent_table *t, struct bytes key, const struct extent *e,
                                    enum row_condition *ret_condition)
{
    struct buf cached = {0}, on_disk = {0};
    bool is_cached = extents_read_cached(t, e, &cached); /* First, because the other read may evict the pages. */
    enum rgkv_err err = extents_read_from_disk(t, e, "examine-test", &on_disk, NULL);
    if (err == RGKV_DAMAGED && !segment_is_own(e->segment) && e->segment >= t->found.log_end)
        t->found.log_end = e->segment + 1;
    if (!err && is_cached) {
        err = RGKV_NOT_FOUND;
    } else if (!err || (err == RGKV_DAMAGED && is_cached)) {
        err = mend(&t->table, key, buf_bytes(is_cached ? &cached : &on_disk));
        *ret_condition = ROW_IS_MENDED;
    } else if (err == RGKV_DAMAGED) {
        err = RGKV_OK;
    }
    buf_release(&cached);
    buf_release(&on_disk);
    return err;
}

/* Determines the row's condition, and updates its note. A row that is deleted during the call may be reported as bad;
 * the next call corrects that. */
static enum rgkv_err examine(struct table *table, struct bytes key, bool reads, enum row_condition *ret_condition,
                             uint8_t ret_fingerprint[ROW_FINGERPRINT_BYTES])
{
    struct extent_table *t = extent_table_of(table);
    struct extent e;
    *ret_condition = ROW_IS_BAD;
    enum rgkv_err err = read_reference(t, key, &e, ret_fingerprint);
    if (!err && reads)
        err = read_both_ways(t, key, &e, ret_condition);
    if (err == RGKV_NOT_FOUND)
        *ret_condition = ROW_IS_FINE;
    else if (err)
        return err;
    return set_note(t, key, *ret_condition == ROW_IS_BAD && !MUTANT(lost_row_forgotten));
}

const struct bad_row_ops extents_bad_row_ops = {take, are_in_log, examine, mend, give_up, extent_table_flush};
