/* Mounts a volume for its first user on this machine, and ends the mount after its last. Names must be valid. */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_H
#define RGKV_FUSE_PLUGIN_ATTACH_H

#include "fuse/plugin/slot.h"

struct attach_user {
    const char *id; /* Any UTF-8. */
    bool counted;   /* Each attach needs a detach. Otherwise one detach undoes all. */
    int connection; /* Its end cancels the attach. -1: there is none. */
};

/* Returns within a minute. The volume is then at the mount point of its slot. */
MUST_USE enum rgkv_err attach_volume(const char *name, const struct attach_user *user, struct buf *why);
/* Returns within seconds, and cannot fail: attach_tidy() does later what is left. */
void detach_volume(const char *name, const char *id);
/* Waits some seconds for the end of a mount without users, and withdraws the share of one that has ended. */
void attach_settle(const char *name);
/* For all volumes: clears up after dead supervisors, and releases what no container uses. Call it every few seconds. */
void attach_tidy(void);
/* Ends the mounts of shared volumes whose directory is gone, and restores missing shares. */
void attach_check_shared(void);

#endif
