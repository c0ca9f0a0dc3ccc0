/* Extended attributes. Memory has all of a file's or none, so it can tell whether a new one fits. The attributes
 * user.rgkv.* are what the store says once it has the changes so far; they are never listed or changed. */
#include <inttypes.h>

#include "client/volume/calls.h"
#include "kv/lifetime.h"
#include "kv/txn/txn.h"
#include "kv/usage/names.h"
#include "rows/rows.h"

#define OWN "user.rgkv."

static bool is_named(const struct call *c, const char *name) { return bytes_eq(c->args.name, bytes_str(name)); }
static bool is_own(const struct call *c) { return bytes_starts(c->args.name, bytes_str(OWN)); }
static struct bytes rows_of(const struct file *f) { return f->xattrs ? buf_bytes(&f->xattrs->rows) : BYTES_EMPTY; }

static enum rgkv_err name_check(const struct call *c)
{
    struct bytes name = c->args.name;
    if (!name.len || name.len > KEY_COMPONENT_BYTES_MAX)
        return RGKV_RANGE;
    return is_named(c, "user.") || memchr(name.data, 0, name.len) ? RGKV_INVALID : RGKV_OK;
}

static bool find(const struct file *f, struct bytes name, struct xattr *ret_x)
{
    for (struct reader r = reader_of(rows_of(f)); xattr_next(&r, ret_x);)
        if (bytes_eq(ret_x->name, name))
            return true;
    return false;
}

/* ---- reads: each leaves its value in v->out ---- */

static enum rgkv_err get_place(struct volume *v, const struct call *c)
{
    const struct ctrl_view *view = client_view(v->engine);
    uint32_t shard = volume_lease_grant(v->lease).shard;
    uint64_t group = view && shard < view->nshards ? view->shards[shard].holder : 0;
    buf_printf(&v->out, "%" PRIu64, is_named(c, OWN "shard") ? shard : group);
    return RGKV_OK;
}

static enum rgkv_err get_version(struct volume *v, struct call *c)
{
    char etag[TXN_ETAG_BYTES_MAX];
    enum rgkv_err err = need_answer(v, c, c->file->serial, &(struct kv_request){.op = KV_STAT});
    if (!err && is_named(c, OWN "etag"))
        buf_put(&v->out, txn_etag(&c->answer_attr, etag));
    else if (!err)
        buf_printf(&v->out, "%" PRIu64, c->answer_attr.version);
    return err;
}

static enum rgkv_err get_own(struct volume *v, struct call *c)
{
    struct bytes name = c->args.name;
    if (is_named(c, OWN "shard") || is_named(c, OWN "group"))
        return get_place(v, c);
    if (file_is_removed(c->file))
        return RGKV_NO_DATA;
    if (is_named(c, OWN "version") || is_named(c, OWN "etag"))
        return get_version(v, c);
    if (!usage_is_xattr(name) && !lifetime_is_xattr(name))
        return RGKV_NO_DATA;
    const struct kv_request q = {.op = KV_XATTR_GET, .xattr_name = name};
    enum rgkv_err err = need_answer(v, c, queue_newest(v->queue), &q);
    buf_put(&v->out, buf_bytes(&c->answer));
    return err;
}

static enum rgkv_err get_stored(struct volume *v, struct call *c)
{
    struct xattr x;
    enum rgkv_err err = need_xattrs(v, c, c->file);
    if (err)
        return err;
    if (!find(c->file, c->args.name, &x))
        return RGKV_NO_DATA;
    buf_put(&v->out, x.value);
    return RGKV_OK;
}

enum rgkv_err call_getxattr(struct volume *v, struct call *c)
{
    enum rgkv_err err = name_check(c);
    buf_clear(&v->out);
    if (!err)
        err = is_own(c) ? get_own(v, c) : get_stored(v, c);
    c->result.data = buf_bytes(&v->out);
    return err;
}

enum rgkv_err call_listxattr(struct volume *v, struct call *c)
{
    struct xattr x;
    enum rgkv_err err = need_xattrs(v, c, c->file);
    if (err)
        return err;
    buf_clear(&v->out);
    for (struct reader r = reader_of(rows_of(c->file)); xattr_next(&r, &x);) {
        buf_put(&v->out, x.name);
        buf_put_u8(&v->out, 0);
    }
    c->result.data = buf_bytes(&v->out);
    return RGKV_OK;
}

/* ---- changes ---- */

/* Leaves the file's rows after the change in `out`, in the store's order. */
static enum rgkv_err rows_after(const struct call *c, struct buf *out)
{
    const struct xattr set = {c->args.name, c->args.data};
    bool sets = c->args.op == VOLUME_SETXATTR, due = sets;
    struct xattr x;
    bool found = find(c->file, set.name, &x);
    if (found ? sets && c->args.flags & VOLUME_NOREPLACE : !sets || c->args.flags & VOLUME_REPLACE)
        return found ? RGKV_EXISTS : RGKV_NO_DATA;
    if (sets && set.value.len > XATTR_BYTES_MAX)
        return RGKV_FULL;
    buf_clear(out);
    for (struct reader r = reader_of(rows_of(c->file)); xattr_next(&r, &x);) {
        int order = bytes_cmp(set.name, x.name);
        if (due && order <= 0)
            xattr_append(out, &set);
        due &= order > 0;
        if (order)
            xattr_append(out, &x);
    }
    if (due)
        xattr_append(out, &set);
    return out->len > XATTR_ROW_BYTES_MAX ? RGKV_FULL : RGKV_OK;
}

enum rgkv_err call_change_xattr(struct volume *v, struct call *c)
{
    bool sets = c->args.op == VOLUME_SETXATTR;
    const struct change change = {.kind = sets ? CHANGE_XATTR_SET : CHANGE_XATTR_REMOVE,
                                  .ino = c->args.ino,
                                  .name = c->args.name,
                                  .data = sets ? c->args.data : BYTES_EMPTY};
    enum rgkv_err err = name_check(c);
    if (!err)
        err = is_own(c) ? RGKV_NOT_PERMITTED : need_xattrs(v, c, c->file);
    if (!err)
        err = rows_after(c, &v->out);
    if (err || bytes_eq(buf_bytes(&v->out), rows_of(c->file))) /* The same value leaves the ctime, as on ext4. */
        return err;
    if ((err = call_commit(v, c, &change)))
        return err;
    file_set_xattrs(&v->memory, c->file, buf_bytes(&v->out), BYTES_EMPTY);
    call_stamp(v, c, c->file);
    return RGKV_OK;
}
