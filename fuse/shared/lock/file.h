/* How the locker knows the files of the mount. */
#ifndef RGKV_FUSE_LOCK_FILE_H
#define RGKV_FUSE_LOCK_FILE_H

#include "fuse/shared/open/handle.h"

/* The file under which the node's present locks were taken. */
struct lock_file lock_file_of(const struct inode *n);
/* True if a new lock on the node belongs in the cluster. A file keeps its local locks until all are released. */
bool lock_file_is_shared(const struct mount *m, const struct inode *n);
/* Sets `file`, `key` and `mapped` for a new lock. The key borrows from `room`. A shared file must be stored. The errors
 * are those of tree_address. */
MUST_USE enum rgkv_err lock_file_address(struct mount *m, struct inode *n, struct key *room, struct lock_call *ret_c);

enum lock_health lock_file_health(const struct mount *m, const struct inode *n);
void lock_file_print_state(const struct mount *m, const struct inode *n, struct buf *out); /* state.h */
bool lock_file_is_sqlite_shm(const struct inode *n);                                       /* By its name. */
/* True if a program may write to the file through a mapping. */
bool lock_file_is_mapped(const struct inode *n);
enum lock_delegation lock_file_delegation(const struct mount *m, const struct inode *n);
/* True if a program holds an exclusive flock, or an exclusive lock on one of these bytes. `size` is not 0. */
bool lock_file_is_exclusive(const struct mount *m, const struct inode *n, uint64_t offset, uint64_t size);

#endif
