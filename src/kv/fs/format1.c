/* Renames before FORMAT_DIR_PREFIXES, exactly as release 0.1.0 did them. Every dentry key is a path, so all rows below
 * a directory move with it. The work is bounded: a larger directory gets CROSS_SHARD, and mv copies it. */
#include "kv/fs/fs.h"

#define RENAME_KEYS_MAX 4096u
#define RENAME_BYTES_MAX (8u << 20)

/* The meta rows below a directory. Each has le32 path length, le32 row length, the relative path, the row. */
struct moved {
    struct buf rows;
    unsigned n;
    size_t path_max; /* Length of the longest relative path. */
    enum rgkv_err err;
};

static void moved_add(struct moved *t, struct bytes path, struct bytes value)
{
    if (t->n == RENAME_KEYS_MAX || t->rows.len > RENAME_BYTES_MAX) {
        t->err = RGKV_CROSS_SHARD;
        return;
    }
    t->n++;
    t->path_max = MAX(t->path_max, path.len);
    buf_put_le32(&t->rows, (uint32_t)path.len);
    buf_put_le32(&t->rows, (uint32_t)value.len);
    buf_put(&t->rows, path);
    buf_put(&t->rows, value);
}

static void moved_add_range(struct op *o, struct moved *t, struct rowkey from, struct bytes dir)
{
    struct rowkey to = rowkey_end(from);
    struct buf path = {0};
    struct scan s;
    scan_open(&s, o->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (!t->err && scan_next(&s)) {
        buf_clear(&path);
        bool is_path = row_meta_key(s.key, &path);
        ASSERT(is_path); /* The range holds nothing else. */
        moved_add(t, bytes_from(buf_bytes(&path), dir.len), s.value);
    }
    scan_close(&s);
    buf_release(&path);
}

/* Collects the rows below `dir` without changing them. */
static void moved_collect(struct op *o, struct moved *t, struct bytes dir)
{
    moved_add_range(o, t, row_children(o->q->shard, dir), dir);
    if (!t->err)
        moved_add_range(o, t, row_descendants(o->q->shard, dir), dir);
}

static enum rgkv_err moved_fits(const struct moved *t, struct bytes to)
{
    if (t->err)
        return t->err;
    return t->n && to.len + t->path_max > KEY_BYTES_MAX ? RGKV_NAME_TOO_LONG : RGKV_OK;
}

/* The file stays readable under its old name for a while, for clients that do not know the new one. */
static void name_leaves(struct op *o, struct bytes key, struct meta *m)
{
    struct value v = op_value(o, m);
    value_keep_old(&v, key, false);
    op_remove(o, key);
}

static void name_comes(struct op *o, struct bytes key, struct meta *m)
{
    m->attr.version = o->revision;
    op_store(o, key, m);
}

static void moved_each(struct op *o, const struct moved *t, struct bytes dir,
                       void (*todo)(struct op *, struct bytes, struct meta *))
{
    struct reader r = reader_of(buf_bytes(&t->rows));
    struct meta m;
    uint8_t path[KEY_BYTES_MAX];
    memcpy(path, dir.data, dir.len);
    while (r.rest.len) {
        uint32_t path_len = read_le32(&r), row_len = read_le32(&r);
        struct bytes below = read_bytes(&r, path_len), row = read_bytes(&r, row_len);
        ASSERT(dir.len + below.len <= sizeof(path));
        memcpy(path + dir.len, below.data, below.len);
        if (meta_decode(row, &m))
            todo(o, bytes_of(path, dir.len + below.len), &m);
        else
            o->rows->err = RGKV_DAMAGED;
    }
}

enum rgkv_err format1_rename(struct op *o, struct meta *from, struct meta *to, bool replaces)
{
    struct bytes key = o->at.key, key2 = o->at2.key;
    struct moved below = {0};
    if (from->attr.type == KV_DIR)
        moved_collect(o, &below, key);
    enum rgkv_err err = moved_fits(&below, key2);
    if (!err) {
        if (replaces)
            op_drop(o, key2, to);
        name_leaves(o, key, from);
        moved_each(o, &below, key, name_leaves);
        moved_each(o, &below, key2, name_comes);
        from->attr.ctime_ns = o->q->now_ns;
        name_comes(o, key2, from);
    }
    buf_release(&below.rows);
    return err;
}

static void exchange(struct op *o, struct meta *a, struct meta *b, const struct moved *below_a,
                     const struct moved *below_b)
{
    struct bytes key_a = o->at.key, key_b = o->at2.key;
    name_leaves(o, key_a, a);
    name_leaves(o, key_b, b);
    moved_each(o, below_a, key_a, name_leaves);
    moved_each(o, below_b, key_b, name_leaves);
    moved_each(o, below_a, key_b, name_comes);
    moved_each(o, below_b, key_a, name_comes);
    a->attr.ctime_ns = b->attr.ctime_ns = o->q->now_ns;
    name_comes(o, key_b, a);
    name_comes(o, key_a, b);
}

enum rgkv_err format1_exchange(struct op *o, struct meta *a, struct meta *b)
{
    struct moved below_a = {0}, below_b = {0};
    if (a->attr.type == KV_DIR)
        moved_collect(o, &below_a, o->at.key);
    if (b->attr.type == KV_DIR)
        moved_collect(o, &below_b, o->at2.key);
    enum rgkv_err err = moved_fits(&below_a, o->at2.key);
    if (!err)
        err = moved_fits(&below_b, o->at.key);
    if (!err)
        exchange(o, a, b, &below_a, &below_b);
    buf_release(&below_a.rows);
    buf_release(&below_b.rows);
    return err;
}
