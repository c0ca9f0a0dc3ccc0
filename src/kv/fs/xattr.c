/* Extended attributes: all of a file in one row, named by its inode number, so that they follow it through Put, rename and exchange.
 * The file's meta row says whether there is such a row; without it nothing is looked for. The mount chooses the namespaces, and kv/rights.h
 * knows three names. They are sorted, so that equal attributes are equal bytes. Together at most XATTR_ROW_BYTES_MAX: FULL beyond, as
 * setxattr(2) has it. */
#include "kv/expiry/lifetimes.h"
#include "kv/fs/fs.h"
#include "kv/mode.h"
#include "kv/pin/pins.h"
#include "kv/private.h"
#include "kv/rights.h"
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

static enum rgkv_err rights_change(struct op *o, struct kv_attr *a, struct bytes all, const struct bytes *value)
{
    struct rights f = {.mode = a->mode, .security = a->security, .is_dir = a->type == KV_DIR};
    buf_set(&f.xattrs, all);
    enum rgkv_err err = rights_set_xattr(&f, o->q->xattr_name, value);
    buf_set(&o->k->chunk, buf_bytes(&f.xattrs));
    buf_release(&f.xattrs);
    a->mode = f.mode;
    a->security = f.security;
    return err;
}

/* Leaves the new row in k->chunk, and the new mode in `a`. */
static enum rgkv_err xattrs_change(struct op *o, const struct meta *m, size_t pending_bytes, struct kv_attr *a)
{
    const struct kv_request *q = o->q;
    struct buf *all = &o->k->data, *changed = &o->k->chunk;
    struct xattr x;
    xattrs_read(o, m, all);
    enum rgkv_err err = xattr_may(o, xattr_find(buf_bytes(all), q->xattr_name, &x));
    if (err)
        return err;
    if (q->data.len > XATTR_BYTES_MAX)
        return RGKV_FULL;
    buf_clear(changed);
    const struct bytes *value = q->op == KV_XATTR_SET ? &q->data : NULL;
    if (o->k->format >= FORMAT_APPLICATIONS && rights_flag_of(q->xattr_name))
        err = rights_change(o, a, buf_bytes(all), value);
    else
        xattr_row_with(buf_bytes(all), q->xattr_name, value, changed);
    if (q->flags & KV_CLEAR_SGID)
        a->mode = mode_without_setgid(a);
    return !err && changed->len + pending_bytes > XATTR_ROW_BYTES_MAX ? RGKV_FULL : err;
}

static bool is_about_privacy(const struct op *o)
{
    return o->k->format >= FORMAT_RESERVES && o->q->op != KV_XATTR_LIST && private_is_xattr(o->q->xattr_name);
}

static enum rgkv_err privacy_check(const struct op *o, const struct meta *m)
{
    if (m->attr.type != KV_DIR || o->q->within || o->nameless)
        return RGKV_NOT_PERMITTED;
    if (o->q->op == KV_XATTR_SET && !bytes_eq(o->q->data, bytes_str(PRIVATE_VALUE)))
        return RGKV_INVALID;
    return xattr_may(o, attr_is_private(&m->attr));
}

/* The ctime stays, because the owner of a volume would not learn of a new one. */
static enum rgkv_err privacy_change(struct op *o, struct meta *m)
{
    enum rgkv_err err = privacy_check(o, m);
    if (err)
        return err;
    m->attr.security = (m->attr.security & ~SECURITY_PRIVATE) | (o->q->op == KV_XATTR_SET ? SECURITY_PRIVATE : 0);
    m->attr.version = o->revision;
    op_store(o, o->at.key, m);
    watch_note(o, WATCH_ATTR, o->at.key, &m->attr);
    o->attr = m->attr;
    return RGKV_OK;
}

enum rgkv_err xattr_check_after(struct op *o, const struct meta *m, size_t pending_bytes)
{
    if (is_about_privacy(o))
        return privacy_check(o, m);
    if (op_is_about_usage(o))
        return RGKV_NOT_PERMITTED;
    struct kv_attr after = m->attr;
    return op_is_about_lifetime(o) ? lifetime_xattr_check(o, m) : xattrs_change(o, m, pending_bytes, &after);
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
    if (lifetime_xattr_execute(o, m))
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
    if (!err && is_about_privacy(o))
        return privacy_change(o, &m);
    if (!err)
        err = xattrs_change(o, &m, 0, &m.attr);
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

/* An older mount would list names that it cannot read, and copying programs would fail at them. */
static void list_names(const struct kv_request *q, struct bytes all, struct buf *out)
{
    struct reader r = reader_of(all);
    struct xattr x;
    while (xattr_next(&r, &x)) {
        if ((!q->acls && rights_is_xattr(x.name)) || (!(q->flags & KV_LIFETIMES) && lifetime_is_kept_xattr(x.name)))
            continue;
        buf_put(out, x.name);
        buf_put_u8(out, 0);
    }
}

enum rgkv_err xattrs_reply(const struct kv_request *q, struct bytes all, struct buf *out)
{
    struct xattr x;
    if (q->op == KV_XATTR_LIST) {
        list_names(q, all, out);
        return RGKV_OK;
    }
    if (!xattr_find(all, q->xattr_name, &x))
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
    if (o->q->op == KV_XATTR_GET && bytes_eq(o->q->xattr_name, bytes_str(USAGE_RESERVED_XATTR)))
        return m.reserved.end > m.attr.size ? RGKV_OK : RGKV_NO_DATA;
    if (is_about_privacy(o) && attr_is_private(&m.attr)) {
        buf_put(out, bytes_str(PRIVATE_VALUE));
        return RGKV_OK;
    }
    xattrs_read(o, &m, &o->k->data);
    return xattrs_reply(o->q, buf_bytes(&o->k->data), out);
}
