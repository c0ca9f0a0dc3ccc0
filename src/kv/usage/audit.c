#include "kv/usage/audit.h"

#include "kv/fs/fs.h"

static void weigh(struct usage_audit *a, uint64_t top, struct usage_counter c, uint64_t sign)
{
    const uint64_t numbers[] = {c.amount.files, c.amount.bytes, c.uploading, c.passes};
    for (size_t i = 0; top && i < ARRAY_LEN(numbers); i++)
        if (numbers[i])
            a->sum += sign * numbers[i] * (hash64_seeded(bytes_of(&top, sizeof(top)), i) | 1);
}

static void subtract(struct usage_audit *a, uint64_t top, struct usage_counter c) { weigh(a, top, c, UINT64_MAX); }

static void take_usage_row(struct usage_audit *a, struct bytes key, struct bytes value)
{
    struct usage_counter c;
    struct usage_tag t;
    struct usage_upload u;
    a->has_rows = true;
    if (!usage_row_valid(key, value)) {
        a->wrong = true;
        return;
    }
    struct reader number = reader_of(bytes_from(key, USAGE_KEY_HEAD_BYTES));
    uint8_t kind = key.data[USAGE_KEY_HEAD_BYTES - 1];
    if (kind == USAGE_COUNTER && usage_counter_decode(value, &c))
        weigh(a, read_be64(&number), c, 1);
    if (kind == USAGE_UPLOAD && usage_upload_decode(value, &u))
        subtract(a, u.owner, (struct usage_counter){.uploading = u.bytes});
    if (kind != USAGE_TAG || !usage_tag_decode(value, &t) || !t.running)
        return;
    const uint64_t tops[] = {t.owner, t.next, t.wanted};
    for (size_t i = 0; i < ARRAY_LEN(tops); i++)
        subtract(a, tops[i], (struct usage_counter){.passes = 1});
}

/* NOT_FOUND leaves a tag of zeros. */
static enum rgkv_err tag_get(struct usage_audit *a, const struct rowkey *key, struct usage_tag *ret_t)
{
    struct buf value = {0};
    enum rgkv_err err = table_get(a->table, a->snapshot, rowkey_bytes(key), &value);
    if (err || !usage_tag_decode(buf_bytes(&value), ret_t))
        *ret_t = usage_tag_idle(0);
    buf_release(&value);
    return err;
}

static enum rgkv_err check_dir(struct usage_audit *a, uint32_t shard, struct bytes dentry, const struct meta *dir)
{
    uint8_t room[KEY_BYTES_MAX];
    struct rowkey key = row_usage_tag(shard, dir_prefix(dir, dentry, room));
    struct usage_tag t;
    enum rgkv_err err = tag_get(a, &key, &t);
    if (key_parent(dentry).len)
        a->wrong |= t.wanted != usage_tag_owner(&a->tag, dentry);
    else if (t.wanted || (a->has_tag && usage_tag_has_passed(&a->tag, dentry)))
        a->wrong |= t.wanted != dir->attr.ino;
    return err == RGKV_NOT_FOUND ? RGKV_OK : err;
}

static enum rgkv_err take_meta_row(struct usage_audit *a, uint32_t shard, struct bytes dentry, const struct meta *m)
{
    struct rowkey key = row_usage_tag(shard, key_parent(dentry));
    if (!bytes_eq(rowkey_bytes(&key), rowkey_bytes(&a->tag_key))) {
        enum rgkv_err err = tag_get(a, &key, &a->tag);
        if (err && err != RGKV_NOT_FOUND)
            return err;
        a->tag_key = key;
        a->has_tag = !err;
    }
    subtract(a, usage_tag_owner(&a->tag, dentry), (struct usage_counter){.amount = amount_of(dentry, m)});
    return m->attr.type == KV_DIR && !m->attr.alias ? check_dir(a, shard, dentry, m) : RGKV_OK;
}

/* A malformed meta row is left out, so its counter does not match. */
enum rgkv_err usage_audit_row(struct usage_audit *a, uint32_t shard, struct bytes key, struct bytes value)
{
    struct buf dentry = {0};
    struct meta m;
    enum rgkv_err err = RGKV_OK;
    if (key.len > 2 && key.data[2] == ROW_USAGE)
        take_usage_row(a, key, value);
    else if (a->has_rows && row_meta_key(key, &dentry) && dentry.len <= KEY_BYTES_MAX && meta_decode(value, &m))
        err = take_meta_row(a, shard, buf_bytes(&dentry), &m);
    buf_release(&dentry);
    return err;
}

enum rgkv_err usage_audit_step(struct usage_audit *a, uint32_t shard, struct buf *next, uint64_t bytes_max,
                               uint64_t *bytes)
{
    const struct table_ops *ops = a->table->ops;
    uint8_t kind = next->len ? next->data[2] : ROW_USAGE;
    struct rowkey first = row_kind(shard, kind), end = rowkey_end(first), metas = row_kind(shard, ROW_META);
    struct table_iter *i =
        table_iter(a->table, a->snapshot, next->len ? buf_bytes(next) : rowkey_bytes(&first), rowkey_bytes(&end));
    enum rgkv_err err = RGKV_OK;
    bool more = ops->iter_next(i);
    for (uint64_t limit = *bytes + bytes_max; more && !err && *bytes < limit; more = ops->iter_next(i)) {
        *bytes += ops->iter_key(i).len + ops->iter_value(i).len;
        err = usage_audit_row(a, shard, ops->iter_key(i), ops->iter_value(i));
    }
    err = err || more ? err : ops->iter_error(i);
    buf_set(next, more ? ops->iter_key(i) : kind == ROW_USAGE && a->has_rows ? rowkey_bytes(&metas) : BYTES_EMPTY);
    ops->iter_free(i);
    return err;
}
