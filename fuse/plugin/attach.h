/* Mounts a volume for its first user on this machine. Names must be valid. */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_H
#define RGKV_FUSE_PLUGIN_ATTACH_H

#include "fuse/plugin/slot.h"

struct attach_user {
    const char *id; /* Any UTF-8. */
    bool counted;   /* Each attach needs a release_user(). Otherwise one undoes all. */
    int connection; /* Its end cancels the attach. -1: there is none. */
};

/* Returns within about a minute. The volume is then at the mount point of its slot. */
MUST_USE enum rgkv_err attach_volume(const char *name, const struct attach_user *user, struct buf *why);

#endif
