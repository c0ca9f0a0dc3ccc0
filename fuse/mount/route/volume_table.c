/* The table of a volume's mount. The virtual trees are those of every mount, so shared_table.c gets their calls.
 *
 * The table has no locks, so the kernel keeps them. It copies files itself, too. */
#include <poll.h>
#include <stdio.h>

#include "fuse/core/call/carried.h"
#include "fuse/core/call/privacy.h"
#include "fuse/mount/route/node_ops.h"
#include "fuse/shared/ops/ops.h"
#include "fuse/mount/route/tables.h"
#include "fuse/mount/route/virtual_trees.h"
#include "fuse/virtual/snapshot/snapshot.h"
#include "fuse/volume/ops.h"

/* Nothing changes behind the kernel's back, so it need not watch times and sizes for changes. Its writeback cache stays
 * off, because that sends pages late and in any order (V5). */
static void vol_init(void *userdata, struct fuse_conn_info *conn)
{
    ops_table.init(userdata, conn);
    conn->want &= ~(unsigned)(FUSE_CAP_AUTO_INVAL_DATA | FUSE_CAP_READDIRPLUS_AUTO);
    conn->want |= conn->capable & (FUSE_CAP_EXPLICIT_INVAL_DATA | FUSE_CAP_CACHE_SYMLINKS);
    conn->max_write = VOLUME_IO_BYTES_MAX;
    ((struct mount *)userdata)->lists_attributes = true;
}

FIXED_REPLY(vol_flush, 0, struct fuse_file_info *fi)

static void route_ioctl(fuse_req_t req, fuse_ino_t id, unsigned cmd, void *arg, struct fuse_file_info *fi,
                        unsigned flags, const void *in, size_t in_bytes, size_t out_bytes)
{
    ops_table.ioctl(req, id, cmd, arg, fi, flags, in, in_bytes, out_bytes);
}

static void vol_fsyncdir(fuse_req_t req, fuse_ino_t id, int datasync, struct fuse_file_info *fi)
{
    vol_fsync(req, id, datasync, fi);
}

static void vol_poll(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi, struct fuse_pollhandle *ph)
{
    fixed_poll_reply(req, ph, POLLIN | POLLOUT | POLLRDNORM | POLLWRNORM);
}

static void take_snapshot(struct request *r, const struct volume_result *result)
{
    char name[KEY_BYTES_MAX];
    fuse_req_t req = r->call.req;
    fuse_ino_t id = r->call.node_id;
    (void)snprintf(name, sizeof name, "%.*s", (int)r->asked.name.len, (const char *)r->asked.name.data);
    r->call.req = NULL; /* The next call answers. */
    call_end(&r->call);
    ops_table.mkdir(req, id, name, ACCESSPERMS);
}

/* A snapshot that the owner takes has all its changes so far. */
static void sync_and_take_snapshot(fuse_req_t req, fuse_ino_t id, const char *name, mode_t mode)
{
    struct request *r = request_begin(req, "mkdir");
    const struct volume_call sync = {.op = VOLUME_SYNC, .ino = volume_root(r->vm->volume), .name = bytes_str(name)};
    r->call.node_id = id;
    request_run(r, &sync, take_snapshot);
}

#define ROUTE(op, missing, parameters, arguments)                                                                      \
    static void route_##op(fuse_req_t req, UNPACK parameters)                                                          \
    {                                                                                                                  \
        (virtual_tree_of(id) ? ops_table.op : vol_##op)(req, UNPACK arguments);                                        \
    }

NODE_OPS(ROUTE)
ROUTE(create, REFUSED, (fuse_ino_t id, const char *name, mode_t mode, struct fuse_file_info *fi), (id, name, mode, fi))

/* The root shows the cluster's own attributes, as on a shared mount. */
static void route_getxattr(fuse_req_t req, fuse_ino_t id, const char *name, size_t size)
{
    bool is_clusters = id == INODE_ROOT && (text_starts(name, "user.rgkv.") || private_is_xattr(bytes_str(name)));
    (is_clusters || virtual_tree_of(id) ? ops_table.getxattr : vol_getxattr)(req, id, name, size);
}

/* Stores a setting from a backup without applying it (base/staging_name.h). */
static void hold_setting(fuse_req_t req, fuse_ino_t id, const char *name, const char *value, size_t size)
{
    struct buf held = {0};
    buf_printf(&held, HELD_XATTR_PREFIX "%s", name + strlen(SETTING_XATTR_PREFIX));
    route_setxattr(req, id, buf_string(&held), value, size, 0);
    buf_release(&held);
}

/* Routes setxattr(2), by which a backup tool also restores a directory's private flag and its other settings. */
static void route_setxattr_or_mark(fuse_req_t req, fuse_ino_t id, const char *name, const char *value, size_t size,
                                   int flags)
{
    bool is_mark = id == INODE_ROOT && (private_is_xattr(bytes_str(name)) || carried_find(name));
    if ((private_is_xattr(bytes_str(name)) || carried_find(name)) && is_of_restore(volume_mount_of(req)))
        hold_setting(req, id, name, value, size);
    else if (!is_mark && carried_find(name) && !virtual_tree_of(id))
        fuse_reply_err(req, 0);
    else
        (is_mark ? ops_table.setxattr : route_setxattr)(req, id, name, value, size, flags);
}

static void route_lookup(fuse_req_t req, fuse_ino_t id, const char *name)
{
    bool enters_tree = virtual_tree_at(id, name) && !is_of_restore(volume_mount_of(req));
    (virtual_tree_of(id) || enters_tree ? ops_table.lookup : vol_lookup)(req, id, name);
}

static void route_mkdir_or_snapshot(fuse_req_t req, fuse_ino_t id, const char *name, mode_t mode)
{
    (virtual_tree_of(id) == &snapshot_tree ? sync_and_take_snapshot : route_mkdir)(req, id, name, mode);
}

static void route_readdirplus(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi)
{
    (virtual_tree_of(id) ? ops_table.readdir : vol_readdirplus)(req, id, size, off, fi);
}

static void route_rename(fuse_req_t req, fuse_ino_t id, const char *name, fuse_ino_t id2, const char *name2,
                         unsigned flags)
{
    (virtual_tree_of_either(id, id2) ? ops_table.rename : vol_rename)(req, id, name, id2, name2, flags);
}

static void route_link(fuse_req_t req, fuse_ino_t id, fuse_ino_t id2, const char *name)
{
    (virtual_tree_of_either(id, id2) ? ops_table.link : vol_link)(req, id, id2, name);
}

static void route_forget_multi(fuse_req_t req, size_t count, struct fuse_forget_data *forgets)
{
    struct volume_mount *vm = volume_mount_of(req);
    for (const struct fuse_forget_data *f = forgets; f < forgets + count; f++) {
        const struct virtual_tree *tree = virtual_tree_of(f->ino);
        if (!tree)
            volume_forget(vm->volume, f->ino, f->nlookup);
        else if (tree->forget)
            tree->forget(vm->m, f->ino, f->nlookup);
    }
    fuse_reply_none(req);
}

static void route_forget(fuse_req_t req, fuse_ino_t id, uint64_t lookups)
{
    route_forget_multi(req, 1, &(struct fuse_forget_data){.ino = id, .nlookup = lookups});
}

// clang-format off
const struct fuse_lowlevel_ops volume_ops_table = {
    .init = vol_init,
    .lookup = route_lookup,
    .create = route_create,
    .readdirplus = route_readdirplus,
    .getxattr = route_getxattr,
    .rename = route_rename,
    .link = route_link,
    .forget = route_forget,
    .forget_multi = route_forget_multi,
    .statfs = vol_statfs,
    .ioctl = route_ioctl,
#define route_mkdir route_mkdir_or_snapshot /* For their ENTRY. */
#define route_setxattr route_setxattr_or_mark
    NODE_OPS(ENTRY)
};
// clang-format on
