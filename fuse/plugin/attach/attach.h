/* Adds a user (a container or a pod) to a volume, and mounts it for the first user here. Names must be valid. */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_ATTACH_H
#define RGKV_FUSE_PLUGIN_ATTACH_ATTACH_H

#include "fuse/plugin/attach/slot.h"

struct attach_user {
    const char *id; /* Any UTF-8. */
    bool counted;   /* True: each attach of this ID needs its own release_user(). False: one release undoes all. */
    int connection; /* The container engine's socket, whose close cancels the attach. -1: there is none. */
    bool needs_shared;
};

/* Returns within about a minute. The volume is then at the mount point of the slot `name`. NOT_FOUND, NO_DATA: as for
 * registry_find(). CONFLICT: the user needs a shared volume, and this is none; or the mount of that name is of another
 * cluster. CANCELLED: no user was added. */
MUST_USE enum rgkv_err attach_volume(const char *name, const struct attach_user *user, struct buf *why);

#endif
