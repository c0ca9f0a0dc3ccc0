/* Path lookup: finds the dentry key of a path or an inode number. */
#include "kv/fs/fs.h"
#include "kv/pin/pins.h"

static bool is_reported(const struct op *o, struct bytes name)
{
    return name.len && o->path_dirs.len && name.data >= o->path_dirs.data;
}

void op_report_dir(struct op *o, struct bytes name, const struct kv_attr *dir)
{
    if (is_reported(o, name))
        kv_dirent_append(o->path_reply, &(struct kv_dirent){.name = name, .attr = kv_attr_for(o->q, *dir)});
}

struct walk {
    struct op *o;
    struct dentry_room *room;
    size_t prefix; /* Bytes of room->key that are the prefix; 0 in the root. */
    size_t dentry; /* Bytes of room->key. */
    size_t parent; /* Bytes of room->parent. */
};

static enum rgkv_err walk_name(struct walk *w, struct bytes name)
{
    size_t at = w->prefix;
    if (at + 1 + name.len > KEY_BYTES_MAX)
        return RGKV_NAME_TOO_LONG;
    if (at)
        w->room->key[at++] = '/';
    memcpy(w->room->key + at, name.data, name.len);
    w->dentry = at + name.len;
    return RGKV_OK;
}

static enum rgkv_err walk_into(struct walk *w, struct bytes name)
{
    struct meta m;
    struct bytes dentry = bytes_of(w->room->key, w->dentry);
    if (!op_find(w->o, dentry, &m))
        return RGKV_NOT_FOUND;
    if (m.attr.type != KV_DIR)
        return RGKV_NOT_DIR;
    if (is_reported(w->o, name) && !confine_allows(w->o, dentry))
        return RGKV_NOT_FOUND;
    op_report_dir(w->o, name, &m.attr);
    memcpy(w->room->parent, dentry.data, dentry.len);
    w->parent = dentry.len;
    w->prefix = dir_prefix(&m, dentry, w->room->key).len;
    return RGKV_OK;
}

/* Begins at the root, or at the number that the path begins with. *ret_below is the rest of the path. */
static enum rgkv_err walk_begin(struct walk *w, struct bytes path, struct bytes *ret_below)
{
    uint64_t ino;
    *ret_below = path;
    if (!key_number(path, &ino, ret_below))
        return RGKV_OK;
    w->dentry = dentry_of_ino(w->o, ino, w->room->key).len;
    if (!w->dentry)
        return RGKV_NOT_FOUND;
    return ret_below->len ? walk_into(w, BYTES_EMPTY) : RGKV_OK;
}

static enum rgkv_err walk(struct walk *w, struct bytes path)
{
    enum rgkv_err err = walk_begin(w, path, &path);
    while (!err && path.len) {
        const uint8_t *slash = memchr(path.data, '/', path.len);
        struct bytes name = bytes_first(path, slash ? (size_t)(slash - path.data) : path.len);
        err = walk_name(w, name);
        if (!slash)
            break;
        if (!err)
            err = walk_into(w, name);
        path = bytes_from(path, name.len + 1);
    }
    return err;
}

void path_lookup(struct op *o, struct bytes path, struct dentry_room *room, struct dentry *ret_p)
{
    *ret_p = (struct dentry){.key = path};
    if (!path.len || !memchr(path.data, '/', path.len))
        return;
    struct walk w = {.o = o, .room = room};
    ret_p->err = walk(&w, path);
    ret_p->key = bytes_of(room->key, ret_p->err ? 0 : w.dentry);
    ret_p->parent = bytes_of(room->parent, w.parent);
    if (ret_p->err == RGKV_NOT_FOUND || ret_p->err == RGKV_NOT_DIR)
        ret_p->failed = bytes_of(room->key, w.dentry);
    if (!ret_p->err && !w.parent)
        dentry_find_parent(o, ret_p, room); /* The path is only a number. */
}

/* False if the number is not in the index, or is outside `within`. */
static bool ino_lookup(struct op *o, uint64_t ino, struct dentry_room *room, struct dentry *p)
{
    size_t len =
        o->k->format >= FORMAT_DIR_PREFIXES && confine_allows_number(o, ino) ? dentry_of_ino(o, ino, room->key).len : 0;
    if (!len)
        return false;
    *p = (struct dentry){.key = bytes_of(room->key, len)};
    dentry_find_parent(o, p, room);
    return true;
}

void op_lookup(struct op *o)
{
    const struct kv_request *q = o->q;
    path_lookup(o, q->key, &o->k->rooms[0], &o->at);
    confine_dentry(o, &o->at);
    if (kv_has_key2(q)) {
        struct kv_shard_hint moved = o->moved;
        path_lookup(o, q->key2, &o->k->rooms[1], &o->at2);
        confine_dentry(o, &o->at2);
        if (o->k->format >= FORMAT_INODES)
            o->moved = moved; /* The request does not follow its second key. */
    }
}

bool op_find_file(struct op *o, struct meta *ret_m)
{
    bool found = op_find(o, o->at.key, ret_m) && link_follow(o, o->k->rooms[0].key, &o->at.key, ret_m);
    if (!(o->q->flags & KV_IF_INO) || (found && ret_m->attr.ino == o->q->ino) || o->q->flags & KV_HERE)
        return found;
    if (ino_lookup(o, o->q->ino, &o->k->rooms[0], &o->at))
        return op_find(o, o->at.key, ret_m);
    if (o->q->flags & KV_NAMELESS && !o->moved.known && removed_find(o, ret_m))
        return true;
    if (!o->moved.known && !op_by_number(o))
        return found;
    o->at.err = RGKV_NOT_FOUND; /* op_redirect_if_moved may know better. */
    return false;
}

bool op_dir_empty(struct op *o, struct bytes dentry, const struct meta *dir)
{
    struct rowkey children = row_children(o->q->shard, dir_prefix(dir, dentry, o->k->rooms[0].prefix));
    struct listing l;
    listing_open(&l, o->rows, &children, rowkey_bytes(&children), 1);
    bool some = listing_next(&l);
    listing_close(&l);
    return !some;
}
