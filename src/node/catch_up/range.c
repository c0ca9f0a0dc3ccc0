/* The mark's value: le64 pass, index, term, next; then the cursor. */
#include "node/catch_up/range.h"

#include "base/health.h"
#include "base/mutant.h"
#include "kv/kv.h"
#include "rows/extent.h"
#include "tls/digest.h"
#include "wire/msg.h"
#include "wire/snapshot_rows.h"

#define MARK_KEY                                                                                                       \
    "\xff\xff"                                                                                                         \
    "R"
/* Up to this many consecutive rows are deleted one by one, because a range deletion slows all reads down. One range
 * deletion removes the rest. */
#define SINGLE_DELETIONS_MAX 64u
#define LIST_CHUNKS 4u /* A job on fingerprints ends after reading this many chunks of stored rows. */

void range_release(struct range *g)
{
    buf_release(&g->from);
    buf_release(&g->to);
    buf_release(&g->digest);
    buf_release(&g->rows);
    *g = (struct range){0};
}

void range_list_put(struct buf *list, const struct range *g)
{
    buf_put_le32(list, (uint32_t)g->bytes);
    buf_put(list, buf_bytes(&g->digest));
    buf_put_le32(list, (uint32_t)g->to.len);
    buf_put(list, buf_bytes(&g->to));
}

bool range_list_next(struct reader *list, struct listed_range *ret_item)
{
    struct listed_range item = {.bytes = read_le32(list)};
    item.digest = read_bytes(list, SHA256_BYTES);
    item.to = read_bytes(list, read_le32(list));
    if (!list->ok || item.bytes > FRAME_BULK_BYTES_MAX || item.to.len > RANGE_KEY_BYTES_MAX)
        return false;
    *ret_item = item;
    return true;
}

/* ---- the rows of one member ---- */

static bool is_local(struct bytes key)
{
    if (MUTANT(snapshot_no_sessions) && key.len > 2 && key.data[0] != 0xff && key.data[2] == 's')
        return true;
    return bytes_eq(key, bytes_str(TABLE_APPLIED_KEY)) || bytes_eq(key, bytes_str(MARK_KEY));
}

static bool next_shared(const struct table *t, struct table_iter *i)
{
    while (t->ops->iter_next(i))
        if (!is_local(t->ops->iter_key(i)))
            return true;
    return false;
}

static enum rgkv_err iter_end(const struct table *t, struct table_iter *i)
{
    enum rgkv_err err = t->ops->iter_error(i);
    t->ops->iter_free(i);
    return err;
}

struct table_iter *range_stored_iter(struct table *t, struct table_snapshot *s, struct bytes from, struct bytes to)
{
    const struct bytes index = bytes_str(EXTENT_INDEX_KEYS);
    bool reaches_index = t->ops->unresolved && (!to.len || bytes_cmp(to, index) > 0);
    return table_iter(table_unresolved(t), table_unresolved_snapshot(t, s), from, reaches_index ? index : to);
}

enum rgkv_err mark_read(struct table *t, struct mark *m)
{
    struct buf row = {0};
    enum rgkv_err err = table_get(t, NULL, bytes_str(MARK_KEY), &row);
    if (!err && m) {
        struct reader in = reader_of(buf_bytes(&row));
        m->pass = read_le64(&in);
        m->index = read_le64(&in);
        m->term = read_le64(&in);
        m->next = read_le64(&in);
        buf_set(&m->cursor, in.rest);
        err = in.ok && m->index && m->term ? RGKV_OK : RGKV_DAMAGED;
    }
    buf_release(&row);
    return err;
}

static enum rgkv_err write_mark(struct range_job *j)
{
    const struct mark *m = j->mark;
    struct table_iter *i = range_stored_iter(j->table, NULL, buf_bytes(&m->cursor), BYTES_EMPTY);
    j->empty = !next_shared(table_unresolved(j->table), i);
    enum rgkv_err err = iter_end(table_unresolved(j->table), i);
    if (err || MUTANT(rebuild_unmarked))
        return err;
    struct buf row = {0};
    buf_put_le64(&row, m->pass);
    buf_put_le64(&row, m->index);
    buf_put_le64(&row, m->term);
    buf_put_le64(&row, m->next);
    buf_put(&row, buf_bytes(&m->cursor));
    err = table_write(j->table, &(struct table_change){TABLE_PUT, bytes_str(MARK_KEY), buf_bytes(&row)}, 1);
    buf_release(&row);
    return err;
}

static enum rgkv_err remove_mark(const struct range_job *j)
{
    const struct table_change changes[] = {{TABLE_PUT, bytes_str(TABLE_APPLIED_KEY), buf_bytes(j->applied)},
                                           {TABLE_DELETE, bytes_str(MARK_KEY)}};
    struct kv *kv = NULL;
    enum rgkv_err err = kv_open(j->table, j->group, j->nshards, &kv);
    kv_free(kv);
    if (err)
        return disk_error_may_pass(err) ? err : RGKV_PROTOCOL;
    return table_write(j->table, changes, ARRAY_LEN(changes));
}

/* ---- reading ---- */

/* Appends rows until they have `bytes`. Returns the last key, valid until the iterator moves, or none at its end. */
static struct bytes read_rows(const struct table *t, struct table_iter *i, size_t bytes, struct buf *rows)
{
    while (next_shared(t, i)) {
        snapshot_row_put(rows, t->ops->iter_key(i), t->ops->iter_value(i));
        if (rows->len >= bytes)
            return t->ops->iter_key(i);
    }
    return BYTES_EMPTY;
}

/* Sets `bad_key` after a failed read. The failed row is the first one after the rows that were read. If its reference
 * is readable, its extent is bad; otherwise `bad_key` is left empty. */
static void find_bad_key(const struct range_job *j)
{
    const struct table *t = table_unresolved(j->table);
    struct table_iter *i = range_stored_iter(j->table, j->snapshot, buf_bytes(&j->range->from), BYTES_EMPTY);
    struct reader in = reader_of(buf_bytes(&j->range->rows));
    bool has_row = next_shared(t, i);
    for (struct bytes key, value; has_row && snapshot_row_next(&in, &key, &value);)
        has_row = next_shared(t, i);
    bool has_extent = has_row && extent_decode(t->ops->iter_key(i), t->ops->iter_value(i), &(struct extent){0});
    buf_set(j->bad_key, has_extent ? t->ops->iter_key(i) : BYTES_EMPTY);
    t->ops->iter_free(i);
}

static enum rgkv_err read_range(const struct range_job *j)
{
    struct range *g = j->range;
    if (j->seeks)
        j->table->ops->iter_seek(j->iter, buf_bytes(&g->from));
    buf_set(&g->to, read_rows(j->table, j->iter, j->bytes_max, &g->rows));
    if (g->to.len)
        buf_put_u8(&g->to, 0);
    g->bytes = g->rows.len;
    enum rgkv_err err = j->table->ops->iter_error(j->iter);
    if (err && j->bad_key)
        find_bad_key(j);
    return err;
}

/* ---- comparing ---- */

static bool digest_agrees(const struct range *g, const struct buf *rows)
{
    uint8_t digest[SHA256_BYTES];
    sha256_of(buf_bytes(rows), digest);
    return bytes_eq(bytes_of(digest, sizeof(digest)), buf_bytes(&g->digest));
}

/* Collects the fingerprints of one range after another. */
struct walk {
    const struct table *table; /* Unresolved. */
    struct table_iter *iter;
    bool has_row;            /* The iterator stands on a row. */
    struct buf fingerprints; /* Of the current range, as rows. */
    uint64_t bytes;          /* Size of the current range as whole rows. */
    uint64_t stored_bytes;   /* Size of all rows so far, as the table stores them. */
};

static struct bytes walk_key(const struct walk *w) { return w->table->ops->iter_key(w->iter); }
static bool walk_next(struct walk *w) { return w->has_row = next_shared(w->table, w->iter); }

static void walk_begin_range(struct walk *w)
{
    buf_clear(&w->fingerprints);
    w->bytes = 0;
}

static void walk_add_row(struct walk *w)
{
    uint8_t room[ROW_FINGERPRINT_BYTES];
    const struct bytes key = walk_key(w), stored = w->table->ops->iter_value(w->iter);
    snapshot_row_put(&w->fingerprints, key, row_fingerprint(key, stored, room));
    w->bytes += SNAPSHOT_ROW_HEAD_BYTES + key.len + row_summary_of(key, stored).len;
    w->stored_bytes += SNAPSHOT_ROW_HEAD_BYTES + key.len + stored.len;
}

static bool job_continues(const struct range_job *j, const struct walk *w, unsigned done)
{
    return done < j->n_batch && w->stored_bytes < LIST_CHUNKS * j->bytes_max;
}

/* Computes the end, size and digest of the next range from fingerprints. The range ends at the same row as in
 * read_range(). */
static void list_range(struct walk *w, size_t bytes_max, struct range *g)
{
    walk_begin_range(w);
    while (w->bytes < bytes_max && walk_next(w))
        walk_add_row(w);
    if (w->has_row) {
        buf_set(&g->to, walk_key(w));
        buf_put_u8(&g->to, 0);
    }
    g->bytes = w->bytes;
    sha256_of(buf_bytes(&w->fingerprints), buf_grow(&g->digest, SHA256_BYTES));
}

static enum rgkv_err list(struct range_job *j)
{
    struct walk w = {table_unresolved(j->table), j->iter};
    unsigned done = 1;
    if (j->seeks)
        w.table->ops->iter_seek(w.iter, buf_bytes(&j->batch[0]->from));
    list_range(&w, j->bytes_max, j->batch[0]);
    for (; w.has_row && job_continues(j, &w, done); done++) {
        buf_set(&j->batch[done]->from, buf_bytes(&j->batch[done - 1]->to));
        list_range(&w, j->bytes_max, j->batch[done]);
    }
    j->n_batch = done;
    buf_release(&w.fingerprints);
    return w.table->ops->iter_error(w.iter);
}

static bool walk_is_within(const struct walk *w, const struct range *g)
{
    return w->has_row && (!g->to.len || bytes_cmp(walk_key(w), buf_bytes(&g->to)) < 0);
}

/* Collects the fingerprints of the member's rows in the range. Once these rows exceed the leader's size, the range is
 * known to differ, so the remaining rows are skipped. */
static void walk_own_range(struct walk *w, const struct range *g)
{
    for (walk_begin_range(w); w->bytes <= g->bytes && walk_is_within(w, g); walk_next(w))
        walk_add_row(w);
    if (g->to.len && walk_is_within(w, g)) {
        w->table->ops->iter_seek(w->iter, buf_bytes(&g->to));
        walk_next(w);
    }
}

/* Compares the member's rows with each range of the batch, and sets `agrees`. It reads no extent (P124). */
static enum rgkv_err compare(struct range_job *j)
{
    struct walk w = {table_unresolved(j->table),
                     range_stored_iter(j->table, NULL, buf_bytes(&j->batch[0]->from), BYTES_EMPTY)};
    unsigned done = 0;
    for (walk_next(&w); job_continues(j, &w, done); done++) {
        struct range *g = j->batch[done];
        walk_own_range(&w, g);
        g->agrees = w.bytes == g->bytes;
        if (g->agrees && !MUTANT(range_size_suffices))
            g->agrees = digest_agrees(g, &w.fingerprints);
    }
    j->n_batch = done;
    j->empty = !w.has_row;
    buf_release(&w.fingerprints);
    return iter_end(w.table, w.iter);
}

/* ---- replacing ---- */

struct merge {                 /* Collects the changes that turn the member's rows into the leader's. */
    const struct table *table; /* Unresolved. */
    struct table_iter *iter;
    bool has_row; /* The iterator stands on one of the member's rows. */
    struct table_change *changes;
    unsigned n, cap;
    struct buf deleted; /* The keys of the deletions, one after another. It moves, so `changes` have only lengths. */
};

static struct bytes own_key(const struct merge *m) { return m->table->ops->iter_key(m->iter); }

static void add(struct merge *m, struct table_change c)
{
    ARRAY_RESERVE_ONE(m->changes, m->n, m->cap);
    m->changes[m->n++] = c;
    if (c.kind != TABLE_PUT)
        buf_put(&m->deleted, c.key);
}

/* Deletes the member's rows before `end`, or all if that is empty. No deleted range reaches the local rows. */
static void delete_until(struct merge *m, struct bytes end)
{
    struct bytes shards_end = bytes_str(TABLE_APPLIED_KEY);
    struct bytes run_end = end.len && bytes_cmp(end, shards_end) < 0 ? end : shards_end;
    for (unsigned run = 0; m->has_row && (!end.len || bytes_cmp(own_key(m), end) < 0); run++) {
        if (run < SINGLE_DELETIONS_MAX || bytes_cmp(own_key(m), run_end) > 0) {
            add(m, (struct table_change){TABLE_DELETE, own_key(m)});
        } else {
            add(m, (struct table_change){TABLE_DELETE_RANGE, own_key(m), .end = run_end});
            m->table->ops->iter_seek(m->iter, run_end);
        }
        m->has_row = next_shared(m->table, m->iter);
    }
}

static bool own_value_is(const struct merge *m, struct bytes value)
{
    const struct bytes key = own_key(m), stored = m->table->ops->iter_value(m->iter);
    uint8_t own[ROW_FINGERPRINT_BYTES], other[ROW_FINGERPRINT_BYTES];
    return bytes_eq(row_fingerprint(key, stored, own), row_fingerprint(key, value, other));
}

static void merge_row(struct merge *m, struct bytes key, struct bytes value)
{
    delete_until(m, key);
    bool exists = m->has_row && bytes_eq(own_key(m), key);
    if (!exists || !own_value_is(m, value))
        add(m, (struct table_change){TABLE_PUT, key, value});
    if (exists)
        m->has_row = next_shared(m->table, m->iter);
}

static bool rows_fit(const struct range *g)
{
    struct reader in = reader_of(buf_bytes(&g->rows));
    struct bytes key, value, last = BYTES_EMPTY;
    while (snapshot_row_next(&in, &key, &value)) {
        if (is_local(key) || extent_row_is_reserved(key, value) || bytes_cmp(key, last) <= 0 ||
            bytes_cmp(key, buf_bytes(&g->from)) < 0)
            return false;
        last = key;
    }
    return in.ok && (!g->to.len || bytes_cmp(last, buf_bytes(&g->to)) < 0);
}

static enum rgkv_err write_changes(struct table *t, struct merge *m)
{
    struct reader deleted = reader_of(buf_bytes(&m->deleted));
    for (unsigned i = 0; i < m->n; i++)
        if (m->changes[i].kind != TABLE_PUT)
            m->changes[i].key = read_bytes(&deleted, m->changes[i].key.len);
    return m->n ? table_write(t, m->changes, m->n) : RGKV_OK;
}

static enum rgkv_err merge_range(struct merge *m, struct table *t, const struct range *g)
{
    struct reader in = reader_of(buf_bytes(&g->rows));
    struct bytes key, value;
    m->iter = range_stored_iter(t, NULL, buf_bytes(&g->from), buf_bytes(&g->to));
    m->has_row = next_shared(m->table, m->iter);
    while (snapshot_row_next(&in, &key, &value))
        merge_row(m, key, value);
    delete_until(m, buf_bytes(&g->to));
    return iter_end(m->table, m->iter);
}

static enum rgkv_err replace(const struct range_job *j)
{
    struct merge m = {.table = table_unresolved(j->table)};
    enum rgkv_err err = RGKV_OK;
    for (unsigned i = 0; !err && i < j->n_batch; i++)
        err = rows_fit(j->batch[i]) ? merge_range(&m, j->table, j->batch[i]) : RGKV_PROTOCOL;
    if (!err)
        err = write_changes(j->table, &m);
    mem_free(m.changes);
    buf_release(&m.deleted);
    return err;
}

enum rgkv_err range_job_run(struct range_job *j)
{
    switch (j->work) {
    case RANGE_POSITION:
        return table_get(j->table, j->snapshot, bytes_str(TABLE_APPLIED_KEY), j->applied);
    case RANGE_READ:
        return read_range(j);
    case RANGE_LIST:
        return list(j);
    case RANGE_MARK:
        return write_mark(j);
    case RANGE_COMPARE_LIST:
        return compare(j);
    case RANGE_REPLACE:
        return replace(j);
    case RANGE_UNMARK:
        return remove_mark(j);
    }
    return RGKV_INVALID;
}
