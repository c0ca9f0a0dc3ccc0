/* Meta rows, and the conditions that a request sets on them: the base of all operations. */
#include "kv/expiry/lifetimes.h"
#include "kv/fs/fs.h"
#include "kv/parent_time.h"
#include "kv/usage/usage.h"

struct op op_begin(struct kv *k, const struct kv_request *q)
{
    struct shard *s = &k->shards[q->shard];
    return (struct op){.k = k, .rows = &k->rows, .shard = s, .q = q, .revision = s->revision + 1};
}

void op_advance(struct op *o)
{
    o->shard->revision = o->revision;
    kv_shard_changed(o->k, o->q->shard);
}

struct value op_value(struct op *o, struct meta *m) { return (struct value){o->k, o->q->shard, o->revision, m}; }

bool op_by_number(const struct op *o) { return o->k->format >= FORMAT_INODES && kv_by_number(o->q); }

bool op_find(struct op *o, struct bytes dentry, struct meta *ret_m)
{
    struct rowkey key; /* row_meta() would copy its kilobyte, and each request comes here. */
    if (!dentry.len)
        return false;
    row_meta_set(&key, o->q->shard, dentry);
    if (!overlay_get(&o->k->rows, rowkey_bytes(&key), &o->k->row))
        return false;
    if (meta_decode(buf_bytes(&o->k->row), ret_m))
        return true;
    o->rows->err = RGKV_DAMAGED;
    return false;
}

void op_store(struct op *o, struct bytes dentry, const struct meta *m)
{
    struct rowkey key;
    ASSERT(o->guarded);
    if (shard_has_snapshots(o->k, o->q->shard))
        old_row_save(o->k, o->q->shard, dentry, o->revision, m->attr.version);
    usage_note(o, dentry, m);
    row_meta_set(&key, o->q->shard, dentry);
    meta_encode(m, overlay_put(&o->k->rows, rowkey_bytes(&key), meta_size(m)));
    recorder_attr(o->k->recorder, &m->attr);
    if (m->attr.version == o->revision)
        lifetime_renew(o->k, o->q->shard, m->attr.ino);
}

void op_remove(struct op *o, struct bytes dentry)
{
    ASSERT(o->guarded);
    if (shard_has_snapshots(o->k, o->q->shard))
        old_row_save(o->k, o->q->shard, dentry, o->revision, 0);
    usage_note(o, dentry, NULL);
    row_delete(o->k, row_meta(o->q->shard, dentry));
}

enum rgkv_err op_elsewhere(struct op *o, uint32_t shard)
{
    o->attr = (struct kv_attr){.version = 1, .size = shard};
    return RGKV_ELSEWHERE;
}

enum rgkv_err op_redirect_if_moved(struct op *o, enum rgkv_err err)
{
    if (err != RGKV_NOT_FOUND || !o->moved.known || !(o->q->flags & KV_FOLLOWS_REDIRECTS))
        return err;
    return op_elsewhere(o, (uint32_t)o->moved.shard);
}

enum rgkv_err op_missing(const struct dentry *p) { return p->err ? p->err : RGKV_NOT_FOUND; }

static void name_report(struct op *o, uint64_t dir, struct bytes dentry)
{
    struct meta m;
    struct bytes parent = key_parent(dentry), name = bytes_from(dentry, parent.len ? parent.len + 1 : 0);
    if (o->k->recorder->reports_changes)
        recorder_name(o->k->recorder, dir, name, op_find(o, dentry, &m) ? m.attr.ino : 0);
}

/* Returns the new mtime and ctime of a directory in which the request changes a name. A volume's batch keeps its own
 * times, because the owner has already shown them to programs. A command that changes several names in one directory
 * advances the time only once. */
static int64_t parent_time_ns(const struct op *o, const struct kv_attr *dir, int64_t time_ns)
{
    if (o->k->format < FORMAT_HOLDS || o->batched)
        return time_ns;
    return dir->version == o->revision ? dir->ctime_ns : kv_parent_time_ns(dir->ctime_ns, time_ns);
}

void op_touch_parent(struct op *o, const struct dentry *p)
{
    struct meta m;
    if (!p->parent.len) {
        root_name_changed(o);
        name_report(o, 0, p->key);
    }
    if (!op_find(o, p->parent, &m))
        return;
    name_report(o, m.attr.ino, p->key);
    m.attr.mtime_ns = m.attr.ctime_ns = parent_time_ns(o, &m.attr, name_change_ns(o->q));
    m.attr.version = o->revision;
    op_store(o, p->parent, &m);
}

/* An append whose file is gone goes to the name, because a file is a key. */
bool op_wants_other_file(const struct kv_request *q, const struct meta *m)
{
    return q->flags & KV_IF_INO && q->op != KV_APPEND && m->attr.ino != q->ino;
}

enum rgkv_err op_conditions(const struct op *o, bool found, const struct meta *m)
{
    const struct kv_request *q = o->q;
    if (!found && op_by_number(o))
        return RGKV_NOT_FOUND;
    if (found && q->flags & KV_CREATE_ONLY && q->op != KV_RENAME)
        return RGKV_EXISTS;
    if (q->flags & KV_IF_EMPTY && found && m->attr.size)
        return RGKV_VERSION;
    if (found && op_wants_other_file(q, m))
        return RGKV_NOT_FOUND;
    if (q->flags & KV_IF_VERSION && (found ? m->attr.version : 0) != q->version)
        return RGKV_VERSION;
    return RGKV_OK;
}
