#include "fuse/virtual/txn/request.h"

#include "fuse/core/inode/tree.h"
#include "fuse/shared/owner/driver.h"
#include "kv/lifetime.h"

struct bytes txn_key_in(struct bytes top, struct bytes path, struct buf *room)
{
    if (!top.len || !path.len)
        return top.len ? top : path;
    buf_clear(room);
    buf_printf(room, "%.*s/%.*s", (int)top.len, (const char *)top.data, (int)path.len, (const char *)path.data);
    return buf_bytes(room);
}

static struct bytes owner_value(struct buf *room)
{
    buf_clear(room);
    buf_printf(room, LIFETIME_OWNER_VALUE);
    owner_value_add_host(room);
    return buf_bytes(room);
}

struct txn_result txn_put_lines(struct bytes lines, struct bytes top, struct buf *out)
{
    struct buf room = {0}, room2 = {0};
    struct txn_result result = {0};
    for (struct txn_line l; !result.err && txn_next(&lines, &l);) {
        l.key = txn_key_in(top, l.key, &room);
        if (l.verb == TXN_RENAME)
            l.key2 = txn_key_in(top, l.key2, &room2);
        if (l.verb == TXN_SET_XATTR && lifetime_is_owner_xattr(l.xattr_name))
            l.data = owner_value(&room2);
        result = (struct txn_result){.err = txn_line_check(&l), .line = l.number};
        if (!result.err)
            txn_line_put(out, &l);
    }
    buf_release(&room);
    buf_release(&room2);
    return result;
}

struct txn_result txn_request_data(const struct mount *m, struct bytes lines, const struct identity *caller,
                                   struct buf *out)
{
    struct key top;
    enum rgkv_err err = tree_key(m->inodes.root, &top);
    if (err)
        return (struct txn_result){.err = err};
    txn_request_caller(m, caller, key_bytes_of(&top), out);
    struct txn_result result = txn_put_lines(lines, key_bytes_of(&top), out);
    return result.err ? result : (struct txn_result){.err = out->len > TXN_BYTES_MAX ? RGKV_TOO_LARGE : RGKV_OK};
}

int txn_error_number(enum rgkv_err err)
{
    return err == RGKV_CANCELLED ? EHOSTDOWN : err == RGKV_CONFLICT ? EXDEV : rgkv_err_errno(err);
}

const char *txn_error_sentence(enum rgkv_err err, uint32_t line, const char *why)
{
    if (why && *why && strcmp(why, rgkv_err_sentence(err)) != 0)
        return why;
    if (err == RGKV_FULL && line)
        return "the extended attributes of a file may have 64 KiB";
    if (err == RGKV_FULL)
        return "a directory has reached its size limit, or the disk of a group is full: see .ctrl/status";
    if (err == RGKV_NOT_FOUND)
        return "no such file or directory";
    if (err == RGKV_NOT_DIR)
        return "a name in the path is not a directory; symbolic links are not followed";
    if (err == RGKV_CROSS_SHARD)
        return "the paths are in different shards; use put and rm, or stay below one top-level directory";
    if (err == RGKV_CONFLICT)
        return "the file is locked, and cannot leave its top-level directory until the lock is released";
    if (err == RGKV_NOT_PERMITTED)
        return "the operation is not permitted for this user, or for this kind of file";
    return err == RGKV_CANCELLED ? "interrupted; nothing was applied" : rgkv_err_sentence(err);
}
