/* Finds the cluster and the key of a mount. It names both in its file mount/options, also while the cluster is down. */
#ifndef RGKV_FUSE_FRAME_MOUNT_ORIGIN_H
#define RGKV_FUSE_FRAME_MOUNT_ORIGIN_H

#include "fuse/host/target.h"

struct mount_origin {
    struct target target;     /* Its key is one that this process can try. */
    char key[KEY_PATH_BYTES]; /* The mount's own. */
    uint64_t cluster;         /* 0: the mount has never reached its cluster. */
    bool has_prefix;          /* It shows one directory, such as a volume. */
    bool is_read_only;        /* It has the option ro or ctrl=ro, so its control files take no commands. */
    bool has_embedded_node;   /* It runs the node of a private store. */
};

/* Reads the controllers, the key and the cluster's id of `mount`. Fails with INVALID or UNREACHABLE, and a sentence. */
MUST_USE enum rgkv_err mount_origin_read(const char *mount, struct mount_origin *ret_o, struct buf *why);

#endif
