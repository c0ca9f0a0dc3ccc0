/* The store keeps the namespaces `user` and `security`, and access control lists. The names below user.rgkv. belong to
 * the cluster: the root shows those of the store, and none can be set. */
#include <sys/xattr.h>

#include "fuse/core/call/lock_xattr.h"
#include "fuse/core/call/security_xattr.h"
#include "fuse/core/call/xattr_reply.h"
#include "fuse/volume/caches.h"
#include "fuse/volume/ops.h"
#include "fuse/volume/setid.h"
#include "kv/lifetime.h"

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

/* The kernel asks for lists and capabilities by itself, so memory answers in every state. The way to `.ctrl` leads
 * through the root's list, which must not wait for a lost volume. */
static void get_stored(struct request *r, const struct volume_call *c)
{
    const struct volume *v = r->vm->volume;
    uint16_t flag = rights_flag_of(c->name);
    struct volume_stat file;
    struct bytes value;
    bool known = flag && volume_peek(v, c->ino, &file);
    bool is_root_list = known && flag == SECURITY_ACCESS_ACL && c->ino == volume_root(v);
    if (known && !(file.security & flag))
        call_reply_errno(&r->call, ENODATA);
    else if (known && volume_peek_xattr(v, c->ino, c->name, &value))
        xattr_reply(&r->call, r->size, value);
    else if (is_root_list && volume_status(v, mount_boot_us()).state != VOLUME_OWNED)
        xattr_reply_safe_list(&r->call, r->size, file.mode);
    else
        request_run(r, c, reply_value);
}

void vol_getxattr(fuse_req_t req, fuse_ino_t id, const char *name, size_t size)
{
    struct request *r = request_begin(req, "getxattr");
    struct volume_call c = {.op = VOLUME_GETXATTR, .ino = ino_of_id(r->vm, id), .name = bytes_str(name)};
    r->size = size;
    if (!strcmp(name, LOCK_STATE_XATTR))
        reply_lock_state(r);
    else if (!xattr_is_stored(r->call.m->options->acl, name) || is_clusters(name))
        call_reply_errno(&r->call, absence_of(name));
    else
        get_stored(r, &c);
}

static void reply_names(struct request *r, const struct volume_result *result)
{
    xattr_reply_names(&r->call, r->call.m->options->acl, false, r->size, result->data);
}

void vol_listxattr(fuse_req_t req, fuse_ino_t id, size_t size)
{
    struct request *r = request_begin(req, "listxattr");
    r->size = size;
    request_run(r, &(struct volume_call){.op = VOLUME_LISTXATTR, .ino = ino_of_id(r->vm, id)}, reply_names);
}

/* The kernel expects a new mode only if it enforces the list itself. */
static void reply_list_changed(struct request *r, const struct volume_result *result)
{
    caches_drop_attributes(r->vm, r->asked.ino);
    request_reply_ok(r, result);
}

/* The removal of an absent list succeeds, as on ext4. */
static void list_change_failed(struct request *r, const struct volume_result *result)
{
    (result->err == RGKV_NO_DATA ? request_reply_ok : request_reply_error)(r, result);
}

/* `foreign` is the errno for other namespaces. */
static void change(struct request *r, fuse_ino_t id, const char *name, struct volume_call c, int foreign)
{
    c.ino = ino_of_id(r->vm, id);
    c.name = bytes_str(name);
    bool restores_ttl = c.op == VOLUME_SETXATTR && lifetime_is_kept_xattr(c.name);
    r->failed = xattr_is_acl(name) ? list_change_failed : NULL;
    if (is_clusters(name))
        call_refuse_errno(&r->call, EPERM,
                          "the files of a volume have no lifetimes, and its limit is set from a shared mount");
    else if (!xattr_is_stored(r->call.m->options->acl, name) && !restores_ttl)
        call_reply_errno(&r->call, foreign);
    else if (xattr_is_oversized_acl(name, c.data.len))
        call_reply_errno(&r->call, E2BIG);
    else
        request_run(r, &c, xattr_is_acl(name) ? reply_list_changed : request_reply_ok);
}

void vol_setxattr(fuse_req_t req, fuse_ino_t id, const char *name, const char *value, size_t size, int flags)
{
    struct volume_call c = {.op = VOLUME_SETXATTR, .data = bytes_of(value, size)};
    if (xattr_is_empty_acl(name, size))
        c.op = VOLUME_REMOVEXATTR;
    if (!xattr_is_acl(name)) /* Linux ignores these flags for lists. */
        c.flags = (flags & XATTR_CREATE ? VOLUME_NOREPLACE : 0) | (flags & XATTR_REPLACE ? VOLUME_REPLACE : 0);
    c.clear_mode = flags & XATTR_CLEARS_SETGID && !strcmp(name, ACL_ACCESS_XATTR) ? S_ISGID : 0;
    change(request_begin(req, "setxattr"), id, name, c, EOPNOTSUPP);
}

void vol_removexattr(fuse_req_t req, fuse_ino_t id, const char *name)
{
    struct volume_call c = {.op = VOLUME_REMOVEXATTR};
    if (!strcmp(name, CAPABILITY_XATTR))
        setid_note_capability_removal(req, id);
    change(request_begin(req, "removexattr"), id, name, c, absence_of(name));
}
