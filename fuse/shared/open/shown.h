/* The version that an open or an fstat shows to a program, after the file was replaced.
 *
 * A program sees one version of a file: when one of these calls shows it the new value, all its descriptors move there.
 * A server such as bindfs or virtiofsd fills one page cache through the descriptors of all its clients, and would
 * otherwise mix two values in it. Descriptors with pages in the kernel stay, because the mount cannot change those
 * pages under a mapping or a running sendfile.
 *
 * An open always shows the new value. fstat shows the old one while the program is in the middle of reading it. The
 * kernel does not say on which descriptor fstat was called, so all descriptors of the caller decide, but never those of
 * other programs. */
#ifndef RGKV_FUSE_SHOWN_H
#define RGKV_FUSE_SHOWN_H

#include "fuse/shared/open/handle.h"

/* Moves the older descriptors of the program that has just opened `h` in the version `a`, which begins with `head`. */
void shown_by_open(struct handle *h, const struct kv_attr *a, struct bytes head);
/* True if the caller may see a version that `a` has replaced, or if the kernel may need that version's size. */
bool shown_may_be_old(const struct call *c, const struct kv_attr *a);
/* True if shown_by_stat would move a descriptor to `a`, and needs the value's bytes for that. The store keeps no old
 * version of a small value, so a later read could not get the one whose size the program has seen. */
bool shown_needs_bytes(const struct call *c, const struct kv_attr *a);
/* Takes the newest attributes `a`, and the beginning of that value if it is at hand. Either puts the size and times of
 * the caller's old version into `st`, or moves the caller's descriptors to `a`. */
void shown_by_stat(const struct call *c, const struct kv_attr *a, struct bytes head, struct stat *st);
/* True if the kernel may store `st` as the attributes of the call's node id. It has one size for all programs, and ends
 * their mappings and sendfile there. */
bool shown_suits_kernel(const struct call *c, const struct kv_attr *a, const struct stat *st);
/* Returns the size that the kernel should have for the node id `id`, in a reply that no program has asked for. */
uint64_t shown_kernel_size(const struct mount *m, const struct inode *n, uint64_t id);

#endif
