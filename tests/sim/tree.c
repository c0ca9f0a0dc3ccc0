#include "tests/sim/tree.h"

#include <stdio.h>

#include "base/array.h"
#include "kv/fs/fs.h"

struct bytes entry_last_name(const struct name_entry *e)
{
    const char *slash = strrchr(e->path, '/');
    return bytes_str(slash ? slash + 1 : e->path);
}

const char *entry_path_from(const struct name_entry *e, uint64_t dir)
{
    const char *path = e->path;
    for (unsigned i = 0; i < e->depth; i++, path += strcspn(path, "/") + 1)
        if (e->dirs[i] == dir)
            return path;
    return NULL;
}

bool entry_is_below(const struct name_entry *e, uint64_t dir) { return entry_path_from(e, dir); }

static struct name_entry child_of(const struct name_entry *dir, struct bytes name)
{
    struct name_entry e = *dir;
    int len = snprintf(e.path, sizeof e.path, "%s%s%.*s", dir->path, dir->depth ? "/" : "", (int)name.len, name.data);
    ASSERT(len < (int)sizeof e.path && e.depth < TREE_DEPTH_MAX);
    e.dirs[e.depth++] = dir->attr.ino;
    return e;
}

/* NOLINTNEXTLINE(misc-no-recursion): the simulator's trees are shallow. */
static void tree_add_children(struct tree *t, struct op *o, const struct name_entry *dir, struct bytes prefix)
{
    struct rowkey from = row_children(o->q->shard, prefix), to = rowkey_end(from);
    struct buf dentry = {0};
    uint8_t room[KEY_BYTES_MAX];
    struct scan s;
    struct meta m;
    scan_open(&s, o->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (scan_next(&s) && meta_decode(s.value, &m)) {
        buf_clear(&dentry);
        if (!row_meta_key(s.key, &dentry) || dentry_is_shared(buf_bytes(&dentry)))
            continue;
        struct name_entry e = child_of(dir, bytes_from(s.key, from.len));
        e.shared = m.attr.alias;
        e.attr = link_attr(o, &m);
        ARRAY_RESERVE_ONE(t->entries, t->n, t->cap);
        t->entries[t->n++] = e;
        if (m.attr.type == KV_DIR)
            tree_add_children(t, o, &e, dir_prefix(&m, buf_bytes(&dentry), room));
    }
    scan_close(&s);
    buf_release(&dentry);
}

struct tree tree_read(struct kv *k, uint32_t shard)
{
    struct tree t = {0};
    struct op o = {.k = k, .rows = &k->rows, .q = &(struct kv_request){.shard = shard}};
    tree_add_children(&t, &o, &(struct name_entry){0}, BYTES_EMPTY);
    return t;
}
