/* Lets a program open a file that another mount keeps replacing by renames. The file may be gone between LOOKUP and
 * OPEN, and the kernel tries only twice. So for a while after such a miss, lookups in that directory also fetch the
 * beginning of the file. If the file is gone at OPEN, the program gets that version, as if its open had come just
 * before the rename. A file that still exists is never served from here. */
#ifndef RGKV_FUSE_REPLACED_H
#define RGKV_FUSE_REPLACED_H

#include "fuse/mount.h"

/* An OPEN has found that `n` is gone. */
void replaced_missed(struct mount *m, const struct inode *n);
/* The kernel repeats an open once after ESTALE. True if the thread's last OPEN has found its file gone, too. */
bool replaced_note_attempt(struct mount *m, int tid);
void replaced_end_attempts(struct mount *m, int tid); /* The thread has opened a file. */
/* Should a lookup in this directory fetch the file? */
bool replaced_expected(const struct mount *m, const struct inode *dir);
void replaced_remember(struct mount *m, const struct kv_attr *a, struct bytes head);
/* The remembered version of the file `ino`, valid until the next replaced_remember. False: there is none. */
bool replaced_find(const struct mount *m, uint64_t ino, struct kv_attr *ret_a, struct bytes *ret_head);
void replaced_free(struct replaced *r); /* NULL is fine */

#endif
