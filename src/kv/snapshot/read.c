/* Reads of a snapshot. They need no redirect, lease or fence, because nothing in a snapshot changes. */
#include "kv/snapshot/read.h"

/* ---- the root ---- */

static bool root_page(struct op *part, struct buf *out)
{
    struct snapshot_view v;
    bool has_rows = !snapshot_view_open(part, &v) && (part->k->shards[v.shard].keys || view_has_old_rows(&v)) &&
                    !catalog_left_out(part->k, v.shard, part->q->fs_snapshot);
    return has_rows && snapshot_list_page(part, &v, BYTES_EMPTY, out);
}

/* A shard that has just arrived may have dropped the snapshot before the others. */
static enum rgkv_err list_all_shards(const struct op *o, struct buf *out)
{
    const struct kv *k = o->k;
    uint64_t id = o->q->fs_snapshot;
    for (uint32_t s = o->q->shard + 1; s < k->nshards; s++)
        if (!kv_serving(&k->shards[s]) && !catalog_knows(k, s, id))
            return RGKV_STALE;
    list_parts(o, root_page, out);
    return RGKV_OK;
}

static enum rgkv_err stat_root(const struct op *o, struct buf *out)
{
    if (row_get(o->k, row_old_root(KV_ROOT_SHARD, o->q->fs_snapshot)))
        buf_put(out, buf_bytes(&o->k->row));
    else
        kv_root_attrs_encode(&(struct kv_root_attrs){0}, out); /* The shard was abandoned. */
    return RGKV_OK;
}

/* ---- files and directories ---- */

static bool asks_if_left_out(const struct kv_request *q)
{
    return q->op == KV_XATTR_GET && bytes_eq(q->xattr_name, bytes_str(FS_SNAPSHOT_LEFT_OUT_XATTR));
}

static enum rgkv_err list_dir(const struct op *o, const struct snapshot_view *v, const struct found *f, struct buf *out,
                              struct kv_reply *r)
{
    if (f->dentry.len && f->meta.attr.type != KV_DIR)
        return RGKV_NOT_DIR;
    if (f->prefix.len + 1 + o->q->list_after.len > KEY_BYTES_MAX + 1)
        return RGKV_NAME_TOO_LONG;
    r->more = !catalog_left_out(o->k, v->shard, o->q->fs_snapshot) && snapshot_list_page(o, v, f->prefix, out);
    return RGKV_OK;
}

static enum rgkv_err read_file(struct op *o, const struct snapshot_view *v, struct found *f, struct buf *out,
                               struct kv_reply *r)
{
    struct bytes xattrs = BYTES_EMPTY;
    if (asks_if_left_out(o->q)) /* Any client could have stored that name. */
        return RGKV_NO_DATA;
    if (o->q->op == KV_XATTR_GET || o->q->op == KV_XATTR_LIST) {
        if (snapshot_attr(o, &f->meta).xattrs)
            old_row_find(v, f->dentry, &f->meta, &xattrs);
        return xattrs_reply(o->q, xattrs, out);
    }
    enum rgkv_err err = o->q->op == KV_GET ? read_value(o, &f->meta, out, r) : RGKV_OK;
    if (err)
        return err;
    r->attr = snapshot_attr(o, &f->meta);
    r->has_attr = true;
    return RGKV_OK;
}

enum rgkv_err snapshot_read(struct op *o, struct buf *out, struct kv_reply *r)
{
    const struct kv_request *q = o->q;
    struct snapshot_view v;
    struct found f;
    if (asks_if_left_out(q) && catalog_left_out(o->k, q->shard, q->fs_snapshot))
        return RGKV_OK;
    enum rgkv_err err = snapshot_view_open(o, &v);
    if (!err)
        err = snapshot_walk(o, &v, q->key, q->data, &f);
    if (err)
        return err;
    if (q->op == KV_LIST)
        return q->flags & KV_ALL_SHARDS ? list_all_shards(o, out) : list_dir(o, &v, &f, out, r);
    if (!q->key.len)
        return stat_root(o, out);
    return f.dentry.len ? read_file(o, &v, &f, out, r) : RGKV_INVALID;
}
