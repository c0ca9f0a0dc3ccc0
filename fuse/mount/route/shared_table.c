/* The table of a shared mount, and the operations that need no file of their own. */
#include <fcntl.h>
#include <poll.h>
#include <sys/file.h>

#include "fuse/core/call/security_xattr.h"
#include "fuse/mount/route/node_ops.h"
#include "fuse/shared/ops/ops.h"
#include "fuse/shared/ops/ops_uring.h"
#include "fuse/mount/route/tables.h"
#include "fuse/mount/route/virtual_trees.h"
#include "fuse/virtual/snapshot/snapshot.h"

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

FIXED_REPLY(fs_bmap, EINVAL, size_t blocksize, uint64_t index)

static void fs_poll(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct fuse_pollhandle *ph)
{
    if (ph || !ops_uring_polls(req, fi))
        fixed_poll_reply(req, ph, POLLIN | POLLOUT | POLLRDNORM | POLLWRNORM);
}

static void fs_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    fs_lookup_or(req, parent, name, snap_lookup_in_root);
}

/* ---- routes: the node of a call selects a virtual tree, or else the store ---- */

#define REFUSED tree->refusal
#define ROUTE(op, missing, parameters, arguments)                                                                      \
    static void route_##op(fuse_req_t req, UNPACK parameters)                                                          \
    {                                                                                                                  \
        id = snap_route(mount_of(req), id);                                                                            \
        const struct virtual_tree *tree = virtual_tree_of(id);                                                         \
        while (tree && !tree->ops.op && tree->base)                                                                    \
            tree = tree->base;                                                                                         \
        if (tree && !tree->ops.op)                                                                                     \
            fuse_reply_err(req, missing);                                                                              \
        else                                                                                                           \
            (tree ? tree->ops.op : fs_##op)(req, UNPACK arguments);                                                    \
    }

NODE_OPS(ROUTE)
/* readdirplus is useless: with timeouts of 0 the kernel repeats each lookup. */
ROUTE(readdir, REFUSED, (fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi), (id, size, off, fi))
ROUTE(lookup, REFUSED, (fuse_ino_t id, const char *name), (id, name))
ROUTE(getxattr, REFUSED, (fuse_ino_t id, const char *name, size_t size), (id, name, size))
ROUTE(create, REFUSED, (fuse_ino_t id, const char *name, mode_t mode, struct fuse_file_info *fi), (id, name, mode, fi))

/* The kernel asks for a list in each permission check, and fails the check after any other error. */
static void route_acl_or_getxattr(fuse_req_t req, fuse_ino_t id, const char *name, size_t size)
{
    const struct virtual_tree *tree = virtual_tree_of(id);
    if (tree && !tree->has_acls && mount_of(req)->options->acl && xattr_is_acl(name))
        fuse_reply_err(req, ENODATA);
    else
        route_getxattr(req, id, name, size);
}

static void route_tmpfile_or_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode,
                                    struct fuse_file_info *fi)
{
    if ((fi->flags & O_TMPFILE) != O_TMPFILE)
        route_create(req, parent, name, mode, fi);
    else if (virtual_tree_of(snap_route(mount_of(req), parent)))
        fuse_reply_err(req, EOPNOTSUPP);
    else
        fs_tmpfile(req, parent, mode, fi);
}

static void route_entrance_or_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    const struct virtual_tree *tree = virtual_tree_at(snap_route(mount_of(req), parent), name);
    if (tree)
        tree->entrance.lookup(req);
    else
        route_lookup(req, parent, name);
}

static void route_forget_multi(fuse_req_t req, size_t count, struct fuse_forget_data *forgets)
{
    for (const struct fuse_forget_data *f = forgets; f < forgets + count; f++) {
        const struct virtual_tree *tree = virtual_tree_of(f->ino);
        if (!tree)
            inode_forget(&mount_of(req)->inodes, f->ino, f->nlookup);
        else if (tree->forget)
            tree->forget(mount_of(req), f->ino, f->nlookup);
    }
    fuse_reply_none(req);
}

static void route_forget(fuse_req_t req, fuse_ino_t id, uint64_t lookups)
{
    route_forget_multi(req, 1, &(struct fuse_forget_data){.ino = id, .nlookup = lookups});
}

static void route_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t new_parent,
                         const char *new_name, unsigned flags)
{
    const struct virtual_tree *tree = virtual_tree_of_either(snap_route(mount_of(req), parent), new_parent);
    if (tree)
        fuse_reply_err(req, tree->refusal);
    else
        fs_rename(req, parent, name, new_parent, new_name, flags);
}

static void route_link(fuse_req_t req, fuse_ino_t id, fuse_ino_t parent, const char *name)
{
    const struct virtual_tree *tree = virtual_tree_of_either(id, parent);
    if (tree)
        fuse_reply_err(req, tree->link_refusal && !tree->has(parent) ? tree->link_refusal : tree->refusal);
    else
        fs_link(req, id, parent, name);
}

static void route_lock(fuse_req_t req, fuse_ino_t ino, const struct fuse_file_info *fi, enum lock_call_kind kind,
                       struct lock_range range, pid_t pid)
{
    ino = snap_route(mount_of(req), ino);
    const struct virtual_tree *tree = virtual_tree_of(ino);
    const struct lock want = {.owner = fi->lock_owner, .handle = fi->fh, .range = range, .pid = (uint32_t)pid};
    if (tree)
        tree->lock(req, ino, (struct lock_call){.kind = kind, .want = want});
    else
        fs_lock(req, fi, kind, want);
}

static struct lock_range range_of(const struct flock *l)
{
    enum lock_type type = l->l_type == F_WRLCK ? LOCK_EXCLUSIVE : l->l_type == F_RDLCK ? LOCK_SHARED : LOCK_NONE;
    uint64_t first = (uint64_t)l->l_start;
    return (struct lock_range){first, l->l_len ? first + (uint64_t)l->l_len - 1 : LOCK_BYTE_LAST, type};
}

static void route_setlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock, int sleep)
{
    enum lock_call_kind kind = sleep && lock->l_type != F_UNLCK ? LOCK_CALL_WAIT : LOCK_CALL_TRY;
    route_lock(req, ino, fi, kind, range_of(lock), lock->l_pid);
}

static void route_getlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock)
{
    route_lock(req, ino, fi, LOCK_CALL_TEST, range_of(lock), lock->l_pid);
}

static void route_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, int op)
{
    enum lock_type type = op & LOCK_EX ? LOCK_EXCLUSIVE : op & LOCK_SH ? LOCK_SHARED : LOCK_NONE;
    enum lock_call_kind kind = op & LOCK_NB || type == LOCK_NONE ? LOCK_CALL_TRY : LOCK_CALL_WAIT;
    route_lock(req, ino, fi, kind, (struct lock_range){LOCK_FLOCK, LOCK_FLOCK, type}, fuse_req_ctx(req)->pid);
}

static void route_copy(fuse_req_t req, fuse_ino_t in, off_t off_in, struct fuse_file_info *fi_in, fuse_ino_t out,
                       off_t off_out, struct fuse_file_info *fi_out, size_t len, int flags)
{
    if (virtual_tree_of(out) || off_in != off_out)
        fuse_reply_err(req, EOPNOTSUPP);
    else
        fs_copy(req, virtual_tree_of(in), in, fi_in, fi_out, off_in, len);
}

static void route_ioctl(fuse_req_t req, fuse_ino_t id, unsigned cmd, void *arg, struct fuse_file_info *fi,
                        unsigned flags, const void *in, size_t in_bytes, size_t out_bytes)
{
    const struct virtual_tree *tree = virtual_tree_of(id);
    if (tree && tree->ops.ioctl)
        tree->ops.ioctl(req, id, cmd, arg, fi, flags, in, in_bytes, out_bytes);
    else
        fuse_reply_err(req, ENOTTY);
}

// clang-format off
const struct fuse_lowlevel_ops ops_table = {
    .init = fs_init,
    .lookup = route_entrance_or_lookup,
    .create = route_tmpfile_or_create,
    .readdir = route_readdir,
    .getxattr = route_acl_or_getxattr,
    .forget = route_forget,
    .forget_multi = route_forget_multi,
    .rename = route_rename,
    .link = route_link,
    .getlk = route_getlk,
    .setlk = route_setlk,
    .flock = route_flock,
    .copy_file_range = route_copy,
    .statfs = fs_statfs,
    .bmap = fs_bmap,
    .ioctl = route_ioctl,
    NODE_OPS(ENTRY)
};
// clang-format on
