/* Chooses the version that an open or an fstat shows to a program after the file was replaced.
 *
 * A program sees one version of a file: when one of these calls shows it the new value, all its descriptors move to
 * that value. A server such as bindfs or virtiofsd fills one page cache through the descriptors of all its clients, and
 * would otherwise mix two values in it. Descriptors with pages in the kernel keep their version, because the mount
 * cannot change those pages under a mapping or a running sendfile.
 *
 * An open always shows the new value. fstat shows the old one while the program is in the middle of reading it. The
 * kernel does not say on which descriptor fstat was called, so the choice depends on all descriptors of the caller.
 * Other programs' descriptors count only if the caller has no known descriptor. */
#ifndef RGKV_FUSE_SHOWN_H
#define RGKV_FUSE_SHOWN_H

#include "fuse/shared/open/handle.h"

/* Moves the opener's older descriptors to the version `a`, in which it has just opened `h`. The value begins with
 * `head`. */
void shown_by_open(struct handle *h, const struct kv_attr *a, struct bytes head);
/* True if the caller may see a version that `a` has replaced, or if the kernel may need that version's size. */
bool shown_may_be_old(const struct call *c, const struct kv_attr *a);
/* True if shown_by_stat would move a descriptor to `a`, and needs the value's bytes for that. The store keeps no old
 * version of a small value, so a later read could not get the one whose size the program has seen. */
bool shown_needs_bytes(const struct call *c, const struct kv_attr *a);
/* Either puts the size and times of the caller's old version into `st`, or moves the caller's descriptors to `a`. `a`
 * has the newest attributes, and `head` is the beginning of that value, if it was fetched. */
void shown_by_stat(const struct call *c, const struct kv_attr *a, struct bytes head, struct stat *st);
/* True if the kernel may store `st` as the attributes of the call's node id. The kernel keeps one size for all
 * programs, and ends their mappings and sendfile at that size. */
bool shown_suits_kernel(const struct call *c, const struct kv_attr *a, const struct stat *st);
/* Returns the size that the kernel should have for the node id `id`, in a reply that no program has asked for. */
uint64_t shown_kernel_size(const struct mount *m, const struct inode *n, uint64_t id);

#endif
