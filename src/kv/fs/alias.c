/* Files with several names.
 *
 * A file with one name has one meta row, at the dentry key of that name. With the second name it becomes shared:
 *
 *     dentry key of a name    alias row: the file's inode number. One for each name
 *     "/number/"              the file's meta row, with the count of its names. The inode index leads here
 *
 * So a request by name reads one more row, and a request by number does not. The file goes with its last name. A file
 * with one name left stays shared until that name is removed or renamed to another shard. Since FORMAT_INODES the alias
 * index leads from the file to its names. All names are below one top-level directory, so they stay in one shard. */
#include "kv/fs/fs.h"

struct bytes shared_dentry(uint64_t ino, uint8_t to[KEY_NUMBER_BYTES + 1])
{
    struct bytes number = key_for_ino(ino, to);
    to[number.len] = '/';
    return bytes_of(to, number.len + 1);
}

bool link_follow(struct op *o, uint8_t room[KEY_BYTES_MAX], struct bytes *dentry, struct meta *m)
{
    if (!m->attr.alias)
        return true;
    *dentry = shared_dentry(m->attr.ino, room);
    if (!op_find(o, *dentry, m))
        o->rows->err = RGKV_DAMAGED; /* The name has no file. */
    return !o->rows->err;
}

struct kv_attr link_attr(struct op *o, const struct meta *name)
{
    uint8_t room[KEY_BYTES_MAX];
    struct bytes dentry;
    struct meta file;
    if (!name->attr.alias)
        return name->attr;
    file.attr = name->attr;
    return link_follow(o, room, &dentry, &file) ? file.attr : name->attr;
}

bool link_has_name_below(struct op *o, uint64_t ino, struct bytes dir)
{
    struct rowkey from = row_alias(o->q->shard, ino, BYTES_EMPTY), to = rowkey_end(from);
    struct scan s;
    bool below = false;
    scan_open(&s, o->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (!below && scan_next(&s))
        below = dentry_below(o, bytes_from(s.key, from.len), dir);
    scan_close(&s);
    return below;
}

void link_unshare(struct op *o, struct bytes name, struct meta *m)
{
    uint8_t room[KEY_BYTES_MAX];
    struct bytes dentry;
    if (!m->attr.alias || link_attr(o, m).links > 1 || !link_follow(o, room, &dentry, m))
        return;
    link_index_remove(o, m->attr.ino, name);
    op_remove(o, dentry);
    if (shard_has_snapshots(o->k, o->q->shard))
        m->attr.version = o->revision; /* The name may be newer than the file, and than a snapshot. */
    index_put(o, name, m);
    op_store(o, name, m);
}

enum rgkv_err op_name_conditions(struct op *o, bool found, const struct meta *name)
{
    struct meta file;
    if (!found || !name->attr.alias)
        return op_conditions(o, found, name);
    file.attr = link_attr(o, name);
    return op_conditions(o, found, &file);
}
