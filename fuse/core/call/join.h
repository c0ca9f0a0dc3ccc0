/* Decides what becomes of a buffered creation whose name the store has given to another file (inode/creation.h). */
#ifndef RGKV_FUSE_CALL_JOIN_H
#define RGKV_FUSE_CALL_JOIN_H

#include "fuse/core/call/call.h"

/* Reads the rights of the file at n's name and of its directory. Then n joins that file, or loses its name, so that no
 * request reaches the file. n stays as it is if the name is free again, and after an error, such as IS_DIR. */
void join_winner(struct call *c, const struct inode *n, call_then *then);

#endif
