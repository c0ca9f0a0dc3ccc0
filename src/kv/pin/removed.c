/* A removed file is dropped as in older formats, and leaves one more row for the grace period. That row goes before the
 * file's data, so while it exists a pin can take the drop back (pin_commands.c). */
#include "kv/expiry/lifetimes.h"
#include "kv/pin/pins.h"
#include "kv/usage/usage.h"

#define REMOVED_HEAD_BYTES 32u

static bool decode(struct bytes value, struct removed *ret_r)
{
    struct reader r = reader_of(value);
    *ret_r = (struct removed){.due_us = read_le64(&r)};
    ret_r->origin.dir = read_le64(&r);
    ret_r->origin.top = read_le64(&r);
    ret_r->origin.within = read_le64(&r);
    return r.ok && (ret_r->due_us ? old_row_split(r.rest, &ret_r->row) : !r.rest.len);
}

bool removed_row_valid(struct bytes key, struct bytes value, struct meta *scratch)
{
    struct removed r;
    if (key.len != row_removed(0, 0).len || !decode(value, &r))
        return false;
    return !r.due_us || (meta_decode(r.row.meta, scratch) && (!r.row.xattrs.len || xattr_row_shaped(r.row.xattrs)));
}

bool removed_read(struct kv *k, uint32_t shard, uint64_t ino, struct removed *ret_r)
{
    if (!row_get(k, row_removed(shard, ino)))
        return false;
    if (!decode(buf_bytes(&k->row), ret_r))
        k->rows.err = RGKV_DAMAGED;
    return !k->rows.err;
}

void removed_write(struct kv *k, uint32_t shard, uint64_t ino, const struct removed *r)
{
    size_t len = REMOVED_HEAD_BYTES + (r->due_us ? sizeof(uint32_t) + r->row.meta.len + r->row.xattrs.len : 0);
    struct buf row = {.data = row_put(k, row_removed(shard, ino), len), .cap = len};
    buf_put_le64(&row, r->due_us);
    buf_put_le64(&row, r->origin.dir);
    buf_put_le64(&row, r->origin.top);
    buf_put_le64(&row, r->origin.within);
    if (!r->due_us)
        return;
    buf_put_le32(&row, (uint32_t)r->row.meta.len);
    buf_put(&row, r->row.meta);
    buf_put(&row, r->row.xattrs);
}

/* A number may have been used twice (fs/numbers.c). The nameless file keeps the row then. */
void removed_forget(struct kv *k, uint32_t shard, uint64_t ino)
{
    if (k->format >= FORMAT_LARGE && !file_is_nameless(k, shard, ino))
        row_delete(k, row_removed(shard, ino));
}

struct origin origin_of(struct op *o, struct bytes dentry)
{
    struct dentry_room room;
    struct dentry at = {.key = dentry};
    struct origin from = {.within = o->q->within};
    struct meta dir;
    dentry_find_parent(o, &at, &room);
    if (op_find(o, at.parent, &dir))
        from.dir = dir.attr.ino;
    if (op_find(o, bytes_of(room.key, dentry_top(o, at.parent, room.key)), &dir))
        from.top = dir.attr.ino;
    return from;
}

void removed_keep(struct op *o, struct bytes dentry, const struct meta *m)
{
    struct kv *k = o->k;
    uint32_t shard = o->q->shard;
    uint8_t meta_row[sizeof *m];
    struct removed r;
    if (k->format < FORMAT_LARGE || m->attr.type != KV_FILE || file_is_nameless(k, shard, m->attr.ino))
        return;
    if (!dentry_is_shared(dentry) || !removed_read(k, shard, m->attr.ino, &r))
        r.origin = origin_of(o, dentry);
    r.due_us = gc_queue_removed(k, shard, m->attr.ino);
    meta_encode(m, meta_row);
    r.row.meta = bytes_of(meta_row, meta_size(m));
    r.row.xattrs = m->attr.xattrs && row_get(k, row_xattr(shard, m->attr.ino)) ? buf_bytes(&k->row) : BYTES_EMPTY;
    removed_write(k, shard, m->attr.ino, &r);
    pin_changes_note(k, m->attr.ino);
}

void removed_hold(struct op *o, struct bytes dentry, struct meta *m)
{
    uint8_t room[KEY_NUMBER_BYTES + 1];
    uint32_t shard = o->q->shard;
    uint64_t ino = m->attr.ino;
    const struct removed r = {.origin = origin_of(o, dentry)};
    index_remove(o, dentry, m);
    op_remove(o, dentry);
    lifetime_drop(o->k, shard, ino);
    removed_write(o->k, shard, ino, &r);
    m->attr.indexed = false;
    m->attr.links = 0;
    m->attr.version = o->revision;
    m->attr.ctime_ns = o->q->now_ns;
    usage_adopt(o, ino, r.origin.top);
    op_store(o, shared_dentry(ino, room), m);
    pin_add(o->k, shard, &(struct pin_record){o->revision, o->q->client, {.ino = ino}, o->q->within}, NULL);
    recorder_gone(o->k->recorder, ino);
    pin_changes_note(o->k, ino);
}

void removed_keep_probe(struct op *o, struct bytes dentry)
{
    struct meta m;
    if (o->k->format < FORMAT_LARGE || !op_find(o, dentry, &m) || m.attr.type != KV_FILE)
        return;
    origin_of(o, dentry);
    sharers_include_writer(o->k, o->q->shard, &m);
    if (link_attr(o, &m).xattrs)
        row_get(o->k, row_xattr(o->q->shard, m.attr.ino));
}

/* The file's directory may be gone, too (P75). */
static bool is_inside(struct op *o, const struct origin *from)
{
    uint64_t within = o->q->within;
    return !within || within == from->within || within == from->top ||
           (from->dir && confine_allows_number(o, from->dir));
}

bool removed_find(struct op *o, struct meta *ret_m)
{
    const struct kv_request *q = o->q;
    struct removed r;
    if (!removed_read(o->k, q->shard, q->ino, &r))
        return false;
    if (r.due_us && !meta_decode(r.row.meta, ret_m))
        o->rows->err = RGKV_DAMAGED;
    if (o->rows->err || !is_inside(o, &r.origin))
        return false;
    ret_m->attr.indexed = false; /* The row of a removed file is from before it lost its name. */
    ret_m->attr.links = 0;
    o->at = (struct dentry){.key = shared_dentry(q->ino, o->k->rooms[0].key)};
    o->nameless = r.due_us || op_find(o, o->at.key, ret_m);
    return o->nameless;
}
