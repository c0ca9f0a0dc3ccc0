/* Runs one complete transaction for a call of the kernel.
 *
 *     its paths are checked against the writer's mounts (caller/mount_view.h)
 *         ──▶ its files are looked up (nodes.h) ──▶ their buffered writes are stored
 *         ──▶ open files that may lose their name are fetched (victims.h)
 *         ──▶ KV_TXN ──▶ the mount and the kernel forget what has changed ──▶ `then` */
#ifndef RGKV_FUSE_TXN_COMMIT_H
#define RGKV_FUSE_TXN_COMMIT_H

#include "fuse/core/caller/identity.h"
#include "fuse/virtual/txn/nodes.h"
#include "fuse/virtual/txn/text.h"
#include "fuse/virtual/txn/victims.h"

#define TXN_FILE_PATH CONTROL_DIR "/txn"

struct txn_commit;
/* `number` is 0 or an errno. Only after ETIMEDOUT may the transaction have been applied. `why` names the line. */
typedef void txn_commit_then(struct txn_commit *c, int number, const char *why);

/* The first member of a call. Its node is the mount's root. */
struct txn_commit {
    struct victims victims; /* It begins with the struct call. */
    struct txn_nodes nodes;
    const struct txn_text *text;
    const struct identity *caller;
    txn_commit_then *then;
    int64_t now_ns;
    uint32_t refused_line; /* While the owner of its volume is looked up. */
};

/* `text` has at least one line. It and `caller` must last until `then`, which may be called at once. An interrupt may
 * also end the call without `then`; nothing was applied in that case. */
void txn_commit(struct txn_commit *c, const struct txn_text *text, const struct identity *caller,
                txn_commit_then *then);
void txn_commit_release(struct txn_commit *c); /* For the end of the call. */

#endif
