/* The table that libfuse dispatches by, and the operations that need no file of their own. */
#include <poll.h>

#include "fuse/control/control.h"
#include "fuse/ops/ops.h"
#include "fuse/ops/ops_uring.h"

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

const struct fuse_lowlevel_ops ops_table = {
    .init = fs_init,
    .lookup = fs_lookup,
    .forget = fs_forget,
    .forget_multi = fs_forget_multi,
    .getattr = fs_getattr,
    .setattr = fs_setattr,
    .readlink = fs_readlink,
    .mknod = fs_mknod,
    .mkdir = fs_mkdir,
    .unlink = fs_unlink,
    .rmdir = fs_rmdir,
    .symlink = fs_symlink,
    .rename = fs_rename,
    .link = fs_link,
    .open = fs_open,
    .read = fs_read,
    .write = fs_write,
    .flush = fs_flush,
    .release = fs_release,
    .fsync = fs_fsync,
    .opendir = fs_opendir,
    .readdir = fs_readdir, /* readdirplus is useless: with timeouts of 0 the kernel repeats each lookup */
    .releasedir = fs_releasedir,
    .fsyncdir = fs_fsyncdir,
    .statfs = fs_statfs,
    .setxattr = fs_setxattr,
    .getxattr = fs_getxattr,
    .listxattr = fs_listxattr,
    .removexattr = fs_removexattr,
    .access = fs_access,
    .create = fs_create,
    .getlk = fs_getlk,
    .setlk = fs_setlk,
    .flock = fs_flock,
    .bmap = fs_bmap,
    .ioctl = fs_ioctl,
    .poll = fs_poll,
    .fallocate = fs_fallocate,
    .copy_file_range = fs_copy_file_range,
    .lseek = fs_lseek,
};
