/* The store as the commands for keys reach it: through a mount's `.ctrl/txn`, or through a client of their own.
 *
 * Both ways offer the same few requests, and the shards check the caller's rights for both. A *key* is a path from the
 * mount's root, or from the directory of the credential. Each function returns 0 or an errno, and after an error `why`
 * has a sentence. As in a transaction, only ETIMEDOUT and the end of the mount leave the outcome of a change unknown.
 * Only one thread at a time may use a store. */
#ifndef RGKV_FUSE_KEYS_STORE_H
#define RGKV_FUSE_KEYS_STORE_H

#include "fuse/virtual/txn/line.h"
#include "fuse/virtual/txn/scan_order.h"

struct store {
    /* Runs one transaction, whose text ends with `commit`. New files get the process's umask. */
    int (*transact)(struct store *s, struct bytes text);
    /* Sends a KV_SCAN or a KV_SNAPSHOT_LEASE, and adds the caller to a scan. The reply lasts until the next request. */
    int (*ask)(struct store *s, const struct scan_order *order, struct bytes *ret_reply);
    int (*remove_dir)(struct store *s, struct bytes key);
    void (*close)(struct store *s);

    struct mount_names names; /* Without a mount, the mount point is "/". */
    size_t top_bytes;         /* Of the path from the store's root to the mount's, with a slash; or 0. */
    bool is_stale;            /* It is this machine's own copy, which never changes. */
    struct buf why;
};

/* Opens the mount that has `path`, and appends the key. The symbolic links in the path are followed, but the last name
 * only with `follows`. The path need not exist. The caller closes `*ret_s` in each case. */
MUST_USE int store_open_mount(const char *path, bool follows, struct store **ret_s, struct buf *key);
/* Opens a descriptor below the mount point of such a store, and follows no symbolic link. Returns -1 with errno. */
int store_open_file(struct store *s, struct bytes key, int flags, mode_t mode);

/* Connects to the controllers in `hosts`. "" stands for those of the key file, or else of this machine's settings. */
MUST_USE int store_open_cluster(const char *hosts, struct store **ret_s);
/* Serves the copies in a node's data directory. "" stands for that of the service. */
MUST_USE int store_open_stale(const char *data_dir, struct store **ret_s);

/* Replaces the sentence, and returns `number`. */
#define STORE_FAIL(s, number, ...) (buf_clear(&(s)->why), FAILURE(&(s)->why, number, __VA_ARGS__))

#endif
