#include "node/health/mend_job.h"

struct mend_row *mend_job_add(struct mend_job *j, struct bytes key)
{
    ASSERT(j->n < MEND_ROWS_MAX);
    struct mend_row *row = &j->rows[j->n++];
    *row = (struct mend_row){.condition = ROW_IS_BAD};
    buf_set(&row->key, key);
    return row;
}

void mend_job_release(struct mend_job *j)
{
    for (unsigned i = 0; i < j->n; i++) {
        buf_release(&j->rows[i].key);
        buf_release(&j->rows[i].value);
    }
    *j = (struct mend_job){0};
}

static enum rgkv_err examine(struct table *t, struct mend_row *row)
{
    enum row_condition found;
    enum rgkv_err err = t->ops->bad_rows->examine(t, buf_bytes(&row->key), row->reads, &found, row->fingerprint);
    if (!err)
        row->condition = found;
    return err;
}

static enum rgkv_err store(struct table *t, struct mend_row *row)
{
    const struct bad_row_ops *ops = t->ops->bad_rows;
    const struct bytes key = buf_bytes(&row->key);
    if (row->condition != ROW_IS_BAD || (!row->value.len && !row->gives_up))
        return RGKV_OK;
    enum rgkv_err err = row->value.len ? ops->mend(t, key, buf_bytes(&row->value)) : ops->give_up(t, key);
    if (!err)
        row->condition = row->value.len ? ROW_IS_MENDED : ROW_IS_GIVEN_UP;
    row->reads = true;
    return err == RGKV_NOT_FOUND ? examine(t, row) : err;
}

/* Reads the row for another member. A failed read leaves the value empty and does not fail the job, because the table
 * itself reports the failure to this node. */
static enum rgkv_err supply(struct table *t, struct mend_row *row)
{
    if (table_get(t, NULL, buf_bytes(&row->key), &row->value) || row->value.len > DATA_HEAD_BYTES + VALUE_CHUNK_BYTES)
        buf_clear(&row->value);
    return RGKV_OK;
}

static enum rgkv_err each_row(struct mend_job *j, struct table *t,
                              enum rgkv_err (*work)(struct table *t, struct mend_row *row))
{
    enum rgkv_err err = RGKV_OK;
    for (unsigned i = 0; !err && i < j->n; i++)
        err = work(t, &j->rows[i]);
    return err;
}

enum rgkv_err mend_job_run(struct mend_job *j, struct table *t)
{
    if (!t || (j->work != MEND_SUPPLY && !t->ops->bad_rows))
        return RGKV_PENDING;
    switch (j->work) {
    case MEND_EXAMINE:
        return each_row(j, t, examine);
    case MEND_STORE:
        return each_row(j, t, store);
    case MEND_FLUSH:
        return t->ops->bad_rows->flush(t);
    case MEND_SUPPLY:
        return each_row(j, t, supply);
    }
    return RGKV_INVALID;
}
