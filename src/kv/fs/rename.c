/* Two names at once: rename and exchange. One row moves for each name: what is below a directory keeps its dentry key (dentry.c). */
#include "kv/fs/fs.h"
#include "kv/watch/record.h"

static void name_leaves(struct op *o, struct bytes dentry, struct meta *m)
{
    dir_prefix_pin(o, dentry, m);
    op_remove(o, dentry);
    if (m->attr.alias)
        link_index_remove(o, m->attr.ino, dentry);
}

/* Programs see the version and the ctime in the file's own row, and not those of its names. */
static void shared_file_renamed(struct op *o, const struct meta *name)
{
    uint8_t room[KEY_BYTES_MAX];
    struct bytes dentry;
    struct meta file;
    file.attr = name->attr;
    if (!link_follow(o, room, &dentry, &file))
        return;
    file.attr.version = o->revision;
    file.attr.ctime_ns = o->q->now_ns;
    op_store(o, dentry, &file);
}

static void name_comes(struct op *o, struct bytes dentry, struct meta *m)
{
    m->attr.version = o->revision;
    m->attr.ctime_ns = o->q->now_ns;
    index_put(o, dentry, m);
    op_store(o, dentry, m);
    if (!m->attr.alias)
        return;
    link_index_add(o->k, o->q->shard, m->attr.ino, dentry);
    if (o->k->format >= FORMAT_RECOVERY)
        shared_file_renamed(o, m);
}

/* ---- rename ---- */

static enum rgkv_err may_replace(struct op *o, const struct meta *from, const struct meta *to)
{
    bool from_dir = from->attr.type == KV_DIR, to_dir = to->attr.type == KV_DIR;
    if (o->q->flags & KV_CREATE_ONLY)
        return RGKV_EXISTS;
    if (from_dir != to_dir)
        return from_dir ? RGKV_NOT_DIR : RGKV_IS_DIR;
    return to_dir && !op_dir_empty(o, o->at2.key, to) ? RGKV_NOT_EMPTY : RGKV_OK;
}

static enum rgkv_err rename_check(struct op *o, struct meta *ret_from, struct meta *ret_to, bool *ret_replaces)
{
    bool found = op_find(o, o->at.key, ret_from);
    enum rgkv_err err = op_name_conditions(o, found, ret_from);
    if (err)
        return err;
    if (!found)
        return op_missing(&o->at);
    if (bytes_eq(o->at.key, o->at2.key))
        return o->q->flags & KV_CREATE_ONLY ? RGKV_EXISTS : RGKV_OK;
    if (o->at2.err)
        return key_below(o->q->key2, o->q->key) && ret_from->attr.type == KV_DIR ? RGKV_LOOP : o->at2.err;
    if (ret_from->attr.type == KV_DIR && dentry_below(o, o->at2.key, o->at.key))
        return RGKV_LOOP;
    *ret_replaces = op_find(o, o->at2.key, ret_to);
    return *ret_replaces ? may_replace(o, ret_from, ret_to) : RGKV_OK;
}

void op_move(struct op *o, struct meta *m)
{
    name_leaves(o, o->at.key, m);
    name_comes(o, o->at2.key, m);
}

static void rename_do(struct op *o, struct meta *from, struct meta *to, bool replaces)
{
    watch_note_rename(o, WATCH_RENAME, &from->attr, replaces ? &to->attr : NULL);
    if (replaces)
        op_drop(o, o->at2.key, to);
    op_move(o, from);
}

/* Two names of one file: rename(2) leaves both. */
static bool same_file(const struct meta *a, const struct meta *b) { return a->attr.alias && b->attr.alias && a->attr.ino == b->attr.ino; }

enum rgkv_err op_rename(struct op *o)
{
    struct meta from, to;
    bool replaces = false;
    enum rgkv_err err = rename_check(o, &from, &to, &replaces);
    if (err || o->phase == OP_CHECK)
        return err;
    if (!bytes_eq(o->at.key, o->at2.key) && !(replaces && same_file(&from, &to))) {
        if (o->k->format < FORMAT_DIR_PREFIXES)
            err = format1_rename(o, &from, &to, replaces);
        else
            rename_do(o, &from, &to, replaces);
        if (err)
            return err;
        op_touch_parent(o, &o->at);
        op_touch_parent(o, &o->at2);
    }
    o->attr = link_attr(o, &from);
    return RGKV_OK;
}

/* ---- exchange ---- */

static enum rgkv_err exchange_check(struct op *o, struct meta *ret_a, struct meta *ret_b)
{
    const struct kv_request *q = o->q;
    bool found = op_find(o, o->at.key, ret_a);
    enum rgkv_err err = op_name_conditions(o, found, ret_a);
    if (err)
        return err;
    if (!found)
        return op_missing(&o->at);
    if (key_below(q->key, q->key2) || key_below(q->key2, q->key))
        return RGKV_LOOP;
    if (!op_find(o, o->at2.key, ret_b))
        return op_missing(&o->at2);
    bool below = !bytes_eq(o->at.key, o->at2.key) && (dentry_below(o, o->at.key, o->at2.key) || dentry_below(o, o->at2.key, o->at.key));
    return below ? RGKV_LOOP : RGKV_OK;
}

static void exchange_do(struct op *o, struct meta *a, struct meta *b)
{
    watch_note_rename(o, WATCH_EXCHANGE, &a->attr, &b->attr);
    name_leaves(o, o->at.key, a);
    name_leaves(o, o->at2.key, b);
    name_comes(o, o->at2.key, a);
    name_comes(o, o->at.key, b);
}

enum rgkv_err op_exchange(struct op *o)
{
    struct meta a, b;
    enum rgkv_err err = exchange_check(o, &a, &b);
    if (err)
        return err;
    bool same = bytes_eq(o->at.key, o->at2.key);
    if (!same) {
        if (o->k->format < FORMAT_DIR_PREFIXES)
            err = format1_exchange(o, &a, &b);
        else
            exchange_do(o, &a, &b);
        if (err)
            return err;
        op_touch_parent(o, &o->at);
        op_touch_parent(o, &o->at2);
    }
    o->attr = link_attr(o, same ? &a : &b);
    return RGKV_OK;
}
