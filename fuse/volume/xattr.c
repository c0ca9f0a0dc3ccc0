/* The store keeps the namespace `user`. The names below user.rgkv. belong to the cluster: the root shows those of the
 * store, and none can be set. */
#include <sys/xattr.h>

#include "fuse/lock/state.h"
#include "fuse/open/xattr_reply.h"
#include "fuse/ops/ops.h"
#include "fuse/volume/ops.h"

static bool is_users(const char *name) { return text_starts(name, "user."); }
static bool is_clusters(const char *name) { return text_starts(name, "user.rgkv."); }

/* The errno for a name that is not stored. Only the namespaces that ext4 has can lack a name. */
static int absence_of(const char *name)
{
    bool is_known = is_users(name) || text_starts(name, "trusted.") || text_starts(name, "security.");
    return is_known && !xattr_is_of_no_file(name) ? ENODATA : EOPNOTSUPP;
}

static void reply_value(struct request *r, const struct volume_result *result)
{
    xattr_reply(&r->call, r->size, result->data);
}

/* No other machine can take a lock while the volume's lease lasts, so `rgkvfs lock` follows that lease. */
static void reply_lock_state(struct request *r)
{
    uint64_t now_us = mount_boot_us();
    struct volume_status status = volume_status(r->vm->volume, now_us);
    struct buf text = {0};
    if (status.state == VOLUME_OWNED || status.state == VOLUME_UNCONFIRMED)
        buf_printf(&text, "leased %llu", (unsigned long long)((now_us - status.confirmed_us) / 1000));
    else
        buf_printf(&text, "lost");
    xattr_reply(&r->call, r->size, buf_bytes(&text));
    buf_release(&text);
}

void vol_getxattr(fuse_req_t req, fuse_ino_t id, const char *name, size_t size)
{
    if (id == INODE_ROOT && is_clusters(name)) {
        ops_table.getxattr(req, id, name, size);
        return;
    }
    struct request *r = request_begin(req, "getxattr");
    struct volume_call c = {.op = VOLUME_GETXATTR, .ino = ino_of_id(r->vm, id), .name = bytes_str(name)};
    r->size = size;
    if (!strcmp(name, LOCK_STATE_XATTR))
        reply_lock_state(r);
    else if (!is_users(name) || is_clusters(name))
        call_reply_errno(&r->call, absence_of(name));
    else
        request_run(r, &c, reply_value);
}

void vol_listxattr(fuse_req_t req, fuse_ino_t id, size_t size)
{
    struct request *r = request_begin(req, "listxattr");
    r->size = size;
    request_run(r, &(struct volume_call){.op = VOLUME_LISTXATTR, .ino = ino_of_id(r->vm, id)}, reply_value);
}

/* `foreign` is the errno for other namespaces. */
static void change(struct request *r, fuse_ino_t id, const char *name, struct volume_call c, int foreign)
{
    c.ino = ino_of_id(r->vm, id);
    c.name = bytes_str(name);
    if (is_clusters(name))
        call_refuse_errno(&r->call, EPERM,
                          "the files of a volume have no lifetimes, and its limit is set from a shared mount");
    else if (!is_users(name))
        call_reply_errno(&r->call, foreign);
    else
        request_run(r, &c, request_reply_ok);
}

void vol_setxattr(fuse_req_t req, fuse_ino_t id, const char *name, const char *value, size_t size, int flags)
{
    struct volume_call c = {.op = VOLUME_SETXATTR, .data = bytes_of(value, size)};
    c.flags = (flags & XATTR_CREATE ? VOLUME_NOREPLACE : 0) | (flags & XATTR_REPLACE ? VOLUME_REPLACE : 0);
    change(request_begin(req, "setxattr"), id, name, c, EOPNOTSUPP);
}

void vol_removexattr(fuse_req_t req, fuse_ino_t id, const char *name)
{
    struct volume_call c = {.op = VOLUME_REMOVEXATTR};
    change(request_begin(req, "removexattr"), id, name, c, absence_of(name));
}
