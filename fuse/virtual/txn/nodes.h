/* Finds this mount's nodes for the paths of a transaction. The kernel looks up no path for it, so the names that the
 * mount knows may be out of date: another mount may have renamed or linked an open file.
 *
 * That matters only for a *busy* file, which has buffered writes or a lock. The mount therefore confirms, usually from
 * its cache, that the known path of each busy file is still its only path, and then uses the known names. If that
 * fails, or if the transaction has fewer paths than there are busy files, the mount looks up each path. If the
 * transaction removes any other open file under an unknown name, the file is kept as if another mount had removed it
 * (shared/open/held.h). */
#ifndef RGKV_FUSE_TXN_NODES_H
#define RGKV_FUSE_TXN_NODES_H

#include "fuse/core/call/call.h"
#include "kv/txn/txn.h"

struct txn_dentry {
    struct inode *dir, *node; /* Borrowed. NULL: the mount does not know it. */
    char name[KEY_COMPONENT_BYTES_MAX + 1];
};
/* Returns what this mount has seen at the valid `path` below `top`, without a request. `top` may be NULL. */
struct txn_dentry txn_dentry_at(struct mount *m, struct inode *top, struct bytes path);

struct txn_path {
    struct bytes path;
    bool loses_file;    /* The line removes or replaces the file at this path. */
    struct inode *node; /* A reference, or NULL. */
};

struct txn_nodes {
    struct txn_path *paths; /* In the order of the lines. A rename has two. */
    unsigned n, cap, next;
    struct inode **busy; /* References. */
    unsigned n_busy, busy_cap, n_confirmed;
    uint64_t expected_ino; /* For the confirmation in flight. */
    call_then *then;
};

struct txn_commit;
/* Fills `c->nodes`. The path of a busy file gets its node; other paths may get an outdated node, or none. `then` may be
 * called at once; its error says why the store did not answer. */
void txn_nodes_find(struct txn_commit *c, call_then *then);
void txn_nodes_release(struct txn_nodes *nodes, struct mount *m); /* `nodes` can then be used again. */

#endif
