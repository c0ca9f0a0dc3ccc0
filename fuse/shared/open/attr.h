/* Attributes: the store's and those that are only buffered, as struct stat. */
#ifndef RGKV_FUSE_ATTR_H
#define RGKV_FUSE_ATTR_H

#include "fuse/core/call/call.h"
#include "fuse/core/call/stat.h"

void attr_stat(const struct mount *m, const struct kv_attr *a, const struct inode *n, struct stat *ret_st);
void attr_stat_as(const struct mount *m, const struct kv_attr *a, uint64_t st_ino, struct stat *ret_st);
/* Notes what was seen of the node; an answer to a retried command knows only version, size and ino. */
void attr_seen(struct mount *m, struct inode *n, const struct kv_attr *a);
/* The reply to a change of the contents by this mount. A change in place must have had KV_BASE_BEFORE. */
enum attr_change { ATTR_REPLACED, ATTR_IN_PLACE, ATTR_APPENDED };
void attr_changed(struct mount *m, struct inode *n, const struct kv_reply *r, enum attr_change how);
bool attr_whole(const struct kv_attr *a);          /* not such a short answer */
/* Computes what a stat through `node_id` shows: the stored attributes `a`, with this mount's buffered changes applied.
 * `a` is NULL if the store has no such key. Returns false if the file does not exist. */
bool attr_seen_by(const struct mount *m, struct inode *n, const struct kv_attr *a, uint64_t node_id, struct stat *ret_st);
/* Of a file that is gone: as last seen, with no links. false: nothing is known of it. */
bool attr_detached(const struct mount *m, const struct inode *n, struct stat *ret_st);
/* What is made in a directory with the set-group-ID bit has the directory's group, and a directory there the bit. */
bool attr_hands_down(const struct inode *dir);
uint32_t attr_new_gid(const struct inode *dir, const struct fuse_ctx *who);

bool attr_passes_acl_on(const struct inode *dir); /* It had a default list when it was last seen. NULL is fine. */
/* Adds the caller's umask to a request that creates a file in `dir`. A mount with lists gets modes without it. */
void attr_new_mode(const struct inode *dir, const struct fuse_ctx *who, struct kv_request *q);

#endif
