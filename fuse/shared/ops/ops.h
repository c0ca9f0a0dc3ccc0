/* The operations of the shared file system, one adapter each: translate, ask, map the error, reply once.
 *
 *   ops_name.c   lookup, mknod, mkdir, link, symlink, readlink
 *   ops_remove.c unlink, rmdir, rename
 *   ops_handle.c files that are opened by their number
 *   ops_attr.c   what is asked about nodes: getattr, access, statfs
 *   ops_setattr.c  chmod, chown, truncate, times
 *   ops_xattr.c  extended attributes
 *   ops_file.c   open, create, flush, fsync, release
 *   ops_read.c, ops_write.c  read, lseek, write (for io_uring: ops_uring.h)
 *   ops_pages.c  the write-back of mappings
 *   ops_fallocate.c  fallocate
 *   ops_copy.c   copies of whole files
 *   ops_lock.c   fcntl and flock locks
 *   ops_dir.c    directories (dirhandle.h)
 *
 * route/shared_table.c defines every operation: libfuse would answer ENOSYS for a missing one, which the kernel remembers for ever. */
#ifndef RGKV_FUSE_OPS_H
#define RGKV_FUSE_OPS_H

#include "fuse/core/call/virtual_tree.h"

static inline struct mount *mount_of(fuse_req_t req) { return fuse_req_userdata(req); }
/* The node, or an ESTALE reply and NULL. */
struct inode *ops_node(fuse_req_t req, fuse_ino_t ino);
/* Begins a call on a name in a directory; NULL: it was answered (no such directory, a forbidden name). The node of the call is the directory. */
void *ops_begin_name(fuse_req_t req, fuse_ino_t parent, const char *name, const char *op, size_t bytes, struct key *ret_k);
/* Begins a call on a node; NULL: it was answered. */
void *ops_begin_node(fuse_req_t req, fuse_ino_t ino, const char *op, size_t bytes);

/* Answers with the attributes of the call's node, asked for afresh. */
void ops_reply_getattr(struct call *c);
void ops_reply_root(struct call *c); /* with the root's attributes as they are known */

/* ops_name.c */
typedef void absent_name(struct call *c, const char *name); /* Replies for a name that the mount's root lacks. */
void fs_lookup_or(fuse_req_t req, fuse_ino_t parent, const char *name, absent_name *absent_in_root);
void fs_lookup_handle(fuse_req_t req, fuse_ino_t ino, bool above); /* ops_handle.c: ".", or with `above` ".." */
void fs_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t rdev);
void fs_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode);
void fs_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name);
void fs_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t parent, const char *name);
void fs_readlink(fuse_req_t req, fuse_ino_t ino);
/* ops_remove.c */
void fs_unlink(fuse_req_t req, fuse_ino_t parent, const char *name);
void fs_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name);
void fs_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t newparent, const char *newname, unsigned flags);
/* ops_attr.c */
void fs_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_access(fuse_req_t req, fuse_ino_t ino, int mask);
void fs_statfs(fuse_req_t req, fuse_ino_t ino);
/* ops_xattr.c */
void fs_setxattr(fuse_req_t req, fuse_ino_t ino, const char *name, const char *value, size_t size, int flags);
void fs_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name, size_t size);
void fs_listxattr(fuse_req_t req, fuse_ino_t ino, size_t size);
void fs_removexattr(fuse_req_t req, fuse_ino_t ino, const char *name);
/* ops_setattr.c */
void fs_setattr(fuse_req_t req, fuse_ino_t ino, struct stat *attr, int to_set, struct fuse_file_info *fi);
/* ops_file.c */
void fs_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_tmpfile(fuse_req_t req, fuse_ino_t parent, mode_t mode, struct fuse_file_info *fi);
void fs_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *fi);
void fs_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_fsync(fuse_req_t req, fuse_ino_t ino, int datasync, struct fuse_file_info *fi);
void fs_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
/* ops_read.c, ops_write.c */
void fs_lseek(fuse_req_t req, fuse_ino_t ino, off_t off, int whence, struct fuse_file_info *fi);
void fs_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off, struct fuse_file_info *fi);
void fs_write(fuse_req_t req, fuse_ino_t ino, const char *buf, size_t size, off_t off, struct fuse_file_info *fi);
/* ops_fallocate.c */
void fs_fallocate(fuse_req_t req, fuse_ino_t ino, int mode, off_t offset, off_t length, struct fuse_file_info *fi);
/* ops_copy.c: copy_file_range(2) with one offset for both files. `tree` has the source; NULL: the store has it. */
void fs_copy(fuse_req_t req, const struct virtual_tree *tree, fuse_ino_t in, struct fuse_file_info *fi_in,
             struct fuse_file_info *fi_out, off_t offset, size_t len);
/* ops_lock.c */
void fs_lock(fuse_req_t req, const struct fuse_file_info *fi, enum lock_call_kind kind, struct lock want);
/* A descriptor was closed: the fcntl locks that its process has on that file end. An open file is gone: all that was taken through it. */
void lock_closed(struct handle *h, uint64_t owner, int tid);
void lock_released(const struct handle *h);
/* ops_dir.c */
void fs_opendir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_readdir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off, struct fuse_file_info *fi);
void fs_releasedir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_fsyncdir(fuse_req_t req, fuse_ino_t ino, int datasync, struct fuse_file_info *fi);

#endif
