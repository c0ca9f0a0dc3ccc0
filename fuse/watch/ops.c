#include <fcntl.h>
#include <unistd.h>

#include "fuse/call/fh.h"
#include "fuse/watch/lookup.h"
#include "fuse/watch/reader.h"

void watch_release_all(struct mount *m)
{
    enum fh_kind kind;
    for (uint64_t fh = 0; (fh = fh_next(fh, &kind));)
        if (kind == FH_WATCH)
            watch_reader_free(fh_object(fh));
    if (m->watch_nodes)
        watch_nodes_release(m->watch_nodes);
    mem_free(m->watch_nodes);
    m->watch_nodes = NULL;
}

/* ---- files ---- */

static void open_file(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    const struct watch_node *n = watch_node_of(req, id);
    if (!n)
        return;
    uint64_t now_us = mount_now_us(fuse_req_userdata(req));
    retry_end(retry_of(watch_attempt(fuse_req_ctx(req)->pid, n->path), now_us), now_us);
    if ((fi->flags & O_ACCMODE) != O_RDONLY || fi->flags & O_TRUNC)
        fuse_reply_err(req, EPERM);
    else
        watch_reader_open(req, n, fi);
}

static void read_file(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi)
{
    watch_reader_read(fh_object(fi->fh), req, size, (uint64_t)off, fi->flags & O_NONBLOCK);
}

static void poll_file(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi, struct fuse_pollhandle *ph)
{
    watch_reader_poll(fh_object(fi->fh), req, ph);
}

static void release_file(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    watch_reader_free(fh_object(fi->fh));
    fuse_reply_err(req, 0);
}

/* ---- directories ---- */

/* Without O_DIRECTORY the program wants to read: see nodes.h. */
static void open_dir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    const struct watch_node *n = watch_node_of(req, id);
    if (!n)
        return;
    if (fi->flags & O_DIRECTORY) {
        fuse_reply_open(req, fi);
        return;
    }
    retry_begin(watch_attempt(fuse_req_ctx(req)->pid, n->path), mount_now_us(m));
    fuse_reply_err(req, ESTALE);
}

static void read_dir(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi)
{
    fuse_reply_buf(req, NULL, 0);
}

/* ---- calls with a fixed reply ---- */

/* ENOSYS would switch the operation off for the whole mount. */
#define REPLIES(name, number, ...)                                                                                     \
    static void name(fuse_req_t req, fuse_ino_t id, __VA_ARGS__) { fuse_reply_err(req, number); }

REPLIES(close_nothing, 0, struct fuse_file_info *fi)
REPLIES(check_access, mask &W_OK ? EACCES : 0, int mask)
REPLIES(refuse_sync, EINVAL, int datasync, struct fuse_file_info *fi)
REPLIES(refuse_seek, ESPIPE, off_t off, int whence, struct fuse_file_info *fi)
REPLIES(refuse_setattr, EPERM, struct stat *attr, int to_set, struct fuse_file_info *fi)
REPLIES(refuse_mknod, EPERM, const char *name, mode_t mode, dev_t rdev)
REPLIES(refuse_mkdir, EPERM, const char *name, mode_t mode)
REPLIES(refuse_create, EPERM, const char *name, mode_t mode, struct fuse_file_info *fi)
REPLIES(refuse_removal, EPERM, const char *name)
REPLIES(refuse_setxattr, EPERM, const char *name, const char *value, size_t size, int flags)
REPLIES(refuse_getxattr, EOPNOTSUPP, const char *name, size_t size)
REPLIES(refuse_listxattr, EOPNOTSUPP, size_t size)
REPLIES(refuse_getlk, ENOLCK, struct fuse_file_info *fi, struct flock *lock)
REPLIES(refuse_setlk, lock->l_type == F_UNLCK ? 0 : ENOLCK, struct fuse_file_info *fi, struct flock *lock, int sleep)
REPLIES(refuse_flock, ENOLCK, struct fuse_file_info *fi, int op)

const struct fuse_lowlevel_ops watch_ops = {
    .lookup = watch_lookup,
    .getattr = watch_getattr,
    .setattr = refuse_setattr,
    .mknod = refuse_mknod,
    .mkdir = refuse_mkdir,
    .unlink = refuse_removal,
    .rmdir = refuse_removal,
    .open = open_file,
    .read = read_file,
    .flush = close_nothing,
    .release = release_file,
    .fsync = refuse_sync,
    .opendir = open_dir,
    .readdir = read_dir,
    .releasedir = close_nothing,
    .fsyncdir = refuse_sync,
    .setxattr = refuse_setxattr,
    .getxattr = refuse_getxattr,
    .listxattr = refuse_listxattr,
    .removexattr = refuse_removal,
    .access = check_access,
    .create = refuse_create,
    .getlk = refuse_getlk,
    .setlk = refuse_setlk,
    .flock = refuse_flock,
    .poll = poll_file,
    .lseek = refuse_seek,
};
