/* Keeps the list of the mounts' keys (auth/access.h) out of the file system, so that no backup contains it and no
 * restore replaces it.
 *
 * Mounts of every release store the list in the file KEY_LIST_FILE, with requests that no system call produces. Only
 * these requests reach it. For all other requests the name stands for an ordinary file, which is stored under a
 * substitute name in the same shard. The node translates a request before it logs it, so the state machine is unaware
 * of the substitution. */
#ifndef RGKV_NODE_LIST_GUARD_H
#define RGKV_NODE_LIST_GUARD_H

#include "kv/root.h"

#define KEY_LIST_MODE 0600u /* The `mode` of every request for the list, including reads. */

/* True if the request is meant for the list itself. A mount's own conditional put has the same shape, but it names a
 * version of the substitute. The list never has that version. */
static inline bool list_guard_is_for_list(const struct kv_request *q)
{
    uint32_t flags = q->flags & ~(uint32_t)(KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED | KV_KNOWS_VOLUMES);
    if (q->mode != KEY_LIST_MODE || !bytes_eq(q->key, bytes_str(KEY_LIST_FILE)))
        return false;
    if (q->op == KV_PUT)
        return flags == KV_IF_VERSION && q->version && !q->set;
    if (q->op == KV_APPEND)
        return !flags && !q->data.len;
    return !flags && (q->op == KV_GET || q->op == KV_XATTR_GET || q->op == KV_XATTR_SET || q->op == KV_XATTR_REMOVE);
}

/* Translates the keys of any other request. The new keys borrow from `room`, which the caller releases. */
void list_guard_translate(struct kv_request *q, uint32_t nshards, struct buf room[static 2]);

/* Rewrites the reply to a KV_LIST or a KV_SCAN of the root: drops the list, and shows the substitute under the list's
 * name. The new data borrows from `room`, which the caller releases. The reply to any other request stays as it is. */
void list_guard_filter(const struct kv_request *q, uint32_t nshards, struct kv_reply *reply, struct buf *room);

/* Turns a stored key into the key that mounts use. False: it is the list, which they do not see. */
bool list_guard_show_key(struct buf *key, uint32_t nshards);

#endif
