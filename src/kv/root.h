/* The attributes of the cluster's root, since FORMAT_INODES.
 *
 * The root's names are spread over all shards. Each shard counts the changes of its own names and keeps the time of the
 * newest one. Shard KV_ROOT_SHARD also stores what KV_SETATTR set. A client reads each group once and merges the
 * replies here. Pure.
 *
 * Data of a reply: le64 version, le32 set, mode, uid, gid, le64 atime, mtime, ctime, changes (all 0 unless the group
 * has KV_ROOT_SHARD); then for each shard of the group whose names ever changed: le32 shard, le64 changes, time. */
#ifndef RGKV_KV_ROOT_H
#define RGKV_KV_ROOT_H

#include "kv/kv.h"

#define KV_ROOT_SHARD 0u
#define KEY_LIST_FILE ".rgkvfs-keys" /* A reserved name in the root (node/core/list_guard.h). */

/* The merged replies. Their order does not matter, and an old or repeated reply does no harm. */
struct kv_root {
    uint32_t nshards;
    uint64_t *shard_changes; /* by shard */
    uint64_t changes;        /* their sum */
    int64_t changed_ns;      /* time of the newest change of a name */
    struct kv_root_attrs attrs;
};
void kv_root_init(struct kv_root *root, uint32_t nshards);
void kv_root_release(struct kv_root *root);

/* The read for the group that serves `shard`. */
struct kv_request kv_root_request(uint32_t shard);
/* Merges the data of a successful reply. False: it is malformed, and nothing changed. */
bool kv_root_add(struct kv_root *root, struct bytes data);
/* The current attributes. `defaults` gives the number, and the mode, owner and times that were never set. `version`
 * grows with every change. */
struct kv_attr kv_root_attr(const struct kv_root *root, const struct kv_attr *defaults);
/* Completes a KV_SETATTR of the root whose `set`, values and now_ns are filled in. An mtime holds until a name changes
 * that `root` has not seen, so the caller reads all groups just before it sets one. The result shows in the next reply
 * of KV_ROOT_SHARD's group. */
void kv_root_setattr(const struct kv_root *root, struct kv_request *q);

#endif
