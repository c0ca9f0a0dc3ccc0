/* An open /.ctrl/invite, which decides who reads the key file of an invite. control_keys.c creates the credential.
 *
 * A descriptor that may read and write keeps the result of its last write to itself. Any other key passes through the
 * mount's boxes (invite_box.h), from a write-only descriptor to one that has not written. */
#ifndef RGKV_FUSE_CONTROL_INVITE_FILE_H
#define RGKV_FUSE_CONTROL_INVITE_FILE_H

#include "base/archive.h"
#include "fuse/core/call/call.h"

struct invite_file;

/* Opens the file for the caller of `req`. A read-only descriptor takes its key at the open, because ssh(1) and
 * others ignore a read error on their input, whereas a shell reports a failed open. Returns NULL, with an errno and a
 * sentence, if there is no key for that descriptor. */
struct invite_file *invite_file_open(fuse_req_t req, int flags, int *ret_number, const char **ret_why);
void invite_file_free(struct invite_file *f);                                            /* NULL is fine. */
void invite_file_read(struct invite_file *f, struct call *c, size_t size, uint64_t off); /* Ends the call. */

/* Each write of a command is enclosed by begin and end. `flags` are those of the descriptor. */
void invite_file_begin_write(struct invite_file *f, int thread, int flags);
void invite_file_set_key(struct invite_file *f, struct bytes key); /* Without this call the write has failed. */
void invite_file_end_write(struct invite_file *f);
/* For a write that holds only a comment. The descriptor then takes no key from a box, as after any write. */
void invite_file_skip_write(struct invite_file *f);

/* The size that stat(2) shows; scp(1) and rsync(1) read no more. 0: no key was made for another descriptor yet. */
size_t invites_key_bytes(const struct mount *m);
void invites_release(struct mount *m);

/* For an upgrade in place. `*f` is NULL for loading. */
void invite_file_archive(struct archive *a, unsigned tag, struct mount *m, struct invite_file **f);
void invites_archive(struct archive *a, unsigned tag, struct invites **v);
void invites_inherit(struct mount *m, struct bytes key); /* Adopts the key file that 0.16.0 has saved, if any. */

#endif
