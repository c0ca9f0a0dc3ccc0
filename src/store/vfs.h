/* The few file operations that durability needs, as a table: store/vfs_posix.c is the real disk, the simulator has
 * one in memory whose crashes forget what was not synced and tear the last write.
 *
 * All calls block. Paths are absolute or relative to the process; a `struct vfs_file` is open for reading and
 * writing at its end. Errors: NOT_FOUND, EXISTS, NO_SPACE, NO_MEMORY, IO (with `vfs_error` text for a person), CONFLICT (lock held). */
#ifndef RGKV_STORE_VFS_H
#define RGKV_STORE_VFS_H

#include "base/bytes.h"

#define VFS_PATH_BYTES 4096u
#define VFS_DIRECT_BYTES 4096u /* The alignment for reads and writes that bypass the page cache. */

struct vfs;
struct vfs_file;

struct vfs_ops {
    enum rgkv_err (*open)(struct vfs *v, const char *path, bool create, struct vfs_file **ret_f); /* create: EXISTS if there */
    enum rgkv_err (*open_to_read)(struct vfs *v, const char *path, struct vfs_file **ret_f);
    void (*close)(struct vfs_file *f);
    enum rgkv_err (*read)(struct vfs_file *f, uint64_t offset, size_t len, struct buf *out); /* appends what is there: may be short at the end */
    /* As read, but past the kernel's page cache if the file system allows that. */
    enum rgkv_err (*read_uncached)(struct vfs_file *f, uint64_t offset, size_t len, struct buf *out);
    enum rgkv_err (*append)(struct vfs_file *f, struct bytes data);   /* all or an error; after an error the tail is undefined */
    /* A large write may bypass the page cache if the address of `data` equals `offset` modulo VFS_DIRECT_BYTES. It
     * needs a sync like any other. */
    enum rgkv_err (*write_at)(struct vfs_file *f, uint64_t offset, struct bytes data);
    enum rgkv_err (*truncate)(struct vfs_file *f, uint64_t len);      /* The size may change in spite of an error. */
    enum rgkv_err (*sync)(struct vfs_file *f);                         /* fdatasync */
    /* Drops the file's synced pages from the page cache, including the pages that a failed sync has left (P116). */
    void (*evict)(struct vfs_file *f);
    /* Reserves space if the file system can. The size may grow with zeros, also if nothing is reserved. */
    enum rgkv_err (*preallocate)(struct vfs_file *f, uint64_t len);
    bool (*is_allocated)(struct vfs_file *f); /* True if the file's preallocated bytes take space. */
    uint64_t (*size)(struct vfs_file *f);
    /* True if overwriting the file needs no new space, and the file has no other hard link. */
    bool (*can_overwrite)(struct vfs_file *f);
    bool (*can_punch)(struct vfs_file *f); /* True if a hole in the file gives its blocks back. */
    /* Turns the range into a hole, which is durable after a sync. Without support for holes it does nothing. */
    enum rgkv_err (*punch)(struct vfs_file *f, uint64_t offset, uint64_t len);
    /* True if the file's holes also become durable when any file that is created later in this file system is synced
     * with its directory. */
    bool (*orders_holes)(struct vfs_file *f);
    enum rgkv_err (*link)(struct vfs *v, const char *from, const char *to); /* A hard link. EXISTS. */
    enum rgkv_err (*rename)(struct vfs *v, const char *from, const char *to);
    enum rgkv_err (*unlink)(struct vfs *v, const char *path);
    enum rgkv_err (*mkdir)(struct vfs *v, const char *path);            /* EXISTS is fine: OK */
    enum rgkv_err (*remove_tree)(struct vfs *v, const char *path);      /* a directory and all below; missing is OK */
    enum rgkv_err (*sync_dir)(struct vfs *v, const char *path);
    enum rgkv_err (*list)(struct vfs *v, const char *path, struct buf *out); /* names, each with its NUL, sorted */
    enum rgkv_err (*lock)(struct vfs *v, const char *path);             /* exclusive, until the process ends; CONFLICT */
    enum rgkv_err (*free_space)(struct vfs *v, const char *path, uint64_t *ret_free, uint64_t *ret_total);
    const char *(*error)(struct vfs *v);                                /* a sentence about the last failure */
};

struct vfs {
    const struct vfs_ops *ops;
};

void vfs_path(char path[static VFS_PATH_BYTES], const char *dir, const char *name); /* "dir/name", which must fit */
/* Returns `err`. An error gets the sentence of the vfs, unless `why` is NULL or has a sentence. */
enum rgkv_err vfs_explain(struct vfs *v, enum rgkv_err err, struct buf *why);
/* Makes the directory entry of `path` durable: sync_dir of the directory that it is in. */
MUST_USE enum rgkv_err vfs_sync_parent(struct vfs *v, const char *path);
/* Creates a file for sure: one that an earlier crash left under that name is removed first. */
MUST_USE enum rgkv_err vfs_create_over(struct vfs *v, const char *path, struct vfs_file **ret_f);

struct vfs *vfs_posix_new(void);
void vfs_posix_free(struct vfs *v);
/* True on ZFS and btrfs, where an overwrite needs new space, and a snapshot keeps the blocks of deleted files. */
bool vfs_posix_copies_on_write(const char *path);

#endif
