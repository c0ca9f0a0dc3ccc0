/* Path lookup in a snapshot. It goes only downwards, because the indexes that lead upwards are not kept. */
#include "base/mutant.h"
#include "kv/expiry/lifetimes.h"
#include "kv/snapshot/read.h"

enum rgkv_err snapshot_view_open(const struct op *o, struct snapshot_view *ret_v)
{
    const struct kv_request *q = o->q;
    const struct shard_snapshot *s = catalog_find(o->k, q->shard, q->fs_snapshot);
    *ret_v = (struct snapshot_view){.k = o->k, .shard = q->shard, .revision = s ? s->revision : 0};
    ret_v->indexed = s && s->indexed;
    return s || catalog_knows(o->k, q->shard, q->fs_snapshot) || MUTANT(nooldest) ? RGKV_OK : RGKV_STALE;
}

struct bytes snapshot_follow_link(const struct snapshot_view *v, struct meta *m, uint8_t room[KEY_BYTES_MAX])
{
    if (!m->attr.alias)
        return BYTES_EMPTY;
    struct bytes dentry = shared_dentry(m->attr.ino, room);
    if (!old_row_find(v, dentry, m, NULL))
        v->k->rows.err = v->k->rows.err ? v->k->rows.err : RGKV_DAMAGED; /* The name has no file. */
    return dentry;
}

struct kv_attr snapshot_attr(const struct op *o, const struct meta *m)
{
    struct kv_attr a = kv_attr_for(o->q, m->attr);
    a.xattrs |= lifetime_kept_s(o->k, o->q->shard, a.ino) != 0; /* If that lifetime is newer, this only costs a read. */
    a.indexed = a.type == KV_DIR && dir_prefix_is_number(m) && !o->q->within;
    return a;
}

void snapshot_complete(const struct snapshot_view *v, struct found *f)
{
    f->prefix = BYTES_EMPTY;
    if (f->meta.attr.alias)
        f->dentry = snapshot_follow_link(v, &f->meta, f->room);
    else if (f->meta.attr.type == KV_DIR)
        f->prefix = dir_prefix(&f->meta, f->dentry, f->prefix_room);
}

static enum rgkv_err visit(const struct snapshot_view *v, struct found *f)
{
    f->prefix = BYTES_EMPTY;
    if (!f->dentry.len || !old_row_find(v, f->dentry, &f->meta, NULL))
        return RGKV_NOT_FOUND;
    snapshot_complete(v, f);
    return RGKV_OK;
}

bool snapshot_name_child(struct bytes prefix, struct bytes name, struct found *f)
{
    struct buf dentry = {.data = f->room, .cap = sizeof(f->room)};
    if (prefix.len + 1 + name.len > KEY_BYTES_MAX)
        return false;
    buf_put(&dentry, prefix);
    if (prefix.len)
        buf_put_u8(&dentry, '/');
    buf_put(&dentry, name);
    f->dentry = buf_bytes(&dentry);
    return true;
}

static enum rgkv_err name_check(struct bytes name)
{
    /* No key begins with ".ctrl", but a directory may have that name in it. */
    return bytes_eq(name, bytes_str(".ctrl")) ? RGKV_OK : kv_key_check(name);
}

enum rgkv_err snapshot_find_child(const struct snapshot_view *v, struct bytes prefix, struct bytes name,
                                  struct found *f)
{
    enum rgkv_err err = memchr(name.data, '/', name.len) ? RGKV_INVALID : name_check(name);
    if (err)
        return err;
    return snapshot_name_child(prefix, name, f) ? visit(v, f) : RGKV_NAME_TOO_LONG;
}

static enum rgkv_err descend(const struct snapshot_view *v, struct bytes name, struct found *f)
{
    if (f->dentry.len && f->meta.attr.type != KV_DIR && !name_check(name))
        return RGKV_NOT_DIR;
    return snapshot_find_child(v, f->prefix, name, f);
}

static enum rgkv_err descend_path(const struct snapshot_view *v, struct bytes path, struct found *f)
{
    enum rgkv_err err = RGKV_OK;
    while (!err && path.len)
        err = descend(v, bytes_take_field(&path, '/'), f);
    return err;
}

/* True if the directory with this number has its present name and parent in the view. */
static bool visit_number(struct op *o, const struct snapshot_view *v, uint64_t ino, struct found *f)
{
    f->dentry = dentry_of_ino(o, ino, f->room);
    return !visit(v, f) && f->meta.attr.ino == ino && f->meta.attr.type == KV_DIR;
}

/* An earlier directory of that name may have been another tenant's, so the number must be the same. Otherwise only the
 * live row can be found. That has the same prefix, under which no other directory ever had rows. */
enum rgkv_err snapshot_find_dir(struct op *o, const struct snapshot_view *v, uint64_t ino, struct found *f)
{
    if (visit_number(o, v, ino, f))
        return RGKV_OK;
    const struct snapshot_view live = {.k = v->k, .shard = v->shard, .revision = v->k->shards[v->shard].revision};
    if (!visit_number(o, &live, ino, f))
        return RGKV_NOT_FOUND;
    f->meta.attr.xattrs = false; /* They would be read in the snapshot, from the row of another directory. */
    return RGKV_OK;
}

enum rgkv_err snapshot_walk(struct op *o, const struct snapshot_view *v, struct bytes key, struct bytes more,
                            struct found *ret_f)
{
    uint64_t ino = 0;
    enum rgkv_err err = RGKV_OK;
    bool by_number = key_number(key, &ino, &key);
    ret_f->dentry = ret_f->prefix = BYTES_EMPTY;
    /* A directory that is left out must not look empty, or a copy from it would delete files. */
    if ((by_number || o->q->within) && catalog_left_out(v->k, v->shard, o->q->fs_snapshot) && !MUTANT(left_out_empty))
        return RGKV_NOT_FOUND;
    if (o->q->within)
        err = ino == o->q->within ? snapshot_find_dir(o, v, ino, ret_f) : RGKV_NOT_FOUND;
    else if (by_number)
        ret_f->prefix = key_for_ino(ino, ret_f->prefix_room);
    if (!err)
        err = descend_path(v, key, ret_f);
    return err ? err : descend_path(v, more, ret_f);
}
