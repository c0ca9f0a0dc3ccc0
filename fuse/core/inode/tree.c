#include "fuse/core/inode/tree.h"

#include <stdio.h>

/* From the leaf up: the length is known only at the top, so fill from the end and move once. */
static bool put_front(struct key *k, size_t *at, const char *name)
{
    size_t len = strlen(name);
    bool last = *at == KEY_BYTES_MAX;
    if (len + (last ? 0 : 1) > *at)
        return false;
    if (!last)
        k->text[--*at] = '/';
    *at -= len;
    memcpy(k->text + *at, name, len);
    return true;
}

static bool put_number(struct key *k, size_t *at, uint64_t ino)
{
    char number[18];
    snprintf(number, sizeof number, "/%016llx", (unsigned long long)ino);
    return put_front(k, at, number);
}

static enum rgkv_err fill(const struct inode *n, bool by_number, struct key *k, size_t *at)
{
    for (; inode_parent(n) && !(by_number && n->numbered && n->type == KV_DIR); n = inode_parent(n))
        if (!put_front(k, at, inode_name(n)))
            return RGKV_NAME_TOO_LONG;
    if (n->numbered && (by_number || n->id != INODE_ROOT))
        return put_number(k, at, n->ino) ? RGKV_OK : RGKV_NAME_TOO_LONG;
    if (n->id != INODE_ROOT)
        return RGKV_STALE;
    return inode_is_top(n) || put_front(k, at, inode_name(n)) ? RGKV_OK : RGKV_NAME_TOO_LONG;
}

static void settle(struct key *k, size_t at)
{
    k->len = KEY_BYTES_MAX - at;
    memmove(k->text, k->text + at, k->len);
    k->text[k->len] = '\0';
}

static enum rgkv_err key_of(const struct inode *n, bool by_number, struct key *ret_k)
{
    size_t at = KEY_BYTES_MAX;
    enum rgkv_err err = fill(n, by_number, ret_k, &at);
    if (err)
        at = KEY_BYTES_MAX;
    settle(ret_k, at);
    return err;
}

enum rgkv_err tree_path(const struct inode *n, struct key *ret_k) { return key_of(n, false, ret_k); }
enum rgkv_err tree_key(const struct inode *n, struct key *ret_k) { return key_of(n, true, ret_k); }

static void key_of_number(uint64_t ino, struct key *ret_k)
{
    ret_k->len = (size_t)snprintf(ret_k->text, sizeof ret_k->text, "/%016llx", (unsigned long long)ino);
}

enum rgkv_err tree_address(const struct inode *n, struct key *room, struct kv_request *q)
{
    enum rgkv_err err = tree_key(n, room);
    if (n->ino && err == RGKV_STALE)
        key_of_number(n->ino, room);
    else if (err || (!n->ino && inode_name_is_stale(n)))
        return err ? err : RGKV_STALE;
    q->key = key_bytes_of(room);
    if (n->ino && (kv_op_does(q->op, KV_DOES_WRITE) || q->op == KV_GET || q->op == KV_STAT))
        q->flags |= KV_MUST_EXIST;
    if (n->ino) {
        q->flags |= KV_IF_INO;
        q->ino = n->ino;
    } else if (inode_reserved(n) && kv_op_does(q->op, KV_DOES_WRITE)) {
        q->flags |= KV_AS_INO;
        q->new_ino = inode_reserved(n);
    }
    return RGKV_OK;
}

static enum rgkv_err child_key(const struct inode *dir, const char *name, bool by_number, struct key *ret_k)
{
    size_t at = KEY_BYTES_MAX;
    enum rgkv_err err = strlen(name) > KEY_COMPONENT_BYTES_MAX || !put_front(ret_k, &at, name) ? RGKV_NAME_TOO_LONG : RGKV_OK;
    if (!err)
        err = fill(dir, by_number, ret_k, &at);
    if (err)
        at = KEY_BYTES_MAX;
    settle(ret_k, at);
    return err ? err : kv_key_check(key_bytes_of(ret_k));
}

enum rgkv_err tree_child_path(const struct inode *dir, const char *name, struct key *ret_k) { return child_key(dir, name, false, ret_k); }
enum rgkv_err tree_child_key(const struct inode *dir, const char *name, struct key *ret_k) { return child_key(dir, name, true, ret_k); }

bool tree_is_ctrl(const struct inode *dir, const char *name)
{
    return dir->id == INODE_ROOT && !strcmp(name, CONTROL_DIR);
}
