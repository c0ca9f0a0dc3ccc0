/* The directories above a name. Renames can stack directories to any depth, so no query walks up more than
 * WALK_LEVELS_MAX levels. Beyond that depth, two shortcuts give the same answer as a full walk:
 *
 *   - The usage tags name the top-level directory, unless its usage is being recounted (usage/usage.h).
 *   - The shard's forest answers the rest. It is a cache of the inode index, from a directory's prefix to that of its
 *     parent. An edge is read when it is first needed, and stays until its directory is renamed or removed. So only the
 *     first deep query after a restart or a move of the shard reads a row for each level. */
#include "kv/fs/forest.h"
#include "kv/usage/usage.h"

static struct forest *forest_of(const struct op *o) { return &o->k->forests[o->q->shard]; }

/* Adds the missing edges between a directory and its top-level directory. False: a row could not be read. */
static bool forest_complete(struct op *o, struct bytes prefix)
{
    struct forest *f = forest_of(o);
    uint8_t room[KEY_BYTES_MAX];
    for (struct bytes root = forest_ancestor(f, prefix, 0);;) {
        struct bytes dentry = dentry_of_prefix(o, root, room), parent = key_parent(dentry);
        if (!parent.len)
            return dentry.len > 0;
        if (bytes_eq(forest_ancestor(f, parent, 0), root)) {
            o->rows->err = RGKV_DAMAGED; /* The directory is its own ancestor. */
            return false;
        }
        forest_link(f, root, parent);
        root = forest_ancestor(f, parent, 0);
    }
}

struct bytes dentry_ancestor(struct op *o, struct bytes dentry, uint64_t level, uint8_t room[KEY_BYTES_MAX])
{
    struct bytes prefix = key_parent(dentry);
    if (!forest_complete(o, prefix))
        return BYTES_EMPTY;
    return dentry_of_prefix(o, forest_ancestor(forest_of(o), prefix, level), room);
}

/* `dentry` is not in the root. A dry run that has had a cache miss is repeated, so it does not fill the forest. */
static struct bytes distant_top(struct op *o, struct bytes dentry, uint8_t room[KEY_BYTES_MAX])
{
    uint64_t owner = o->k->format >= FORMAT_RESERVES ? owner_of(ledger_of(o), dentry) : 0;
    bool exact = owner && !counter_read(ledger_of(o), owner).passes;
    struct bytes top = exact ? dentry_of_ino(o, owner, room) : BYTES_EMPTY;
    return top.len || (o->rows->cold && o->rows->missed) ? top : dentry_ancestor(o, dentry, 0, room);
}

/* `dentry` is not in the root. */
static bool is_distant_ancestor(struct op *o, struct bytes dentry, struct bytes dir)
{
    uint8_t room[KEY_BYTES_MAX];
    struct meta m;
    if (!key_parent(dir).len)
        return dir.len && bytes_eq(distant_top(o, dentry, room), dir);
    if (!op_find(o, dir, &m) || m.attr.type != KV_DIR || !forest_complete(o, key_parent(dentry)))
        return false;
    struct bytes prefix = dir_prefix(&m, dir, room);
    return bytes_eq(forest_ancestor(forest_of(o), key_parent(dentry), forest_level(forest_of(o), prefix)), prefix);
}

/* The walk stops in the parent of `dir`, so a rename between nearby directories needs no forest. */
bool dentry_below(struct op *o, struct bytes dentry, struct bytes dir)
{
    uint8_t room[KEY_BYTES_MAX];
    struct bytes beside = key_parent(dir);
    for (unsigned n = 0;; n++, dentry = dentry_parent(o, dentry, room)) {
        struct bytes prefix = key_parent(dentry);
        if (!prefix.len || bytes_eq(prefix, beside))
            return dentry.len && bytes_eq(dentry, dir);
        if (n == WALK_LEVELS_MAX)
            return is_distant_ancestor(o, dentry, dir);
    }
}

size_t dentry_top(struct op *o, struct bytes dentry, uint8_t to[KEY_BYTES_MAX])
{
    uint8_t room[KEY_BYTES_MAX];
    struct bytes at = BYTES_EMPTY;
    for (unsigned n = 0; dentry.len; n++) {
        at = bytes_of(memcpy(to, dentry.data, dentry.len), dentry.len);
        dentry = n == WALK_LEVELS_MAX && key_parent(at).len ? distant_top(o, at, room) : dentry_parent(o, at, room);
    }
    return at.len;
}
