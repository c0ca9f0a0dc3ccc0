/* The table that libfuse dispatches by, and the operations that need no file of their own. */
#include <poll.h>

#include "fuse/control/control.h"
#include "fuse/ops/ops.h"
#include "fuse/ops/ops_uring.h"
#include "fuse/snapshot/snapshot.h"
#include "fuse/watch/watch.h"
#include "fuse/txn/file.h"

static void fs_init(void *userdata, struct fuse_conn_info *conn)
{
    conn->want &= ~(unsigned)(FUSE_CAP_SPLICE_READ | FUSE_CAP_SPLICE_WRITE | FUSE_CAP_SPLICE_MOVE | FUSE_CAP_ASYNC_DIO);
    conn->want |= conn->capable & (FUSE_CAP_ATOMIC_O_TRUNC | FUSE_CAP_PARALLEL_DIROPS | FUSE_CAP_EXPORT_SUPPORT);
    if (((struct mount *)userdata)->options->cache_s == 0) /* short reads through io_uring need it (ops_uring.c) */
        conn->want |= conn->capable & FUSE_CAP_ASYNC_DIO;
    conn->max_write = DATA_BYTES_MAX;
    conn->max_background = 4096;
    conn->congestion_threshold = 4096;
    conn->time_gran = 1;
}

static void fs_fallocate(fuse_req_t req, fuse_ino_t ino, int mode, off_t offset, off_t length,
                         struct fuse_file_info *fi)
{
    fuse_reply_err(req, EOPNOTSUPP);
}

static void fs_ioctl(fuse_req_t req, fuse_ino_t ino, unsigned cmd, void *arg, struct fuse_file_info *fi, unsigned flags,
                     const void *in, size_t in_bytes, size_t out_bytes)
{
    fuse_reply_err(req, ENOTTY);
}

static void fs_poll(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct fuse_pollhandle *ph)
{
    if (control_is(ino)) {
        control_poll(req, ino, fi, ph);
        return;
    }
    if (!ph && ops_uring_polls(req, fi))
        return;
    if (ph)
        fuse_pollhandle_destroy(ph);
    fuse_reply_poll(req, POLLIN | POLLOUT | POLLRDNORM | POLLWRNORM);
}

static void fs_bmap(fuse_req_t req, fuse_ino_t ino, size_t blocksize, uint64_t index) { fuse_reply_err(req, EINVAL); }

/* ---- routes ----
 *
 * Snapshots, watches and the open files of `.ctrl/txn` have operations of their own, which a call's node selects. So
 * the live tree meets none of their nodes and file handles. Snapshots and watches are never open for writing. */

static const struct fuse_lowlevel_ops *own_ops_of(fuse_ino_t id)
{
    return snap_is(id) ? &snap_ops : watch_is(id) ? &watch_ops : control_is_txn(id) ? &txn_ops : NULL;
}

#define UNPACK(...) __VA_ARGS__
#define ROUTE(op, parameters, arguments)                                                                               \
    static void route_##op(fuse_req_t req, fuse_ino_t id, UNPACK parameters)                                           \
    {                                                                                                                  \
        const struct fuse_lowlevel_ops *own = own_ops_of(id);                                                          \
        (own && own->op ? own->op : fs_##op)(req, id, UNPACK arguments);                                               \
    }

// clang-format off
ROUTE(getattr, (struct fuse_file_info *fi), (fi))
ROUTE(setattr, (struct stat *attr, int to_set, struct fuse_file_info *fi), (attr, to_set, fi))
ROUTE(mknod, (const char *name, mode_t mode, dev_t rdev), (name, mode, rdev))
ROUTE(mkdir, (const char *name, mode_t mode), (name, mode))
ROUTE(unlink, (const char *name), (name))
ROUTE(rmdir, (const char *name), (name))
ROUTE(open, (struct fuse_file_info *fi), (fi))
ROUTE(read, (size_t size, off_t off, struct fuse_file_info *fi), (size, off, fi))
ROUTE(write, (const char *data, size_t size, off_t off, struct fuse_file_info *fi), (data, size, off, fi))
ROUTE(flush, (struct fuse_file_info *fi), (fi))
ROUTE(release, (struct fuse_file_info *fi), (fi))
ROUTE(fsync, (int datasync, struct fuse_file_info *fi), (datasync, fi))
ROUTE(opendir, (struct fuse_file_info *fi), (fi))
ROUTE(readdir, (size_t size, off_t off, struct fuse_file_info *fi), (size, off, fi))
ROUTE(releasedir, (struct fuse_file_info *fi), (fi))
ROUTE(fsyncdir, (int datasync, struct fuse_file_info *fi), (datasync, fi))
ROUTE(setxattr, (const char *name, const char *value, size_t size, int flags), (name, value, size, flags))
ROUTE(getxattr, (const char *name, size_t size), (name, size))
ROUTE(listxattr, (size_t size), (size))
ROUTE(removexattr, (const char *name), (name))
ROUTE(access, (int mask), (mask))
ROUTE(create, (const char *name, mode_t mode, struct fuse_file_info *fi), (name, mode, fi))
ROUTE(getlk, (struct fuse_file_info *fi, struct flock *lock), (fi, lock))
ROUTE(setlk, (struct fuse_file_info *fi, struct flock *lock, int sleep), (fi, lock, sleep))
ROUTE(flock, (struct fuse_file_info *fi, int op), (fi, op))
ROUTE(poll, (struct fuse_file_info *fi, struct fuse_pollhandle *ph), (fi, ph))
ROUTE(lseek, (off_t off, int whence, struct fuse_file_info *fi), (off, whence, fi))
// clang-format on

/* `.ctrl` does not list these two names, so that programs which read all control files stay out of them. */
static void route_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    if (parent == control_id(CONTROL_TOP, 0) && !strcmp(name, SNAP_CTRL_NAME))
        snap_reply_entrance(call_begin(mount_of(req), req, "lookup", sizeof(struct call)), SNAP_IN_CTRL);
    else if (parent == control_id(CONTROL_TOP, 0) && !strcmp(name, WATCH_CTRL_NAME))
        watch_lookup_entrance(req);
    else
        (snap_is(parent) ? snap_ops.lookup : watch_is(parent) ? watch_ops.lookup : fs_lookup)(req, parent, name);
}

static void route_readlink(fuse_req_t req, fuse_ino_t id) { (snap_is(id) ? snap_ops.readlink : fs_readlink)(req, id); }

static void route_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name)
{
    if (snap_is(parent))
        fuse_reply_err(req, EROFS);
    else if (watch_is(parent))
        fuse_reply_err(req, EPERM);
    else
        fs_symlink(req, target, parent, name);
}

static void route_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t new_parent,
                         const char *new_name, unsigned flags)
{
    if (snap_is(parent) || snap_is(new_parent))
        fuse_reply_err(req, EROFS);
    else if (watch_is(parent) || watch_is(new_parent))
        fuse_reply_err(req, EPERM);
    else
        fs_rename(req, parent, name, new_parent, new_name, flags);
}

/* Programs copy a file that they cannot link because of EXDEV. */
static void route_link(fuse_req_t req, fuse_ino_t id, fuse_ino_t parent, const char *name)
{
    if (snap_is(id) || snap_is(parent))
        fuse_reply_err(req, snap_is(parent) ? EROFS : EXDEV);
    else if (watch_is(id) || watch_is(parent))
        fuse_reply_err(req, EPERM);
    else
        fs_link(req, id, parent, name);
}

const struct fuse_lowlevel_ops ops_table = {
    .init = fs_init,
    .lookup = route_lookup,
    .forget = fs_forget,
    .forget_multi = fs_forget_multi,
    .getattr = route_getattr,
    .setattr = route_setattr,
    .readlink = route_readlink,
    .mknod = route_mknod,
    .mkdir = route_mkdir,
    .unlink = route_unlink,
    .rmdir = route_rmdir,
    .symlink = route_symlink,
    .rename = route_rename,
    .link = route_link,
    .open = route_open,
    .read = route_read,
    .write = route_write,
    .flush = route_flush,
    .release = route_release,
    .fsync = route_fsync,
    .opendir = route_opendir,
    .readdir = route_readdir, /* readdirplus is useless: with timeouts of 0 the kernel repeats each lookup */
    .releasedir = route_releasedir,
    .fsyncdir = route_fsyncdir,
    .statfs = fs_statfs,
    .setxattr = route_setxattr,
    .getxattr = route_getxattr,
    .listxattr = route_listxattr,
    .removexattr = route_removexattr,
    .access = route_access,
    .create = route_create,
    .getlk = route_getlk,
    .setlk = route_setlk,
    .flock = route_flock,
    .bmap = fs_bmap,
    .ioctl = fs_ioctl,
    .poll = route_poll,
    .fallocate = fs_fallocate,
    .copy_file_range = fs_copy_file_range,
    .lseek = route_lseek,
};
