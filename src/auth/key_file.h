/* Key files: their location, their permissions, and atomic writing. tls/key.h describes their content. */
#ifndef RGKV_AUTH_KEY_FILE_H
#define RGKV_AUTH_KEY_FILE_H

#include "tls/key.h"

#define KEY_PATH_BYTES 4096u

/* The default path of the file that a cluster's nodes and mounts share. In this order: $RGKVFS_KEY; `rgkvfs.key` in
 * $CREDENTIALS_DIRECTORY; /etc/rgkvfs/key for root and services; rgkvfs/key in the user's configuration directory. */
void key_file_default(char ret_path[static KEY_PATH_BYTES]);
/* Finds the absolute path of the file that $RGKVFS_KEY names. False: the variable is unset or empty. */
bool key_file_from_variable(char ret_path[static KEY_PATH_BYTES]);

/* Errors, each with a sentence that names the file: NOT_FOUND, also if this user may not open it; NOT_PERMITTED if
 * another user owns it, or if others could read it and it is not a credential on a read-only mount; INVALID; IO. */
MUST_USE enum rgkv_err key_file_read(const char *path, struct key_text *ret_t, struct buf *why);
/* Creates the file and its parent directories. Errors, each with a sentence: EXISTS if another process created it first
 * (that file stays); IO. */
MUST_USE enum rgkv_err key_file_make(const char *path, const struct key_text *t, struct buf *why);
/* Replaces the file atomically: a crash leaves the old one or the new one. IO, with a sentence. */
MUST_USE enum rgkv_err key_file_replace(const char *path, const struct key_text *t, struct buf *why);

#endif
