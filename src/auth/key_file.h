/* Key files: who may read them, where they are, and how they come to be there whole. What they say: tls/key.h. */
#ifndef RGKV_AUTH_KEY_FILE_H
#define RGKV_AUTH_KEY_FILE_H

#include "tls/key.h"

#define KEY_PATH_BYTES 4096u

/* The file that nodes and mounts of a cluster share, if the command line names none: $RGKVFS_KEY, or a file `rgkvfs.key` in $CREDENTIALS_DIRECTORY,
 * or /etc/rgkvfs/key for root and for services, and rgkvfs/key in the user's configuration for others. */
void key_file_default(char ret_path[static KEY_PATH_BYTES]);

/* NOT_FOUND, also if this user may not look; NOT_PERMITTED: others could read it, or another user owns it; INVALID; IO. With a sentence that names
 * the file. */
MUST_USE enum rgkv_err key_file_read(const char *path, struct key_text *ret_t, struct buf *why);
/* With the directories above it. EXISTS: another process was faster, and its file stays. IO. With a sentence. */
MUST_USE enum rgkv_err key_file_make(const char *path, const struct key_text *t, struct buf *why);
/* In place of what is there: after a crash it is the old one or the new one. IO, with a sentence. */
MUST_USE enum rgkv_err key_file_replace(const char *path, const struct key_text *t, struct buf *why);

#endif
