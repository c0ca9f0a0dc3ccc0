/* How requests address nodes. Pure.
 *
 *     a directory    by its number: "/<number>"
 *     a name         by the directory and the name: "/<number>/name", or "name" in the cluster's root
 *     a file         by its number (KV_IF_INO). The key is the name seen last, and only leads the request to the file's shard
 *
 * Paths remain for directories that release 0.1.0 created, until the store has indexed their numbers. */
#ifndef RGKV_FUSE_TREE_H
#define RGKV_FUSE_TREE_H

#include "fuse/core/inode/inode.h"

#define CONTROL_DIR ".ctrl" /* at the root: the control tree, none of the store's names */

struct key {
    size_t len;
    char text[KEY_BYTES_MAX + 1]; /* ends with a NUL that is not counted */
};
static inline struct bytes key_bytes_of(const struct key *k) { return bytes_of(k->text, k->len); }

/* The key of a node; the root's is the prefix. STALE: a directory of format 1 on the way has lost its name. NAME_TOO_LONG. */
MUST_USE enum rgkv_err tree_key(const struct inode *n, struct key *ret_k);
/* The key of a name in a directory. INVALID by the rules of names, and the errors above. */
MUST_USE enum rgkv_err tree_child_key(const struct inode *dir, const char *name, struct key *ret_k);
/* The same two as paths, for people. */
MUST_USE enum rgkv_err tree_path(const struct inode *n, struct key *ret_k);
MUST_USE enum rgkv_err tree_child_path(const struct inode *dir, const char *name, struct key *ret_k);
/* Makes `q` a request for the node itself: sets its key, which borrows from `room`, flags and number. A file that is not
 * stored yet is addressed by its name. The errors of tree_key; STALE also if only the name could address the file, and the file has lost it. */
MUST_USE enum rgkv_err tree_address(const struct inode *n, struct key *room, struct kv_request *q);
/* CONTROL_DIR at the root? */
bool tree_is_ctrl(const struct inode *dir, const char *name);

#endif
