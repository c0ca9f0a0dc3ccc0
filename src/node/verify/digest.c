#include "node/verify/digest.h"

#include "kv/kv.h"
#include "rows/rows.h"

struct digest *digest_new(struct table *t)
{
    struct digest *d = mem_zalloc(sizeof(*d));
    d->table = t;
    d->snapshot = table_snapshot(t);
    d->audit = (struct usage_audit){.table = t, .snapshot = d->snapshot};
    return d;
}

void digest_free(struct digest *d)
{
    if (!d)
        return;
    table_snapshot_free(d->table, d->snapshot);
    buf_release(&d->from);
    buf_release(&d->to);
    mem_free(d);
}

static void add_row(struct digest *d, struct bytes key, struct bytes value)
{
    d->digests[d->done] = hash64_seeded(value, hash64_seeded(key, d->digests[d->done]));
    d->bytes += key.len + value.len;
}

/* The shard's own row, with its revision and its counts, lies outside its range. */
static enum rgkv_err finish_shard(struct digest *d)
{
    struct rowkey key = row_shard(d->first + d->done);
    struct buf value = {0};
    enum rgkv_err err = table_get(d->table, d->snapshot, rowkey_bytes(&key), &value);
    add_row(d, rowkey_bytes(&key), buf_bytes(&value));
    if (kv_shard_row_is_whole(buf_bytes(&value)) && !usage_audit_passed(&d->audit))
        d->miscounted |= UINT64_C(1) << d->done;
    d->audit = (struct usage_audit){.table = d->table, .snapshot = d->snapshot};
    buf_release(&value);
    d->done++;
    return err == RGKV_NOT_FOUND ? RGKV_OK : err;
}

/* Reads the current shard from `d->to` on, until it ends or `d->bytes` reaches the limit, and advances `d->to`. */
static enum rgkv_err read_shard(struct digest *d, uint64_t limit)
{
    const struct table_ops *ops = d->table->ops;
    struct rowkey end = rowkey_end(row_shard_range(d->first + d->done));
    struct table_iter *i = table_iter(d->table, d->snapshot, buf_bytes(&d->to), rowkey_bytes(&end));
    bool more = ops->iter_next(i);
    enum rgkv_err err = RGKV_OK;
    for (; more && !err && d->bytes < limit; more = ops->iter_next(i)) {
        add_row(d, ops->iter_key(i), ops->iter_value(i));
        err = usage_audit_row(&d->audit, d->first + d->done, ops->iter_key(i), ops->iter_value(i));
    }
    if (!more && !err)
        err = ops->iter_error(i);
    buf_set(&d->to, more ? ops->iter_key(i) : rowkey_bytes(&end));
    ops->iter_free(i);
    return more || err ? err : finish_shard(d);
}

/* The controller's table is small, so one step reads all of it. */
static enum rgkv_err read_controller(struct digest *d)
{
    const struct table_ops *ops = d->table->ops;
    buf_set(&d->from, bytes_of(&(uint8_t){0}, 1));
    buf_set(&d->to, bytes_str(TABLE_APPLIED_KEY));
    struct table_iter *i = table_iter(d->table, d->snapshot, buf_bytes(&d->from), buf_bytes(&d->to));
    while (ops->iter_next(i))
        add_row(d, ops->iter_key(i), ops->iter_value(i));
    enum rgkv_err err = ops->iter_error(i);
    ops->iter_free(i);
    d->done++;
    return err;
}

enum rgkv_err digest_step(struct digest *d)
{
    struct rowkey start = row_shard_range(d->first);
    uint64_t limit = d->bytes + d->step_bytes;
    enum rgkv_err err = RGKV_OK;
    ASSERT(d->done < d->count && d->count <= VERIFY_SHARDS_MAX && d->step_bytes);
    if (d->of_controller)
        return read_controller(d);
    if (!d->to.len)
        buf_set(&d->to, rowkey_bytes(&start));
    buf_set(&d->from, buf_bytes(&d->to));
    while (!err && d->done < d->count && d->bytes < limit)
        err = read_shard(d, limit);
    return err;
}
