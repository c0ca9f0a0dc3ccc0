/* The interface through which get, put, del, export and import reach the store: either a mount's `.ctrl/txn`, or a
 * client in the command's own process.
 *
 * Both backends offer the same few requests, and the shards check the caller's rights for both. A *key* is a path
 * relative to the mount's root, or to the credential's directory. Each function returns 0 or an errno, and leaves an
 * error message in `why`. As in a transaction, only ETIMEDOUT and the end of the mount leave the outcome of a change
 * unknown. Only one thread at a time may use a store. */
#ifndef RGKV_FUSE_KEYS_STORE_H
#define RGKV_FUSE_KEYS_STORE_H

#include "fuse/virtual/txn/line.h"
#include "fuse/virtual/txn/scan_order.h"

#define STORE_TXNS_MAX 64u

struct store {
    /* Runs up to STORE_TXNS_MAX transactions, each of whose texts ends with `commit`. They may run in any order, or at
     * once, so that they share their syncs. If one fails, others may have committed. New files get the process's
     * umask. */
    int (*transact)(struct store *s, const struct buf *texts, unsigned n);
    /* Sends a KV_SCAN, with the caller's identity added, or a KV_SNAPSHOT_LEASE. The reply is valid until the next
     * request. */
    int (*ask)(struct store *s, const struct scan_order *order, struct bytes *ret_reply);
    int (*remove_dir)(struct store *s, struct bytes key);
    void (*close)(struct store *s);

    struct mount_names names; /* Without a mount, the mount point is "/". */
    size_t top_bytes;         /* The length of the mount's prefix in the store, with a slash; or 0. */
    bool is_stale;            /* It is this machine's own copy, which never changes. */
    struct buf why;
};

/* Opens the mount that contains `path`, and appends the path's key to `key`. Symbolic links are followed, in the last
 * component only if `follows` is set. The path need not exist. The caller closes `*ret_s`, even after an error. */
MUST_USE int store_open_mount(const char *path, bool follows, struct store **ret_s, struct buf *key);
/* Opens a file in a store from store_open_mount(), following no symbolic link. Returns a descriptor, or -1 and
 * errno. */
int store_open_file(struct store *s, struct bytes key, int flags, mode_t mode);

/* Connects to the controllers in `hosts`. "" stands for those of the key file, or else of this machine's settings. */
MUST_USE int store_open_cluster(const char *hosts, struct store **ret_s);
/* Opens the stale copy in a node's data directory. "" stands for the service's data directory. */
MUST_USE int store_open_stale(const char *data_dir, struct store **ret_s);

/* Replaces the message in `why`, and returns `number`. */
#define STORE_FAIL(s, number, ...) (buf_clear(&(s)->why), FAILURE(&(s)->why, number, __VA_ARGS__))

#endif
