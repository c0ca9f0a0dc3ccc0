/* Lets a program open a file that another mount keeps replacing or removing. The file may be gone between LOOKUP and
 * OPEN, and the kernel tries only twice. So for a while after such a miss, lookups in that directory also fetch the
 * beginning of the file. If the file is gone at OPEN, the program gets that version, as if its open had come just
 * before the rename. A file that still exists is never served from here. */
#ifndef RGKV_FUSE_REPLACED_H
#define RGKV_FUSE_REPLACED_H

#include "fuse/core/call/call.h"
#include "fuse/core/caller/record.h"
#include "fuse/shared/open/state.h"

/* A call has found that `n` is gone. */
void replaced_missed(struct mount *m, const struct inode *n);
/* Should a lookup in this directory fetch the file? */
bool replaced_expected(const struct mount *m, const struct inode *dir);
/* The retry, if there is one, gets its own copy, which no other lookup can displace. */
void replaced_remember(struct mount *m, struct retry *retry, const struct kv_attr *a, struct bytes head);
/* The version of the file `n` that a lookup has just fetched, or NULL. The next replaced_remember ends its life. */
const struct fetched_version *replaced_find(const struct mount *m, const struct inode *n);
void replaced_free(struct replaced *r); /* NULL is fine */
/* The retry of the caller's open of this name, or NULL. `dir` may be NULL. */
struct retry *replaced_retry(const struct call *c, const struct inode *dir, const char *name);

#endif
