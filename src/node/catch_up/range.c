/* The mark's value: le64 pass, index, term, next; then the cursor. */
#include "node/catch_up/range.h"

#include "base/health.h"
#include "base/mutant.h"
#include "kv/kv.h"
#include "rows/extent.h"
#include "tls/digest.h"
#include "wire/snapshot_rows.h"

#define MARK_KEY                                                                                                       \
    "\xff\xff"                                                                                                         \
    "R"
#define SINGLE_DELETIONS_MAX 64u /* In a row. Deleted ranges slow all reads down, so they are for longer runs. */

void range_release(struct range *g)
{
    buf_release(&g->from);
    buf_release(&g->to);
    buf_release(&g->digest);
    buf_release(&g->rows);
    *g = (struct range){0};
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

/* Iterates over table_unresolved(t), without the index of the extents. A member must not read the extents of rows that
 * it only deletes (P124). */
static struct table_iter *iter_unresolved(struct table *t, struct bytes from, struct bytes to)
{
    const struct bytes index = bytes_str(EXTENT_INDEX_KEYS);
    bool reaches_index = t->ops->unresolved && (!to.len || bytes_cmp(to, index) > 0);
    return table_iter(table_unresolved(t), NULL, from, reaches_index ? index : to);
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
    struct table_iter *i = iter_unresolved(j->table, buf_bytes(&m->cursor), BYTES_EMPTY);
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

static enum rgkv_err read_range(const struct range_job *j)
{
    struct range *g = j->range;
    if (j->seeks)
        j->table->ops->iter_seek(j->iter, buf_bytes(&g->from));
    buf_set(&g->to, read_rows(j->table, j->iter, j->bytes_max, &g->rows));
    if (g->to.len)
        buf_put_u8(&g->to, 0);
    g->bytes = g->rows.len;
    if (j->digests)
        sha256_of(buf_bytes(&g->rows), buf_grow(&g->digest, SHA256_BYTES));
    return j->table->ops->iter_error(j->iter);
}

/* Appends the member's rows of the range as they are stored. *ret_bytes is their size as whole rows. The member may
 * have any amount of rows there, so it reads only until it has more than the leader. */
static enum rgkv_err read_stored(const struct range_job *j, struct buf *rows, uint64_t *ret_bytes)
{
    const struct range *g = j->range;
    const struct table *t = table_unresolved(j->table);
    struct table_iter *i = iter_unresolved(j->table, buf_bytes(&g->from), buf_bytes(&g->to));
    uint64_t in_extents = 0;
    while (rows->len + in_extents <= g->bytes && next_shared(t, i)) {
        const struct bytes key = t->ops->iter_key(i), stored = t->ops->iter_value(i);
        snapshot_row_put(rows, key, stored);
        in_extents += row_summary_of(key, stored).len - stored.len;
    }
    *ret_bytes = rows->len + in_extents;
    return iter_end(t, i);
}

/* Extents are read only if the sizes agree. A range with an unreadable extent differs, so it is replaced. */
static enum rgkv_err compare(struct range_job *j)
{
    const struct range *g = j->range;
    struct buf rows = {0};
    uint8_t digest[SHA256_BYTES];
    uint64_t bytes;
    enum rgkv_err err = read_stored(j, &rows, &bytes);
    j->agrees = !err && bytes == g->bytes;
    if (j->agrees && rows.len != bytes) {
        struct table_iter *i = table_iter(j->table, NULL, buf_bytes(&g->from), buf_bytes(&g->to));
        buf_clear(&rows);
        read_rows(j->table, i, g->bytes + 1, &rows);
        j->agrees = iter_end(j->table, i) == RGKV_OK;
    }
    if (j->agrees) {
        sha256_of(buf_bytes(&rows), digest);
        j->agrees = bytes_eq(bytes_of(digest, sizeof(digest)), buf_bytes(&g->digest));
    }
    buf_release(&rows);
    return err;
}

/* ---- replacing ---- */

struct merge {                 /* Collects the changes that turn the member's rows into the leader's. */
    const struct table *table; /* Unresolved. */
    struct table *resolved;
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

/* A row whose extent is unreadable differs, so the leader's row takes its place. */
static bool own_value_is(const struct merge *m, struct bytes value)
{
    const struct bytes stored = m->table->ops->iter_value(m->iter);
    if (!extent_decode(own_key(m), stored, &(struct extent){0}))
        return bytes_eq(stored, value);
    struct buf row = {0};
    bool equal = table_get(m->resolved, NULL, own_key(m), &row) == RGKV_OK && bytes_eq(buf_bytes(&row), value);
    buf_release(&row);
    return equal;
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

static enum rgkv_err replace(const struct range_job *j)
{
    const struct range *g = j->range;
    if (!rows_fit(g))
        return RGKV_PROTOCOL;
    struct merge m = {.table = table_unresolved(j->table),
                      .resolved = j->table,
                      .iter = iter_unresolved(j->table, buf_bytes(&g->from), buf_bytes(&g->to))};
    struct reader in = reader_of(buf_bytes(&g->rows));
    struct bytes key, value;
    m.has_row = next_shared(m.table, m.iter);
    while (snapshot_row_next(&in, &key, &value))
        merge_row(&m, key, value);
    delete_until(&m, buf_bytes(&g->to));
    enum rgkv_err err = iter_end(m.table, m.iter);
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
    case RANGE_MARK:
        return write_mark(j);
    case RANGE_COMPARE:
        return compare(j);
    case RANGE_REPLACE:
        return replace(j);
    case RANGE_UNMARK:
        return remove_mark(j);
    }
    return RGKV_INVALID;
}
