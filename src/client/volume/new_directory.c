#include "client/volume/new_directory.h"

#include "kv/private.h"
#include "kv/txn/txn.h"

struct kv_request volume_directory_request(const struct volume_directory *d, struct bytes name, struct buf *room)
{
    if (!d->is_private)
        return (struct kv_request){.op = KV_MKDIR, .key = name, .mode = d->mode, .uid = d->uid, .gid = d->gid};
    buf_clear(room);
    txn_caller_put(room, &(struct txn_caller){.uid = d->uid, .gid = d->gid, .umask = ~d->mode & 0777});
    txn_line_put(room, &(struct txn_line){.number = 1, .verb = TXN_MKDIR, .key = name});
    txn_line_put(room, &(struct txn_line){.number = 2,
                                          .verb = TXN_SET_XATTR,
                                          .key = name,
                                          .xattr_name = bytes_str(PRIVATE_XATTR),
                                          .data = bytes_str(PRIVATE_VALUE)});
    return (struct kv_request){.op = KV_TXN, .data = buf_bytes(room)};
}
