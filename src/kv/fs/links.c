/* Adds a name to a file, and removes names. alias.c describes the rows of a file with several names. */
#include "kv/expiry/lifetimes.h"
#include "kv/fs/fs.h"
#include "kv/pin/pins.h"
#include "kv/usage/usage.h"
#include "kv/watch/record.h"

static void alias_store(struct op *o, struct bytes dentry, const struct kv_attr *file)
{
    struct meta alias = {.attr = {.type = file->type, .alias = true, .ino = file->ino, .version = o->revision}};
    op_store(o, dentry, &alias);
    link_index_add(o->k, o->q->shard, file->ino, dentry);
}

static void file_store(struct op *o, struct bytes dentry, struct meta *m)
{
    m->attr.version = o->revision;
    m->attr.ctime_ns = o->q->now_ns;
    op_store(o, dentry, m);
}

/* ---- adding a name ---- */

/* True if the file and `at2` are in one top-level directory. */
static bool link_same_top(struct op *o, const struct meta *file)
{
    uint8_t a[KEY_BYTES_MAX], b[KEY_BYTES_MAX];
    struct bytes top = bytes_of(a, dentry_top(o, o->at2.parent, a));
    if (!top.len)
        return false;
    return bytes_eq(top, bytes_of(b, dentry_top(o, o->at.parent, b))) ||
           (dentry_is_shared(o->at.key) && link_has_name_below(o, file->attr.ino, top));
}

/* A file in the root has no index row, so a request may have given its number to another file (numbers.c). */
static bool other_file_has_shared_row(struct op *o, const struct meta *file)
{
    uint8_t room[KEY_NUMBER_BYTES + 1];
    struct meta other;
    return o->k->format >= FORMAT_RECOVERY && !dentry_is_shared(o->at.key) &&
           op_find(o, shared_dentry(file->attr.ino, room), &other);
}

void link_probe(struct op *o, const struct meta *file)
{
    other_file_has_shared_row(o, file);
    link_same_top(o, file);
}

/* `at` then leads to the file's own row. */
static enum rgkv_err link_check(struct op *o, struct meta *ret_file)
{
    struct meta there;
    if (!op_find_file(o, ret_file))
        return op_missing(&o->at);
    if (ret_file->attr.type == KV_DIR)
        return RGKV_NOT_PERMITTED;
    if (o->at2.err)
        return o->at2.err;
    if (op_find(o, o->at2.key, &there))
        return RGKV_EXISTS;
    if (other_file_has_shared_row(o, ret_file))
        return RGKV_CONFLICT;
    return link_same_top(o, ret_file) ? RGKV_OK : RGKV_CROSS_SHARD;
}

enum rgkv_err op_link(struct op *o)
{
    uint8_t room[KEY_BYTES_MAX];
    struct meta m;
    enum rgkv_err err = link_check(o, &m);
    if (err)
        return err;
    struct bytes dentry = shared_dentry(m.attr.ino, room);
    if (!dentry_is_shared(o->at.key)) {
        alias_store(o, o->at.key, &m.attr);
        index_put(o, dentry, &m);
    }
    m.attr.links = MAX(m.attr.links, 1) + 1;
    file_store(o, dentry, &m);
    alias_store(o, o->at2.key, &m.attr);
    op_touch_parent(o, &o->at2);
    watch_note(o, WATCH_LINK, o->at2.key, &m.attr);
    o->attr = m.attr;
    return RGKV_OK;
}

/* ---- removing a name ---- */

static void file_drop(struct op *o, struct bytes dentry, struct meta *m)
{
    struct value v = op_value(o, m);
    bool held = o->holds && o->holds == m->attr.ino && m->attr.type == KV_FILE;
    value_keep_old(&v, dentry, !held);
    if (held) {
        removed_hold(o, dentry, m);
        return;
    }
    removed_keep(o, dentry, m);
    if (m->attr.type == KV_DIR) {
        numbers_forget_grants(o, m->attr.ino);
        usage_forget_dir(o, dentry, m);
    }
    index_remove(o, dentry, m);
    op_remove(o, dentry);
    xattrs_drop(o, m);
    lifetime_drop(o->k, o->q->shard, m->attr.ino);
    recorder_gone(o->k->recorder, m->attr.ino);
    o->shard->keys--;
    o->shard->bytes -= meta_allocated(m);
}

void op_drop(struct op *o, struct bytes name, struct meta *m)
{
    uint8_t room[KEY_BYTES_MAX];
    struct bytes dentry;
    if (o->k->format >= FORMAT_INODES)
        link_unshare(o, name, m); /* The history row then names the directory. */
    if (!m->attr.alias) {
        file_drop(o, name, m);
        return;
    }
    op_remove(o, name);
    link_index_remove(o, m->attr.ino, name);
    if (!link_follow(o, room, &dentry, m))
        return;
    if (m->attr.links > 1) {
        m->attr.links--;
        file_store(o, dentry, m);
        o->attr = m->attr; /* The reply shows that the file still exists. */
    } else
        file_drop(o, dentry, m);
}
