/* The operations on the files of a volume. route/volume_table.c sends them only the node ids of such files. */
#ifndef RGKV_FUSE_VOLUME_OPS_H
#define RGKV_FUSE_VOLUME_OPS_H

#include "fuse/volume/request.h"

/* attr.c */
struct fuse_entry_param entry_of_file(const struct volume_mount *vm, const struct volume_stat *file);
void vol_getattr(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi);
void vol_setattr(fuse_req_t req, fuse_ino_t id, struct stat *attr, int to_set, struct fuse_file_info *fi);
void vol_access(fuse_req_t req, fuse_ino_t id, int mask);

/* names.c */
void vol_lookup(fuse_req_t req, fuse_ino_t id, const char *name);
void vol_mknod(fuse_req_t req, fuse_ino_t id, const char *name, mode_t mode, dev_t rdev);
void vol_mkdir(fuse_req_t req, fuse_ino_t id, const char *name, mode_t mode);
void vol_symlink(fuse_req_t req, const char *target, fuse_ino_t id, const char *name);
void vol_create(fuse_req_t req, fuse_ino_t id, const char *name, mode_t mode, struct fuse_file_info *fi);
void vol_link(fuse_req_t req, fuse_ino_t id, fuse_ino_t id2, const char *name);
void vol_unlink(fuse_req_t req, fuse_ino_t id, const char *name);
void vol_rmdir(fuse_req_t req, fuse_ino_t id, const char *name);
void vol_rename(fuse_req_t req, fuse_ino_t id, const char *name, fuse_ino_t id2, const char *name2, unsigned flags);
void vol_readlink(fuse_req_t req, fuse_ino_t id);

/* files.c */
void file_opened(struct request *r, uint64_t ino); /* Counts the open file, and completes r->fi for the reply. */
void vol_open(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi);
void vol_release(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi);
void vol_read(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi);
void vol_write(fuse_req_t req, fuse_ino_t id, const char *data, size_t size, off_t off, struct fuse_file_info *fi);
void vol_fallocate(fuse_req_t req, fuse_ino_t id, int mode, off_t off, off_t len, struct fuse_file_info *fi);
void vol_lseek(fuse_req_t req, fuse_ino_t id, off_t off, int whence, struct fuse_file_info *fi);
void vol_fsync(fuse_req_t req, fuse_ino_t id, int datasync, struct fuse_file_info *fi); /* Also of a directory. */
void vol_statfs(fuse_req_t req, fuse_ino_t id);

/* listing.c */
void vol_opendir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi);
void vol_releasedir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi);
void vol_readdirplus(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi);

/* xattr.c */
void vol_getxattr(fuse_req_t req, fuse_ino_t id, const char *name, size_t size);
void vol_listxattr(fuse_req_t req, fuse_ino_t id, size_t size);
void vol_setxattr(fuse_req_t req, fuse_ino_t id, const char *name, const char *value, size_t size, int flags);
void vol_removexattr(fuse_req_t req, fuse_ino_t id, const char *name);

#endif
