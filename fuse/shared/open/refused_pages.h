/* The pages of a mapping whose write-back has failed. The kernel regards them as clean, drops them at the next open,
 * and reads them again. The stored bytes would then undo changes in a running program's memory. So the mount keeps a
 * copy for the reads of pages, until the page is stored or the file has no descriptor with O_RDWR. It never sends a
 * copy: the program gets the error from msync, fsync and close, and changes the page again.
 *
 * The functions do nothing for a file without such pages, except for refused_pages_add. */
#ifndef RGKV_FUSE_REFUSED_PAGES_H
#define RGKV_FUSE_REFUSED_PAGES_H

#include "base/archive.h"
#include "fuse/shared/open/handle.h"

#define REFUSED_BYTES_MAX (64u << 20) /* For all files of a mount. */

/* A write-back has failed with the errno `number`. `offset` is the start of a page. */
void refused_pages_add(struct mount *m, struct inode *n, uint64_t offset, struct bytes data, int number);
/* A write or a write-back has succeeded. */
void refused_pages_written(struct inode *n, uint64_t offset, struct bytes data);
/* A hole was punched. For a truncation, `to` is UINT64_MAX. This also calls mapping_note_change. */
void refused_pages_zeroed(struct inode *n, uint64_t from, uint64_t to);
/* After a lock, another mount may have changed the file. If the next read finds a new version, it drops the copies. */
void refused_pages_follow_lock(struct inode *n);
/* Puts the copies into `data`, which the call has read at `offset` from `version` of its node. False: a page there had
 * no room for its copy, so the read must fail. */
MUST_USE bool refused_pages_read(struct call *c, uint64_t version, uint64_t offset, struct buf *data);
/* The errno for fsync and close while a changed page is not stored; else 0. */
int refused_pages_errno(const struct inode *n);
/* Call it after a handle is closed. Frees the copies if no handle with O_RDWR remains. */
void refused_pages_release(struct inode *n);
void refused_pages_archive(struct archive *a, struct mount *m, struct inode *n);

#endif
