/* Directories are addressed by number and kept on a stack, because a tree may be deeper than a key is long. */
#include "fuse/catalog/erase.h"

#include "fuse/catalog/records.h"

struct level {
    struct buf key;  /* The directory's name in its parent. */
    uint64_t ino;    /* 0: only the key is known. */
    struct buf last; /* The names up to this one are deleted. */
    bool stays;      /* The directory is only emptied. */
    struct level *parent;
};

static struct level *push(struct level *parent, struct bytes key, uint64_t ino)
{
    struct level *l = mem_zalloc(sizeof *l);
    l->ino = ino;
    l->parent = parent;
    buf_set(&l->key, key);
    return l;
}

static struct level *pop(struct level *l)
{
    struct level *parent = l->parent;
    buf_release(&l->key);
    buf_release(&l->last);
    mem_free(l);
    return parent;
}

static void set_key(const struct level *dir, struct bytes child, struct buf *out)
{
    uint8_t number[KEY_NUMBER_BYTES];
    buf_set(out, dir->ino ? key_for_ino(dir->ino, number) : buf_bytes(&dir->key));
    if (child.len)
        buf_put_u8(out, '/');
    buf_put(out, child);
}

static enum rgkv_err remove_key(struct cluster *c, enum kv_op op, struct bytes key, struct buf *why)
{
    enum rgkv_err err = store_change(c, (struct kv_request){.op = op, .key = key}, why);
    return err == RGKV_NOT_FOUND ? RGKV_OK : err;
}

/* Deletes the files of the page up to its first directory, which becomes the top of the stack. */
static enum rgkv_err erase_page(struct cluster *c, struct bytes page, struct level **top, struct buf *why)
{
    struct level *dir = *top;
    struct reader r = reader_of(page);
    struct buf key = {0};
    enum rgkv_err err = RGKV_OK;
    for (struct kv_dirent d; !err && *top == dir && kv_dirent_next(&r, &d);) {
        set_key(dir, d.name, &key);
        buf_set(&dir->last, d.name);
        if (d.attr.type == KV_DIR)
            *top = push(dir, buf_bytes(&key), d.attr.ino);
        else
            err = remove_key(c, KV_DELETE, buf_bytes(&key), why);
    }
    buf_release(&key);
    return err || r.ok ? err : FAILURE(why, RGKV_PROTOCOL, "a node sent a malformed listing");
}

static enum rgkv_err step(struct cluster *c, struct level **top, struct buf *why)
{
    struct buf key = {0}, page = {0};
    set_key(*top, BYTES_EMPTY, &key);
    const struct kv_request list = {.op = KV_LIST,
                                    .key = buf_bytes(&key),
                                    .list_after = buf_bytes(&(*top)->last),
                                    .list.names_max = 64};
    enum rgkv_err err = cluster_ask_kv(c, list, why);
    if (!err && c->reply.data.len) {
        buf_set(&page, buf_bytes(&c->reply.data));
        err = erase_page(c, buf_bytes(&page), top, why);
    } else if (!err || err == RGKV_NOT_FOUND) {
        err = (*top)->stays ? RGKV_OK : remove_key(c, KV_RMDIR, buf_bytes(&(*top)->key), why);
        *top = pop(*top);
    }
    buf_release(&key);
    buf_release(&page);
    return err;
}

static enum rgkv_err erase(struct cluster *c, const char *name, bool stays, struct buf *why)
{
    struct level *top = push(NULL, bytes_str(name), 0);
    top->stays = stays;
    enum rgkv_err err = RGKV_OK;
    while (top && !err)
        err = step(c, &top, why);
    while (top)
        top = pop(top);
    return err;
}

enum rgkv_err erase_directory(struct cluster *c, const char *name, struct buf *why)
{
    return erase(c, name, false, why);
}

enum rgkv_err erase_contents(struct cluster *c, const char *name, struct buf *why) { return erase(c, name, true, why); }
