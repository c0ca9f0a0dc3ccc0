/* An *orphan* is an open file that this mount has removed or replaced, and that the store never had because its
 * creation has failed. Its content is kept in memory, within limits. The store keeps all other open files (held.h).
 * A directory that this mount has removed is an orphan, too, and empty: a program may have it open, or work in it. */
#ifndef RGKV_FUSE_ORPHAN_H
#define RGKV_FUSE_ORPHAN_H

#include "base/archive.h"
#include "fuse/core/state/mount.h"

#define ORPHAN_BYTES_MAX (64u << 20)   /* of one file */
#define ORPHANS_BYTES_MAX (128u << 20) /* of all of a mount */

struct orphan;
struct write_buffer;

/* Makes `n` an empty orphan. commit_to_orphan must follow. */
void orphan_begin(struct mount *m, struct inode *n);

/* TOO_LARGE, NO_SPACE (all together): nothing was done. */
MUST_USE enum rgkv_err orphan_apply(struct inode *n, const struct write_buffer *s);
MUST_USE enum rgkv_err orphan_write(struct inode *n, uint64_t offset, struct bytes data, bool append);
MUST_USE enum rgkv_err orphan_resize(struct inode *n, uint64_t length);
struct bytes orphan_read(const struct inode *n, uint64_t offset, size_t size);
uint64_t orphan_size(const struct inode *n);
void orphan_free(struct inode *n);
void orphan_archive(struct archive *a, struct mount *m, struct inode *n); /* loading sets n->orphan */

#endif
