/* KV_EXPIRE removes the names of a file as KV_DELETE does, each with its own revision. The leader's proposal may be out
 * of date, so the lifetime is checked here. Before FORMAT_RECOVERY an entry removes only the first name. */
#include "kv/cross/cross.h"
#include "kv/expiry/lifetimes.h"
#include "kv/guard.h"

static void name_put(struct buf *names, struct bytes dentry)
{
    buf_put_le16(names, (uint16_t)dentry.len);
    buf_put(names, dentry);
}

void expire_list_names(struct op *o, struct buf *names)
{
    struct rowkey from = row_alias(o->q->shard, o->q->ino, BYTES_EMPTY), to = rowkey_end(from);
    struct bytes dentry = dentry_of_ino(o, o->q->ino, o->k->rooms[0].key);
    struct scan s;
    if (!dentry_is_shared(dentry)) {
        name_put(names, dentry);
        return;
    }
    scan_open(&s, o->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while ((!names->len || o->k->format >= FORMAT_RECOVERY) && scan_next(&s))
        name_put(names, bytes_from(s.key, from.len));
    scan_close(&s);
}

bool expire_next_name(struct op *o, struct reader *names, struct meta *ret_name)
{
    o->at = (struct dentry){.key = read_bytes(names, read_le16(names))};
    if (!op_find(o, o->at.key, ret_name))
        return false;
    dentry_find_parent(o, &o->at, &o->k->rooms[0]);
    return true;
}

/* A rename to another shard or a transaction may have reserved a name, and a mount may own its volume. */
static enum rgkv_err names_check(struct op *o, struct reader names)
{
    struct meta name;
    enum rgkv_err err;
    do
        err = expire_next_name(o, &names, &name) ? guard_change(o, CHANGE_OWN) : RGKV_NOT_FOUND;
    while (!err && names.rest.len);
    return err;
}

/* False: it has stayed. */
static bool name_remove(struct op *o, struct reader *names)
{
    struct lifetime life = lifetime_of(o->k, o->q->shard, o->q->ino);
    struct meta name;
    o->revision = o->shard->revision + 1;
    o->attr = (struct kv_attr){0};
    if (!expire_next_name(o, names, &name) || op_execute(o))
        return false;
    if (o->attr.type) /* The file has other names, and losing one must not renew it. */
        lifetime_store(o->k, o->q->shard, o->q->ino, life);
    redirect_name_removed(o, o->at.key);
    op_advance(o);
    return true;
}

enum rgkv_err expire_apply(struct kv *k, const struct kv_request *q, struct kv_reply *r)
{
    const struct kv_request removal = {.op = KV_DELETE, .shard = q->shard, .ino = q->ino, .now_ns = q->now_ns};
    struct op o = op_begin(k, &removal);
    struct buf list = {0};
    if (!lifetime_is_over(k, q->shard, q->ino))
        return RGKV_STALE;
    expire_list_names(&o, &list);
    struct reader names = reader_of(buf_bytes(&list));
    enum rgkv_err err = names_check(&o, names);
    bool removes = !err;
    while (removes && names.rest.len)
        removes = name_remove(&o, &names);
    buf_release(&list);
    if (err == RGKV_OWNED)
        lifetime_suspend(k, q->shard, q->ino);
    else if (!removes)
        lifetime_postpone(k, q->shard, q->ino);
    return removes ? RGKV_OK : RGKV_BUSY;
}
