/* Extended attributes: all of a file in one row, named by its inode number, so that they follow it through Put, rename and exchange.
 * The file's meta row says whether there is such a row; without it nothing is looked for. Names are the user's (the mount lets only
 * user.* through); sorted, so that equal attributes are equal bytes. Together at most XATTR_ROW_BYTES_MAX: FULL beyond, as
 * setxattr(2) has it. */
#include "kv/expiry/lifetimes.h"
#include "kv/fs/fs.h"
#include "kv/pin/pins.h"
#include "kv/usage/usage.h"
#include "kv/watch/record.h"

static enum rgkv_err xattrs_file(struct op *o, struct meta *ret_m)
{
    if (!op_find_file(o, ret_m))
        return op_missing(&o->at);
    return op_wants_other_file(o->q, ret_m) ? RGKV_NOT_FOUND : RGKV_OK;
}

static bool xattrs_read(struct op *o, const struct meta *m, struct buf *out)
{
    struct rowkey key = row_xattr(o->q->shard, m->attr.ino);
    struct removed r;
    buf_clear(out);
    if (o->nameless && removed_read(o->k, o->q->shard, m->attr.ino, &r) && r.due_us) {
        buf_put(out, r.row.xattrs);
        return m->attr.xattrs;
    }
    return m->attr.xattrs && overlay_get(o->rows, rowkey_bytes(&key), out);
}

static bool xattrs_find(struct bytes all, struct bytes name, struct xattr *ret_x)
{
    struct reader r = reader_of(all);
    while (xattr_next(&r, ret_x))
        if (bytes_eq(ret_x->name, name))
            return true;
    return false;
}

/* All but `name`, and `name` with the new value if there is one, in order. */
static void xattrs_with(struct bytes all, struct bytes name, const struct bytes *value, struct buf *out)
{
    struct reader r = reader_of(all);
    struct xattr x;
    bool put = value == NULL;
    while (xattr_next(&r, &x)) {
        int order = bytes_cmp(name, x.name);
        if (!put && order <= 0) {
            xattr_append(out, &(struct xattr){name, *value});
            put = true;
        }
        if (order != 0)
            xattr_append(out, &x);
    }
    if (!put)
        xattr_append(out, &(struct xattr){name, *value});
}

static void xattrs_store(struct op *o, struct meta *m, struct bytes all)
{
    struct rowkey key = row_xattr(o->q->shard, m->attr.ino);
    m->attr.xattrs = all.len > 0;
    m->attr.ctime_ns = o->q->now_ns;
    m->attr.version = o->revision;
    op_store(o, o->at.key, m); /* First, because it may copy the old attributes for a snapshot. */
    if (all.len)
        memcpy(overlay_put(o->rows, rowkey_bytes(&key), all.len), all.data, all.len);
    else
        overlay_delete(o->rows, rowkey_bytes(&key));
    watch_note(o, WATCH_ATTR, o->at.key, &m->attr);
    o->attr = m->attr;
}

static enum rgkv_err xattr_may(const struct op *o, bool found)
{
    if (found)
        return o->q->flags & KV_CREATE_ONLY ? RGKV_EXISTS : RGKV_OK;
    return o->q->op == KV_XATTR_REMOVE || o->q->flags & KV_MUST_EXIST ? RGKV_NO_DATA : RGKV_OK;
}

/* Leaves the new row in k->chunk. */
static enum rgkv_err xattrs_change(struct op *o, const struct meta *m, size_t pending_bytes)
{
    const struct kv_request *q = o->q;
    struct buf *all = &o->k->data, *changed = &o->k->chunk;
    struct xattr x;
    xattrs_read(o, m, all);
    enum rgkv_err err = xattr_may(o, xattrs_find(buf_bytes(all), q->xattr_name, &x));
    if (err)
        return err;
    if (q->data.len > XATTR_BYTES_MAX)
        return RGKV_FULL;
    buf_clear(changed);
    xattrs_with(buf_bytes(all), q->xattr_name, q->op == KV_XATTR_SET ? &q->data : NULL, changed);
    return changed->len + pending_bytes > XATTR_ROW_BYTES_MAX ? RGKV_FULL : RGKV_OK;
}

enum rgkv_err xattr_check_after(struct op *o, const struct meta *m, size_t pending_bytes)
{
    if (op_is_about_usage(o))
        return RGKV_NOT_PERMITTED;
    return op_is_about_lifetime(o) ? lifetime_xattr_check(o, m) : xattrs_change(o, m, pending_bytes);
}

static enum rgkv_err lifetime_check(struct op *o, const struct meta *m)
{
    enum rgkv_err err = o->nameless ? RGKV_NOT_PERMITTED : lifetime_request_check(o, &m->attr);
    return err ? err : lifetime_xattr_check(o, m);
}

static enum rgkv_err lifetime_xattr(struct op *o, struct meta *m)
{
    enum rgkv_err err = o->phase == OP_EXECUTE ? RGKV_OK : lifetime_check(o, m);
    if (err)
        return err;
    lifetime_xattr_execute(o, m);
    watch_note(o, WATCH_ATTR, o->at.key, &m->attr);
    return RGKV_OK;
}

enum rgkv_err op_xattr(struct op *o)
{
    struct meta m;
    enum rgkv_err err = xattrs_file(o, &m);
    if (!err && op_is_about_lifetime(o))
        return lifetime_xattr(o, &m);
    if (!err && op_is_about_usage(o))
        return usage_xattr_change(o, &m);
    if (!err)
        err = xattrs_change(o, &m, 0);
    if (!err)
        xattrs_store(o, &m, buf_bytes(&o->k->chunk));
    return err;
}

void xattrs_drop(struct op *o, struct meta *m)
{
    if (m->attr.xattrs)
        row_delete(o->k, row_xattr(o->q->shard, m->attr.ino));
    m->attr.xattrs = false;
}

/* ---- reads ---- */

static void list_names(struct bytes all, struct buf *out)
{
    struct reader r = reader_of(all);
    struct xattr x;
    while (xattr_next(&r, &x)) {
        buf_put(out, x.name);
        buf_put_u8(out, 0);
    }
}

enum rgkv_err xattrs_reply(const struct kv_request *q, struct bytes all, struct buf *out)
{
    struct xattr x;
    if (q->op == KV_XATTR_LIST) {
        list_names(all, out);
        return RGKV_OK;
    }
    if (!xattrs_find(all, q->xattr_name, &x))
        return RGKV_NO_DATA;
    buf_put(out, x.value);
    return RGKV_OK;
}

enum rgkv_err read_xattr(struct op *o, struct buf *out, struct kv_reply *r)
{
    struct meta m;
    enum rgkv_err err = xattrs_file(o, &m);
    if (err)
        return err;
    if (op_is_about_lifetime(o))
        return lifetime_xattr_read(o, &m, out);
    if (op_is_about_usage(o))
        return usage_xattr_read(o, &m, out);
    xattrs_read(o, &m, &o->k->data);
    return xattrs_reply(o->q, buf_bytes(&o->k->data), out);
}
