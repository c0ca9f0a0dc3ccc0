/* The kernel's ids for the versions of a file. read(2) has its pin (read_rule.h); the pages of sendfile, splice and maps, and the size that
 * ends them, are the kernel's, one set for each of its numbers. So a file has one number as long as all who have it open see the same,
 * and a further one (struct side) only while they do not:
 *
 *   LOOKUP              names the first number through which nobody sees another value than the one that is there now
 *   OPEN to read        if the value was replaced since the lookup, and has another size or others read the old one: ESTALE. The kernel
 *                       looks the name up again, and is given a number for this thread alone
 *   O_TRUNC, truncate   if others read the file through this number: the same, for the kernel drops its pages
 *
 * A value that only grew is the same one, and so is one that this mount changed in place: who reads it goes on in the new version, and the kernel
 * drops the pages that a write changes. A file that is open with O_RDWR is live: all its open files share a number, and its
 * pages are of the newest version, as on a local disk. With `cache` the kernel answers lookups itself, and there is one number. */
#ifndef RGKV_FUSE_VERSION_H
#define RGKV_FUSE_VERSION_H

#include "fuse/open/handle.h"

/* The number that the answer to a lookup of `n` names; the lookup that was counted is of that number. `a`: what the file is now. */
uint64_t version_number(struct call *c, struct inode *n, const struct kv_attr *a);
/* May the call open, or truncate, the file through the number that it names? false: answer ESTALE. */
bool version_fits(const struct call *c, int flags, const struct kv_attr *a);
void version_opened(struct inode *n, const struct kv_attr *a); /* by a reader */
/* What fstat tells of a file that others replaced while it is read through this number: the version that is read. */
void version_shown(const struct call *c, const struct kv_attr *a, struct stat *st);
bool version_caller_writes(const struct call *c); /* through this number: it needs the size of the newest version */

/* The program took a lock, or asks for the size before it reads: the next read, or page, is of the newest version. Where the kernel has pages
 * already, nothing changes. */
void version_renew(struct handle *h);
/* Has the kernel pages by another open file with the same number? */
bool version_has_foreign_pages(const struct handle *self);
/* A read through `h` is of the version that its number has: one of pages (`of_map`), and each after that. Then the pin is of that version. */
bool version_stays(struct handle *h, bool of_map);
/* The pin is about to move to another version: pages may still be asked of this one. */
void version_keep(struct handle *h);
/* True unless the value `a` continues the pinned one, or the other way round (lineage.h). */
bool version_replaced(const struct inode *n, const struct pin *p, const struct kv_attr *a);

#endif
