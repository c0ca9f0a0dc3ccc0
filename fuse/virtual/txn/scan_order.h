/* The protocol by which a command scans a whole tree through a mount (kv/scan/protocol.h).
 *
 * The command opens `.ctrl/txn` for reading, and passes an *order* with ioctl(2), since a read-only mount refuses
 * writes. Each read(2) then sends that request on behalf of the ordering process, and returns the whole reply.
 *
 *     order   u8 KV_SCAN or KV_SNAPSHOT_LEASE, le32 shard, le16 length, path, le16 length, the request's data
 *     reply   le32 errno, then the data of the cluster's reply, or a sentence if the errno is not 0
 *
 * The path is relative to the mount's root. The shard is used only if the request has no key. The mount overwrites the
 * caller and the hidden paths of a scan. This interface is private to rgkvfs. */
#ifndef RGKV_FUSE_TXN_SCAN_ORDER_H
#define RGKV_FUSE_TXN_SCAN_ORDER_H

#include <sys/ioctl.h>

#include "kv/scan/protocol.h"

#define SCAN_ORDER_BYTES 6144u
#define SCAN_ORDER_IOCTL _IOW('k', 1, char[SCAN_ORDER_BYTES])
#define SCAN_REPLY_HEAD_BYTES 4u

static_assert(KEY_BYTES_MAX + SCAN_PATH_BYTES_MAX + KEY_COMPONENT_BYTES_MAX + 256 <= SCAN_ORDER_BYTES);

struct scan_order {
    enum kv_op op;
    uint32_t shard;
    struct bytes path, data; /* Borrowed. */
};

static inline void scan_order_put(struct buf *out, const struct scan_order *o)
{
    buf_put_u8(out, o->op);
    buf_put_le32(out, o->shard);
    buf_put_le16(out, (uint16_t)o->path.len);
    buf_put(out, o->path);
    buf_put_le16(out, (uint16_t)o->data.len);
    buf_put(out, o->data);
}

MUST_USE static inline bool scan_order_parse(struct bytes in, struct scan_order *ret_o)
{
    struct reader r = reader_of(in);
    ret_o->op = read_u8(&r);
    ret_o->shard = read_le32(&r);
    ret_o->path = read_bytes(&r, read_le16(&r));
    ret_o->data = read_bytes(&r, read_le16(&r));
    if (ret_o->op == KV_SNAPSHOT_LEASE)
        return r.ok && !ret_o->path.len;
    /* A key that begins with a slash is an inode number, which would skip the modes of the directories above it. */
    return r.ok && ret_o->op == KV_SCAN &&
           (!ret_o->path.len || (ret_o->path.data[0] != '/' && !kv_key_check(ret_o->path)));
}

#endif
