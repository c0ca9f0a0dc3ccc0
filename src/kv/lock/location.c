/* Where a locked file is: its top-level directory and its path. */
#include "kv/lock/locks.h"
#include "kv/pin/pins.h"

#define NAMES_COMPARED_MAX 64u

struct bytes location_first_name(struct op *o, uint64_t ino, uint8_t room[KEY_BYTES_MAX])
{
    struct rowkey from = row_alias(o->q->shard, ino, BYTES_EMPTY), to = rowkey_end(from);
    struct scan s;
    size_t len = 0;
    scan_open(&s, o->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (!len && scan_next(&s)) {
        struct bytes name = bytes_from(s.key, from.len);
        if (name.len <= KEY_BYTES_MAX && confine_allows(o, name))
            len = name.len;
        memcpy(room, name.data, len);
    }
    scan_close(&s);
    return bytes_of(room, len);
}

/* Finds the top-level directory of the file at o->at. The result is empty for a file in the root. */
static struct bytes top_find(struct op *o, const struct meta *file, uint8_t room[KEY_BYTES_MAX], struct meta *ret_top)
{
    uint8_t name_room[KEY_BYTES_MAX];
    struct bytes below = o->at.parent;
    if (!below.len)
        below = dentry_is_shared(o->at.key) ? location_first_name(o, file->attr.ino, name_room) : o->at.key;
    struct bytes top = bytes_of(room, dentry_top(o, below, room));
    return op_find(o, top, ret_top) && ret_top->attr.type == KV_DIR ? top : BYTES_EMPTY;
}

/* Renames can give a file names in several top-level directories, and only a session of the root fences them all. A
 * confined mount writes to one of them only. One entry compares few names, so a file with more gets that session,
 * too. */
static bool counts_as_in_root(struct op *o, const struct meta *file)
{
    if (o->k->format < FORMAT_RESERVES || o->q->within || !dentry_is_shared(o->at.key))
        return false;
    uint8_t room[KEY_BYTES_MAX];
    struct rowkey from = row_alias(o->q->shard, file->attr.ino, BYTES_EMPTY), to = rowkey_end(from);
    struct bytes top = BYTES_EMPTY;
    struct scan s;
    bool spread = false;
    unsigned compared = 0;
    for (scan_open(&s, o->rows, rowkey_bytes(&from), rowkey_bytes(&to)); !spread && scan_next(&s);) {
        struct bytes name = bytes_from(s.key, from.len);
        if (name.len > KEY_BYTES_MAX)
            continue;
        if (top.len)
            spread = ++compared == NAMES_COMPARED_MAX || !dentry_below(o, name, top);
        else
            top = bytes_of(room, dentry_top(o, name, room));
    }
    scan_close(&s);
    return spread;
}

/* A nameless file can get a name only in the top-level directory of its origin, so its claims stay valid then. */
static struct origin nameless_origin(struct op *o, const struct meta *file)
{
    struct removed r;
    return removed_read(o->k, o->q->shard, file->attr.ino, &r) ? r.origin : (struct origin){0};
}

uint64_t location_top(struct op *o, const struct meta *file)
{
    uint8_t room[KEY_BYTES_MAX];
    struct meta top;
    if (o->nameless) {
        uint64_t ino = nameless_origin(o, file).top;
        return ino ? ino : LOCK_ROOT;
    }
    return !counts_as_in_root(o, file) && top_find(o, file, room, &top).len ? top.attr.ino : LOCK_ROOT;
}

uint64_t location_parent(struct op *o, const struct meta *file)
{
    if (o->nameless)
        return nameless_origin(o, file).dir;
    if (counts_as_in_root(o, file))
        return 0;
    uint8_t room[KEY_BYTES_MAX];
    struct bytes below, name = dentry_is_shared(o->at.key) ? location_first_name(o, file->attr.ino, room) : o->at.key;
    uint64_t dir;
    return o->k->format >= FORMAT_RECOVERY && key_number(key_parent(name), &dir, &below) ? dir : 0;
}

const struct claim *location_proof(struct op *o, const struct locked_file *f)
{
    for (unsigned i = 0; i < f->n_claims; i++) {
        const struct claim *c = f->claims[i];
        if (!o->q->within || o->q->within == c->holder->session.dir)
            return c;
        if (o->k->format < FORMAT_RECOVERY)
            return NULL;
        if (c->parent && confine_allows_number(o, c->parent))
            return c;
    }
    return NULL;
}

static void index_ensure(struct op *o, struct bytes dentry, struct meta *m)
{
    if (m->attr.indexed)
        return;
    index_put(o, dentry, m);
    op_store(o, dentry, m);
}

void location_index(struct op *o, struct meta *file)
{
    uint8_t room[KEY_BYTES_MAX];
    struct meta top;
    index_ensure(o, o->at.key, file);
    struct bytes dentry = top_find(o, file, room, &top);
    if (dentry.len)
        index_ensure(o, dentry, &top);
}

void location_probe_index(struct op *o, const struct meta *file)
{
    uint8_t room[KEY_BYTES_MAX];
    struct meta top;
    top_find(o, file, room, &top);
}

/* Any name of a file with several names counts. */
static bool is_in(struct op *o, struct bytes dentry, struct bytes dir)
{
    struct meta m;
    if (!dentry_is_shared(dentry) && dentry_below(o, dentry, dir))
        return true;
    return op_find(o, dentry, &m) && (m.attr.alias || dentry_is_shared(dentry)) &&
           link_has_name_below(o, m.attr.ino, dir);
}

static struct bytes deepest_found(const struct dentry *p) { return p->err ? p->parent : p->key; }

/* The key of a request by number may lead to another file by now. The other names of that file do not count. */
static bool key_is_in(struct op *o, struct bytes dir)
{
    struct bytes dentry = deepest_found(&o->at);
    struct meta m;
    if (o->k->format >= FORMAT_WATCHES && op_by_number(o) && op_find(o, dentry, &m) && m.attr.ino != o->q->ino)
        return dentry_below(o, dentry, dir);
    return is_in(o, dentry, dir);
}

bool location_concerns(const struct op *o, uint64_t dir)
{
    uint8_t dir_room[KEY_BYTES_MAX], file_room[KEY_BYTES_MAX];
    struct op copy = *o; /* A lookup by number may set `moved`. */
    struct bytes dentry = dentry_of_ino(&copy, dir, dir_room);
    if (!dentry.len)
        return false;
    return key_is_in(&copy, dentry) || is_in(&copy, deepest_found(&o->at2), dentry) ||
           (o->q->flags & KV_IF_INO && is_in(&copy, dentry_of_ino(&copy, o->q->ino, file_room), dentry));
}

bool location_path(struct op *o, uint64_t ino, struct buf *out)
{
    uint8_t path[KEY_BYTES_MAX + 1]; /* It is filled from the end, with a slash before each name. */
    size_t start = sizeof(path);
    struct dentry_room *room = &o->k->rooms[0];
    struct dentry at = {.key = dentry_of_ino(o, ino, room->key)};
    if (dentry_is_shared(at.key))
        at.key = location_first_name(o, ino, room->key);
    if (!at.key.len || !confine_allows(o, at.key))
        return false;
    struct bytes base = o->q->within ? dentry_of_ino(o, o->q->within, o->k->rooms[1].key) : BYTES_EMPTY;
    while (at.key.len && !bytes_eq(at.key, base)) {
        const uint8_t *slash = memrchr(at.key.data, '/', at.key.len);
        struct bytes name = bytes_from(at.key, slash ? (size_t)(slash + 1 - at.key.data) : 0);
        if (name.len >= start)
            return false;
        start -= name.len + 1;
        path[start] = '/';
        memcpy(path + start + 1, name.data, name.len);
        dentry_find_parent(o, &at, room);
        at.key = at.parent;
    }
    if (start < sizeof(path))
        buf_put(out, bytes_of(path + start + 1, sizeof(path) - start - 1));
    return true;
}
