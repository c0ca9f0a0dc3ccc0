/* Lets a program open a file that another mount keeps replacing or removing. The file may be gone between LOOKUP and
 * OPEN, and the kernel tries only twice. So for a while after such a miss, lookups in that directory also fetch the
 * beginning of the file. If the file is gone at OPEN, the program gets that version, as if its open had come just
 * before the rename. A file that still exists is never served from here. */
#ifndef RGKV_FUSE_REPLACED_H
#define RGKV_FUSE_REPLACED_H

#include "fuse/mount/mount.h"

/* The attributes and the first bytes of a file. */
struct replaced_version {
    struct kv_attr attr;
    struct buf head;
};

/* A call has found that `n` is gone. */
void replaced_missed(struct mount *m, const struct inode *n);
/* Should a lookup in this directory fetch the file? */
bool replaced_expected(const struct mount *m, const struct inode *dir);
void replaced_remember(struct mount *m, const struct kv_attr *a, struct bytes head);
/* The version of the file `ino` that a lookup has just fetched, or NULL. The next replaced_remember ends its life. */
const struct replaced_version *replaced_find(const struct mount *m, uint64_t ino);
void replaced_free(struct replaced *r); /* NULL is fine */

/* The kernel's only retry of a thread's open. It owns its version, so that no other lookup can displace that. */
struct replaced_retry;

/* The thread's OPEN of `n` gets ESTALE, after replaced_missed. */
void replaced_retry_begin(struct mount *m, int tid, const struct inode *n);
/* The thread's retry for this name, or NULL. `dir` may be NULL. The next replaced_retry_begin ends its life. */
struct replaced_retry *replaced_retry_of(const struct mount *m, int tid, const struct inode *dir, const char *name);
void replaced_retry_remember(struct replaced_retry *r, const struct kv_attr *a, struct bytes head);
/* The version of the file `ino` that the retry's lookup has fetched, or NULL. */
const struct replaced_version *replaced_retry_find(const struct replaced_retry *r, uint64_t ino);
void replaced_retry_end(struct mount *m, int tid); /* The thread has opened a file. */

#endif
