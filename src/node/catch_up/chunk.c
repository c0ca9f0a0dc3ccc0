#include "node/catch_up/chunk.h"

#include "ctrl/ctrl.h"
#include "wire/snapshot_rows.h"

#define CHANGES 256u           /* of a batch */

static uint64_t rows_hash(uint64_t hash, struct bytes rows) { return hash64_seeded(rows, hash); }

/* ---- read ---- */

void chunk_source_open(struct chunk_source *s, struct table *t, size_t bytes_max)
{
    *s = (struct chunk_source){.table = t, .snapshot = table_snapshot(t), .bytes_max = bytes_max};
    s->iter = table_iter(t, s->snapshot, BYTES_EMPTY, BYTES_EMPTY);
}

void chunk_source_close(struct chunk_source *s)
{
    s->table->ops->iter_free(s->iter);
    table_snapshot_free(s->table, s->snapshot);
    buf_release(&s->applied);
    buf_release(&s->rows);
}

void chunk_read(struct chunk_source *s)
{
    const struct table_ops *ops = s->table->ops;
    buf_clear(&s->rows);
    if (!s->applied.len)
        s->err = table_get(s->table, s->snapshot, bytes_str(TABLE_APPLIED_KEY), &s->applied);
    while (!s->err && !s->done && s->rows.len < s->bytes_max) {
        if (!ops->iter_next(s->iter)) {
            s->err = ops->iter_error(s->iter);
            s->done = !s->err;
            continue;
        }
        snapshot_row_put(&s->rows, ops->iter_key(s->iter), ops->iter_value(s->iter));
        s->n_rows++;
    }
    s->hash = rows_hash(s->hash, buf_bytes(&s->rows));
}

/* ---- write ---- */

static enum rgkv_err write_rows(struct chunk_sink *s)
{
    struct table_change changes[CHANGES];
    struct reader reader = reader_of(buf_bytes(&s->rows));
    struct bytes key, value;
    unsigned count = 0;
    enum rgkv_err err = RGKV_OK;
    while (!err && snapshot_row_next(&reader, &key, &value)) {
        changes[count++] = (struct table_change){.kind = TABLE_PUT, .key = key, .value = value};
        s->n_rows++;
        if (count == CHANGES || reader.rest.len == 0) {
            err = table_write(s->table, changes, count);
            count = 0;
        }
    }
    return err ? err : reader.ok ? RGKV_OK : RGKV_DAMAGED;
}

/* Once it is in place there is no way back. */
static enum rgkv_err check_opens(const struct chunk_sink *s)
{
    struct ctrl *ctrl = NULL;
    enum rgkv_err err = ctrl_open(s->table, &ctrl);
    ctrl_free(ctrl);
    return err;
}

enum rgkv_err chunk_write(struct chunk_sink *s)
{
    uint64_t before = s->n_rows;
    enum rgkv_err err = write_rows(s);
    if (err == RGKV_PENDING) {
        s->n_rows = before;
        return err;
    }
    s->hash = rows_hash(s->hash, buf_bytes(&s->rows));
    buf_release(&s->rows);
    return err || !s->last ? err : check_opens(s);
}
